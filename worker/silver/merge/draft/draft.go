package draft

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index/follow"
	"sluice.io/sluice/worker/silver/table/record"
)

// Change is what a commit changes in a table.
type Change struct {
	// Keys is the current table version with its index.
	Keys *follow.Keys
	// Rows is the number of new rows. Row fills in the ith, and Replaces returns the existing row that it replaces, if any.
	Rows     int
	Row      func(i int, r *record.Row)
	Replaces func(i int) (file uint32, row int64, ok bool)
	// Stored has further files of new rows, which are in the store already.
	Stored []compact.File
	// Gone holds the rows to remove, by file.
	Gone map[uint32]*roaring64.Bitmap
	// Input names the files that are written (table.Files.Name).
	Input []byte
	// CopyOnWrite removes rows by rewriting their files instead of with deletion vectors.
	CopyOnWrite bool
	// ChangeDataFeed enables the change data feed.
	ChangeDataFeed bool
	// Memory, if not nil, limits the removed rows that are read in advance for the feed.
	Memory *memshare.Pool
	// Maintenance limits the size of rewritten files.
	Maintenance *compact.Options
}

// Draft is a commit being prepared: its new files and its changes to existing ones. The files belong to no version until the
// commit succeeds; after a failure, vacuum deletes them.
type Draft struct {
	Change
	// Parts are the files that hold the new rows, in the order of At, followed by Stored.
	Parts []compact.File
	// Next holds, for each file that loses rows, all its deleted rows after the commit.
	Next map[uint32]*roaring64.Bitmap
	// Moved holds the new locations of the surviving rows of rewritten files. It is nil if no file is rewritten.
	Moved *compact.Moved
	// ReadTime is how long WriteRest took to read the removed rows for the change data feed.
	ReadTime time.Duration

	rowWriter *record.Writer
	order     []int // the new rows sorted by partition; nil means input order
	// Background writes. ctx is cancelled when one of them fails.
	background *guard.Group
	ctx        context.Context

	changeData *changeData // nil if disabled, or if readers can derive the changes without it
	cdc        []delta.AddCDC
	removed    []*delta.Add  // files to remove
	changed    []changedFile // files that get a new deletion vector
}

// changedFile is a file that stays, with more rows deleted.
type changedFile struct {
	add           *delta.Add
	before, after *roaring64.Bitmap
	desc          dv.Descriptor
}

// New begins the draft of a change. w turns rows into records.
func New(ctx context.Context, w *record.Writer, c Change) *Draft {
	d := &Draft{Change: c, rowWriter: w, Next: map[uint32]*roaring64.Bitmap{}}
	d.background, d.ctx = guard.WithContext(ctx)
	return d
}

// Go runs a write for the commit in the background. Its context is cancelled when any such write fails.
func (d *Draft) Go(f func(context.Context) error) { d.background.Go(func() error { return f(d.ctx) }) }

// Wait waits for the background writes and returns the first error.
func (d *Draft) Wait() error { return d.background.Wait() }

// Close discards unfinished files and waits for the background writes.
func (d *Draft) Close() {
	if d.changeData != nil {
		d.changeData.abort()
	}
	_ = d.Wait() // a caller that commits has already checked Wait
}

// At returns the index of the new row that is written at position i.
func (d *Draft) At(i int) int {
	if d.order == nil {
		return i
	}
	return d.order[i]
}

// WriteRows writes the new rows, a file for each partition that has some.
func (d *Draft) WriteRows(ctx context.Context) error {
	spans, err := d.spans()
	if err != nil {
		return err
	}
	d.changeData = d.newChangeData(ctx)

	files := d.Keys.Files
	for n, span := range spans {
		file, err := files.Create(ctx, files.Name("part", d.Input, n), d.rowWriter.Columns.Schema, span.part, int64(span.to-span.from))
		if err != nil {
			return err
		}

		write := file.Append
		if d.changeData != nil {
			write = func(rec arrow.Record) error {
				if err := file.Append(rec); err != nil {
					return err
				}
				return d.changeData.after(rec, span.part)
			}
		}

		fillRow := func(i int, row *record.Row) { d.Row(d.At(span.from+i), row) }
		if err := d.rowWriter.Write(ctx, span.to-span.from, fillRow, write); err != nil {
			file.Abort()
			return err
		}

		add, upload, err := file.Finish()
		if err != nil {
			return err
		}
		d.Parts = append(d.Parts, compact.File{Add: add, Rows: int64(span.to - span.from)})
		d.Go(upload)
	}

	d.Parts = append(d.Parts, d.Stored...)
	return nil
}

