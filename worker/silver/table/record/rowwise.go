package record

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
)

// RowWriter is a Writer for callers that have one row at a time, because a decoder reuses its memory for the next.
type RowWriter struct {
	*Writer
	// sources describes the source columns in a form that is faster to read than evolve.Column.
	sources []sourceColumn
	// These are the indexes of Sluice's own columns, or -1 for one that the table does not have.
	eventID, sequence, operation, timestamp int
	others                                  []int

	// plan maps the last change's shape, which is its list of fields, to the table's columns.
	shape *connectors.Shape
	plan  *evolve.Plan

	ids  eventIDs
	cell [1]*connectors.Value
	text []byte
}

type sourceColumn struct {
	at   int
	kind schema.Kind
}

// NewRowWriter returns a RowWriter for the columns of w, which must not change any more.
func NewRowWriter(w *Writer) *RowWriter {
	columns := w.Columns.Schema
	out := &RowWriter{
		Writer:    w,
		eventID:   columns.Index(lakeformat.ColEventID),
		sequence:  columns.Index(lakeformat.ColSequence),
		operation: columns.Index(lakeformat.ColOperation),
		timestamp: columns.Index(lakeformat.ColTimestamp),
	}

	for _, column := range w.Columns.Source {
		out.sources = append(out.sources, sourceColumn{column.At, column.Type.Kind})
	}

	common := []int{out.eventID, out.sequence, out.operation, out.timestamp}
	for at := range columns.Fields {
		if evolve.IsOwn(columns.Fields[at]) && !slices.Contains(common, at) {
			out.others = append(out.others, at)
		}
	}
	return out
}

// Append appends rows[0], which comes from a record, to a builder with the table's schema. After an error the builder is unusable.
func (w *RowWriter) Append(b *columnar.Builder, rows []Row, from *connectors.Record) error {
	r, columns := &rows[0], w.Columns
	if err := w.appendSources(b, r); err != nil {
		return err
	}
	// Undefined is set if the row needed a column's default value, and that could not be evaluated.
	if err := columns.Undefined; err != nil {
		return &delta.UnsupportedError{Write: true, Reason: err.Error()}
	}

	if w.eventID >= 0 {
		b.AppendBytes(w.eventID, w.ids.of(from))
	}
	if w.sequence >= 0 {
		w.text = r.Stamp.Append(w.text[:0])
		b.AppendBytes(w.sequence, w.text)
	}

	if w.operation >= 0 {
		b.AppendString(w.operation, letters[r.Op])
	}
	if w.timestamp >= 0 {
		b.AppendInt(w.timestamp, r.TsUs)
	}

	for _, at := range w.others {
		w.appendOwn(b, at, columns.Schema.Fields[at].Name, rows[:1])
	}
	return nil
}

// appendSources appends the source columns of a row. It leaves omitted values to Cell, and the less common types to appendSource.
func (w *RowWriter) appendSources(b *columnar.Builder, r *Row) error {
	var values []connectors.Value
	var places []int32
	// A row without an Image, which is a converted copy, is read straight from its change. places has the index of each column's value
	// there, or a negative number.
	if r.Image == nil {
		r.plan = w.planOf(r.Change)
		values, places = r.Change.After.Values, r.plan.Src
	}

	for i, column := range w.sources {
		var cell *connectors.Value
		if i < len(places) && places[i] >= 0 {
			cell = &values[places[i]]
		} else {
			cell = w.Cell(r, i)
		}

		switch kind := column.kind; {
		case cell.State != connectors.Present:
			b.AppendNull(column.at)
		case kind == schema.String:
			b.AppendString(column.at, cell.Str)
		case kind == schema.Long, kind == schema.Integer, kind == schema.Timestamp:
			b.AppendInt(column.at, cell.Int)
		case kind == schema.Double:
			b.AppendFloat(column.at, connectors.FloatOf(cell))
		case kind == schema.Boolean:
			b.AppendBool(column.at, cell.Int != 0)
		default:
			w.cell[0] = cell
			if err := w.appendSource(b, &w.Columns.Source[i], w.cell[:]); err != nil {
				return err
			}
			w.cell[0] = nil
		}
	}

	return nil
}

func (w *RowWriter) planOf(c *connectors.Change) *evolve.Plan {
	if c.After.Shape != w.shape {
		w.shape, w.plan = c.After.Shape, w.Columns.Plan(c.After)
	}
	return w.plan
}
