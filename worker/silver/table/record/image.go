package record

import (
	"fmt"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// ImageReader reads row images from a record.
type ImageReader struct {
	cols   *evolve.Columns
	topics Topics
	source []column // indexed like evolve.Columns.Source
	// Columns that silver adds.
	op, ts, event, table, seq, rescued, carried, deleted column
	start, end, endSeq                                   column // histories only
}

// column is a column of a record. The zero column is one that the record does not have.
type column struct {
	from arrow.Array
	typ  schema.Type
}

func (c column) value(row int) connectors.Value {
	if c.from == nil {
		return connectors.NullValue()
	}
	return columnar.ValueAt(c.from, c.typ, row)
}

func (c column) text(row int) string { return c.value(row).Str }
func (c column) int(row int) int64   { return c.value(row).Int }

// NewImageReader returns a reader of a record with the named columns of cols.Schema or, if names is nil, with all of them.
func NewImageReader(rec arrow.Record, names []string, cols *evolve.Columns, topics Topics) *ImageReader {
	sch := cols.Schema
	at := func(field int) column {
		i := field
		if names != nil && field >= 0 {
			i = slices.Index(names, sch.Fields[field].Name)
		}
		if i < 0 {
			return column{}
		}
		return column{rec.Column(i), sch.Fields[field].Type}
	}

	own := func(name string) column { return at(sch.Index(name)) }
	r := &ImageReader{
		cols:    cols,
		topics:  topics,
		source:  make([]column, len(cols.Source)),
		op:      own(lakeformat.ColOperation),
		ts:      own(lakeformat.ColTimestamp),
		event:   own(lakeformat.ColEventID),
		table:   own(lakeformat.ColSource),
		seq:     own(lakeformat.ColSequence),
		rescued: own(lakeformat.ColRescued),
		carried: own(lakeformat.ColCarried),
		deleted: own(lakeformat.ColDeleted),
		start:   own(lakeformat.ColStart),
		end:     own(lakeformat.ColEnd),
		endSeq:  own(lakeformat.ColEndSequence),
	}

	for i := range cols.Source {
		r.source[i] = at(cols.Source[i].At)
	}
	return r
}

// Stamp returns the stamp of a row.
func (r *ImageReader) Stamp(row int) (fold.Stamp, error) {
	s, err := fold.Parse(r.seq.text(row))
	if err != nil {
		return s, fmt.Errorf("%s: %w", lakeformat.ColSequence, err)
	}
	return s, nil
}

// Image returns the image of a row.
func (r *ImageReader) Image(row int) (*fold.Image, error) {
	img := &fold.Image{}
	return img, r.Read(img, row)
}

// Read is like Image, but reuses the memory of img. Source columns that the record does not have are absent.
func (r *ImageReader) Read(img *fold.Image, row int) (err error) {
	clear(img.From)
	*img = fold.Image{
		Vals:    slices.Grow(img.Vals[:0], len(r.source)),
		From:    img.From,
		Deleted: r.deleted.int(row) == 1,
		Meta:    fold.Meta{EventID: r.event.text(row), TsUs: r.ts.int(row)},
	}

	for _, c := range r.source {
		var v connectors.Value
		if c.from != nil {
			v = c.value(row)
		}
		img.Vals = append(img.Vals, v)
	}

	img.Stamp, err = r.Stamp(row)
	if err != nil {
		return err
	}
	if op := r.op.text(row); op != "" {
		img.Meta.Op = op[0]
	}

	img.Table = r.topics.TableOf(EventTopic(img.Meta.EventID), SourceKey(r.table.text(row)))
	if img.Stamp.Pos == "" && img.Meta.EventID != "" {
		img.Stamp.Ts = img.Meta.TsUs
	}
	readRescued(r.cols, img, r.rescued.text(row))
	if t := r.carried.text(row); t != "" {
		return readCarried(r.cols, img, t)
	}
	return nil
}

// Version returns a row of a history.
func (r *ImageReader) Version(row int) (v fold.Version, err error) {
	v.Image, err = r.Image(row)
	if err != nil {
		return v, err
	}
	v.FromUs = r.start.int(row)

	if q := r.endSeq.text(row); q != "" {
		v.Ended, v.EndUs = true, r.end.int(row)
		v.End, err = fold.Parse(q)
		if err != nil {
			return v, fmt.Errorf("%s: %w", lakeformat.ColEndSequence, err)
		}
		if v.End.Pos == "" {
			v.End.Ts = v.EndUs
		}
	}

	return v, nil
}
