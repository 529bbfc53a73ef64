package bronze

import (
	"context"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/privacy/scrub"
)

// Edits are new values for some rows of a batch, by row and then by the name of the column.
type Edits map[int]map[string]connectors.Value

// apply returns a batch with the new values. Changed columns are copied, so that no old bytes are left to the writer.
func (edits Edits) apply(rec arrow.Record, s schema.Schema) (arrow.Record, error) {
	changed := map[string]bool{}
	for _, values := range edits {
		for name := range values {
			changed[name] = true
		}
	}

	cols := slices.Clone(rec.Columns())
	for col, f := range s.Fields {
		if !changed[f.Name] {
			continue
		}

		b := columnar.NewBuilder(schema.Schema{Fields: []schema.Field{f}})
		for row := range int(rec.NumRows()) {
			v, edited := edits[row][f.Name]
			if !edited {
				v = columnar.ValueAt(cols[col], f.Type, row)
			}
			if err := b.Append(0, v); err != nil {
				return nil, err
			}
		}

		cols[col] = b.NewRecord().Column(0)
	}

	return array.NewRecord(rec.Schema(), cols, rec.NumRows()), nil
}

// countEdits returns the number of rows that Edit changes in a file. With first, it stops at the first batch that has some.
func (e *Eraser) countEdits(ctx context.Context, s *delta.Snapshot, f *delta.Add, first bool) (n int64, err error) {
	o := deltarows.Options{Files: []*delta.Add{f}, IncludeDeleted: true, Parallel: 1, BatchRows: windowRows}
	for b, err := range deltarows.Scan(ctx, s, o) {
		if err != nil {
			return 0, err
		}
		edits, err := e.Edit(b.Record)
		if err != nil {
			return 0, err
		}

		n += int64(len(edits))
		if first && n > 0 {
			break
		}
	}

	return n, nil
}

// EditRows sets Edit for a table with some columns. edit gets a function that returns the columns of a row, and returns its new values,
// or nil to keep it.
func (e *Eraser) EditRows(s schema.Schema, edit func(at func(column string) connectors.Value) (map[string]connectors.Value, error)) {
	e.Edit = func(batch arrow.Record) (Edits, error) {
		edits := Edits{}
		for i := range int(batch.NumRows()) {
			values, err := edit(func(name string) connectors.Value {
				return columnar.ValueAt(batch.Column(batch.Schema().FieldIndices(name)[0]), s.Fields[s.Index(name)].Type, i)
			})
			if err != nil {
				return nil, err
			}
			if values != nil {
				edits[i] = values
			}
		}

		return edits, nil
	}
}

// RecordEdit returns the record to store in place of one: r itself to keep it, or nil to erase it. wasDecoded is false if the record was a
// dead letter from the start.
type RecordEdit func(r *connectors.Record, wasDecoded bool) (*connectors.Record, error)

// NewEditor returns an Eraser for bronze tables that passes the records of some topics to edit.
func NewEditor(s *scrub.Scrubber, topics []string, edit RecordEdit) *Eraser {
	e := NewEraser(nil)
	r := &reader{dec: s.Decoder(), topics: func(topic string) bool { return slices.Contains(topics, topic) }}
	e.Edit = func(batch arrow.Record) (Edits, error) {
		c, err := columnsOf(restoringColumns(batch))
		if err != nil {
			return nil, err
		}

		edits := Edits{}
		var slab []byte
		for i := range int(batch.NumRows()) {
			if !r.wants(&c, i) {
				continue
			}
			op, old := orEmpty(c.op, i), new(connectors.Record)
			slab, err = c.record(old, i, op, r, slab)
			if err != nil {
				return nil, err
			}

			now, err := edit(old, op != "")
			switch {
			case err != nil:
			case now == nil:
				edits[i] = e.Erased()
			case now != old:
				edits[i], err = valuesOf(s, now, c.value.IsValid(i))
			}

			if err != nil {
				return nil, err
			}
		}

		return edits, nil
	}
	return e
}

// Erased returns the values that mark a row as erased.
func (e *Eraser) Erased() map[string]connectors.Value {
	values := map[string]connectors.Value{e.Mark: connectors.Text(OpErased)}
	for _, name := range e.Clear {
		values[name] = connectors.NullValue()
	}
	return values
}

// restoringColumns returns the columns of a batch of bronze in the order that columnsOf expects.
func restoringColumns(batch arrow.Record) arrow.Record {
	var fields []arrow.Field
	var cols []arrow.Array
	for _, name := range append(slices.Clone(readColumns), keySchemaColumn) {
		for _, i := range batch.Schema().FieldIndices(name) {
			fields = append(fields, batch.Schema().Field(i))
			cols = append(cols, batch.Column(i))
		}
	}
	return array.NewRecord(arrow.NewSchema(fields, nil), cols, batch.NumRows())
}

// valuesOf returns the columns of a row that depend on the content of its record. A row that was stored without its value
// stays so if the other columns are still enough.
func valuesOf(s *scrub.Scrubber, r *connectors.Record, hadValue bool) (map[string]connectors.Value, error) {
	changes, err := s.Decode(r)
	if err != nil {
		return nil, err
	}
	var raw connectors.Raw
	if len(changes) > 0 {
		raw = changes[0].Raw
	}

	values := map[string]connectors.Value{}
	set := func(col int, v connectors.Value) {
		if v.Str == "" && len(v.Kids()) == 0 {
			v = connectors.NullValue()
		}
		v.Str = strings.Clone(v.Str) // the decoder reuses its memory
		values[bronzeSchema.Fields[col].Name] = v
	}

	set(colBefore, connectors.Text(raw.Before))
	set(colAfter, connectors.Text(raw.After))
	set(colSource, connectors.Text(raw.Source))
	if r.Key == nil {
		set(colKafkaKey, connectors.NullValue())
	}

	set(colHeaders, newHeaderValue(r.Headers).value)
	if hadValue || !raw.Complete {
		set(colKafkaValue, connectors.Bytes(string(r.Value)))
	}
	if hadValue && (r.Schemas == nil || r.Schemas.Value == "") {
		set(colValueSchema, connectors.Text(raw.Schema))
	}
	return values, nil
}
