package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// kind says how a table is mirrored. It is also the table's first name, and there is at most one table of each kind.
type kind string

const (
	plain   kind = "plain"
	history kind = "history"
	keyless kind = "keyless"
	// masked has the column email, which the sink masks, and the column ssn, which the source excludes.
	masked kind = "masked"
	// quiet is a plain table that the application does not write.
	quiet kind = "quiet"

	// The application does not write the remaining kinds either (hiding_test.go). secret is left out by the source, part has the columns
	// of masked, and fresh has nothing to hide.
	secret kind = "secret"
	part   kind = "part"
	fresh  kind = "fresh"
)

// stem returns the first name of a table or a column. Each rename keeps it, and appends another suffix.
func stem(name string) string {
	first, _, _ := strings.Cut(name, "_")
	return first
}

// row has the values that are not NULL, by the stems of their columns. The column n grows with each update, and note names the person.
type row map[string]string

// lasting reports whether the application never deletes a row, nor changes its key.
func (r row) lasting() bool { return strings.HasPrefix(r["note"], "lasting") }

// erasable reports whether a row is as old as its table, and stays until it is erased.
func (r row) erasable() bool { return strings.HasPrefix(r["note"], "erasable") }

func (r row) number(column string) int {
	n, _ := strconv.Atoi(r[column])
	return n
}

func (r row) with(column string, value any) row {
	next := maps.Clone(r)
	next[column] = fmt.Sprint(value)
	return next
}

type column struct {
	name   string
	number int
	text   bool
	// retyped reports whether a text column has a logical type.
	retyped bool
	// word begins all values of a hidden column, whatever its name is.
	word string
	// nested means that each value is the member of a JSON object, and ungranted that the source's user may not select the column.
	nested, ungranted bool
}

// table is a version of a table. It does not change once it is committed.
type table struct {
	name      string
	schema    string // empty for public
	identity  int
	partition int // the identity of its partition, or 0
	columns   []column
	key       []string // stems
	rows      []row
	published bool
	// rekeyed means that earlier events may have another key, so that an erasure may be unable to attribute them.
	rekeyed bool
	// migrations counts all changes of the catalog, and rewrites those that change rows without events.
	migrations, rewrites int
}

func (t *table) kind() kind { return kind(stem(t.name)) }

func (t *table) column(name string) *column {
	return &t.columns[slices.IndexFunc(t.columns, func(c column) bool { return stem(c.name) == name })]
}

func (t *table) keyNames() (names []string) {
	for _, name := range t.key {
		names = append(names, t.column(name).name)
	}
	return names
}

// rewrite sets a column in all rows, which the log does not show.
func (t *table) rewrite(column string, value any) {
	t.rewrites++
	for i, r := range t.rows {
		t.rows[i] = r.with(column, value)
	}
}

type change struct {
	kind          capture.Kind
	table         *table
	before, after row
}

// transaction is a commit, with all tables as it has left them.
type transaction struct {
	commit  uint64
	at      time.Time
	tables  map[kind]*table
	changes []change
}

// edit returns a version of a table that the transaction may change.
func (x *transaction) edit(k kind) *table {
	t := *x.tables[k]
	t.rows = slices.Clone(t.rows)
	t.columns = slices.Clone(t.columns)
	x.tables[k] = &t
	return &t
}

func (x *transaction) log(c change) {
	if c.table.published {
		x.changes = append(x.changes, c)
	}
}

func (x *transaction) insert(t *table, r row) {
	t.rows = append(t.rows, r)
	x.log(change{kind: capture.Insert, table: t, after: r})
}

func (x *transaction) update(t *table, i int, r row) {
	x.log(change{kind: capture.Update, table: t, before: t.rows[i], after: r})
	t.rows[i] = r
}

func (x *transaction) delete(t *table, i int) {
	x.log(change{kind: capture.Delete, table: t, before: t.rows[i]})
	t.rows = slices.Delete(t.rows, i, i+1)
}

