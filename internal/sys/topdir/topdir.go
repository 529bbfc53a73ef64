// Package topdir creates the top directory of a lake, a backup or a node's data.
package topdir

import (
	"os"
	"path/filepath"
)

// Create creates a directory that only this user and group can enter, which protects everything below it. Missing parents get the usual
// mode, and a directory that exists stays as it is.
func Create(dir string) error {
	if err := os.MkdirAll(filepath.Dir(filepath.Clean(dir)), 0o777); err != nil {
		return err
	}
	return os.MkdirAll(dir, 0o750)
}
