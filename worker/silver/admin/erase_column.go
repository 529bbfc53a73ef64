package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// ColumnEraser removes the values of a column from a silver table, beside its owner. The owner must not get such values from bronze any
// more. It may still move stored values between rows and pending events, so call Rows and State until neither finds any.
type ColumnEraser struct {
	Table  *delta.Table
	Column *scrub.Column
	// Progress is called after each file with the bytes that are done and their total.
	Progress func(done, total int64)
	// clean has the files that are known to contain no value.
	clean map[string]bool
}

// Rows replaces the files that contain a value, even in a deleted row, and returns the number of such rows. The old files are left to
// the caller. The commits only rearrange files, so they do not conflict with the deletion vectors of merges, and have no change data.
func (e *ColumnEraser) Rows(ctx context.Context) (erased int64, err error) {
	if e.clean == nil {
		e.clean = map[string]bool{}
	}

	for range maxPasses {
		s, err := e.Table.Snapshot(ctx)
		if err != nil {
			return erased, err
		}

		edit := newColumnEdit(s.Schema(), e.Column).ofMembers()
		found, done := false, int64(0)
		for _, f := range slices.SortedFunc(s.Files(), optimize.Age) {
			n, err := e.count(ctx, s, f, edit)
			if err == nil && n > 0 {
				found = true
				err = e.replace(ctx, s, f, edit)
			}

			if err == nil {
				erased += n
			} else if !errors.Is(err, delta.ErrConflict) {
				return erased, err
			}

			done += f.Size
			e.Progress(done, s.SizeBytes())
		}

		if !found {
			return erased, nil
		}
	}

	return erased, fmt.Errorf("other writers changed the files of %s %d times in a row", e.Table.URL(), maxPasses)
}

// count returns the number of rows in a file that contain a value.
func (e *ColumnEraser) count(ctx context.Context, s *delta.Snapshot, f *delta.Add, edit columnEdit) (n int64, err error) {
	if e.clean[f.Path] || len(edit.fields) == 0 {
		return 0, nil
	}
	o := rows.Options{Files: []*delta.Add{f}, IncludeDeleted: true, Parallel: 1}
	for _, field := range edit.fields {
		o.Columns = append(o.Columns, field.Name)
	}

	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return 0, err
		}

		for row := range int(b.Record.NumRows()) {
			for col := range edit.fields {
				if _, had := edit.value(&edit.fields[col], b.Record.Column(col), row); had {
					n++
					break
				}
			}
		}
	}

	e.clean[f.Path] = n == 0
	return n, nil
}

func (e *ColumnEraser) replace(ctx context.Context, s *delta.Snapshot, f *delta.Add, edit columnEdit) error {
	o := optimize.Options{Edit: edit.batch, UserMetadata: erasureMetadata}
	w, err := optimize.Rewrite(ctx, s, optimize.Bin{Files: []*delta.Add{f}}, o)
	if err != nil {
		return err
	}
	if out, ok := w.Output(); ok {
		e.clean[out.Path] = true
	}
	return w.Commit(ctx, o).Err
}

// columnEdit removes a column from the rows of a table with some schema.
type columnEdit struct {
	column  *scrub.Column
	columns *evolve.Columns
	// names are the source names of all columns, and fields are those that may contain a value.
	names  []string
	fields []schema.Field
	// types has the types of these fields by their names, with the members named as in the source.
	types map[string]schema.Type
}

func newColumnEdit(s schema.Schema, c *scrub.Column) columnEdit {
	edit := columnEdit{column: c, columns: evolve.New(s, evolve.Policy{})}
	for _, col := range edit.columns.Source {
		edit.names = append(edit.names, col.Source)
	}

	return edit.withFields()
}

// ofMembers returns an edit that also takes user.id for a member of user if the table has a column user.id. That may be a mere copy of the
// member, which is NULL in the rows that were stored before a property asked for it.
func (edit columnEdit) ofMembers() columnEdit {
	edit.names = slices.Clone(edit.names)
	for i, name := range edit.names {
		if strings.Contains(name, ".") && slices.Contains(edit.column.Names, name) {
			edit.names[i] = ""
		}
	}
	return edit.withFields()
}

// withFields returns the edit with the fields and types that follow from its names.
func (edit columnEdit) withFields() columnEdit {
	edit.fields, edit.types = nil, map[string]schema.Type{}
	for _, f := range edit.columns.Schema.Fields {
		if f.Name == lakeformat.ColRescued || (!evolve.IsOwn(f) && edit.column.Touches(columnar.SourceName(&f), edit.names)) {
			edit.fields = append(edit.fields, f)
			edit.types[f.Name] = evolve.SourceType(f.Type)
		}
	}

	return edit
}

