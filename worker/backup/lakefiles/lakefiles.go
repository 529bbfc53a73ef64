// Package lakefiles answers which objects a version of a table consists of. Backups copy them, and the repair of a copy looks for them.
package lakefiles

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

const (
	// Log follows the path of a table in the keys of its log, and Hint in the key of the pointer to its newest checkpoint.
	Log  = "/_delta_log/"
	Hint = Log + "_last_checkpoint"
	// Parallel is the number of concurrent calls that Each makes.
	Parallel = 8

	versionDigits = 20
	// listFrom is the number of files from which listing a table in object storage is assumed to be cheaper than a request for each.
	listFrom = 200
)

// Each calls f for all items concurrently, and stops at the first error.
func Each[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	return guard.UntilError(ctx, Parallel, items, f)
}

// List returns the objects with a prefix whose keys follow after.
func List(ctx context.Context, b objstore.Bucket, prefix, after string) (all []objstore.Info, err error) {
	for info, err := range b.List(ctx, prefix, after) {
		if err != nil {
			return nil, fmt.Errorf("list %s/%s: %w", b.URL(), prefix, err)
		}
		all = append(all, info)
	}
	return all, nil
}

// Sizes returns the sizes of the objects with a prefix, by key.
func Sizes(ctx context.Context, b objstore.Bucket, prefix string) (map[string]int64, error) {
	all, err := List(ctx, b, prefix, "")
	sizes := make(map[string]int64, len(all))
	for _, info := range all {
		sizes[info.Key] = info.Size
	}
	return sizes, err
}

// DeleteAll deletes the objects with a prefix whose keys follow after. It begins with the last one, so that an interruption leaves no gap
// in a log.
func DeleteAll(ctx context.Context, b objstore.Bucket, prefix, after string) error {
	all, err := List(ctx, b, prefix, after)
	if err != nil {
		return err
	}
	for _, info := range slices.Backward(all) {
		if err := b.Delete(ctx, info.Key); err != nil {
			return err
		}
	}

	return nil
}

// VersionPrefix returns the beginning of the keys of a version's commit and checkpoints.
func VersionPrefix(table string, version int64) string {
	return fmt.Sprintf("%s%s%0*d", table, Log, versionDigits, version)
}

// CommitKey returns the key of a commit.
func CommitKey(table string, version int64) string { return VersionPrefix(table, version) + ".json" }

// LogVersion returns the version with which the name of a file in a table's log begins. ok is false for any other key.
func LogVersion(table, key string) (version int64, ok bool) {
	name, inLog := strings.CutPrefix(key, table+Log)
	if !inLog || len(name) <= versionDigits {
		return 0, false
	}
	version, err := strconv.ParseInt(name[:versionDigits], 10, 64)
	return version, err == nil
}

// File is an object that a table needs. It never changes.
type File struct {
	Key string
	// Size is the least size of the complete object. It is exact unless the object contains deletion vectors.
	Size int64
}

// Of returns a data file and the file of its deletion vector, which may be nil. The error is for one that is outside the lake.
func Of(t *delta.Table, path string, size int64, vector *dv.Descriptor) ([]File, error) {
	key, err := t.ObjectKey(path)
	if err != nil {
		return nil, err
	}
	files := []File{{key, size}}
	if vector == nil || vector.StorageType == dv.StorageInline {
		return files, nil
	}

	key, err = dv.Key(t.Bucket().URL(), t.Path(), *vector)
	if err != nil {
		return nil, err
	}

	const framing = 8 // the length before a vector, and the checksum after it
	end := int64(vector.SizeInBytes) + framing
	if vector.Offset != nil {
		end += int64(*vector.Offset)
	}
	return append(files, File{key, end}), nil
}

// Checker finds missing and truncated files of one table. It asks the store only once about each.
type Checker struct {
	lake  objstore.Bucket
	sizes sync.Map // by key; -1 if the object is missing
}

