package mysql

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/sql/syntax"
)

// wanted is the part of the catalog that a query needs, so that no other tables of the lake are opened. An empty name
// stands for all.
type wanted struct {
	database, table string
	nothing         bool // no row can be in the result
}

// or fills in the names that w lacks.
func (w wanted) or(o wanted) wanted {
	return wanted{cmp.Or(w.database, o.database), cmp.Or(w.table, o.table), w.nothing || o.nothing}
}

// wantedOf returns what all tables of a query on the catalog are restricted to.
func wantedOf(s *syntax.Select) wanted {
	n := 0
	s.Tables(func(*syntax.Source) { n++ })
	if n != len(s.From) || n == 0 {
		return wanted{} // each may be about another
	}
	if n == 1 && s.From[0].Query != nil {
		return wantedOf(s.From[0].Query).or(wantedBy(s.Where, ""))
	}
	if n == 1 {
		return wantedBy(s.Where, "")
	}
	if slices.ContainsFunc(s.From, func(f syntax.Source) bool { return f.Join != syntax.Inner || f.Query != nil }) {
		return wanted{}
	}

	var each []wanted
	for _, f := range s.From {
		if _, never := empty[strings.ToLower(strings.Join(f.Parts, "."))]; never {
			return wanted{nothing: true}
		}
		each = append(each, wantedBy(s.Where, cmp.Or(f.Alias, ".")))
	}

	if len(slices.Compact(each)) > 1 {
		return wanted{}
	}
	return each[0]
}

// wantedBy returns the database and the table that a condition requires of the source with an alias, or of any if that is
// empty.
func wantedBy(n syntax.Node, alias string) wanted {
	b, ok := n.(*syntax.Binary)
	if !ok {
		return wanted{}
	}
	if b.Op == "AND" {
		return wantedBy(b.L, alias).or(wantedBy(b.R, alias))
	}

	name, isName := b.L.(*syntax.Name)
	value, isText := b.R.(*syntax.Literal)
	if b.Op != "=" || !isName || !isText || value.Kind != syntax.String || (alias != "" && !strings.EqualFold(name.Parts[0], alias)) {
		return wanted{}
	}

	switch strings.ToLower(name.Parts[len(name.Parts)-1]) {
	case "table_schema":
		return wanted{database: value.Text}
	case "table_name":
		return wanted{table: value.Text}
	}

	return wanted{}
}
