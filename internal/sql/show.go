package sql

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/sql/syntax"
)

// Show lists the tables, whose paths the function tables returns, or the columns of one table.
func Show(ctx context.Context, s *syntax.Show, c Catalog, tables func(context.Context) ([]string, error)) (schema.Schema,
	iter.Seq2[arrow.Record, error], error) {
	one := func(rec arrow.Record) iter.Seq2[arrow.Record, error] {
		return func(yield func(arrow.Record, error) bool) { yield(rec, nil) }
	}
	columns := func(names ...string) (out schema.Schema) {
		for _, n := range names {
			out.Fields = append(out.Fields, schema.Field{Name: n, Type: schema.Of(schema.String), Nullable: true})
		}
		return out
	}

	if s.Table == nil {
		out := columns("table")
		b := columnar.NewBuilder(out)
		paths, err := tables(ctx)
		if err != nil {
			return out, nil, err
		}

		for _, p := range slices.Sorted(slices.Values(paths)) {
			if folder, _, _ := strings.Cut(p, "/"); s.Folder == "" || folder == s.Folder {
				b.AppendString(0, NameOf(p))
			}
		}

		return out, one(b.NewRecord()), nil
	}

	t, err := c.Table(ctx, s.Table)
	if err != nil {
		return schema.Schema{}, nil, err
	}
	snap, err := t.Snapshot(ctx)
	if err != nil {
		return schema.Schema{}, nil, err
	}

	out := columns("column", "type", "key")
	b := columnar.NewBuilder(out)
	keys := KeyOf(snap)
	for _, f := range snap.Schema().Fields {
		b.AppendString(0, f.Name)
		if HasNumbers(f) {
			b.AppendString(1, "string (numbers)")
		} else {
			b.AppendString(1, typeText(f.Type))
		}

		if slices.Contains(keys, f.Name) {
			b.AppendString(2, "yes")
		} else {
			b.AppendString(2, "")
		}
	}

	return out, one(b.NewRecord()), nil
}

// typeText returns a type as people write it.
func typeText(t schema.Type) string {
	switch t.Kind {
	case schema.Array:
		return typeText(*t.Elem) + "[]"
	case schema.Map:
		return "map(" + typeText(*t.Key) + ", " + typeText(*t.Elem) + ")"
	case schema.Struct:
		var members []string
		for _, f := range t.Fields {
			members = append(members, f.Name+" "+typeText(f.Type))
		}
		return "struct(" + strings.Join(members, ", ") + ")"
	}

	return t.String()
}

// NameOf returns the name by which a query calls the table at a path of the lake.
func NameOf(path string) string {
	folder, table, ok := strings.Cut(path, "/")
	if !ok {
		return quoted(path)
	}
	for part := range strings.SplitSeq(table, ".") {
		if quoted(part) != part {
			return quoted(folder) + "." + fmt.Sprintf(`"%s"`, strings.ReplaceAll(table, `"`, `""`))
		}
	}

	return quoted(folder) + "." + table
}

// quoted quotes a name if necessary.
func quoted(name string) string {
	for i, r := range name {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
	}
	return name
}
