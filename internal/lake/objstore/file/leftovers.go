package file

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// RemoveLeftovers removes what List does not show below a folder: temporary files that were last written before a time, and the empty
// folders of partitions, whose names have values. A writer that still needs one of them fails.
func (b *Bucket) RemoveLeftovers(folder string, before time.Time) error {
	root, err := b.path(folder)
	if err != nil {
		return err
	}

	var partitions []string
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case e.IsDir() && strings.Contains(e.Name(), "="):
			partitions = append(partitions, path)
		case strings.HasPrefix(e.Name(), tempPrefix):
			var info fs.FileInfo
			info, err = e.Info()
			if err == nil && info.ModTime().Before(before) {
				err = os.Remove(path)
			}
		}

		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("remove the leftovers in %s: %w", folder, plain(err))
	}

	for _, path := range slices.Backward(partitions) {
		_ = os.Remove(path) // it fails unless the folder is empty
	}
	return nil
}
