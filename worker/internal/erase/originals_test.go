package erase

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/continued"
)

func TestTheAdviceAboutOriginalsSparesASharedDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "old.parquet"), []byte("rows"), 0o600); err != nil {
		t.Fatal(err)
	}

	for isShared, want := range map[bool]string{false: "delete that directory", true: "but not the directory"} {
		j := &job{order: &order{Found: &found{}}}
		j.reportOriginals(t.Context(), "silver/t", &continued.Origin{Directory: "file://" + dir, IsShared: isShared})
		if got := strings.Join(j.receipt.NotReached, "\n"); !strings.Contains(got, want) {
			t.Errorf("the advice is %q, want %q", got, want)
		}
	}
}
