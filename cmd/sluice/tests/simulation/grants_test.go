package simulation

import (
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// This file models what the reader of MySQL shows a source whose user may select only some columns: the catalog and the copies omit the
// others, but the log has them. The administrator grants all other columns along with each migration. In PostgreSQL such columns must be
// in column.exclude.list, so to the source they are excluded ones.

// unlistingSteps rename a column that the checks compare in every state. The reader must hide it in older changes, like an ungranted one.
var unlistingSteps = []string{"rename a column", "rename the key"}

// granted returns a table without the columns that the user may not select.
func (t *table) granted() *table {
	visible := *t
	visible.columns = slices.DeleteFunc(slices.Clone(t.columns), func(c column) bool { return c.ungranted })
	return &visible
}

// hideUngranted changes the shape of a table in the log as the reader does, given the version that the catalog has now. It hides every
// column that the catalog lacks. If the table has been renamed since, it leaves that to the source.
func hideUngranted(shape *capture.Table, logged, now *table) {
	if len(logged.granted().columns) == len(logged.columns) {
		return
	}
	if now.name != logged.name {
		shape.Restricted = true
		return
	}

	listed := now.granted().columns
	for i, c := range shape.Columns {
		if !slices.ContainsFunc(listed, func(l column) bool { return l.name == c.Name }) {
			shape.Columns[i].Hidden = true
		}
	}
}
