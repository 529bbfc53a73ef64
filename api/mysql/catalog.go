package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// place is a table as MySQL names it.
type place struct{ database, table string }

// tables lists the tables that the client may read.
func (c *session) tables(ctx context.Context) ([]place, error) {
	if c.server.Tables == nil {
		return nil, nil
	}
	paths, err := c.server.Tables(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the lake's tables: %w", err)
	}

	var out []place
	for _, p := range paths {
		if database, table, ok := strings.Cut(p, "/"); ok && c.may(p) == nil {
			out = append(out, place{database, table})
		}
	}

	return out, nil
}

func (c *session) may(path string) error {
	if c.caller.Reads == nil {
		return nil
	}
	return c.caller.Reads(path)
}

const informationSchema = "information_schema"

// databases lists the folders of the lake, including the standard ones that do not have any tables yet.
func (c *session) databases(ctx context.Context) ([]string, error) {
	tables, err := c.tables(ctx)
	if err != nil {
		return nil, err
	}

	out := []string{"gold", informationSchema, "silver"}
	for _, t := range tables {
		out = append(out, t.database)
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// relation is a table that is made to be asked.
type relation struct {
	name    string
	columns []string // names that end in # are integers
	rows    [][]any  // string, int, or nil
}

// stored returns the name of a column in the table, where names have no blanks, and whether it is an integer.
func stored(column string) (name string, isNumber bool) {
	name, isNumber = strings.CutSuffix(column, "#")
	return strings.ReplaceAll(name, " ", "_"), isNumber
}

// held creates a table from a relation, for a single query.
func held(ctx context.Context, r relation) (*delta.Table, error) {
	var s schema.Schema
	for _, c := range r.columns {
		name, isNumber := stored(c)
		t := schema.Of(schema.String)
		if isNumber {
			t = schema.Of(schema.Long)
		}
		s.Fields = append(s.Fields, schema.Field{Name: name, Type: t, Nullable: true})
	}

	t, err := delta.Create(ctx, mem.New("catalog"), r.name, delta.CreateOptions{Schema: s})
	if err != nil || len(r.rows) == 0 {
		return t, err
	}

	b := columnar.NewBuilder(s)
	for _, row := range r.rows {
		for i, v := range row {
			switch v := v.(type) {
			case string:
				b.AppendString(i, v)
			case int:
				b.AppendInt(i, int64(v))
			default:
				b.AppendNull(i)
			}
		}
	}

	snap, err := t.Snapshot(ctx)
	if err != nil {
		return nil, err
	}

	file, err := rows.WriteFile(ctx, snap, "rows", s, once(b.NewRecord()), rows.WriteOptions{})
	if err != nil {
		return nil, err
	}
	commit := t.NewCommit(snap)
	commit.Append(file)
	return t, commit.Do(ctx).Err
}

// once returns one record.
func once[R any](rec R) func(yield func(R, error) bool) {
	return func(yield func(R, error) bool) { yield(rec, nil) }
}

// catalog finds the tables of one statement.
type catalog struct {
	*session
	shown *relation // the result of a SHOW, or nil for other statements
	asked wanted
}

// codeDenied is MySQL's error for a table that the user may not read.
const codeDenied = 1142

// deniedError keeps the error of Caller.Reads, which the audit log needs, and unwraps to the Failure that the client gets.
type deniedError struct{ reason error }

func (e deniedError) Error() string { return e.reason.Error() }
func (e deniedError) Unwrap() error { return failure(codeDenied, "42000", "%s", e.reason) }

// shown is the name of the table that a SHOW is answered from.
const shown = "SHOW"

// Table implements sql.Catalog.
func (c catalog) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if c.shown != nil {
		c.shown.name = shown
		return held(ctx, *c.shown)
	}
	t, err := c.exact(ctx, name)
	missing, unknown := errors.AsType[*Failure](err)
	if !unknown {
		return t, err
	}

	denied, isDenied := errors.AsType[deniedError](err)
	path, err := c.shortName(ctx, name)
	if err != nil {
		return nil, err
	}
	if path != "" {
		return c.server.Catalog.Table(ctx, strings.SplitN(path, "/", 2))
	}
	if isDenied && c.caller.Refused != nil {
		c.caller.Refused(denied.reason)
	}
	return nil, missing
}

// shortName returns the path of the table that a short name such as orders stands for, or "". The selected database is searched first.
func (c catalog) shortName(ctx context.Context, name []string) (string, error) {
	if c.server.Tables == nil {
		return "", nil
	}
	paths, err := c.server.Tables(ctx)
	if err != nil {
		return "", fmt.Errorf("list the lake's tables: %w", err)
	}

	names := sql.Names{Readable: func(path string) bool { return c.may(path) == nil }}
	for _, path := range paths {
		if strings.HasPrefix(path, c.database+"/") {
			names.Preferred = append(names.Preferred, path)
		}
	}

	return names.Resolve(name, paths)
}

// exact opens a table by its whole name, its alias, or its name in the selected database.
func (c catalog) exact(ctx context.Context, name []string) (*delta.Table, error) {
	if len(name) == 1 {
		if c.database == "" {
			return nil, failure(1046, "3D000", "no database is selected: write gold.%s, or USE gold", name[0])
		}
		name = []string{c.database, name[0]}
	}

	if strings.EqualFold(name[0], informationSchema) {
		table := strings.ToLower(strings.Join(name[1:], "."))
		r, err := c.information(ctx, table)
		r.name = table
		if err != nil {
			return nil, err
		}
		return held(ctx, r)
	}

	refused := c.may(sql.Path(name))
	if refused == nil {
		if t, err := c.server.Catalog.Table(ctx, name); !errors.Is(err, delta.ErrNotTable) {
			return t, err
		}
	}

	if asked := (place{name[0], strings.Join(name[1:], ".")}); strings.Contains(asked.table, "_") {
		readable, err := c.tables(ctx)
		if err != nil {
			return nil, err
		}
		for t, alias := range aliasesOf(readable) {
			if alias == asked {
				return c.server.Catalog.Table(ctx, []string{t.database, t.table})
			}
		}
	}

	if refused == nil {
		return nil, failure(1146, "42S02", "the lake has no table %s", strings.Join(name, "."))
	}
	return nil, deniedError{refused}
}

// described is a table with what the catalog says about it.
type described struct {
	place
	fields []schema.Field
	key    []string // the columns of its primary key, if they are known
}

func describedAs(t place, s *delta.Snapshot) described {
	d := described{place: t, fields: s.Schema().Fields}
	for _, name := range sql.KeyOf(s) {
		d.key = append(d.key, d.fields[s.Schema().Index(name)].Name)
	}
	return d
}

// describeAll returns the requested tables. A table is returned under its alias only if that is what was requested.
func (c *session) describeAll(ctx context.Context, w wanted) ([]described, error) {
	if w.nothing {
		return nil, nil
	}
	tables, err := c.tables(ctx)
	if err != nil {
		return nil, err
	}

	aliases := aliasesOf(tables)
	var out []described
	for _, t := range tables {
		as := t
		if alias, ok := aliases[t]; ok && strings.EqualFold(w.table, alias.table) {
			as = alias
		}
		if (w.database != "" && !strings.EqualFold(w.database, as.database)) || (w.table != "" && !strings.EqualFold(w.table, as.table)) {
			continue
		}

		var snap *delta.Snapshot
		table, err := c.server.Catalog.Table(ctx, []string{t.database, t.table})
		if err == nil {
			snap, err = table.Snapshot(ctx)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err == nil { // otherwise it was deleted or cannot be read, but the others can
			out = append(out, describedAs(as, snap))
		}
	}

	return out, nil
}

// aliasesOf returns the names with _ for each dot, for tools that split names at dots. A name that would fit two tables
// is not an alias.
func aliasesOf(tables []place) map[place]place {
	alias := func(t place) place { return place{t.database, strings.ReplaceAll(t.table, ".", "_")} }
	count := map[place]int{}
	for _, t := range tables {
		count[alias(t)]++
	}

	out := map[place]place{}
	for _, t := range tables {
		if a := alias(t); a != t && count[a] == 1 {
			out[t] = a
		}
	}

	return out
}
