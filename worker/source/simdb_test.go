package source

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// simDB is a database in memory with PostgreSQL's difficulties: rows move when they are updated, the log omits large values, only
// published tables have events, and the log is discarded once it is confirmed. This file has what its application and its
// administrator do, and simconn_test.go has what the source sees.
type simDB struct {
	*world
	rand     *rand.Rand
	tables   map[string]*simTable
	log      []simChange
	end      uint64 // the next commit
	oldest   uint64 // the log starts here; 0: there is no slot
	attached uint64 // where the slot was created
	server   string
	serial   int // of rows
	files    int

	connector   string
	idle        time.Duration // how long the log waits for an event
	busy        int           // so many more cuts are followed by transactions
	early       bool          // the log starts before the position that is asked for
	quiet       bool          // the log only passes commits without events if the source expects them
	stallAt     uint64        // the log is idle before changes with this ordinal
	withoutRefs bool          // rows have no Ref
	cutLag      uint64        // cuts claim a commit that is lower by so much
	stubborn    bool          // connections are of the type stubbornConn
	findings    []capture.Finding
	retention   capture.Retention
	delay       capture.Delay

	// These record what the source has asked for.
	openedWith map[capture.TableID][]string
	published  []capture.TableID
	cuts       []cutRequest
	measuredAt capture.Position
	dropped    bool

	onConfirm func(capture.Position)
	onPublish func()
	onCommit  func() // may be nil
}

type cutRequest struct {
	tables  []capture.TableID
	readers int
	wait    time.Duration
}

type simRow struct {
	id  int
	n   int
	big string
}

func (r simRow) String() string { return strconv.Itoa(r.id) + " " + strconv.Itoa(r.n) + " " + r.big }

type simTable struct {
	// moreColumns are only in the catalog.
	moreColumns []string

	key        []string
	bag        bool // it gets equal rows
	published  bool
	slots      []*simRow
	file       int // it is another after each rewrite
	version    int // it is another after each change without events
	comments   int // it counts changes of the catalog that leave the rows alone
	problem    *capture.Finding
	identity   string
	partitions []string
	parents    []capture.TableID // those from which it inherits
	bigName    string            // of the column big, if it was renamed
}

func (t *simTable) keyed() bool   { return len(t.key) > 0 }
func (t *simTable) stamp() string { return fmt.Sprint(t.version, "/", t.comments) }

// put uses the first free slot, so rows also move to the front.
func (t *simTable) put(r simRow) {
	if i := slices.Index(t.slots, nil); i >= 0 {
		t.slots[i] = &r
	} else {
		t.slots = append(t.slots, &r)
	}
}

func (t *simTable) slotOf(id int) int {
	return slices.IndexFunc(t.slots, func(r *simRow) bool { return r != nil && r.id == id })
}

func (t *simTable) rows() (out []string) {
	for _, r := range t.slots {
		if r != nil {
			out = append(out, r.String())
		}
	}
	slices.Sort(out)
	return out
}

type simChange struct {
	commit, ordinal uint64
	at              time.Time
	kind            capture.Kind
	table           string
	key             []string
	old, new        simRow
	reason, advice  string
	onlyRows        bool
	inherits        bool
	bigName         string
}

func newSimDB(w *world, seed uint64) *simDB {
	return &simDB{
		world:     w,
		rand:      rand.New(rand.NewPCG(seed, 0)),
		tables:    map[string]*simTable{},
		end:       100,
		server:    "first",
		connector: "postgresql",
	}
}

// commit runs f as one transaction.
func (d *simDB) commit(f func()) {
	d.do(func() {
		f()
		if d.onCommit != nil {
			d.onCommit()
		}
		d.end += 2
	})
}

// alter changes a table without events.
func (d *simDB) alter(name string, f func(*simTable)) { d.commit(func() { f(d.tables[name]) }) }

func (d *simDB) names() []string {
	return locked(d.world, func() []string { return slices.Sorted(maps.Keys(d.tables)) })
}

func (d *simDB) fresh(t *simTable) simRow {
	d.serial++
	if t.bag {
		return simRow{id: d.rand.IntN(3), big: "same"}
	}
	return simRow{id: d.serial, big: "big" + strconv.Itoa(d.serial)}
}

func (d *simDB) nextFile() int {
	d.files++
	return d.files
}

// create creates a table, or replaces the one with the name. Rows with a key get the ids 1, 2, 3 and so on, over all tables.
func (d *simDB) create(name string, keyed bool, rows int) {
	d.commit(func() {
		t := &simTable{bag: !keyed, file: d.nextFile(), version: d.nextFile()}
		t.identity = strconv.Itoa(t.file)
		if keyed {
			t.key = []string{"id"}
		}
		for range rows {
			t.put(d.fresh(t))
		}
		d.tables[name] = t
	})
}

func (d *simDB) drop(name string) { d.commit(func() { delete(d.tables, name) }) }

func (d *simDB) rename(from, to string) {
	d.commit(func() {
		d.tables[to] = d.tables[from]
		delete(d.tables, from)
	})
}

