package record

import (
	"context"
	"slices"
	"time"
	"unsafe"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// MaxRows is the maximum number of rows in a record passed to the Parquet writer.
const MaxRows = 1 << 12

// maxBytes is the size at which a record ends before it has MaxRows.
const maxBytes = 4 << 20

// Row is a row to be written: either an unmodified change or a folded image.
type Row struct {
	Change *connectors.Change // if nil, Image is used
	Image  *fold.Image
	Stamp  *fold.Stamp
	Op     byte  // c, u or r; also d with soft deletes
	TsUs   int64 // when the source committed it
	// Source is the text of column _cdc_source, "" for none.
	Source string
	// FromUs, Ended, EndUs and End are as in fold.Version. Only histories use them.
	FromUs, EndUs int64
	Ended         bool
	End           *fold.Stamp
	// IsImported marks the Image of a row that another writer has appended. The metadata that it lacks stays NULL.
	IsImported bool
	// KeyHash is the value of column _cdc_key_hash, or nil.
	KeyHash *fold.Hash

	plan *evolve.Plan // of Change
}

// lacks reports whether the row has no value for one of the columns that silver adds to every row.
func (r *Row) lacks(column string) bool {
	switch column {
	case lakeformat.ColOperation:
		return r.Op == 0
	case lakeformat.ColTimestamp:
		return r.TsUs == 0
	case lakeformat.ColEventID:
		return r.Image.Meta.EventID == ""
	case lakeformat.ColSequence:
		return *r.Stamp == fold.Stamp{}
	}

	return false
}

// textBytes returns the size of the row's strings and nested values.
func (r *Row) textBytes() int64 {
	if r.Image != nil {
		return textBytes(r.Image.Vals)
	}
	return textBytes(r.Change.After.Values)
}

func textBytes(values []connectors.Value) (n int64) {
	for i := range values {
		n += int64(len(values[i].Str))
		if values[i].Kind >= schema.Array {
			kids := values[i].Kids()
			n += 8*int64(len(kids)) + textBytes(kids)
		}
	}
	return n
}

// Writer turns rows into records of the table.
type Writer struct {
	Columns *evolve.Columns
	Now     func() time.Time
	// LoadedMs is the value of _cdc_loaded_at in milliseconds, or 0 for NULL.
	LoadedMs int64

	build *columnar.Builder // reused between calls
	block []Row             // scratch space, cleared after each call
	json  nestedjson.Reader
	// ownText is the scratch space of appendOwn.
	ownText []byte
	// largest is the estimated size of the largest record of build.
	largest int64
}

// Bytes returns the approximate size of the buffers that are kept between calls.
func (w *Writer) Bytes() int64 { return w.largest + int64(len(w.block))*int64(unsafe.Sizeof(Row{})) }

// Write builds records from n rows, calling row to fill in each, and passes the records to write in order.
func (w *Writer) Write(ctx context.Context, n int, row func(i int, r *Row), write func(arrow.Record) error) error {
	cols := w.Columns
	b := w.builder()
	defer b.Reset()

	src := make([]int, len(cols.Schema.Fields)) // table column → source column
	for i := range src {
		src[i] = -1
	}

	for i := range cols.Source {
		src[cols.Source[i].At] = i
	}
	if len(w.block) < min(n, BlockRows) {
		w.block = make([]Row, min(n, BlockRows))
	}
	defer func() { clear(w.block) }()

	var bytes int64 // of the rows in b
	for from := 0; from < n; {
		if err := ctx.Err(); err != nil {
			return err
		}

		part := w.block[:min(n-from, BlockRows)]
		for i := range part {
			part[i] = Row{}
			row(from+i, &part[i])
			bytes += part[i].textBytes() + 8*int64(len(src))
			if bytes >= maxBytes {
				part = part[:i+1]
				w.build = nil // the builder is too large to keep for every table
				break
			}
		}

		from += len(part)
		if err := w.appendBlock(b, src, part); err != nil {
			return err
		}

		if err := cols.Undefined; err != nil {
			cols.Undefined = nil
			return &delta.UnsupportedError{Write: true, Reason: err.Error()}
		}
		if from < n && b.Len() < MaxRows && bytes < maxBytes {
			continue
		}

		w.largest = max(w.largest, bytes)
		bytes = 0
		rec := b.View()
		err := write(rec)
		rec.Release()
		b.Reset()
		if err != nil {
			return err
		}
	}

	return nil
}

// appendBlock appends up to BlockRows rows. src has the source column of each of the table's columns, or -1.
func (w *Writer) appendBlock(b *columnar.Builder, src []int, block []Row) error {
	var changes [BlockRows]plannedValues
	for i := range block {
		if r := &block[i]; r.Image == nil {
			r.plan = w.Columns.Plan(r.Change.After)
			changes[i] = plannedValues{r.Change.After.Values, r.plan.Src}
		}
	}

	var cells [BlockRows]*connectors.Value
	for at, col := range src {
		if col < 0 {
			w.appendOwn(b, at, w.Columns.Schema.Fields[at].Name, block)
			continue
		}

		column := &w.Columns.Source[col]
		for i := range block {
			if len(changes[i].values) == 0 || column.Default {
				cells[i] = w.rawCell(&block[i], col)
			} else {
				cells[i] = changes[i].cellOrNull(col)
			}
		}

		if err := w.appendSource(b, column, cells[:len(block)]); err != nil {
			return err
		}
	}

	return nil
}

// plannedValues has the values of a change, and for each source column the index of its value or a negative number.
type plannedValues struct {
	values []connectors.Value
	places []int32
}

// cellOrNull needs at least one value. It has no branch, since the processor cannot predict which fields an event leaves out.
func (p *plannedValues) cellOrNull(col int) *connectors.Value {
	place := p.places[col]
	sign := place >> 31
	return [2]*connectors.Value{&p.values[place&^sign], &null}[sign&1]
}

// builder returns a builder for the table's schema, reusing the previous one if the schema is unchanged.
func (w *Writer) builder() *columnar.Builder {
	if w.build == nil || !w.build.Schema().Equal(w.Columns.Schema) {
		sch := w.Columns.Schema
		sch.Fields = slices.Clone(sch.Fields) // widening modifies fields in place
		w.build = columnar.NewBuilder(sch)
	}
	return w.build
}

// Cell returns a row's value of a source column.
func (w *Writer) Cell(r *Row, col int) *connectors.Value {
	v := w.rawCell(r, col)
	if connectors.IsWholeDouble(v, w.Columns.Source[col].Type.Kind) {
		return new(connectors.Float(connectors.FloatOf(v)))
	}
	return v
}

// rawCell is like Cell, but may return an integer for a column of doubles.
func (w *Writer) rawCell(r *Row, col int) *connectors.Value {
	if r.Image != nil {
		if col < len(r.Image.Vals) {
			return &r.Image.Vals[col]
		}
		return w.Default(col)
	}

	if r.plan == nil {
		r.plan = w.Columns.Plan(r.Change.After)
	}
	switch s := r.plan.Src[col]; {
	case s >= 0:
		return &r.Change.After.Values[s]
	case s == evolve.LeftOut, r.Change.Omitted == connectors.OmittedNull:
		return &null
	}

	return w.Default(col)
}

var null = connectors.NullValue()

// Default returns the value of a column that a row omits: the column's default, or NULL. If the default cannot be evaluated, Write fails.
func (w *Writer) Default(col int) *connectors.Value {
	c := &w.Columns.Source[col]
	if !c.Default {
		return &null
	}
	v, err := rows.Default(&w.Columns.Schema.Fields[c.At], w.Now())
	if err != nil {
		w.Columns.Undefined = err
	}
	return &v
}

// appendSource appends cells to a source column. A change has text for a nested column of JSON, while an image has the converted value.
func (w *Writer) appendSource(b *columnar.Builder, col *evolve.Column, cells []*connectors.Value) error {
	if col.JSON == nil {
		return appendColumn(b, col.At, col.Type, cells)
	}

	for _, cell := range cells {
		v := *cell
		if v.State == connectors.Present && v.Kind == schema.String {
			v, _ = w.json.Read(col.JSON, v.Str)
		}

		err := b.Append(col.At, v)
		w.json.Recycle()
		if err != nil {
			return err
		}
	}

	return nil
}

// appendColumn appends cells to one column. The plan or the fold has already ensured that they fit its type.
func appendColumn(b *columnar.Builder, at int, t schema.Type, cells []*connectors.Value) error {
	whole := false
	real := false
	truth := false
	switch t.Kind {
	case schema.Long, schema.Timestamp, schema.TimestampNTZ:
		b.AppendLongs(at, cells)
		return nil
	case schema.String, schema.Binary:
		b.AppendStrings(at, cells)
		return nil
	case schema.Byte, schema.Short, schema.Integer, schema.Date:
		whole = true
	case schema.Double, schema.Float:
		real = true
	case schema.Boolean:
		truth = true
	}

	for _, v := range cells {
		switch {
		case v.State != connectors.Present:
			b.AppendNull(at)
		case whole:
			b.AppendInt(at, v.Int)
		case real:
			b.AppendFloat(at, connectors.FloatOf(v))
		case truth:
			b.AppendBool(at, v.Int != 0)
		default:
			if err := b.Append(at, *v); err != nil {
				return err
			}
		}
	}

	return nil
}

var letters = [256]string{'c': "c", 'u': "u", 'r': "r", 'd': "d"}

// appendOwn appends one of the columns that silver adds.
func (w *Writer) appendOwn(b *columnar.Builder, at int, name string, part []Row) {
	if w.LoadedMs != 0 && name == lakeformat.ColLoadedAt {
		for range part {
			b.AppendInt(at, w.LoadedMs*1000)
		}
		return
	}

	buf := w.ownText
	defer func() { w.ownText = buf }()

	text := func(s string) {
		if s == "" {
			b.AppendNull(at)
		} else {
			b.AppendString(at, s)
		}
	}

	for i := range part {
		r := &part[i]
		if r.IsImported && r.lacks(name) {
			b.AppendNull(at)
			continue
		}

		switch name {
		case lakeformat.ColOperation:
			b.AppendString(at, letters[r.Op])
		case lakeformat.ColTimestamp:
			b.AppendInt(at, r.TsUs)
		case lakeformat.ColEventID:
			if r.Image != nil {
				b.AppendString(at, r.Image.Meta.EventID)
			} else {
				buf = r.Change.Record.AppendEventID(buf[:0])
				b.AppendBytes(at, buf)
			}
		case lakeformat.ColSequence:
			buf = r.Stamp.Append(buf[:0])
			b.AppendBytes(at, buf)
		case lakeformat.ColSource:
			text(r.Source)
		case lakeformat.ColKeyHash:
			if r.KeyHash != nil {
				buf = keyhash.Append(buf[:0], *r.KeyHash)
				b.AppendBytes(at, buf)
			} else {
				b.AppendNull(at)
			}
		case lakeformat.ColStart:
			b.AppendInt(at, r.FromUs)
		case lakeformat.ColDeleted:
			b.AppendBool(at, r.Image != nil && r.Image.Deleted)
		case lakeformat.ColRescued:
			if r.Image == nil {
				text(w.Columns.Surplus(r.Change.After).JSON())
			} else {
				text(rescuedJSON(w.Columns, r.Image))
			}
		case lakeformat.ColCarried:
			if r.Image == nil || !r.Image.Noted() {
				b.AppendNull(at)
			} else {
				b.AppendString(at, carriedJSON(w.Columns, r.Image))
			}
		case lakeformat.ColEnd:
			if r.Ended {
				b.AppendInt(at, r.EndUs)
			} else {
				b.AppendNull(at)
			}
		case lakeformat.ColEndSequence:
			if r.Ended {
				buf = r.End.Append(buf[:0])
				b.AppendBytes(at, buf)
			} else {
				b.AppendNull(at)
			}
		default:
			b.AppendNull(at)
		}
	}
}
