package sql

import (
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
)

// printIntervals converts the intervals among the columns of a result to text, since Delta and its clients have no such type.
// The text has a mark, by which readInterval recognizes it in a gold table.
func printIntervals(items []item) (err error) {
	for i := range items {
		if !expr.IsInterval(items[i].expr.Type) {
			continue
		}
		items[i].expr, err = expr.Cast(items[i].expr, pgtype.Text(pgtype.PrintedInterval))
		if err != nil {
			return err
		}
	}

	return nil
}

// isPrintedInterval reports whether a column of a table was made by printIntervals.
func isPrintedInterval(f schema.Field) bool { return pgtype.Name(f.Type) == pgtype.PrintedInterval }

// readInterval returns the values of such a column: intervals in the PostgreSQL dialect, and text in the others.
func (p *planner) readInterval(col int) *expr.Expr {
	if !p.binder.Postgres {
		return p.ref(col)
	}
	return p.compose(&syntax.Cast{X: operand(p.ref(col)), Name: "interval", Size: -1})
}
