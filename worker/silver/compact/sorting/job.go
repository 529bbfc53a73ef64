package sorting

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/compact/rowsort"
	"sluice.io/sluice/worker/silver/table"
)

// Only the *live* rows of a sorted run, which no deletion vector marks, are copied. The new files get a tag with the order, by which later
// plans know that they are sorted.

const (
	// A query for one value reads about one row group of each run. A run therefore has runGroups of them, within these limits.
	runGroups, minGroupRows, maxGroupRows = 32, 2048, 65_536
	// The size of a sorted file is the geometric mean of its run and fileCostBytes, as for ordinary compaction, but at least minFileBytes.
	fileCostBytes, minFileBytes = 512 << 10, 4 << 20
	// minBlockBytes is the least that is fetched of a column at a time, since each request has a price.
	minBlockBytes = 256 << 10
)

// Job writes sorted copies of some files. It reads only the version that it began with, so the table may change meanwhile.
type Job struct {
	Files table.Files
	Order Order
	Runs  [][]*delta.Add
	// Memory is the number of bytes that the job may use. Half of it holds rows, and the rest is for reading and writing files.
	Memory int64
	// Dir is the directory for temporary files. FreeDisk makes room on its disk, and may be nil.
	Dir      string
	FreeDisk func()
	// Attempt is part of the names of the files, so that a job never replaces those of an earlier one, whose commit may still arrive (D3).
	Attempt int64

	// Written has the new files that are complete.
	Written []compact.File
}

// Run writes the files.
func (j *Job) Run(ctx context.Context) error {
	for _, run := range j.Runs {
		if err := j.sort(ctx, run); err != nil {
			return err
		}
	}
	return nil
}

// Discard deletes the files that Run has written.
func (j *Job) Discard(ctx context.Context) error {
	t := j.Files.Snap.Table()
	for _, f := range j.Written {
		err := t.Bucket().Delete(ctx, path.Join(t.Path(), f.Add.Path))
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

func (j *Job) sort(ctx context.Context, run []*delta.Add) error {
	sorter := rowsort.New(rowsort.Options{Keys: j.Order.keys, Memory: int(j.Memory / 2), Dir: j.Dir, FreeDisk: j.FreeDisk})
	defer sorter.Close()

	var live, bytes int64
	pool := new(parquet.Pool)
	for _, f := range run {
		n, err := j.read(ctx, f, sorter, pool)
		if err != nil {
			return fmt.Errorf("sort the rows of %s: %w", f.Path, err)
		}
		live += n
		bytes += f.Size
	}

	if err := sorter.Sort(ctx); err != nil {
		return err
	}
	return j.write(ctx, sorter, run[len(run)-1], live, bytes)
}

// read adds the live rows of a file to a Sorter, and returns their number.
func (j *Job) read(ctx context.Context, f *delta.Add, sorter *rowsort.Sorter, pool *parquet.Pool) (live int64, err error) {
	deleted, err := j.Files.Deleted(ctx, f)
	if err != nil {
		return 0, err
	}
	file, err := j.Files.Open(ctx, f.Path)
	if err != nil {
		return 0, err
	}

	options := columnar.ReadOptions{
		Target: new(j.Files.Snap.Schema()),
		Pool:   pool,
		Block:  max(minBlockBytes, int(j.Memory/2)/max(1, len(file.Meta().Leaves))),
	}

	for batch, err := range file.Read(ctx, options) {
		if err != nil {
			return 0, err
		}

		isDeleted := func(row int) bool { return deleted != nil && deleted.Contains(uint64(batch.FirstRow)+uint64(row)) }
		if err := sorter.Add(batch.Record, isDeleted); err != nil {
			return 0, err
		}
		batch.Done()
	}

	if deleted == nil {
		return file.NumRows(), nil
	}
	return file.NumRows() - int64(deleted.GetCardinality()), nil
}

// write stores the rows of a run in files of equal size. newest is the last of its old files, and bytes is their size.
func (j *Job) write(ctx context.Context, sorter *rowsort.Sorter, newest *delta.Add, live, bytes int64) error {
	fileBytes := max(int64(math.Sqrt(float64(bytes)*fileCostBytes)), minFileBytes)
	fileRows := divideUp(live, max(1, bytes/fileBytes))
	groupRows := min(max(live/runGroups, minGroupRows), maxGroupRows)
	options := rows.WriteOptions{
		Partition:            newest.PartitionValues,
		WithPartitionColumns: true,
		RowGroupRows:         divideUp(fileRows, max(1, fileRows/groupRows)),
		RowGroupBytes:        j.Memory / 2,
		Tags:                 map[string]string{sortorder.Tag: j.Order.Stored.Fingerprint()},
	}

	snap := j.Files.Snap
	for left := live; left > 0; left -= fileRows {
		n := min(left, fileRows)
		name := j.Files.Name(compact.RewriteKind, fmt.Append(nil, "sort", j.Attempt, newest.Path), len(j.Written))
		add, err := rows.WriteFile(ctx, snap, name, snap.Schema(), sorter.Take(ctx, n), options)
		if err != nil {
			return err
		}

		// A rebuild copies files in the order of this time, which sorting the newest ones first must not reverse.
		add.ModificationTime = newest.ModificationTime
		add.Written = &delta.Written{Size: add.Size, Rows: n} // A struct may gain members until the commit.
		j.Written = append(j.Written, compact.File{Add: add, Rows: n})
	}

	return nil
}
