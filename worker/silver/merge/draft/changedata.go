package draft

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/stored"
)

// changeData is the change data feed of a commit (silver.change.data.feed), one file per partition. It has a pre-image and a
// post-image for each replaced row, and an insert or delete for the others. It must cover the whole commit, because readers
// that find a feed ignore the commit's other actions.
type changeData struct {
	d   *Draft
	ctx context.Context
	sch schema.Schema
	// replaced is the set of existing rows that new rows replace.
	replaced map[place]bool
	next     int // number of new rows written so far
	files    map[string]*table.Writer
	order    []*table.Writer // the files in order of creation
}

// place is the location of a row in the table.
type place struct {
	file uint32
	row  int64
}

// newChangeData starts the change data feed of a commit. It returns nil if the feed is disabled or readers can derive the changes without
// it: when the commit only adds rows, or only removes rows without rewriting a file or removing one that has a deletion vector.
func (d *Draft) newChangeData(ctx context.Context) *changeData {
	if !d.ChangeDataFeed || len(d.Gone) == 0 || (d.Rows == 0 && !d.CopyOnWrite && !d.removesVector()) {
		return nil
	}
	f := &changeData{d: d, ctx: ctx, sch: d.rowWriter.Columns.Schema, replaced: map[place]bool{}, files: map[string]*table.Writer{}}
	f.sch.Fields = append(slices.Clip(f.sch.Fields), schema.Field{Name: cdf.ColumnType, Type: schema.Of(schema.String), Nullable: true})

	for i := range d.Rows {
		if file, row, ok := d.Replaces(i); ok {
			f.replaced[place{file, row}] = true
		}
	}

	return f
}

// removesVector reports whether a file with a deletion vector loses its last rows. delta-rs derives wrong deletes from such a commit. The
// draft writes its change files itself, because it reads single rows faster than cdf.Complete does.
func (d *Draft) removesVector() bool {
	for o, gone := range d.Gone {
		f := d.Keys.Index.File(o)
		if f.Deleted != nil && int64(f.Deleted.OrCardinality(gone)) >= f.Rows {
			return true
		}
	}
	return false
}

// file returns the feed's file of a partition.
func (f *changeData) file(part delta.Partition) (*table.Writer, error) {
	if fw := f.files[part.Key()]; fw != nil {
		return fw, nil
	}

	files := f.d.Keys.Files
	fw, err := files.Create(f.ctx, cdf.Folder+"/"+files.Name("cdc", f.d.Input, len(f.files)), f.sch, part, 0)
	if err != nil {
		return nil, err
	}
	f.files[part.Key()] = fw
	f.order = append(f.order, fw)
	return fw, nil
}

// write appends rows with their kinds of change.
func (f *changeData) write(rec arrow.Record, part delta.Partition, kind func(row int) string) error {
	fw, err := f.file(part)
	if err != nil {
		return err
	}

	b := columnar.NewBuilder(schema.Schema{Fields: f.sch.Fields[len(f.sch.Fields)-1:]})
	for i := range int(rec.NumRows()) {
		b.AppendString(0, kind(i))
	}
	kinds := b.NewRecord()
	defer kinds.Release()

	cols := append(slices.Clip(rec.Columns()), kinds.Column(0))
	fields := append(slices.Clip(rec.Schema().Fields()), kinds.Schema().Field(0))
	out := array.NewRecord(arrow.NewSchema(fields, nil), cols, rec.NumRows())
	defer out.Release()
	return fw.Append(out)
}

// after writes rows as they are after the commit, in the order of Draft.At.
func (f *changeData) after(rec arrow.Record, part delta.Partition) error {
	from := f.next
	f.next += int(rec.NumRows())
	return f.write(rec, part, func(i int) string {
		if _, _, ok := f.d.Replaces(f.d.At(from + i)); ok {
			return cdf.PostUpdate
		}
		return cdf.Insert
	})
}

// before writes the removed rows as the table stores them.
func (f *changeData) before(ctx context.Context) error {
	files := f.d.Keys.Files
	ordinals := slices.Sorted(maps.Keys(f.d.Gone))
	wanted := make([]stored.Wanted, len(ordinals))
	for i, o := range ordinals {
		wanted[i] = stored.Wanted{Path: f.d.Keys.Index.File(o).Path, Rows: positions(f.d.Gone[o])}
	}

	reader := stored.Reader{Files: files, Schema: f.d.rowWriter.Columns.Schema, Memory: f.d.Memory}
	return reader.Read(ctx, wanted, func(piece stored.Piece) error {
		defer piece.Record.Release()
		return f.write(piece.Record, files.PartitionOf(wanted[piece.File].Path), func(i int) string {
			if f.replaced[place{ordinals[piece.File], piece.Rows[i]}] {
				return cdf.PreUpdate
			}
			return cdf.Delete
		})
	})
}

// positions returns the members of a set in ascending order.
func positions(set *roaring64.Bitmap) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for members := set.Iterator(); members.HasNext(); {
			if !yield(int64(members.Next())) {
				return
			}
		}
	}
}

// finish ends the files, and begins to store them.
func (f *changeData) finish(ctx context.Context) ([]delta.AddCDC, error) {
	began := time.Now()
	if err := f.before(ctx); err != nil {
		return nil, fmt.Errorf("change data feed: %w", err)
	}
	f.d.ReadTime = time.Since(began)

	var out []delta.AddCDC
	for _, fw := range f.order {
		add, put, err := fw.Finish()
		if err != nil {
			return nil, err
		}
		f.d.Go(put)
		out = append(out, delta.AddCDC{Path: rows.EncodePath(add.Path), PartitionValues: add.PartitionValues, Size: add.Size})
	}

	return out, nil
}

// abort discards the unfinished files.
func (f *changeData) abort() {
	for _, fw := range f.order {
		fw.Abort()
	}
}
