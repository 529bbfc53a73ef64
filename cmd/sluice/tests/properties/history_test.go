package properties

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// The source has two tables. The name of one begins with that of the other.
var (
	sourceTables = []string{"orders", "orders_eu"}
	topics       = []string{"shop.orders", "shop.orders_eu"}
	partitions   = []int32{2, 1}
)

// action is a word of a history. "a3:draft" does something to row 3 of the first table, and "step" lets the operator act.
type action struct {
	table, id int
	verb      string
}

// verbs has what the application can do to a row, and when that differs from "put", which inserts or updates it.
var verbs = []struct {
	name  string
	needs condition
}{
	{"put", ""},
	{"delete", "!events"},
	{"draft", "filter|by-value"}, // fails the filter
	{"expired", "retention"},
	{"omit", "large-values"}, // leaves the note unchanged
	{"older", "older-rows"},  // is like omit, but a row that the history has not had existed before the topic
	{"misfit", "misfits"},
	{"alter", "new-column"},
	{"junk", "junk"},
	{"repeat", "repeats"}, // the source sends its last changes again
}

const operatorStep = "step"

func parseAction(word string) action {
	row, verb, _ := strings.Cut(word, ":")
	return action{table: int(row[0] - 'a'), id: int(row[1] - '0'), verb: verb}
}

// drawHistory returns the words of a seed's history.
func drawHistory(seed uint64, f features) []string {
	r := rand.New(rand.NewPCG(seed, 2))
	choices := []string{"put"}
	for _, verb := range verbs {
		if f.meet(verb.needs) {
			choices = append(choices, verb.name)
		}
	}

	words := []string{"a1:put", "a2:put", "b1:put"}
	rows := []string{"a1", "a1", "a2", "a2", "a3", "a4", "a5", "b1", "b1", "b2"}
	for range 8 + r.IntN(10) {
		words = append(words, rows[r.IntN(len(rows))]+":"+choices[r.IntN(len(choices))])
	}

	words = slices.Insert(words, 1+r.IntN(len(words)-1), operatorStep)
	if f["older-rows"] { // The other rows are seldom still unseen.
		words = append(words, "a8:older")
	}
	return words
}

// row has values by their dotted paths. It leaves out NULLs, except in a record.
type row map[string]any

// marker returns the text with which all values of a table's column begin. It lacks the column's whole name, which would give it away.
func marker(table int, path string) string {
	return fmt.Sprintf("%s#%c#", strings.ToUpper(path[:len(path)-1]), 'a'+table)
}

// sourceRow returns the row that an action writes. Simulated time begins with the year 2000.
func (f features) sourceRow(a action, serial int, isAltered bool) row {
	r := row{"id": a.id, "rev": serial, "amount": 10 * serial, "state": "paid", "at": fmt.Sprintf("1999-12-%dT06:00:00Z", 30+serial%2)}
	r["tenant"] = []string{"db.north", "db.south", "db.south", "db.north", "db.west"}[(a.id+4)%5]
	if f["tenant-per-source"] {
		r["tenant"] = []string{"db.north", "db.south"}[a.table]
	}
	if !f.meet("by-topic|by-source|tenant-per-source") { // rows of both tables meet
		r["id"] = 100*a.table + a.id
	}

	marked := []string{"note", "info.city", "info.pin"}
	if a.table == 0 || !f["secret-key"] {
		marked = append(marked, "secret")
	}
	if isAltered {
		marked = append(marked, "late")
	}

	for _, path := range marked {
		r[path] = fmt.Sprint(marker(a.table, path), serial)
	}

	if a.table == 0 && f["secret-key"] {
		r["secret"] = fmt.Sprint(marker(a.table, "secret"), a.id)
	}
	if f["namesakes"] { // of a partition column, of what is hidden, and of a member of envelopes
		for _, path := range []string{"at_day", "info.secret", "pin", "table"} {
			r[path] = fmt.Sprint("own-", serial)
		}
	}

	switch a.verb {
	case "draft":
		r["state"] = "draft"
	case "expired":
		r["at"] = "1999-06-01T06:00:00Z"
	case "misfit":
		r["amount"] = "many"
	}
	return r
}

// change is an event of the source.
type change struct {
	table, position int
	// op is c, u, d or r as in Debezium, or junk.
	op            string
	before, after row
	snapshot      string
	// omitsNote means that the record has a placeholder for the note, and isUnseen that no earlier record has the updated row.
	omitsNote, isUnseen bool
	isRepeated          bool
}

func (c change) image() row {
	if c.after == nil {
		return c.before
	}
	return c.after
}

// source is a database, or an application that sends events.
type source struct {
	features
	// rows has the rows of each table by action.id. Those that were deleted are nil.
	rows    [2]map[int]row
	altered [2]bool
	log     []change
}

func newSource(f features) *source { return &source{features: f, rows: [2]map[int]row{{}, {}}} }

// act adds the changes of an action to the log.
func (s *source) act(a action) {
	for _, verb := range verbs {
		if verb.name == a.verb && !s.meet(verb.needs) {
			a.verb = "put"
		}
	}

	s.altered[a.table] = s.altered[a.table] || a.verb == "alter"
	before, isKnown := s.rows[a.table][a.id]
	c := change{table: a.table, position: len(s.log) + 1, op: "c", before: before}
	c.after = s.sourceRow(a, c.position, s.altered[a.table])
	if a.verb == "older" && !isKnown {
		c.before = s.sourceRow(a, 0, false)
		c.isUnseen = true
	}

	switch {
	case a.verb == "repeat":
		s.repeat()
		return
	case a.verb == "junk":
		c.op = "junk"
		s.log = append(s.log, c)
		return
	case c.before == nil:
	case a.verb == "delete":
		c.op = "d"
		c.after = nil
	default:
		c.op = "u"
		c.omitsNote = s.meet("large-values") && (a.verb == "omit" || a.verb == "older")
	}

	if c.before != nil && s.altered[a.table] && c.before["late"] == nil {
		c.before = maps.Clone(c.before)
		c.before["late"] = nil
	}
	if c.omitsNote {
		c.after["note"] = c.before["note"]
	}
	s.rows[a.table][a.id] = c.after
	s.log = append(s.log, c)
}

// repeat sends the last changes again, as a source does after a crash.
func (s *source) repeat() {
	originals := slices.DeleteFunc(slices.Clone(s.log), func(c change) bool { return c.isRepeated })
	for _, c := range originals[max(0, len(originals)-3):] {
		c.isRepeated = true
		s.log = append(s.log, c)
	}
}

// snapshot sends all rows of a table, which gets two new ones first, so that the snapshot has both ends.
func (s *source) snapshot(table int) {
	s.act(action{table, 6, "put"})
	s.act(action{table, 7, "put"})

	first := len(s.log)
	for _, id := range slices.Sorted(maps.Keys(s.rows[table])) {
		r := maps.Clone(s.rows[table][id])
		if r == nil {
			continue
		}
		if s.altered[table] && r["late"] == nil {
			r["late"] = nil
		}
		s.log = append(s.log, change{table: table, position: first + 1, op: "r", after: r, snapshot: "true"})
	}

	s.log[first].snapshot = "first"
	s.log[len(s.log)-1].snapshot = "last"
}

func (s *source) hasSent(is func(change) bool) bool { return slices.ContainsFunc(s.log, is) }
