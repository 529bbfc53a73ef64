package gather

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Conflict is a migration that a table cannot follow without losing something that its settings ask for. The table waits for an operator.
type Conflict struct {
	// Text is one or more sentences about the migration and the repair, which is a command.
	Text, Repair string
	// IsHeld means that the table needs a held column, which can happen without a migration.
	IsHeld bool
}

// Error implements error.
func (c *Conflict) Error() string { return c.Text + " Run: " + c.Repair }

// Evolves reports whether the settings let a table take all changes of columns. Otherwise it does not follow migrations.
func Evolves(c *config.Sink) bool {
	return !slices.ContainsFunc([]string{c.EvolveAdd, c.EvolveWiden, c.EvolveDrop, c.EvolveType}, func(policy string) bool {
		return policy != "" && policy != evolve.Evolve
	})
}

// Keeps returns the setting by which a table has rows that no copy of the source would bring back, or "".
func Keeps(c *config.Sink) string {
	switch {
	case c.SilverSCDType == 2:
		return "silver.scd.type=2"
	case c.SilverDeleteMode == "soft" || c.SilverDeleteMode == "ignore":
		return "silver.delete.mode=" + c.SilverDeleteMode
	case c.SilverTruncateMode == "ignore" || c.SilverTruncateMode == "dead-letter":
		return "silver.truncate.mode=" + c.SilverTruncateMode
	case !c.SilverSnapshotSweep:
		return "silver.snapshot.sweep=false"
	}

	return ""
}

// conflicts reports whether a change of a source that follows migrations does not fit the table, and sets w.Conflict if so.
func (g *Gatherer) conflicts(c *connectors.Change) bool {
	if g.Conflict != nil {
		return true
	}
	shapes := [2]*connectors.Shape{c.After.Shape, c.Key.Shape}
	if g.Merged || shapes == g.fitted || (c.Kind != connectors.RowChange && c.ControlKind != connectors.Description) {
		return false
	}

	generation, marked := c.Record.Header(logpos.HeaderGeneration)
	if (!marked && !g.takesSnapshot()) || (c.Kind == connectors.Control && c.After.IsZero()) {
		return false
	}

	g.fitted = shapes
	m := g.Table
	keeps := Keeps(m.Config) != "" && Evolves(m.Config) && !g.SeveralSources()
	if keeps || g.held.Copy != mergestate.CopyMerged || g.takesSnapshot() {
		g.Conflict = g.lostColumn(c.After)
	}

	migrated := m.Migrating || string(generation) != g.heldText // no column is renamed within a generation
	if migrated && hiding.Guesses(m.Config) {
		g.holdMigrated(c)
	}
	if keeps && g.Conflict == nil && m.Decided {
		g.Conflict = g.keyConflict(c.Key)
	}
	if keeps && g.Conflict == nil {
		g.Conflict = g.typeConflict(c.After)
	}
	return g.Conflict != nil
}

// missingColumn returns a setting that names a column which a row lacks, or "".
func (g *Gatherer) missingColumn(row connectors.Row) string {
	c := g.Table.Config
	lacks := func(name string) bool { return spelling.Index(row.Shape.Names, name) < 0 }
	switch {
	case row.IsZero() || row.Shape.Types == nil: // documents may lack any field
		return ""
	case slices.ContainsFunc(c.SilverKeys, lacks):
		return "silver.keys"
	case slices.ContainsFunc(c.SilverSequenceBy, lacks):
		return "silver.sequence.by"
	case slices.ContainsFunc(c.SilverPartitionBy, lacks):
		return "silver.partition.by"
	}

	return ""
}

func (g *Gatherer) lostColumn(row connectors.Row) *Conflict {
	setting := g.missingColumn(row)
	if setting == "" {
		return nil
	}

	return &Conflict{
		Repair: notice.Advise(g.Table.Rebuild(setting, ""), "The suggested fix rebuilds the table without that property. You can also set it "+
			"to other columns."),
		Text: fmt.Sprintf("The source table now has the columns (%s), but %s refers to a different column.", strings.Join(row.Shape.Names,
			", "), setting),
	}
}

// holdMigrated holds the columns of a change to which a migration may have renamed hidden ones.
func (g *Gatherer) holdMigrated(c *connectors.Change) {
	m := g.Table
	if c.After.IsZero() || c.After.Shape.Types == nil || !g.guardsColumns() {
		return
	}

	spelled := m.Columns.Spell(c.After.Shape)
	mapping := succession.Columns(spelledLike(succession.Named(m.FormerColumns), spelled), succession.Named(spelled.Names))
	seen := slices.Concat(m.FormerColumns, m.DroppedColumns)
	wasDropped := func(name string) bool { return slices.Contains(m.DroppedColumns, name) }
	g.checkMapping(mapping, shapeStreak{shape: c.After.Shape, topic: c.Record.Topic}, seen, wasDropped)
}

