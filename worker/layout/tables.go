package layout

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// A progress table lists each of its topic's many silver tables by a mark. That is a txn whose name has the connector, the path with its
// variables, and the table, such as "sluice/shop/silver/kinds/${table}#table/kinds/click".
//
// The progress table is the topic's bronze table, or without bronze its offsets table. A txn is a named number in a Delta log.

// TableMark precedes the path of the silver table in a mark.
const TableMark = lakeformat.ProgressTable

// TableProgressApp returns the name of the txn in bronze that has the progress of a task with many tables. Its marks begin with that name.
func TableProgressApp(connector, path string) string {
	return lakeformat.TxnProgress + connector + "/silver/" + path
}

// Mark returns the name of the txn that lists one of the topic's many tables.
func (t Topic) Mark(table string) string {
	return TableProgressApp(t.sink.Name, t.Path()) + TableMark + table
}

// IsMark reports whether a txn lists a silver table.
func IsMark(app string) bool { return strings.Contains(app, TableMark) }

// Tables returns the sorted paths of the silver tables that the topic feeds. They may not exist yet, or may have been dropped.
func (t Topic) Tables(open Open) ([]string, error) {
	if !t.HasManyTables() {
		return t.TablesIn(nil), nil
	}

	// After a change of bronze.enabled, the marks are in the other table until the connector has run.
	var tables []string
	for _, path := range []string{t.sink.BronzeTable(t.name), t.sink.OffsetsTable(t.name)} {
		progress, err := open(path)
		if err != nil {
			return nil, err
		}
		tables = append(tables, t.TablesIn(progress)...)
	}

	slices.Sort(tables)
	return slices.Compact(tables), nil
}

// TablesIn is Tables for one version of a progress table, which may be nil.
func (t Topic) TablesIn(progress *delta.Snapshot) []string {
	switch {
	case t.Path() == "":
		return nil
	case t.HasManyTables():
		return marked(progress, TableProgressApp(t.sink.Name, t.Path())+"#")
	}
	return []string{t.Path()}
}

// PossibleTablesIn is TablesIn together with the tables that the topic may take over: those that were written by another connector, or
// under another silver.path, and that match its path.
func (t Topic) PossibleTablesIn(progress *delta.Snapshot) []string {
	if !t.HasManyTables() {
		return t.TablesIn(progress)
	}
	return slices.DeleteFunc(MarkedTables(progress), func(table string) bool { return !config.PathMatches(t.Path(), table) })
}

// MarkedTables returns the sorted paths of all silver tables that a progress table lists, whichever configuration has written them.
func MarkedTables(progress *delta.Snapshot) []string { return marked(progress, "") }

// marked returns the sorted tables of the marks that begin with a prefix.
func marked(progress *delta.Snapshot, prefix string) (tables []string) {
	if progress == nil {
		return nil
	}

	for txn := range progress.Txns() {
		_, table, isMark := strings.Cut(txn.AppID, TableMark)
		if isMark && strings.HasPrefix(txn.AppID, prefix) {
			tables = append(tables, table)
		}
	}

	slices.Sort(tables)
	return slices.Compact(tables)
}

// TableOf returns the path of the silver table that gets a change of the topic. If the change would have to name its source table and
// does not, variables remain in the result, so it equals the path of no table.
func (t Topic) TableOf(c *connectors.Change) string {
	own := t.sink.For(t.name)
	if !SharesTopics(own) {
		return t.TableOfSource(nil)
	}
	return config.ResolvePath(own.SilverPath, c.Topic(), c.Source, own.Name)
}

// TableOfSource returns the path of the silver table that gets the topic's rows from a source table.
func (t Topic) TableOfSource(source *connectors.Source) string {
	return config.ResolvePath(t.sink.For(t.name).SilverPath, t.sink.SilverTopic(t.name), source, t.sink.Name)
}
