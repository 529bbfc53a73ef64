package cli

import (
	"os"
	"path/filepath"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestListLeavesOutATableThatWasDeletedMeanwhile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, file := range []string{"deleted/part-0.parquet", "damaged/_delta_log/00000000000000000000.json"} {
		name := filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte("junk"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	b, err := stores.Open(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	if row, exists := readTableRow(t.Context(), b, "deleted"); exists {
		t.Errorf("a table without a log is listed: %+v", row)
	}
	if row, exists := readTableRow(t.Context(), b, "damaged"); !exists || row.Error == "" {
		t.Errorf("a damaged table is not reported: %+v", row)
	}
}

func TestSizeTextAddsTheStoredSize(t *testing.T) {
	t.Parallel()
	live := bytesText(1 << 20)
	for stored, want := range map[int64]string{0: live, 1 << 10: live, 1 << 30: live + " (" + bytesText(1<<30) + " stored)"} {
		if got := sizeText(tableRow{Bytes: 1 << 20, StoredBytes: stored}); got != want {
			t.Errorf("with %d bytes stored: %q, want %q", stored, got, want)
		}
	}
}

func TestTheListHasAllThatANodeKnowsOfATable(t *testing.T) {
	t.Parallel()

	n := newScriptedNode(script{"GET /sluice/v1/tables": {[]lakeTable{
		{Path: "a", Version: 1, Files: 2, Rows: 3, Bytes: 4, CommittedMs: 5000, StoredBytes: 6, Health: "stalled", HealthReason: "why"},
		{Path: "b", Health: "ok", Abandoned: true},
	}}})

	wantParts(t, n.run(t, exitOK, "table list"), "abandoned")
	wantParts(t, n.run(t, exitOK, "table list -o json"), `"path": "a", "version": 1, "files": 2, "rows": 3, "rows_exact": true, "bytes": 4, `+
		`"committed": "1970-01-01T00:00:05Z", "stored_bytes": 6, "health": "stalled", "health_reason": "why"`)
	expect.Equal(t, n.queries["GET /sluice/v1/tables"], "abandoned=true")
}

func TestTablesOfOffsetsAreNotListed(t *testing.T) {
	t.Parallel()

	lake := t.TempDir()
	for _, path := range []string{"silver/t", "silver/u", lakeformat.Offsets + "t"} {
		tableWithProgress(t, lake, path, nil)
	}

	wantParts(t, newScriptedNode(nil).run(t, exitOK, "table list "+lake), "silver/t", "silver/u", "!"+lakeformat.Offsets)
	expect.Equal(t, expect.Must(tablesBelow(t.Context(), lake)), []string{"silver/t", "silver/u"})
}