// NewChecker returns a Checker for the table of a snapshot.
func NewChecker(ctx context.Context, s *delta.Snapshot) (*Checker, error) {
	c := &Checker{lake: s.Table().Bucket()}
	if s.NumFiles() < listFrom || !objstore.Remote(c.lake) {
		return c, nil
	}
	sizes, err := Sizes(ctx, c.lake, s.Table().Path()+"/")
	for key, size := range sizes {
		c.sizes.Store(key, size)
	}
	return c, err
}

// Has reports whether some files are complete.
func (c *Checker) Has(ctx context.Context, files []File) (bool, error) {
	for _, f := range files {
		size, known := c.sizes.Load(f.Key)
		if !known {
			info, err := c.lake.Stat(ctx, f.Key)
			if errors.Is(err, objstore.ErrNotFound) {
				info.Size = -1
			} else if err != nil {
				return false, err
			}
			size = info.Size
			c.sizes.Store(f.Key, size)
		}

		if size.(int64) < f.Size {
			return false, nil
		}
	}

	return true, nil
}

// Lost returns the files of a version whose data or deletion vector is missing or truncated.
func (c *Checker) Lost(ctx context.Context, s *delta.Snapshot) (lost []*delta.Add, err error) {
	var mu sync.Mutex
	err = Each(ctx, slices.Collect(s.Files()), func(ctx context.Context, a *delta.Add) error {
		files, err := Of(s.Table(), a.Path, a.Size, a.DeletionVector)
		if err != nil {
			return err
		}

		complete, err := c.Has(ctx, files)
		if err == nil && !complete {
			mu.Lock()
			defer mu.Unlock()
			lost = append(lost, a)
		}

		return err
	})
	return lost, err
}

// HasMergeState reports whether a merge state of a silver table is complete.
func (c *Checker) HasMergeState(ctx context.Context, table string, number int64) (bool, error) {
	st, err := ReadMergeState(ctx, c.lake, table, number)
	if errors.Is(err, objstore.ErrNotFound) || (errors.Is(err, mergestate.ErrFormat) && !errors.Is(err, mergestate.ErrNewer)) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return c.Has(ctx, st.Tombstones)
}

// MergeState is the stored form of what a silver table remembers besides its rows.
type MergeState struct {
	// Objects contains the state and its pending events, by key. A running table deletes them some merges later.
	Objects    map[string][]byte
	Tombstones []File
}

// MergeStateNumber returns the number of the merge state that belongs to a version of a silver table, or -1 if it has none.
func MergeStateNumber(s *delta.Snapshot) int64 {
	return s.TxnVersion(progress.Of(s, "").StateID())
}

// ReadMergeState reads a merge state of a silver table.
func ReadMergeState(ctx context.Context, lake objstore.Bucket, table string, number int64) (MergeState, error) {
	found := MergeState{Objects: map[string][]byte{}}
	st, err := mergestate.NewStore(recorder{lake, found.Objects}, table).Load(ctx, number)
	if err != nil {
		return MergeState{}, fmt.Errorf("table %s: %w", table, err)
	}
	for _, segment := range st.Segments {
		found.Tombstones = append(found.Tombstones, File{table + "/" + lakeformat.Own + segment.Name, segment.Size})
	}
	return found, nil
}

// recorder keeps the objects that are read through it.
type recorder struct {
	objstore.Bucket
	read map[string][]byte
}

// Get implements objstore.Bucket.
func (r recorder) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := r.Bucket.Get(ctx, key)
	r.read[key] = slices.Clone(data)
	return data, err
}

// MayGoBack reports whether a silver table may continue from an earlier version instead of a later one. It may not if it was rebuilt or
// had rows erased in between, since nothing would repeat that.
func MayGoBack(ctx context.Context, later *delta.Snapshot, earlier int64) (bool, error) {
	if earlier == later.Version {
		return true, nil
	}

	for c, err := range later.Table().Commits(ctx, earlier+1, later.Version) {
		if err != nil {
			return false, err
		}
		if admin.ErasesRows(c) || (c.CommitInfo != nil && (c.CommitInfo.Operation == "REBUILD" || c.CommitInfo.Operation == "ERASE")) {
			return false, nil
		}
	}

	return true, nil
}
