package postgres

import (
	"context"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// appendRef appends the values of a key as SQL, each followed by a zero byte, which no text has.
func appendRef(ref []byte, key []int, old, now []cell) []byte {
	for _, i := range key {
		c := now[i]
		if c.omitted && len(old) > 0 {
			c = old[i]
		}
		if c.text == nil {
			ref = append(ref, "NULL\x00"...)
		} else {
			ref = append(ref, literal(string(c.text))+"\x00"...)
		}
	}

	return ref
}

const refsPerQuery = 200

func (s *scan) ReadRefs(ctx context.Context, reader int, refs []string, each func(*capture.Row) error) error {
	t := s.shape.table
	comparisons := make([]string, len(t.Key))
	for i, column := range t.Key {
		var err error
		comparisons[i], err = comparison(ctx, s.cut.readers[reader], s.table.column(t.Columns[column].Name))
		if err != nil {
			return err
		}
	}

	var conditions []string
	for _, ref := range slices.Compact(slices.Sorted(slices.Values(refs))) {
		parts := strings.Split(ref, "\x00")
		if len(t.Key) == 0 || len(parts) != len(t.Key)+1 {
			continue // the table has got another key, and is copied again for that
		}

		for i, column := range t.Key {
			if parts[i] == "NULL" {
				parts[i] = ident(t.Columns[column].Name) + " IS NULL"
			} else {
				parts[i] = comparisons[i] + parts[i]
			}
		}

		conditions = append(conditions, strings.Join(parts[:len(t.Key)], " AND "))
	}

	for some := range slices.Chunk(conditions, refsPerQuery) {
		if err := s.rows(ctx, reader, s.table.relation, s.table.leaves, strings.Join(some, " OR "), each); err != nil {
			return err
		}
	}
	return nil
}

// comparison returns the SQL that compares a column with a literal that follows. The operator for a type of an extension, such as
// ltree, is not on the search path, so it is taken from the type's default operator class, which only a superuser can create. The
// cast makes it match exactly, so that no other operator in its schema is preferred for a domain.
func comparison(ctx context.Context, c *conn, a *attribute) (string, error) {
	found, err := query[struct{ Type, Schema, Name string }](ctx, c, `WITH RECURSIVE base(type) AS (SELECT %d::oid UNION ALL
		SELECT typbasetype FROM base JOIN pg_type t ON t.oid = type WHERE typbasetype <> 0)
		SELECT format_type(type, -1) AS type, nspname AS schema, oprname AS name FROM base
		JOIN pg_opclass ON opcintype = type AND opcdefault JOIN pg_am m ON m.oid = opcmethod AND amname = 'btree'
		JOIN pg_amop ON amopfamily = opcfamily AND amoplefttype = type AND amoprighttype = type AND amopstrategy = 3
		JOIN pg_operator o ON o.oid = amopopr JOIN pg_namespace n ON n.oid = oprnamespace
		WHERE nspname <> 'pg_catalog' AND has_schema_privilege(n.oid, 'USAGE')`, a.Type)
	if err != nil {
		return "", err
	}
	if len(found) == 0 {
		return ident(a.Name) + " = ", nil
	}

	equals := found[0]
	return ident(a.Name) + "::" + equals.Type + " OPERATOR(" + ident(equals.Schema) + "." + equals.Name + ") ", nil
}
