package node

import (
	"fmt"
	"os"
	"path/filepath"
)

// LockDir locks a data folder until the returned file is closed. flag is the name of the flag that selects the folder.
// Errors say which folder it is, who holds the lock and how to choose another one.
func LockDir(dir, flag string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("the data folder %s cannot be created: %w; choose another with %s", dir, err, flag)
	}
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("the data folder %s is not writable: %w; choose another with %s", dir, err, flag)
	}
	if err := flock(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("the data folder %s is in use by another sluice process (lock %s); stop it, or choose another with %s",
			dir, path, flag)
	}
	return f, nil
}
