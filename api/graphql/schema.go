package graphql

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
)

// table is a table of the lake as it appears in the schema.
type table struct {
	name    string
	path    []string // its folder, and its name there
	snap    *delta.Snapshot
	columns []column
	keys    []string // names of the key columns, if they are known
}

type column struct {
	name, column, kind string
	numbers            bool // a String that has numbers
}

// nameOf converts a name to a valid one in GraphQL.
func nameOf(s string) string {
	out := strings.Map(func(r rune) rune {
		isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		isDigit := r >= '0' && r <= '9'
		if isLetter || isDigit || r == '_' {
			return r
		}
		return '_'
	}, s)
	if out == "" || (out[0] >= '0' && out[0] <= '9') || strings.HasPrefix(out, "__") { // the last are GraphQL's own
		return "x" + out
	}
	return out
}

// names returns the name of each table: that of its path without the folder gold or silver, unless another has it.
func names(paths []string) map[string][]string {
	rank := func(path string) int {
		folder, _, _ := strings.Cut(path, "/")
		return slices.Index([]string{"silver", "gold"}, folder) // others are -1
	}

	paths = slices.Clone(paths)
	slices.SortFunc(paths, func(a, b string) int {
		if d := rank(b) - rank(a); d != 0 {
			return d
		}
		return strings.Compare(a, b)
	})

	out, taken := map[string][]string{}, map[string]bool{}
	for n := range strings.FieldsSeq(ownNames) {
		taken[n] = true
	}
	free := func(n string) bool {
		return !slices.ContainsFunc(strings.Split(derived, " "), func(d string) bool { return taken[n+d] })
	}

	for _, p := range paths {
		folder, name, ok := strings.Cut(p, "/")
		if !ok {
			continue
		}
		n := nameOf(name)
		if rank(p) < 0 || !free(n) {
			n = nameOf(folder + "_" + name)
		}

		for k, first := 2, n; !free(n); k++ {
			n = fmt.Sprintf("%s_%d", first, k)
		}
		for d := range strings.SplitSeq(derived, " ") {
			taken[n+d] = true
		}
		out[n] = []string{folder, name}
	}

	return out
}

// derived has the suffixes of fields and types of a table, and ownNames the names that tables cannot have.
const (
	derived  = " _by_pk _aggregate _bool_exp _order_by _select_column _extreme_fields _number_fields _aggregate_fields"
	ownNames = "String Int Float Boolean ID bigint numeric date timestamptz timestamp bytea jsonb order_by query_root subscription_root " +
		"no_tables"
)

// kindOf names a type. Scalars that Hasura has, too, are named as there.
func kindOf(t schema.Type) string {
	switch t.Kind {
	case schema.Boolean:
		return "Boolean"
	case schema.Byte, schema.Short, schema.Integer:
		return "Int"
	case schema.Long:
		return "bigint"
	case schema.Float, schema.Double:
		return "Float"
	case schema.Decimal:
		return "numeric"
	case schema.Date:
		return "date"
	case schema.Timestamp:
		return "timestamptz"
	case schema.TimestampNTZ:
		return "timestamp"
	case schema.Binary:
		return "bytea"
	case schema.Array, schema.Map, schema.Struct, schema.Variant:
		return "jsonb"
	}

	return "String"
}

// newTable describes a version of a table.
func newTable(name string, path []string, snap *delta.Snapshot) *table {
	out := &table{name: name, path: path, snap: snap}
	taken := map[string]bool{}
	for _, f := range snap.Schema().Fields {
		n := nameOf(f.Name)
		for k, first := 2, n; taken[n]; k++ {
			n = fmt.Sprintf("%s_%d", first, k)
		}
		taken[n] = true
		out.columns = append(out.columns, column{n, f.Name, kindOf(f.Type), sql.HasNumbers(f)})
	}

	for _, k := range sql.KeyOf(snap) {
		i := slices.IndexFunc(out.columns, func(c column) bool { return strings.EqualFold(c.column, k) })
		out.keys = append(out.keys, out.columns[i].name) // each is a column of the table
	}
	return out
}

