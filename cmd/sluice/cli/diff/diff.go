// Package diff compares the columns and rows of two tables.
package diff

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/table"
)

// Comparison is the difference between two tables in their columns, and in the rows of the columns that both have.
type Comparison struct {
	*rows.Difference
	// Key has the columns by which rows were matched, if any.
	Key []string
	// Shapes are the columns that one table lacks, or that have two types.
	Shapes []Shape
}

// Shape has the types of a column in two tables. A table that lacks it has none.
type Shape struct {
	Name  string `json:"name"`
	Type  string `json:"type,omitempty"`
	Other string `json:"other_type,omitempty"`
}

// Same reports whether the tables have the same columns and rows.
func (d *Comparison) Same() bool { return d.Equal() && len(d.Shapes) == 0 }

// Compare compares two tables in the columns of o, or else in all but the ignored ones.
func Compare(ctx context.Context, one, two *delta.Snapshot, o rows.DiffOptions, ignored []string) (*Comparison, error) {
	d, named := &Comparison{}, o.Columns != nil
	typeIn := func(s *delta.Snapshot, name string) string {
		if i := s.Schema().Index(name); i >= 0 {
			return s.Schema().Fields[i].Type.String()
		}
		return ""
	}

	var seen []string
	for _, field := range slices.Concat(one.Schema().Fields, two.Schema().Fields) {
		name := field.Name
		if named || slices.Contains(seen, name) || slices.Contains(ignored, name) {
			continue
		}

		seen = append(seen, name)
		c := Shape{name, typeIn(one, name), typeIn(two, name)}
		if c.Type != c.Other {
			d.Shapes = append(d.Shapes, c)
		}
		if c.Type != "" && c.Other != "" {
			o.Columns = append(o.Columns, name)
		}
	}

	if len(o.Columns) == 0 {
		return nil, errors.New("the tables have no column in common")
	}
	for _, s := range []*delta.Snapshot{two, one} {
		key := keyColumns(s)
		if o.Key == nil && len(key) > 0 && !slices.ContainsFunc(key, func(k string) bool { return !slices.Contains(o.Columns, k) }) {
			o.Key = key
		}
	}

	d.Key = o.Key
	var err error
	d.Difference, err = rows.Diff(ctx, one, two, o)
	return d, two.ExplainExpiry(ctx, one.ExplainExpiry(ctx, err))
}

// keyColumns returns the columns that identify the rows of a silver table, if it has a key.
func keyColumns(s *delta.Snapshot) (columns []string) {
	text, _ := s.Property(table.PropKeys)
	keys, _ := table.DecodeKeys(text) // other tables have none
	for _, f := range s.Schema().Fields {
		if slices.Contains(keys, columnar.SourceName(&f)) || (len(keys) > 0 && f.Name == lakeformat.ColStart) {
			columns = append(columns, f.Name)
		}
	}
	return columns
}