// model is a database that behaves like PostgreSQL, and remembers every state that it has had. connection_test.go has what a source sees.
type model struct {
	// rowTime is how long a copy takes for each row.
	rowTime time.Duration
	// documents means that it behaves like MongoDB instead.
	documents bool

	mu           sync.Mutex
	rand         *rand.Rand
	transactions []*transaction
	serial       int
	slot         uint64 // the commit from which the log is kept, or 0
	reader       *logReader
	down         bool
}

// commitGap leaves room between two commits for the position of a cut's rows.
const commitGap = 2

func newModel(seed uint64, kinds []kind, rowTime time.Duration) *model {
	first := &transaction{commit: 100, at: time.Now(), tables: map[kind]*table{}}
	m := &model{rand: rand.New(rand.NewPCG(seed, 0)), rowTime: rowTime, transactions: []*transaction{first}}
	for _, k := range kinds {
		t := &table{name: string(k), identity: m.next()}
		names := []string{"id", "shard", "n", "note", "x"}
		if k == masked {
			names = append(names, "email", "ssn")
		}
		for _, name := range names {
			word := map[string]string{"email": maskedWord, "ssn": excludedWord}[name]
			t.columns = append(t.columns, column{name: name, number: m.next(), text: name == "note" || word != "", word: word})
		}

		if k != keyless {
			t.key = []string{"id"}
		}
		for _, who := range []string{"erasable", "lasting", "person", "lasting", "erasable", "lasting", "lasting"} {
			t.rows = append(t.rows, m.newRow(t, who))
		}
		first.tables[k] = t
	}

	return m
}

// next returns a number that has not been used. The caller holds the lock.
func (m *model) next() int {
	m.serial++
	return m.serial
}

func (m *model) newRow(t *table, who string) row {
	serial := strconv.Itoa(m.next())
	r := row{}
	for _, c := range t.columns {
		r[stem(c.name)] = c.word + serial
	}
	r["note"] = who + "(" + serial + ")"
	return r
}

func (m *model) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// all returns the transactions so far.
func (m *model) all() []*transaction {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.transactions
}

func (m *model) newest() *transaction {
	all := m.all()
	return all[len(all)-1]
}

func (m *model) table(k kind) *table { return m.newest().tables[k] }

// end returns the next commit.
func (m *model) end() uint64 { return m.newest().commit + commitGap }

// commit runs f as a transaction, with the lock.
func (m *model) commit(f func(*transaction)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.transactions[len(m.transactions)-1]
	x := &transaction{commit: last.commit + commitGap, at: time.Now(), tables: maps.Clone(last.tables)}
	f(x)
	m.transactions = append(m.transactions, x)
}

// migrate changes the definition of a table.
func (m *model) migrate(k kind, f func(*table)) {
	m.commit(func(x *transaction) {
		t := x.edit(k)
		t.migrations++
		f(t)
	})
}

// write commits a transaction of the application. It changes some tables in several ways, so that no part of it looks like the whole.
func (m *model) write(kinds []kind) {
	m.commit(func(x *transaction) {
		for _, k := range kinds {
			t := x.edit(k)
			i := m.rand.IntN(len(t.rows))
			x.update(t, i, t.rows[i].with("n", m.next()))
			m.changeRows(x, t)
		}
	})
}

func (m *model) changeRows(x *transaction, t *table) {
	i := m.rand.IntN(len(t.rows))
	r := t.rows[i]
	switch {
	case r.lasting():
		x.insert(t, m.newRow(t, "person"))
	case r.erasable():
		x.update(t, i, r.with("n", m.next()))
	case m.rand.IntN(4) > 0:
		x.delete(t, i)
	case t.kind() == keyless:
		x.insert(t, r)
	case m.documents: // the key of a document cannot change
		x.delete(t, i)
	default:
		x.update(t, i, r.with("id", m.next()))
	}
}

// tableBefore returns the table with a name as the log shows it before a commit, or nil. A table that was renamed, or was replaced by one
// that is not published yet, keeps its last rows, since only a poll of the catalog can show that.
func (m *model) tableBefore(commit uint64, name string) *table {
	for _, x := range slices.Backward(m.all()) {
		if t := x.tables[kind(stem(name))]; x.commit < commit && t != nil && t.name == name && t.published {
			return t
		}
	}
	return nil
}
