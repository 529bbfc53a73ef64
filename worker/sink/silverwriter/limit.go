package silverwriter

import (
	"fmt"
	"sync"

	"sluice.io/sluice/connectors/smt"
)

// MaxFieldTables limits the tables that format.append.table.field creates, since a field with an ID would create one for each event (D9).
const MaxFieldTables = 1000

// TooManyTables returns the reason of the dead letter for an event whose field names a table beyond MaxFieldTables.
func TooManyTables(field string) string {
	return fmt.Sprintf("the field %s has more than %d values, each of which would be a table: set %s to a field with fewer values",
		field, MaxFieldTables, smt.TableFieldKey)
}

// tableLimit applies MaxFieldTables to the partition readers of one node. Nodes do not see each other's new tables, so each may fill the
// limit once.
type tableLimit struct {
	existing func() []string

	mu    sync.Mutex
	paths map[string]bool
}

// admits reports whether the table at a path exists or may be created.
func (l *tableLimit) admits(path string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.paths == nil {
		l.paths = map[string]bool{}
		for _, existing := range l.existing() {
			l.paths[existing] = true
		}
	}

	if len(l.paths) < MaxFieldTables {
		l.paths[path] = true
	}
	return l.paths[path]
}
