// Package ddl follows the migrations in Debezium's topic of schema changes, which no row of a quiet table would show.
//
// A History has what the statements have done to each source table. A Watch compares that with the rows in silver, and keeps the notices.
// Neither stores anything, since bronze has the statements.
package ddl

import (
	"regexp"
	"time"

	"sluice.io/sluice/connectors"
)

// maxTables limits a History (D9). Beyond it, the table with the oldest statement is forgotten.
const maxTables = 1 << 14

// History has the tables of one schema topic. The zero value has none.
type History struct {
	tables map[string]*Table
	// next is the offset of the next statement.
	next int64
}

// Table is a source table as Debezium has last announced it.
type Table struct {
	Definition
	// IsGone reports whether it was dropped or renamed.
	IsGone bool

	source  connectors.Source
	newName string
	changes []change
	// last is the place of its last statement, and readAt the time at which that was read from bronze.
	last   point
	readAt time.Time
}

// Table returns the table with a name such as shop.orders, or nil if no statement has mentioned it.
func (h *History) Table(name string) *Table { return h.tables[name] }

func (h *History) apply(s statement) {
	if dropDatabase.MatchString(s.DDL) { // It lists no tables.
		for _, t := range h.tables {
			if t.source.DB == s.Database {
				t.drop(s, "")
			}
		}
	}

	for _, change := range s.TableChanges {
		now, former := s.tablesOf(change)
		switch t := h.tableOf(now); {
		case change.Type == "DROP":
			t.drop(s, "")
		case change.Type == "CREATE":
			t.create(s, change.Table)
		case former == now:
			t.alter(s, change.Table)
		default:
			h.tableOf(former).drop(s, nameOf(now))
			t.takeOver(s, change.Table, former)
		}
	}
}

func (h *History) tableOf(source connectors.Source) *Table {
	name := nameOf(source)
	if t := h.tables[name]; t != nil {
		return t
	}

	if h.tables == nil {
		h.tables = map[string]*Table{}
	}
	if len(h.tables) >= maxTables {
		h.forgetOldest()
	}

	h.tables[name] = &Table{source: source}
	return h.tables[name]
}

func (h *History) forgetOldest() {
	var oldest *Table
	for _, t := range h.tables {
		if oldest == nil || t.readAt.Before(oldest.readAt) {
			oldest = t
		}
	}
	delete(h.tables, nameOf(oldest.source))
}

// advance moves the table to a statement. It reports false for an outdated one, as Debezium repeats them in snapshots and after restarts.
func (t *Table) advance(s statement) bool {
	if s.at.before(t.last) {
		return false
	}

	t.last = s.at
	t.readAt = time.Now()
	return true
}

func (t *Table) drop(s statement, newName string) {
	if !s.isOfSnapshot && t.advance(s) {
		t.IsGone = true
		t.newName = newName
	}
}

func (t *Table) create(s statement, now Definition) {
	// A blocking snapshot may drop and create a table without marking that, but it does both at one position.
	isRecreated := (t.IsGone && t.last.before(s.at)) || createOrReplace.MatchString(s.DDL)
	if !t.advance(s) {
		return
	}

	if isRecreated {
		t.changes = []change{{kind: replaced, at: s.at}}
	}
	t.Definition = now
	t.IsGone = false
}

func (t *Table) alter(s statement, now Definition) {
	if t.advance(s) {
		t.noteChanges(now)
		t.Definition = now
		t.IsGone = false
	}
}

// onlineCopy matches the tables into which gh-ost and pt-online-schema-change copy all rows of the table that they alter.
var onlineCopy = regexp.MustCompile(`^_.+_(gho|new)$`)

// takeOver applies a statement that gives another table this one's name.
func (t *Table) takeOver(s statement, now Definition, former connectors.Source) {
	if t.IsGone && !onlineCopy.MatchString(former.Table) && !s.at.before(t.last) {
		t.note(change{kind: replaced, at: s.at})
	}
	t.alter(s, now)
}
