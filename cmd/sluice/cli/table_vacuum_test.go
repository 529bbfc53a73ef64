package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/parquetpages"
)

func TestOptimizeReplacesAMisreadFileThatNeedsNoCompaction(t *testing.T) {
	t.Parallel()

	dir := editedSample(t, `"sluice.encodings"`, `"other"`)
	expect.NoError(t, os.Remove(filepath.Join(dir, "_delta_log", "00000000000000000002.json")))

	path := filepath.Join(dir, "part-0.parquet")
	plain := expect.Must(os.ReadFile(path))
	misread := expect.Must(parquetpages.Misread(plain, "name"))
	expect.NoError(t, os.WriteFile(path, misread, 0o600))
	editLog(t, dir, fmt.Sprint(`"size":`, len(plain)), fmt.Sprint(`"size":`, len(misread)))

	n := newScriptedNode(nil)
	wantParts(t, n.run(t, exitOK, "table optimize --purge "+dir), "nothing to do", "!does not sort")
	wantParts(t, n.run(t, exitOK, "table optimize -o json "+dir),
		fmt.Sprintf(`"bytes_removed": %d, "commits": 1, "files_added": 1, "files_removed": 1, "lost": 0, "rows_purged": 0`, len(misread)))
}
