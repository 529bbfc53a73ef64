package sql

import (
	"errors"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// Condition parses a condition on the rows of a table, for scans. Besides the syntax of WHERE it accepts dates and
// times without quotes, and unquoted column names with any characters except blanks, quotes, brackets, commas and
// comparison operators.
func Condition(text string, s schema.Schema) (rows.Predicate, error) {
	n, err := syntax.Condition(text, func(name string) bool {
		_, _, err := rows.FindColumn(s, name)
		return err == nil
	})
	if err != nil {
		return nil, err
	}

	plan := &planner{Query: &Query{}, binder: expr.Binder{Text: text}, owners: map[int]*scanned{}}
	b := &expr.Binder{Text: text, Scope: &tables{p: plan, sources: []*source{tableSource(&scanned{}, s, "")}}}
	e, err := b.Condition(n)
	if err != nil {
		return nil, err
	}

	p, ok := expr.Predicate(e)
	if !ok {
		return nil, errors.New("a condition here compares columns with values, and numbers that are stored as text only for equality; " +
			"`sluice sql` takes any expression")
	}
	return p, nil
}
