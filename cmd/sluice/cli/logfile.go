package cli

import (
	"os"
	"path/filepath"

	"sluice.io/sluice/internal/sys/topdir"
)

// maxLog is the size from which a log file is put aside when the next process begins one.
const maxLog = 64 << 20

// openLog opens the file to which a node's lines go while a view has the terminal. A large one becomes sluice.log.old, in the place of
// the one before.
func openLog(dir string) (*os.File, error) {
	if err := topdir.Create(dir); err != nil {
		return nil, err
	}

	path := filepath.Join(dir, "sluice.log")
	if info, err := os.Stat(path); err == nil && info.Size() > maxLog {
		if err := os.Rename(path, path+".old"); err != nil {
			return nil, err
		}
	}
	return os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}
