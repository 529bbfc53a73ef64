package access

import (
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"sluice.io/sluice/internal/text/textfile"
)

// fresh is how long the content of a file is used before the file is checked again.
const fresh = time.Second

// maxFile limits the size of the files of this package.
const maxFile = 8 << 20

// file is a parsed file that is read again when it changes. If it cannot be read or has a mistake, the last good
// content remains in force.
type file[T any] struct {
	path  string
	parse func([]byte) (T, error)
	log   *slog.Logger

	mu      sync.Mutex
	value   T
	checked time.Time
	seen    os.FileInfo
	wrong   string // the mistake that was logged last
}

// open reads a file for the first time; then a mistake is an error.
func open[T any](path string, log *slog.Logger, parse func([]byte) (T, error)) (*file[T], error) {
	f := &file[T]{path: path, parse: parse, log: log}
	return f, f.read(time.Now())
}

func (f *file[T]) read(now time.Time) error {
	f.checked = now
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	if f.seen != nil && os.SameFile(f.seen, info) && f.seen.ModTime().Equal(info.ModTime()) && f.seen.Size() == info.Size() {
		return nil
	}
	if info.Size() > maxFile {
		return fmt.Errorf("%s has %d bytes; the limit is %d", f.path, info.Size(), maxFile)
	}

	bytes, err := os.ReadFile(f.path)
	if err != nil {
		return err
	}
	text, err := textfile.Decode(f.path, bytes)
	if err != nil {
		return err
	}

	value, err := f.parse([]byte(text))
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	f.value, f.seen = value, info
	return nil
}

// current returns the current content.
func (f *file[T]) current() T {
	f.mu.Lock()
	defer f.mu.Unlock()

	now := time.Now()
	if now.Sub(f.checked) < fresh {
		return f.value
	}

	was := f.seen
	err := f.read(now)
	switch {
	case err != nil && err.Error() != f.wrong:
		f.wrong = err.Error()
		f.log.Error("the previous contents stay in effect", "file", f.path, "error", err)
	case err == nil && (f.wrong != "" || f.seen != was):
		f.wrong = ""
		f.log.Info("read again", "file", f.path)
	}

	return f.value
}