// HasColumn reports whether a silver table has a column that is c, or that may contain it.
func HasColumn(s *delta.Snapshot, c *scrub.Column) bool {
	return slices.ContainsFunc(newColumnEdit(s.Schema(), c).fields, func(f schema.Field) bool { return f.Name != lakeformat.ColRescued })
}

// value returns the new value of a field in a row, and reports whether it differs.
func (edit columnEdit) value(f *schema.Field, column arrow.Array, row int) (connectors.Value, bool) {
	v := columnar.ValueAt(column, f.Type, row)
	if f.Name != lakeformat.ColRescued {
		return edit.column.FromValue(columnar.SourceName(f), edit.names, edit.types[f.Name], v)
	}

	rescued, changed := evolve.ParseRescue(v.Str), false
	for name, raw := range rescued {
		rescued[name] = edit.column.FromJSON(edit.sourceOf(name), edit.names, raw)
		changed = changed || rescued[name] != raw
		if rescued[name] == "" {
			delete(rescued, name)
		}
	}

	switch {
	case !changed:
		return v, false
	case len(rescued) == 0:
		return connectors.NullValue(), true
	}
	return connectors.Text(rescued.JSON()), true
}

// sourceOf returns the source name of a member of _rescued_data.
func (edit columnEdit) sourceOf(name string) string {
	if i := edit.columns.Named(name); i >= 0 {
		return edit.columns.Source[i].Source
	}
	return lakeformat.UnescapeColumn(name)
}

// hashes returns those of the column's values in a field of a row.
func (edit columnEdit) hashes(f *schema.Field, column arrow.Array, row int) (hashes []string) {
	v := columnar.ValueAt(column, f.Type, row)
	if f.Name != lakeformat.ColRescued {
		return edit.column.HashesOfValue(columnar.SourceName(f), edit.names, edit.types[f.Name], v)
	}
	for name, raw := range evolve.ParseRescue(v.Str) {
		hashes = append(hashes, edit.column.HashesOfJSON(edit.sourceOf(name), edit.names, raw)...)
	}
	return hashes
}

// batch returns some rows without the values.
func (edit columnEdit) batch(rec arrow.Record) (arrow.Record, error) {
	cols := slices.Clone(rec.Columns())
	for i := range edit.fields {
		for _, col := range rec.Schema().FieldIndices(edit.fields[i].Name) {
			b := columnar.NewBuilder(schema.Schema{Fields: edit.fields[i : i+1]})
			for row := range int(rec.NumRows()) {
				v, _ := edit.value(&edit.fields[i], cols[col], row)
				if err := b.Append(0, v); err != nil {
					return nil, err
				}
			}
			cols[col] = b.NewRecord().Column(0)
		}
	}

	return array.NewRecord(rec.Schema(), cols, rec.NumRows()), nil
}

// findingsOfValues are the kinds of findings whose Values are columns that stored rows show although they should be hidden.
var findingsOfValues = []string{"values-readable", "mask-lost"}

// State removes the values from the pending events, and the findings about them. It reports whether there were any. As after EraseState,
// restart the owner and then call PurgeStates.
func (e *ColumnEraser) State(ctx context.Context) (found bool, err error) {
	err = renewState(ctx, e.Table, func(st *mergestate.State, _ int64) (bool, error) {
		edit := newColumnEdit(e.Table.Cached().Schema(), e.Column).ofMembers()
		segmented := st.Pending.Segmented()
		st.Pending.Detach()
		changed := false
		for key, events := range st.Pending.All() {
			for i := range events {
				edit.pending(events[i].Image)
				edit.pending(events[i].Before)
			}
			changed = st.Pending.Set(key, events) || changed
		}

		for _, f := range st.Findings {
			rest := slices.DeleteFunc(slices.Clone(f.Values), e.Column.Covers)
			if len(rest) == len(f.Values) || !slices.Contains(findingsOfValues, f.Kind) {
				continue
			}

			changed = true
			f.Values = rest
			st.Findings.Put(f)
			if len(rest) == 0 {
				st.Findings.Remove(f.Kind, f.Subject)
			}
		}

		found = found || changed
		return changed || segmented, nil
	})
	return found, err
}

// pending removes the values from the row of a pending event, which may be nil.
func (edit columnEdit) pending(row *mergestate.Row) {
	if row == nil {
		return
	}

	for i, name := range row.Names {
		var t schema.Type
		if k := edit.columns.BySource(name); k >= 0 {
			t = edit.types[edit.columns.Source[k].Name]
		}
		row.Values[i], _ = edit.column.FromValue(name, edit.names, t, row.Values[i])
		if i < len(row.Rescue) && row.Rescue[i] != "" {
			row.Rescue[i] = edit.column.FromJSON(name, edit.names, row.Rescue[i])
		}
	}
}