func (g *Gatherer) keyConflict(key connectors.Row) *Conflict {
	m := g.Table
	var names []string
	if !key.IsZero() {
		names = key.Shape.Names
	}
	if len(m.Config.SilverKeys) > 0 || slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(m.Keys))) {
		return nil
	}
	return g.newKey(key, names)
}

// waitsAtKey sets w.Conflict for a change whose key silver.keys.former does not expect, if its source follows migrations.
func (g *Gatherer) waitsAtKey(c *connectors.Change) bool {
	_, marked := c.Record.Header(logpos.HeaderGeneration)
	if (!marked && !g.takesSnapshot()) || g.Merged || g.Conflict != nil || !Evolves(g.Table.Config) {
		return g.Conflict != nil
	}
	names := c.Key.Shape.Names
	if Keeps(g.Table.Config) != "" {
		g.Conflict = g.newKey(c.Key, names)
		return true
	}

	g.Conflict = &Conflict{
		Repair: notice.Advise(g.rebuildWith("", ""), "The suggested fix removes both properties, so that the table follows the source."),
		Text: fmt.Sprintf("The key of the source table is now %s, which matches neither silver.keys nor %s.",
			KeyText(names), config.FormerKeysKey),
	}
	return true
}

// newKey returns the conflict of a table that keeps old rows with a key that has these columns.
func (g *Gatherer) newKey(key connectors.Row, names []string) *Conflict {
	m := g.Table
	text := fmt.Sprintf("The key of the source table has changed from %s to %s, and a new snapshot would lose the rows that %s keeps.",
		KeyText(m.Keys), KeyText(names), Keeps(m.Config))

	if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !g.allRowsHave(name) }) {
		return &Conflict{
			Text: text,
			Repair: notice.Advise(g.rebuildWith(g.withOwnKey(key, -1), strings.Join(names, ",")),
				"The suggested fix keeps these rows and identifies them by the new key."),
		}
	}

	return &Conflict{
		Text: fmt.Sprintf("The key of the source table has changed from %s to %s, and the suggested fix discards the rows that %s keeps, so "+
			"save them first if you need them.", KeyText(m.Keys), KeyText(names), Keeps(m.Config)),
		Repair: notice.Advise(g.newLife(key, -1),
			"If a column was only renamed, rebuild the table with "+smt.RenamesKey+"=OLD:NEW instead, which keeps the rows."),
	}
}

// KeyText words a key for messages.
func KeyText(columns []string) string {
	if len(columns) == 0 {
		return "none"
	}
	return "(" + strings.Join(columns, ", ") + ")"
}

// typeConflict returns the conflict of a row with columns that cannot hold its types.
func (g *Gatherer) typeConflict(row connectors.Row) *Conflict {
	m := g.Table
	if row.IsZero() || row.Shape.Types == nil {
		return nil
	}
	declared := m.Config.ColumnTypes()
	var changes, entries []string

	for i, name := range row.Shape.Names {
		k := m.Columns.BySource(name)
		isDeclared := slices.ContainsFunc(declared, func(t smt.ColumnType) bool { return strings.EqualFold(t.Column, name) })
		if k < 0 || isDeclared || !m.Columns.Wants(name, row.Shape) || holds(m.Columns.Source[k].Type, row.Shape.Types[i]) {
			continue
		}
		if m.MayRetype(k) && evolve.HoldsAsText(m.Columns.Source[k].Type, row.Shape.Types[i]) {
			continue
		}

		changes = append(changes, fmt.Sprintf("%s from %s to %s", name, m.Columns.Source[k].Type, row.Shape.Types[i]))
		entries = append(entries, name+":string")
	}

	if len(changes) == 0 {
		return nil
	}
	return &Conflict{
		Repair: notice.Advise(m.Rebuild(smt.TypesKey, admin.OtherTypes+strings.Join(entries, ",")),
			"The suggested fix keeps these rows and stores both old and new values as strings. You can also choose another type."),
		Text: fmt.Sprintf("The source has changed the type of %s, and a new snapshot would lose the rows that %s keeps.",
			strings.Join(changes, ", "), Keeps(m.Config)),
	}
}

// holds reports whether a column, widened if necessary, takes the values of a type.
func holds(column, values schema.Type) bool {
	_, change := evolve.Unify(column, values)
	return change != evolve.Other || (column.Kind == schema.String && values.Kind != schema.Binary && values.Kind < schema.Array)
}