// describe writes the schema of tables.
func describe(tables map[string]*table) string {
	var b, roots strings.Builder
	b.WriteString("enum order_by { asc asc_nulls_first asc_nulls_last desc desc_nulls_first desc_nulls_last }\n")
	for _, scalar := range []string{"bigint", "numeric", "date", "timestamptz", "timestamp", "bytea", "jsonb"} {
		fmt.Fprintf(&b, "scalar %s\n", scalar)
	}

	for _, k := range []string{"Boolean", "Int", "bigint", "Float", "numeric", "String", "date", "timestamptz", "timestamp"} {
		fmt.Fprintf(&b, "input %s_comparison_exp { _eq: %[1]s _neq: %[1]s _gt: %[1]s _gte: %[1]s _lt: %[1]s _lte: %[1]s _in: [%[1]s!] _nin: "+
			"[%[1]s!] _is_null: Boolean", k)
		if k == "String" {
			b.WriteString(" _like: String _nlike: String _ilike: String _nilike: String")
		}
		b.WriteString(" }\n")
	}

	for _, name := range slices.Sorted(maps.Keys(tables)) {
		tables[name].describe(&b, &roots)
	}
	if roots.Len() == 0 {
		roots.WriteString("  no_tables: Boolean\n") // a type has at least one field
	}
	fmt.Fprintf(&b, "type query_root {\n%s}\ntype subscription_root {\n%[1]s}\nschema { query: query_root subscription: "+
		"subscription_root }\n", roots.String())
	return b.String()
}

// describe writes the types of a table, and its fields of the root.
func (t *table) describe(b, roots *strings.Builder) {
	var fields, where, order, numbers, ordered, names strings.Builder
	for _, c := range t.columns {
		fmt.Fprintf(&fields, " %s: %s", c.name, c.kind)
		if c.kind == "bytea" || c.kind == "jsonb" {
			continue
		}

		fmt.Fprintf(&where, " %s: %s_comparison_exp", c.name, c.kind)
		fmt.Fprintf(&order, " %s: order_by", c.name)
		fmt.Fprintf(&ordered, " %s: %s", c.name, c.kind)
		fmt.Fprintf(&names, " %s", c.name)
		if c.numbers || slices.Contains([]string{"Int", "bigint", "Float", "numeric"}, c.kind) {
			fmt.Fprintf(&numbers, " %s: numeric", c.name)
		}
	}

	n := t.name
	fmt.Fprintf(b, "type %s {%s }\n", n, fields.String())
	fmt.Fprintf(b, "input %s_bool_exp { _and: [%[1]s_bool_exp!] _or: [%[1]s_bool_exp!] _not: %[1]s_bool_exp%s }\n", n, where.String())
	aggregates := ""

	if order.Len() > 0 {
		fmt.Fprintf(b, "input %s_order_by {%s }\nenum %[1]s_select_column {%[3]s }\n", n, order.String(), names.String())
		fmt.Fprintf(b, "type %s_extreme_fields {%s }\n", n, ordered.String())
		aggregates = fmt.Sprintf("(columns: [%s_select_column!], distinct: Boolean): Int! min: %[1]s_extreme_fields max: %[1]s_extreme_fields", n)
	} else {
		fmt.Fprintf(b, "input %s_order_by { _: order_by }\n", n)
		aggregates = ": Int!"
	}

	if numbers.Len() > 0 {
		fmt.Fprintf(b, "type %s_number_fields {%s }\n", n, numbers.String())
		aggregates += fmt.Sprintf(" sum: %s_number_fields avg: %[1]s_number_fields", n)
	}
	fmt.Fprintf(b, "type %s_aggregate_fields { count%s }\ntype %[1]s_aggregate { aggregate: %[1]s_aggregate_fields nodes: [%[1]s!]! "+
		"}\n", n, aggregates)
	args := fmt.Sprintf("(where: %s_bool_exp, order_by: [%[1]s_order_by!], limit: Int, offset: Int)", n)
	fmt.Fprintf(roots, "  %s%s: [%[1]s!]!\n  %[1]s_aggregate%[2]s: %[1]s_aggregate!\n", n, args)

	if len(t.keys) > 0 {
		var keys []string
		for _, k := range t.keys {
			keys = append(keys, k+": "+t.column(k).kind+"!")
		}
		fmt.Fprintf(roots, "  %s_by_pk(%s): %[1]s\n", n, strings.Join(keys, ", "))
	}
}

func (t *table) column(name string) column {
	i := slices.IndexFunc(t.columns, func(c column) bool { return c.name == name })
	return t.columns[i] // the schema has no others
}
