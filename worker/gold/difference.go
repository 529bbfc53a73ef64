package gold

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"uuid"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// difference turns the rows that leave and enter the result in one step into the actions of a commit: deletion vectors, and one
// new file. It updates the places of the follower at once, so the follower is of no use if the commit fails.
type difference struct {
	*follower
	maxRows        int64
	file           uint32 // the number of the new file
	added, deleted int64
	gone           map[uint32]*roaring64.Bitmap // by file
	changeData     *changeData                  // nil if the commit needs no change file
}

// errLeft ends a step whose rows nobody reads any more.
var errLeft = errors.New("the reader has left")

// write runs a step of the view, and adds its difference to a commit.
func (m *Maintainer) write(ctx context.Context, c *delta.Commit, d *difference, next []*delta.Snapshot) error {
	pull, stop := iter.Pull2(func(yield func(arrow.Record, error) bool) {
		err := d.view.Step(ctx, next, m.clock, func(cols []*vec.Vec, n int, sign int64) error {
			rec, err := d.take(&expr.Batch{N: n, Cols: cols}, sign)
			if rec != nil && !yield(rec, nil) {
				return errLeft
			}
			return err
		})
		if err != nil && !errors.Is(err, errLeft) {
			yield(nil, err)
		}
	})
	defer stop()

	rec, err, some := pull()
	if err != nil {
		return err
	}
	m.Crash("gold-read")

	if some {
		err := m.appendFile(ctx, c, d, func(yield func(arrow.Record, error) bool) {
			for ok := true; ok && yield(rec, err) && err == nil; {
				rec, err, ok = pull()
			}
		})
		if err != nil {
			return err
		}
	}

	for row := range d.unclaimed.Keys {
		d.unclaimed.Each(row, nil, func(p []byte, _ int64) bool {
			d.delete(place(p))
			return true
		})
	}

	d.unclaimed.Clear()
	if err := d.writeChanges(ctx, c); err != nil {
		return err
	}
	return m.writeVectors(ctx, c, d)
}

// take processes rows that leave (sign -1) or enter (sign 1) the result. It returns those for the new file, or nil.
func (d *difference) take(b *expr.Batch, sign int64) (arrow.Record, error) {
	d.rows += sign * int64(b.N)
	if d.rows > d.maxRows {
		return nil, fmt.Errorf("%w: there are more than %d. Select fewer rows, group by fewer or coarser columns, or raise gold.groups.max",
			ErrRows, d.maxRows)
	}

	d.noteChanges(b, sign)
	var fresh []int32
	for i, row := range hashes(b.Cols, b.N) {
		if sign < 0 {
			p, ok := take(d.places, row)
			if !ok {
				return nil, fmt.Errorf("%w: it lacks a row", errStale)
			}
			d.delete(p)
			continue
		}

		p, has := take(d.unclaimed, row)
		if !has {
			p, fresh = placeOf(d.file, d.added), append(fresh, int32(i))
			d.added++
		}
		d.places.Add(row[:], p[:], 1)
	}

	if len(fresh) == 0 {
		return nil, nil
	}
	if len(fresh) < b.N {
		b = b.Take(fresh)
	}
	return vec.Record(d.query.Schema(), b.Cols, b.N)
}

func (d *difference) delete(p place) {
	if d.gone[p.file()] == nil {
		d.gone[p.file()] = roaring64.New()
	}
	d.gone[p.file()].Add(p.at())
	d.deleted++
}

// newFileName returns a name with the version that the file is meant for, by which an erasure recognizes a late upload.
func (d *difference) newFileName() string {
	id := uuid.New()
	return fmt.Sprintf("gold-%020d-%x.parquet", d.snap.Version+1, id[:])
}

// appendFile writes the new file.
func (m *Maintainer) appendFile(ctx context.Context, c *delta.Commit, d *difference, recs iter.Seq2[arrow.Record, error]) error {
	name, fields := d.newFileName(), d.query.Schema()
	size, stats, err := rows.WriteRaw(ctx, d.snap, name, fields, recs, rows.WriteOptions{})
	if err != nil {
		return err
	}

	d.files[d.file].path = rows.EncodePath(name)
	c.Append(delta.Add{
		Path:             rows.EncodePath(name),
		Size:             size,
		DataChange:       true,
		Stats:            stats.JSON(d.snap.Protocol.Has(delta.FeatureDeletionVectors)),
		Tags:             lakeformat.WrittenEncodings(d.snap.PlainIntegers()).Tags(),
		ModificationTime: m.Now().UnixMilli(),
		Written:          &delta.Written{Size: size, Rows: stats.NumRecords, Schema: fields},
	})
	return nil
}

// writeVectors writes the deletion vectors of the files that lose rows. A file that loses its last row is removed instead: no commit would
// mention its vector, which would therefore not expire with the versions.
func (m *Maintainer) writeVectors(ctx context.Context, c *delta.Commit, d *difference) error {
	if len(d.gone) == 0 {
		return nil
	}

	var files []*delta.Add
	var before, now []*roaring64.Bitmap
	for _, number := range slices.Sorted(maps.Keys(d.gone)) {
		known, all := d.files[number], d.gone[number]
		file, _ := d.snap.File(known.path)
		old := known.gone
		if old == nil {
			var err error
			old, err = rows.DeletedRows(ctx, m.table, file)
			if err != nil {
				return err
			}
		}

		if old != nil {
			all.Or(old)
		}

		known.gone = all
		if n, ok := file.NumRecords(); ok && all.GetCardinality() == uint64(n) {
			c.Remove(file)
			continue
		}
		files = append(files, file)
		before = append(before, old)
		now = append(now, all)
	}

	if len(files) == 0 {
		return nil
	}
	descs, _, err := dv.Write(ctx, m.Lake, m.Path, now)
	if err != nil {
		return err
	}

	for i, file := range files {
		c.SetVector(file, descs[i], before[i], now[i])
	}
	return nil
}
