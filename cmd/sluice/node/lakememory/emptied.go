package lakememory

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// People empty the directory of a running node to start over. Unlike an unmount, that leaves the same directory in place. So it needs no
// confirmation, unless erasures would be forgotten.

// directory is what this process has seen of a lake in a directory.
type directory struct {
	path        string
	identity    fs.FileInfo
	hasErasures bool
}

// NoteDirectory notes in which directory the right lake is, if in any. Only the first counts, since a later call may follow an unmount.
func (m *Memory) NoteDirectory(lake objstore.Bucket) {
	if path, ok := strings.CutPrefix(lake.URL(), "file://"); ok && m.directory.Load() == nil {
		if info, err := os.Stat(path); err == nil {
			m.directory.CompareAndSwap(nil, &directory{path: path, identity: info})
		}
	}
	m.NoteErasures()
}

// NoteErasures looks whether that directory has erasures.
func (m *Memory) NoteErasures() {
	dir := m.directory.Load()
	if dir == nil || dir.hasErasures {
		return
	}

	for _, name := range []string{lakeformat.ErasureReceipts, lakeformat.Erased} {
		if _, err := os.Stat(filepath.Join(dir.path, name)); !errors.Is(err, fs.ErrNotExist) {
			m.directory.Store(&directory{hasErasures: true})
		}
	}
}

// mayStartOver reports whether the lake is still the same directory, and has never had an erasure.
func (m *Memory) mayStartOver() bool {
	dir := m.directory.Load()
	if dir == nil || dir.hasErasures {
		return false
	}

	info, err := os.Stat(dir.path)
	return err == nil && os.SameFile(info, dir.identity)
}

// IsEmptied reports whether Examine has last found an emptied directory. Tasks may use it, but the record must wait for their tables.
func (m *Memory) IsEmptied() bool { return m.isEmptied.Load() }
