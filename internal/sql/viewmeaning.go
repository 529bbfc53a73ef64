package sql

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql/syntax"
)

// This file decides which changes of a table's metadata a View can ignore: those after which the query means the same.

// decisiveProperties change how files are read or how a query is bound, or show that values must be forgotten. No other property matters.
var decisiveProperties = []string{
	delta.PropColumnMappingMode, lakeformat.PropKeys, lakeformat.PropKeyMask, lakeformat.PropSalt, delta.PropHistoryDropped,
}

// dependencies describes all that a scan depends on in some metadata, whose columns are sc.
func (t *scanned) dependencies(m *delta.Metadata, sc schema.Schema) string {
	var used schema.Schema
	numbers := slices.Sorted(maps.Keys(t.parts))
	for _, c := range numbers {
		if i := sc.Index(t.schema.Fields[t.parts[c].field].Name); i >= 0 {
			used.Fields = append(used.Fields, sc.Fields[i])
		}
	}

	var properties []string
	for _, name := range decisiveProperties {
		properties = append(properties, m.Configuration[name])
	}
	return fmt.Sprintf("%d %d %s %q %q", t.index, numbers, used.String(), m.PartitionColumns, properties)
}

// checkCommit returns ErrMoved unless a scan can follow a commit.
func (t *scanned) checkCommit(c delta.CommitEntry) error {
	if c.CommitInfo != nil && c.CommitInfo.Operation == "REBUILD" { // Following it would read all rows twice.
		return fmt.Errorf("%w: version %d rebuilds it", ErrMoved, c.Version)
	}
	if c.Metadata == nil {
		return nil
	}

	sc, err := schema.Parse(c.Metadata.SchemaString)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMoved, err)
	}
	if t.dependencies(c.Metadata, sc) != t.dependencies(t.snap.Metadata, t.snap.Schema()) {
		return fmt.Errorf("%w: version %d is an erasure, or changes columns or properties that the query depends on", ErrMoved, c.Version)
	}
	return nil
}

// meaning describes what the names in a query were bound to. Unlike the order of joins, it does not depend on the sizes of the tables.
func (q *Query) meaning() string {
	var scans []string
	q.root.walk(func(n *node) {
		if n.op == opScan {
			scans = append(scans, n.table.dependencies(n.table.snap.Metadata, n.table.snap.Schema()))
		}
	})
	slices.Sort(scans)
	return fmt.Sprintf("%q %q %s", slices.Compact(scans), zonesOf(q.tables), q.schema.String())
}

// checkMeaning returns ErrMoved if the query means something else over the next versions. Even a new column can cause that, if it has the
// name of an alias or of a column in another table, so the query is bound again.
func (v *View) checkMeaning(ctx context.Context, next []*delta.Snapshot) error {
	sameColumns := func(a, b *delta.Snapshot) bool { return a.Metadata.SchemaString == b.Metadata.SchemaString }
	if v.firstStep || slices.EqualFunc(v.next, next, sameColumns) {
		return nil
	}
	s, err := syntax.Parse(v.text, v.opts.Params...)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMoved, err)
	}

	catalog, position := openTables{}, 0
	s.Tables(func(from *syntax.Source) {
		catalog[Path(from.Parts)] = next[position].Table()
		from.Version = next[position].Version
		position++
	})

	o := v.opts
	o.Loaded = next
	o.States = nil
	again, err := bind(ctx, v.text, s, catalog, o)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMoved, err)
	}
	if again.meaning() != v.meaning() {
		return fmt.Errorf("%w: the columns that the query uses have changed", ErrMoved)
	}
	return nil
}

// openTables is a Catalog that contains all tables of a query, by the Path of their names.
type openTables map[string]*delta.Table

// Table implements Catalog.
func (c openTables) Table(_ context.Context, name []string) (*delta.Table, error) {
	return c[Path(name)], nil
}
