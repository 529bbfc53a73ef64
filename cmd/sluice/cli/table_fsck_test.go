package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestFsckRepairsTheKeyIndex(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "t")
	index := filepath.Join(dir, "_sluice", "index")
	if err := errors.Join(makeTable(t.Context(), dir), os.MkdirAll(index, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(index, "manifest"), []byte("cut off"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, step := range []struct {
		flag, want string
		fails      bool
	}{
		{"--quick", "_sluice/index/manifest: damaged-index", true},
		{"--repair", "_sluice/index/manifest: removed", false},
		{"--quick", "0 problems", false},
	} {
		var out bytes.Buffer
		code := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, nil, []string{"table", "fsck", dir, step.flag}, "v0.0.0-test")
		if (code != 0) != step.fails || !strings.Contains(out.String(), step.want) {
			t.Fatalf("with %s, the code is %d: %s", step.flag, code, &out)
		}
	}
}

// Other writers may omit statistics. Rows in files without them are missing in the table's count, which says so.
func TestFsckOfFilesWithoutStatistics(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "t")
	if err := makeTable(t.Context(), dir); err != nil {
		t.Fatal(err)
	}

	commit := filepath.Join(dir, "_delta_log", "00000000000000000002.json")
	text, err := os.ReadFile(commit)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(commit, regexp.MustCompile(`,"stats":"([^"\\]|\\.)*"`).ReplaceAll(text, nil), 0o600); err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if code := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, nil, []string{"table", "fsck", dir}, "v0.0.0-test"); code != 0 ||
		!strings.Contains(out.String(), "2 files, ≥ 3 rows, 0 problems") {
		t.Errorf("code %d: %s", code, &out)
	}
}

// editedSample returns the directory of the table of makeTable, after replacing a text in its log.
func editedSample(t *testing.T, old, replacement string) string {
	dir := filepath.Join(t.TempDir(), "t")
	expect.NoError(t, makeTable(t.Context(), dir))
	editLog(t, dir, old, replacement)
	return dir
}

func editLog(t *testing.T, table string, pairs ...string) {
	for _, path := range expect.Must(filepath.Glob(filepath.Join(table, "_delta_log", "0*"))) {
		text := string(expect.Must(os.ReadFile(path)))
		expect.NoError(t, os.Remove(path))
		if filepath.Ext(path) == ".json" { // Checksums would no longer match.
			expect.NoError(t, os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(text)), 0o600))
		}
	}
}

func TestOnlyATableWithoutBronzeLosesItsUnreadableFilesToARepair(t *testing.T) {
	t.Parallel()

	for bronze, c := range map[string]struct {
		advice, result string
		code, files    int
	}{
		"false": {"restore its files from a backup", "rows are now missing from the table. " + refetchAdvice, exitOK, 0},
		"true":  {"from bronze", "from bronze", exitFound, 1},
	} {
		dir := editedSample(t, `"configuration":{`, `"configuration":{"sluice.keys":"","sluice.bronze":"`+bronze+`",`)
		damaged := filepath.Join(dir, "part-1.parquet")
		expect.NoError(t, os.WriteFile(damaged, make([]byte, expect.Must(os.Stat(damaged)).Size()), 0o600))
		expect.NoError(t, os.Remove(filepath.Join(dir, "part-0.parquet")))

		n := newScriptedNode(nil)
		wantParts(t, n.run(t, exitFound, "table fsck --repair "+dir), c.advice)
		expect.Equal(t, expect.Must(openTable(t.Context(), dir)).Cached().NumFiles(), 2, bronze)

		wantParts(t, n.run(t, c.code, "table fsck --repair --drop-rows "+dir), c.result)
		expect.Equal(t, expect.Must(openTable(t.Context(), dir)).Cached().NumFiles(), c.files, bronze)
	}
}
