package hiding

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/spelling"
)

// While columns.new is unset, a keyed table that has a hidden column has a *default review*. The table itself remembers which columns it
// had when that began, so the configuration approves only later ones.

// HidesOneOf reports whether the policy hides one of the columns of a table, in whole or in part.
func (p Policy) HidesOneOf(columns []string) bool {
	wasHidden := func(r Rename) bool { return slices.Contains(columns, r.To) && p.IsAbout([]string{r.From}) }
	return len(p.included) > 0 || p.IsAbout(columns) || slices.ContainsFunc(Renames(p.sink), wasHidden)
}

// PassesByDefault reports whether a column passes the default review of a table that has approved some columns. former has the names
// that its schema declares it to have had.
func (p Policy) PassesByDefault(approved []string, column string, former, siblings []string) bool {
	if spelling.Lists(approved, column, siblings) || p.Naming(column, siblings) != "" || len(p.included) > 0 || p.adds(column) {
		return true
	}

	for _, r := range Renames(p.sink) {
		if r.To == column {
			former = append(slices.Clip(former), r.From)
		}
	}
	return slices.ContainsFunc(former, func(name string) bool {
		return (slices.Contains(approved, name) || p.Approves(name)) && p.Shows(name) && !slices.Contains(siblings, name)
	})
}

// adds reports whether the sink computes or inserts a column.
func (p Policy) adds(column string) bool {
	for _, t := range p.sink.Transforms {
		for option, name := range t.Options {
			isInserted := strings.HasSuffix(t.Class, "InsertField$Value") && strings.HasSuffix(option, ".field")
			if isInserted && strings.TrimRight(name, "!?") == column {
				return true
			}
		}
	}

	computed := smt.ComputedColumns(p.sink.SilverColumnsComputed)
	return slices.ContainsFunc(computed, func(c smt.ComputedColumn) bool { return c.Name == column })
}