// record adds a change to the log of the current transaction.
func (d *simDB) record(c simChange) {
	t := d.tables[c.table]
	if !t.published {
		return
	}

	c.commit = d.end
	c.ordinal = 1
	c.key = t.key
	c.inherits = len(t.parents) > 0
	c.bigName = t.bigName
	c.at = time.Now()
	if n := len(d.log); n > 0 && d.log[n-1].commit == c.commit {
		c.ordinal = d.log[n-1].ordinal + 1
	}
	d.log = append(d.log, c)
}

func (d *simDB) insertRow(name string, row simRow) {
	d.tables[name].put(row)
	d.record(simChange{kind: capture.Insert, table: name, new: row})
}

func (d *simDB) updateSlot(name string, slot int, change func(*simRow)) {
	t := d.tables[name]
	c := simChange{kind: capture.Update, table: name, old: *t.slots[slot], new: *t.slots[slot]}
	change(&c.new)
	t.slots[slot] = nil
	t.put(c.new)
	d.record(c)
}

func (d *simDB) deleteSlot(name string, slot int) {
	t := d.tables[name]
	d.record(simChange{kind: capture.Delete, table: name, old: *t.slots[slot]})
	t.slots[slot] = nil
}

func increment(r *simRow) { r.n++ }

func (d *simDB) insert(name string, rows int) {
	d.commit(func() {
		for range rows {
			d.insertRow(name, d.fresh(d.tables[name]))
		}
	})
}

func (d *simDB) update(name string, id int, change func(*simRow)) {
	d.commit(func() { d.updateSlot(name, d.tables[name].slotOf(id), change) })
}

func (d *simDB) delete(name string, ids ...int) {
	d.commit(func() {
		for _, id := range ids {
			d.deleteSlot(name, d.tables[name].slotOf(id))
		}
	})
}

// moveToFront deletes a table's first row and updates its last one, which thereby takes the first slot. The log omits its large value.
func (d *simDB) moveToFront(name string) {
	d.commit(func() {
		slots := d.tables[name].slots
		first := slices.IndexFunc(slots, func(r *simRow) bool { return r != nil })
		last := len(slots) - 1
		for last > first && slots[last] == nil {
			last--
		}

		if first >= 0 && last > first {
			d.deleteSlot(name, first)
			d.updateSlot(name, last, increment)
		}
	})
}

func (d *simDB) truncate(name string) {
	d.alter(name, func(t *simTable) {
		t.slots = nil
		d.record(simChange{kind: capture.Truncate, table: name})
	})
}

// transact commits some random changes.
func (d *simDB) transact() {
	d.commit(func() {
		names := slices.Sorted(maps.Keys(d.tables))
		for range 1 + d.rand.IntN(5) {
			name := names[d.rand.IntN(len(names))]
			t := d.tables[name]
			slot := d.rand.IntN(len(t.slots) + 1)
			switch choice := d.rand.IntN(5); {
			case slot == len(t.slots) || t.slots[slot] == nil:
				d.insertRow(name, d.fresh(t))
			case choice < 2:
				d.deleteSlot(name, slot)
			case choice == 2:
				d.updateSlot(name, slot, func(r *simRow) { r.id = d.fresh(t).id })
			default:
				d.updateSlot(name, slot, increment)
			}
		}
	})
}

func (t *simTable) changeAllRows() {
	for i, row := range t.slots {
		if row != nil {
			t.slots[i] = &simRow{row.id, row.n + 100, row.big}
		}
	}
}

// addDefault changes all rows of a table, which only the catalog shows.
func (d *simDB) addDefault(name string) {
	d.alter(name, func(t *simTable) {
		t.changeAllRows()
		t.version = d.nextFile()
	})
}

// exchangePartition changes all rows of a table, which only a statement in the log shows.
func (d *simDB) exchangePartition(name string) {
	d.alter(name, func(t *simTable) {
		t.changeAllRows()
		d.record(simChange{kind: capture.Altered, table: name, reason: "a partition was exchanged"})
	})
}

func (d *simDB) setKey(name string, key ...string) { d.alter(name, func(t *simTable) { t.key = key }) }

// rewrite moves all rows, so that cursors are of no use.
func (d *simDB) rewrite(name string) {
	d.alter(name, func(t *simTable) {
		slices.Reverse(t.slots)
		t.file = d.nextFile()
	})
}

func (d *simDB) setPublished(name string, published bool) {
	d.alter(name, func(t *simTable) { t.published = published })
}

func (d *simDB) setProblem(name string, problem *capture.Finding) {
	d.alter(name, func(t *simTable) { t.problem = problem })
}

// loseLog drops the slot.
func (d *simDB) loseLog() { d.do(func() { d.oldest = 0 }) }

// failOver replaces the server by one that has the same rows, and lower numbers for its commits.
func (d *simDB) failOver() {
	d.do(func() {
		d.server = "second"
		d.log = nil
		d.end, d.oldest, d.attached = 10, 10, 10
	})
}

func (d *simDB) position(commit uint64) capture.Position {
	return capture.Position{Commit: commit, Resume: d.server, Text: "0/" + strconv.FormatUint(commit, 10)}
}

func (d *simDB) endPosition() capture.Position {
	return locked(d.world, func() capture.Position { return d.position(d.end) })
}

func (d *simDB) cutRequests() []cutRequest {
	return locked(d.world, func() []cutRequest { return slices.Clone(d.cuts) })
}
