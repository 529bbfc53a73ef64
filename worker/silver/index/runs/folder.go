package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/resource"
)

// ErrDisk reports that the local copy of a run cannot be written.
var ErrDisk = errors.New("the key index cannot be kept on the local disk")

// spareDisk is how much of the disk must stay free, since the Raft log is on it.
const spareDisk = 256 << 20

// Folder is where the runs of one table are.
type Folder struct {
	Bucket objstore.Bucket
	// Table is the path of the table in Bucket.
	Table string
	// Dir is the directory for local copies. If it is empty, they are in that for temporary files.
	Dir string
	// Progress, if not nil, is called regularly during long work. It may be called concurrently.
	Progress func()
}

func (f Folder) prefix() string { return path.Join(f.Table, lakeformat.Index) + "/" }

func (f Folder) manifestKey() string { return f.prefix() + "manifest" }

func partName(id string, part int) string { return fmt.Sprintf("%s-%d", id, part) }

func (f Folder) report() {
	if f.Progress != nil {
		f.Progress()
	}
}

func (f Folder) dir() string { return cmp.Or(f.Dir, os.TempDir()) }

// createLocal returns a file without a name, which disappears when it is closed or the process ends.
func (f Folder) createLocal() (*os.File, error) {
	if err := os.MkdirAll(f.dir(), 0o700); err != nil {
		return nil, f.diskError(err)
	}
	if err := f.checkSpace(); err != nil {
		return nil, err
	}

	file, err := os.CreateTemp(f.dir(), "run-")
	if err != nil {
		return nil, f.diskError(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		_ = file.Close()
		return nil, f.diskError(err)
	}
	return file, nil
}

func (f Folder) checkSpace() error {
	if disk, ok := resource.DiskUsageOf(f.dir()); ok && disk.FreeBytes < spareDisk {
		return f.diskError(fmt.Errorf("%s has less than %d MiB of free space", f.dir(), spareDisk>>20))
	}
	return nil
}

func (f Folder) diskError(err error) error {
	return fmt.Errorf("%w: %w; give data.dir a writable disk with more space", ErrDisk, err)
}

func (f Folder) put(ctx context.Context, key string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if err := f.Bucket.Put(ctx, key, data); err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return nil
}

func (f Folder) delete(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	if err := f.Bucket.Delete(ctx, key); err != nil {
		return fmt.Errorf("delete %s: %w", key, err)
	}
	return nil
}

// sweep deletes the objects that m does not refer to, if old accepts the time of their writing. It returns how many it has spared.
func (f Folder) sweep(ctx context.Context, m *Manifest, old func(written time.Time) bool) (spared int, err error) {
	used := map[string]bool{f.manifestKey(): len(m.Runs) > 0}
	for _, d := range m.Runs {
		for i := range d.Parts {
			used[f.prefix()+partName(d.ID, i)] = true
		}
	}

	var garbage []string
	for info, err := range f.Bucket.List(ctx, f.prefix(), "") {
		switch {
		case err != nil:
			return 0, fmt.Errorf("list %s: %w", f.prefix(), err)
		case used[info.Key]:
		case old(info.ModTime):
			garbage = append(garbage, info.Key)
		default:
			spared++
		}
	}

	for _, key := range garbage {
		if err := f.delete(ctx, key); err != nil {
			return 0, err
		}
		f.report()
	}
	return spared, nil
}
