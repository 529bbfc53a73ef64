package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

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
