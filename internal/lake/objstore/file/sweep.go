package file

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// firstSweepNames limits the names that the first write to a directory reads, so that a restart does not wait for a huge log.
const firstSweepNames = 4096

// sweep removes the temporary files of crashed writers from a directory: at the first write to it, and then daily, since a file that a
// crash has left is too young to be removed at the restart. It ignores errors, because the next sweep tries again.
func (b *Bucket) sweep(dir string, now time.Time) {
	due, first := b.sweepDue(dir, now)
	if !due {
		return
	}
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close()

	for {
		names, err := f.Readdirnames(firstSweepNames)
		for _, name := range names {
			if !strings.HasPrefix(name, tempPrefix) {
				continue
			}
			path := filepath.Join(dir, name)
			if fi, err := os.Lstat(path); err == nil && now.Sub(fi.ModTime()) > tempAge {
				_ = os.Remove(path)
			}
		}

		if err != nil || first {
			return
		}
	}
}

// sweepDue reports whether it is time to sweep a directory, and whether for the first time.
func (b *Bucket) sweepDue(dir string, now time.Time) (due, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	last, known := b.swept[dir]
	if known && now.Sub(last) <= tempAge {
		return false, false
	}

	b.swept[dir] = now
	if now.Sub(b.pruned) > tempAge { // A table that is partitioned by time keeps moving on to new directories.
		maps.DeleteFunc(b.swept, func(_ string, at time.Time) bool { return now.Sub(at) > 7*tempAge })
		b.pruned = now
	}
	return true, !known
}