// WriteRest writes the removals: the change data feed, deletion vectors, and rewritten files.
func (d *Draft) WriteRest(ctx context.Context) error {
	toRewrite, err := d.planRemovals()
	if err != nil {
		return err
	}

	if len(d.changed) > 0 {
		d.Go(d.writeVectors)
	}

	if d.changeData != nil {
		d.cdc, err = d.changeData.finish(ctx)
		if err != nil {
			return err
		}
	}

	if len(toRewrite) > 0 {
		rewrite := compact.New(d.ctx, compact.Job{
			Keys:        d.Keys,
			Kind:        "cow",
			Input:       d.Input,
			Files:       toRewrite,
			Deleted:     d.Next,
			To:          d.rowWriter.Columns.Schema,
			TargetRows:  d.Maintenance.TargetRows,
			TargetBytes: d.Maintenance.TargetBytes,
			Layout:      compact.Layout{Apart: true},
		})
		if err := rewrite.All(d.ctx); err != nil {
			return cmp.Or(d.Wait(), err) // prefer the error of a background write that cancelled the rewrite
		}
		d.Moved = rewrite.Moved
	}

	return nil
}

// planRemovals decides what happens to each file that loses rows. It returns the files to rewrite.
//
// A file of 1,000 rows that loses three of them stays, with a deletion vector for these three and those that it lost earlier. With
// CopyOnWrite, its remaining rows go into a new file instead. A file that loses its last row is simply removed.
func (d *Draft) planRemovals() (toRewrite []uint32, err error) {
	snap := d.Keys.Files.Snap
	for _, ordinal := range slices.Sorted(maps.Keys(d.Gone)) {
		file := d.Keys.Index.File(ordinal)
		add, ok := snap.File(file.Path)
		if !ok {
			return nil, fmt.Errorf("the index points to %s, which version %d does not have", file.Path, snap.Version) // D8
		}

		deleted := d.Gone[ordinal]
		if file.Deleted != nil {
			deleted = roaring64.Or(file.Deleted, deleted)
		}
		d.Next[ordinal] = deleted

		switch {
		case int64(deleted.GetCardinality()) >= file.Rows:
			d.removed = append(d.removed, add)
		case d.CopyOnWrite:
			d.removed = append(d.removed, add)
			toRewrite = append(toRewrite, ordinal)
		default:
			if _, ok := add.NumRecords(); !ok { // another writer omitted numRecords, which a deletion vector requires
				withStats := *add
				withStats.Stats = fmt.Sprintf(`{"numRecords":%d}`, file.Rows)
				add = &withStats
			}
			d.changed = append(d.changed, changedFile{add: add, before: file.Deleted, after: deleted.Clone()})
		}
	}

	return toRewrite, nil
}

// writeVectors writes the deletion vectors of the files that stay.
func (d *Draft) writeVectors(ctx context.Context) error {
	vectors := make([]*roaring64.Bitmap, len(d.changed))
	for i := range d.changed {
		vectors[i] = d.changed[i].after
	}

	t := d.Keys.Files.Snap.Table()
	descs, _, err := dv.Write(ctx, t.Bucket(), t.Path(), vectors)
	if err != nil {
		return err
	}
	for i := range d.changed {
		d.changed[i].desc = descs[i]
	}
	return nil
}

// VectorBytes returns the size of the deletion vectors that were written. It is valid after Wait.
func (d *Draft) VectorBytes() (bytes int64) {
	for i := range d.changed {
		bytes += int64(d.changed[i].desc.SizeInBytes)
	}
	return bytes
}

// Commit returns the commit of what was written.
func (d *Draft) Commit() *delta.Commit {
	snap := d.Keys.Files.Snap
	c := snap.Table().NewCommit(snap)
	for _, a := range d.removed {
		c.Remove(a)
	}

	for _, file := range d.cdc {
		c.AppendCDC(file)
	}
	for i := range d.changed {
		file := &d.changed[i]
		c.SetVector(file.add, file.desc, file.before, file.after)
	}

	for i := range d.Parts {
		c.Append(d.Parts[i].Add)
	}
	if d.Moved != nil {
		for i := range d.Moved.Files {
			c.Append(d.Moved.Files[i].Add)
		}
	}

	gain := int64(d.Rows)
	for i := range d.Stored {
		gain += d.Stored[i].Rows
	}
	for _, v := range d.Gone {
		gain -= int64(v.GetCardinality())
	}
	c.ExpectRows(gain)
	return c
}
