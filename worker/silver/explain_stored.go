package silver

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// showing returns the condition for the rows that have some values in their key columns, or nil if the table lacks one of those.
func (m *Merger) showing(key []connectors.Value) (where rows.And) {
	for i, v := range key {
		k := m.KeyCol(i)
		if k < 0 {
			return nil
		}
		term := rows.Term{Column: m.Columns.Source[k].Name, Op: rows.Eq, Value: v}
		if v.State != connectors.Present {
			term.Op = rows.IsNull
		}
		where = append(where, term)
	}

	return where
}

// identityOf returns the hash that identifies the newest row that shows a key. h is the hash of that key. If no row shows it, it is
// taken for the key of a record.
func (m *Merger) identityOf(ctx context.Context, key []connectors.Value, h fold.Hash) (fold.Hash, error) {
	if !keyhash.In(m.Snap.Schema()) {
		return h, nil
	}

	var newest, value string
	for b, err := range rows.Scan(ctx, m.Snap,
		rows.Options{Columns: []string{lakeformat.ColSequence, lakeformat.ColKeyHash}, Where: m.showing(key)}) {
		if err != nil {
			return h, err
		}

		for i := range int(b.Record.NumRows()) {
			if sequence := columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Binary), i).Str; sequence > newest {
				newest = sequence
				value = columnar.ValueAt(b.Record.Column(1), schema.Of(schema.Binary), i).Str
			}
		}
	}

	return keyhash.Identity(m.Salting.Apply(h), value)
}

// stored returns the table's row for a key with the identity h, or nil, and the event that produced it.
func (m *Merger) stored(ctx context.Context, key []connectors.Value, h fold.Hash) (row []connectors.Value, event string, err error) {
	where := m.showing(key)
	if where == nil {
		return nil, "", nil
	}

	if keyhash.In(m.Snap.Schema()) {
		hasHash := rows.Term{Column: lakeformat.ColKeyHash, Op: rows.Eq, Value: connectors.Bytes(string(keyhash.Append(nil, h)))}
		row, event, err = m.currentRow(ctx, rows.And{hasHash})
		if err != nil {
			return nil, "", err
		}
		if row != nil {
			return row, event, nil
		}
		where = append(where, rows.Term{Column: lakeformat.ColKeyHash, Op: rows.IsNull})
	}

	return m.currentRow(ctx, where)
}

// currentRow returns a current row that meets a condition, or nil, and the event that produced it.
func (m *Merger) currentRow(ctx context.Context, where rows.And) (row []connectors.Value, event string, err error) {
	sch := m.Snap.Schema()
	if sch.Index(lakeformat.ColEnd) >= 0 && sch.Index(lakeformat.ColEndSequence) >= 0 {
		where = append(where, rows.Term{Column: lakeformat.ColEndSequence, Op: rows.IsNull})
	}

	for b, err := range rows.Scan(ctx, m.Snap, rows.Options{Where: where}) {
		if err != nil {
			return nil, "", err
		}

		for i := range int(b.Record.NumRows()) {
			at := func(name string) connectors.Value {
				k := sch.Index(name)
				if k < 0 {
					return connectors.NullValue()
				}
				return columnar.ValueAt(b.Record.Column(k), sch.Fields[k].Type, i)
			}
			if at(lakeformat.ColDeleted).Int == 1 {
				continue
			}

			row = nil
			for k := range m.Columns.Source {
				row = append(row, at(m.Columns.Source[k].Name))
			}
			event = at(lakeformat.ColEventID).Str
		}
	}

	return row, event, nil
}

// compare records in s whether the table has the row that the events produce.
func (t *explainer) compare(s *Story, row, there []connectors.Value, event string) {
	agrees := (row == nil) == (there == nil)
	dropped := t.droppedBeforeCopy()
	for i := range min(len(row), len(there)) {
		a, b := row[i], there[i]
		if (a.State != connectors.Present && b.State != connectors.Present) || a.Equal(b) || slices.Contains(dropped, i) {
			continue
		}
		if s.Differs == nil {
			s.Differs = map[string]Difference{}
		}

		typ := t.m.Columns.Source[i].Type
		s.Differs[t.m.Columns.Source[i].Name] = Difference{columnar.AppendTypedJSON(nil, a, typ), columnar.AppendTypedJSON(nil, b, typ)}
		agrees = false
	}

	known := slices.ContainsFunc(s.Events, func(x StoryEvent) bool { return x.Event == event })
	if !agrees && s.Begins != "" && event != "" && (!known || lacksValues(row, there)) {
		s.Differs, s.Note = nil, "the table's row comes from the event "+event+", and has values of events that bronze no longer has"
		return
	}
	s.Agrees = &agrees
	if agrees {
		return
	}

	switch {
	case there != nil && event == "":
		s.Note = "the table's row was written by a program other than Sluice"
	case there != nil && !known:
		s.Note = "the table's row comes from the event " + event + ", which bronze no longer has"
	default:
		s.Note = "sluice table rebuild restores the table from all events"
	}
}

// droppedBeforeCopy returns the columns that the current row of a history lacks because it was copied after the source had dropped them.
// The table has their last values if the copy found the row unchanged, since it then continues the previous version.
func (t *explainer) droppedBeforeCopy() (columns []int) {
	for _, r := range t.rows {
		c := t.of[r.By]
		if !t.m.History() || r.Key != t.h || r.EndBy != nil || c == nil || c.OpText != "r" {
			continue
		}
		for column, src := range t.m.Columns.Plan(c.After).Src {
			if src < 0 && src != evolve.LeftOut {
				columns = append(columns, column)
			}
		}
	}

	return columns
}

// lacksValues reports whether the row that the events produce differs from the table's only by values that none of them supplies.
func lacksValues(row, there []connectors.Value) bool {
	for i := range min(len(row), len(there)) {
		if row[i].State == connectors.Present && !row[i].Equal(there[i]) {
			return false
		}
	}
	return row != nil
}
