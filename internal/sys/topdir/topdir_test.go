package topdir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyANewTopDirectoryIsClosed(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	parent := filepath.Join(t.TempDir(), "parent")
	lake := filepath.Join(parent, "lake")
	expect.NoError(t, Create(lake+"/"))
	expect.NoError(t, Create(parent))

	expect.Equal(t, expect.Must(os.Stat(lake)).Mode().Perm(), 0o750)
	expect.Equal(t, expect.Must(os.Stat(parent)).Mode().Perm(), 0o755)
}
