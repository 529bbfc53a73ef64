package sql

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// This file has what the planner does for tables of PostgreSQL, and in its dialect.

// zonesOf returns the different time zones of the PostgreSQL databases that tables come from.
func zonesOf(tables []*delta.Snapshot) (zones []string) {
	for _, t := range tables {
		for _, f := range slices.Backward(t.Schema().Fields) {
			if c, ok := pgcolumn.Decode(f.Metadata[pgcolumn.MetaKey]); ok && c.Zone != "" {
				zones = append(zones, c.Zone)
				break
			}
		}
	}

	slices.Sort(zones)
	return slices.Compact(zones)
}

// zone returns the time zone that the result inherits, or "".
func (p *planner) zone() string {
	if len(p.binder.Zones) != 1 {
		return ""
	}
	return p.binder.Zones[0]
}

// differs makes the hint of a query in the default dialect from the first thing that PostgreSQL does in another way.
func (p *planner) differs(how string) {
	if p.hint == "" && len(p.binder.Zones) > 0 && !p.binder.Postgres && !p.binder.MySQL {
		p.hint = "PostgreSQL " + how + ". For its answer, select the dialect postgres."
	}
}

// isOwnColumn reports whether a column of a table is one that silver adds to those of the source, and that no row needs to be understood.
func isOwnColumn(s schema.Schema, name string) bool {
	if i := s.Index(name); i >= 0 && name == "_cdc_loaded_at" { // A source column may have this name too.
		return s.Fields[i].Metadata[lakeformat.ColumnLoadTime] != nil
	}

	own := []string{"_cdc_operation", "_cdc_timestamp", "_cdc_sequence", "_cdc_end_sequence", "_cdc_carried", "_cdc_source", "_event_id",
		"_rescued_data", "_cdc_key_hash"}
	return slices.Contains(own, name) && s.Index("_cdc_sequence") >= 0
}

// postgresName returns the name that PostgreSQL gives a column of the result.
func (p *planner) postgresName(it *syntax.Item) string {
	name := it.As
	if name == "" {
		name, _ = p.impliedName(it.X)
	}
	if strings.Contains(p.text[min(it.Place(), len(p.text)):], `"`+strings.ReplaceAll(name, `"`, `""`)+`"`) {
		return name
	}

	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// internalNames has the names that PostgreSQL has inside for some types and functions of SQL.
var internalNames = map[string]string{
	"int":                         "int4",
	"integer":                     "int4",
	"smallint":                    "int2",
	"bigint":                      "int8",
	"real":                        "float4",
	"float":                       "float8",
	"double":                      "float8",
	"decimal":                     "numeric",
	"boolean":                     "bool",
	"char":                        "bpchar",
	"timestamp without time zone": "timestamp",
}

// impliedName returns the name of an expression. A weak one gives way to the type of a cast around it.
func (p *planner) impliedName(n syntax.Node) (name string, strong bool) {
	switch n := n.(type) {
	case *syntax.Name:
		return n.Parts[len(n.Parts)-1], true
	case *syntax.Subscript:
		if name := memberName(p.text, n); name != "" {
			return name, true
		}
		return p.impliedName(n.X)
	case *syntax.Call:
		word := expr.WordAt(p.text, n)
		switch {
		case n.Name == "timezone":
			return n.Name, true
		case word == "trim":
			return strings.Replace(" "+n.Name, " trim", " btrim", 1)[1:], true
		case word != "":
			return word, true
		}
	case *syntax.Cast:
		if name, strong := p.impliedName(n.X); strong {
			return name, true
		}
		return cmp.Or(internalNames[n.Name], n.Name, expr.WordAt(p.text, n)), false
	case *syntax.Case:
		if name, strong := p.impliedName(n.Else); strong {
			return name, true
		}
		return "case", false
	case *syntax.Subquery:
		if n.Exists {
			return "exists", true
		}
		if first := &n.Query.Items[0]; first.X != nil {
			return p.postgresName(first), true
		}
	case *syntax.Interval:
		return "interval", false
	}

	return "?column?", false
}

// orderOf returns the order in which the queries of FROM return their rows, or nil. They have just been bound.
func (p *planner) orderOf(from []syntax.Source) []ordering {
	for _, src := range from {
		if order := p.orders[src.Query]; order != nil && len(src.More) == 0 {
			return order
		}
	}
	return nil
}
