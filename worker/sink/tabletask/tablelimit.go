package tabletask

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/worker/sink/silverwriter"
)

// format.append.table.field creates a table for each value of a field. If that field is an ID by mistake, the events beyond the limit
// become dead letters instead of ever more tables (D9).

// tableLimit applies silverwriter.MaxFieldTables to the changes of one merge.
type tableLimit struct {
	connector string
	// field is the value of format.append.table.field. Without one, there is no limit.
	field string
	known []*silverTable
	added map[string]bool
}

func (run *tableRun) tableLimit() *tableLimit {
	return &tableLimit{connector: run.cfg.Name, field: run.cfg.Raw[smt.TableFieldKey], known: run.tables.all, added: map[string]bool{}}
}

// admits reports whether the table at a path exists or may be created.
func (l *tableLimit) admits(path string) bool {
	if l.field == "" || l.added[path] {
		return true
	}
	if _, exists := searchTables(l.known, path); exists {
		return true
	}

	hasRoom := len(l.known)+len(l.added) < silverwriter.MaxFieldTables
	if hasRoom {
		l.added[path] = true
	}
	return hasRoom
}

// letterFor returns the dead letter for a change whose table is not admitted.
func (l *tableLimit) letterFor(c *connectors.Change) connectors.DeadLetter {
	return connectors.DeadLetter{
		Record:    c.Record.Clone(),
		Connector: l.connector,
		Stage:     connectors.StageApply,
		Class:     connectors.ClassApply,
		Reason:    silverwriter.TooManyTables(l.field),
	}
}
