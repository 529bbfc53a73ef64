package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// simConn is a connection to a simDB.
type simConn struct {
	*simDB
	process *process
	options *capture.Options
	// added means that Publish has added a table since the last call of Tables.
	added bool
	// inventory and excluded are results of the last call of Tables.
	inventory capture.Inventory
	excluded  []capture.Excluded
}

func (d *simDB) opener(p *process) capture.Opener {
	return func(ctx context.Context, o *capture.Options) (capture.Database, error) {
		if err := p.call(ctx, "Connect", nil); err != nil {
			return nil, err
		}
		d.do(func() { d.open["connection"]++ })
		c := &simConn{simDB: d, process: p, options: o}
		if d.stubborn {
			return stubbornConn{c}, nil
		}
		return c, nil
	}
}

func (c *simConn) Close() { c.do(func() { c.open["connection"]-- }) }

func simID(name string) capture.TableID { return capture.TableID{Schema: "public", Name: name} }

func (c *simConn) shape(name, bigName string, key []string) *capture.Table {
	t, _ := c.options.NewTable(simID(name), []capture.Column{
		{Name: "id", Type: capture.Int32}, {Name: "n", Type: capture.Int32}, {Name: cmp.Or(bigName, "big"), Type: capture.String}}, key)
	return t
}

// row returns a row as the source gets it. The value "NaN" and a negative n stand for values that events cannot hold.
func (r simRow) row(omit bool) *capture.Row {
	out := &capture.Row{Ref: []byte(strconv.Itoa(r.id))}
	out.Add(strconv.AppendInt(out.Buf(), int64(r.id), 10))
	out.Add(strconv.AppendInt(out.Buf(), int64(r.n), 10))
	if omit {
		out.AddOmitted()
	} else {
		out.Add(capture.AppendString(out.Buf(), []byte(r.big)))
	}

	if r.big == "NaN" {
		out.Losses = append(out.Losses, capture.Loss{Column: "big", Text: "a NaN"})
	}
	if r.n < 0 {
		out.Losses = append(out.Losses, capture.Loss{Column: "n", Text: "an infinity"})
	}
	return out
}

func simOrigin(table string, at time.Time) capture.Origin {
	return capture.Origin{Micros: at.UnixMicro(), Members: fmt.Appendf(nil, `"schema":"public","table":%q`, table)}
}

func (c *simConn) Dialect() capture.Dialect {
	return capture.Dialect{
		Connector: c.connector,
		Fields:    []capture.Field{{Name: "schema", Type: capture.String}, {Name: "table", Type: capture.String}},
	}
}

func (c *simConn) Check(ctx context.Context) (out []capture.Finding, err error) {
	err = c.process.call(ctx, "Check", func() error {
		out = slices.Clone(c.findings)
		return nil
	})
	return out, err
}

func (c *simConn) Tables(ctx context.Context) (out []capture.Entry, err error) {
	call := "Tables"
	if c.added { // tests count the regular polls
		call = "TablesAfterPublish"
	}

	c.added = false
	err = c.process.call(ctx, call, func() error {
		c.excluded = c.excludedBy(c.options)
		c.inventory = capture.Inventory{Schemas: []string{"public"}, Children: map[capture.TableID][]capture.TableID{}}
		for name, t := range c.tables {
			c.inventory.Tables = append(c.inventory.Tables, simID(name))
			for _, parent := range t.parents {
				c.inventory.Children[parent] = append(c.inventory.Children[parent], simID(name))
			}

			if c.options.Wants(simID(name)) {
				out = append(out, capture.Entry{
					ID:           simID(name),
					Key:          t.key,
					Stamp:        t.stamp(),
					Rows:         int64(len(t.slots)),
					Unpublished:  !t.published,
					Problem:      t.problem,
					InheritsFrom: t.parents,
				})
				c.identify(&out[len(out)-1], t)
			}
		}

		return nil
	})
	return out, err
}

func (c *simConn) Inventory() capture.Inventory { return c.inventory }

func (c *simConn) Changed(old, now string) string {
	before, _, _ := strings.Cut(old, "/")
	after, _, _ := strings.Cut(now, "/")
	from, _ := strconv.Atoi(before)
	to, _ := strconv.Atoi(after)
	if from < to {
		return "a column was added with a default"
	}
	return ""
}

func (c *simConn) Publish(ctx context.Context, ids []capture.TableID) error {
	return c.process.call(ctx, "Publish", func() error {
		c.published = slices.Clone(ids)
		for _, id := range ids {
			if t := c.tables[id.Name]; t != nil && !t.published {
				t.published = true
				c.added = true
				c.end += 2
			}
		}

		c.onPublish()
		return nil
	})
}

func (c *simConn) Attach(ctx context.Context) (at capture.Position, err error) {
	err = c.process.call(ctx, "Attach", func() error {
		c.end += 2
		c.oldest, c.attached = c.end, c.end
		at = c.position(c.end)
		return nil
	})
	return at, err
}

func (c *simConn) End(ctx context.Context) (end uint64, err error) {
	err = c.process.call(ctx, "End", func() error {
		end = c.end
		return nil
	})
	return end, err
}

func (c *simConn) Delay(context.Context) (capture.Delay, error) {
	return locked(c.world, func() capture.Delay { return c.delay }), nil
}

func (c *simConn) Retained(ctx context.Context, at capture.Position) (r capture.Retention, err error) {
	err = c.process.call(ctx, "Retained", func() error {
		c.measuredAt = at
		r = c.retention
		return nil
	})
	return r, err
}

func (c *simConn) FromDebezium(_ context.Context, offset map[string]any) (capture.Position, error) {
	lsn, _ := offset["lsn"].(json.Number)
	commit, err := strconv.ParseUint(string(lsn), 10, 64)
	if err != nil {
		return capture.Position{}, errors.New("the offset has no lsn")
	}
	return c.position(commit), nil
}

func (c *simConn) Drop(ctx context.Context) ([]string, error) {
	return []string{"The slot is dropped."}, c.process.call(ctx, "Drop", func() error {
		if c.open["log"] > 0 {
			return errors.New("the slot is in use")
		}
		c.oldest = 0
		c.dropped = true
		return nil
	})
}

func (c *simConn) Open(ctx context.Context, from capture.Position, keys map[capture.TableID][]string) (capture.Log, error) {
	l := &simLog{simConn: c, at: from.Commit}
	return l, c.process.call(ctx, "Open", func() error {
		c.openedWith = keys
		if from.Resume != c.server {
			l.renumbered = true
			l.at = c.oldest
		}
		if c.oldest == 0 || l.at < c.oldest {
			return &capture.GapError{Text: fmt.Sprintf("the log starts at %d, and %d is needed", c.oldest, from.Commit)}
		}

		for !c.early && l.next < len(c.log) && c.log[l.next].commit < l.at {
			l.next++
		}
		c.open["log"]++
		return nil
	})
}

type simLog struct {
	*simConn
	next       int
	at         uint64
	within     uint64 // the commit of the transaction that is read in part
	expected   uint64
	renumbered bool
}

// ready reports whether Next has something to return. The caller holds the lock.
func (l *simLog) ready() bool {
	if l.next < len(l.log) {
		return l.log[l.next].ordinal != l.stallAt
	}
	return l.oldest == 0 || l.within != 0 || (l.at < l.end && (!l.quiet || l.at < l.expected))
}

func (l *simLog) Next(ctx context.Context) (*capture.Event, error) {
	ev := &capture.Event{}
	if !locked(l.world, l.ready) {
		time.Sleep(l.idle)
		return ev, nil
	}

	return ev, l.process.call(ctx, "Next", func() error {
		switch {
		case l.oldest == 0:
			return errors.New("the slot was dropped")
		case l.within != 0 && (l.next == len(l.log) || l.log[l.next].commit != l.within):
			l.at = max(l.at, l.within+2)
			l.within = 0
			*ev = capture.Event{Kind: capture.Boundary, Commit: l.at}
		case l.next < len(l.log):
			*ev = l.event(l.log[l.next])
			l.within = ev.Commit
			l.next++
		default:
			l.at = l.end
			*ev = capture.Event{Kind: capture.Boundary, Commit: l.at}
		}

		return nil
	})
}

func (l *simLog) event(c simChange) capture.Event {
	if c.kind >= capture.Altered {
		return capture.Event{Kind: c.kind, Commit: c.commit, ID: simID(c.table), Reason: c.reason, Advice: c.advice, OnlyRows: c.onlyRows}
	}

	ev := capture.Event{
		Kind:    c.kind,
		Table:   l.shape(c.table, c.bigName, c.key),
		Commit:  c.commit,
		Ordinal: c.ordinal,
		Origin:  simOrigin(c.table, c.at),
	}

	ev.Table.Inherits = c.inherits
	if c.kind == capture.Update || c.kind == capture.Delete {
		ev.Before = c.old.row(len(c.key) > 0)
	}

	if c.kind == capture.Update || c.kind == capture.Insert {
		ev.After = c.new.row(c.kind == capture.Update && c.new.big == c.old.big)
		if l.withoutRefs {
			ev.After.Ref = nil
		}
	}

	return ev
}

func (l *simLog) Position() capture.Position {
	return locked(l.world, func() capture.Position { return l.position(l.at) })
}

func (l *simLog) Renumbered() bool     { return l.renumbered }
func (l *simLog) Expect(commit uint64) { l.expected = commit }
func (l *simLog) Close()               { l.do(func() { l.open["log"]-- }) }

func (l *simLog) Confirm(p capture.Position) {
	l.do(func() {
		l.onConfirm(p)
		if l.oldest != 0 && p.Resume == l.server && !l.process.killed.Load() {
			l.oldest = max(l.oldest, p.Commit)
		}
	})
}

func (c *simConn) Cut(ctx context.Context, ids []capture.TableID, readers int, wait time.Duration) (capture.Cut, error) {
	c.do(func() { c.cuts = append(c.cuts, cutRequest{slices.Clone(ids), readers, wait}) })
	cut := &simCut{conn: c, readers: readers, tables: map[string]simTable{}}
	transactions := 0
	err := c.process.call(ctx, "Cut", func() error {
		cut.commit = c.end - c.cutLag
		c.open["cut"]++
		for _, id := range ids {
			if t := c.tables[id.Name]; t != nil {
				frozen := *t
				frozen.slots = slices.Clone(t.slots)
				cut.tables[id.Name] = frozen
			}
		}

		if c.busy > 0 {
			c.busy--
			transactions = c.rand.IntN(6)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	for range transactions {
		c.transact()
	}
	return cut, nil
}

type simCut struct {
	conn    *simConn
	commit  uint64
	readers int
	tables  map[string]simTable
}

func (c *simCut) Commit() uint64 { return c.commit }
func (c *simCut) Close()         { c.conn.do(func() { c.conn.open["cut"]-- }) }

// slotAt returns the first slot that a scan from a cursor reads, and whether the cursor is of no use.
func (t *simTable) slotAt(cursor string) (slot int, restarted bool) {
	file, next, _ := strings.Cut(cursor, ":")
	if file != strconv.Itoa(t.file) {
		return 0, cursor != ""
	}
	slot, _ = strconv.Atoi(next)
	return slot, false
}

func (c *simCut) Scan(ctx context.Context, _ int, id capture.TableID, cursor string) (capture.Scan, error) {
	if err := c.conn.process.call(ctx, "Scan", nil); err != nil {
		return nil, err
	}

	t, ok := c.tables[id.Name]
	if !ok {
		return nil, capture.ErrVoid
	}
	s := &simScan{cut: c, name: id.Name, table: t, shape: c.conn.shape(id.Name, t.bigName, t.key)}
	s.next, s.restarted = t.slotAt(cursor)
	return s, nil
}

type simScan struct {
	cut       *simCut
	name      string
	table     simTable
	shape     *capture.Table
	next      int
	restarted bool
}

func (s *simScan) Table() *capture.Table  { return s.shape }
func (s *simScan) Origin() capture.Origin { return simOrigin(s.name, time.Now()) }
func (s *simScan) Restarted() bool        { return s.restarted }
func (s *simScan) Cursor() string         { return fmt.Sprint(s.table.file, ":", s.next) }

// Next takes no time: the source calls it with a lock, and the clock of a test stands still while a goroutine waits for a lock.
func (s *simScan) Next(context.Context, int) (capture.Range, error) {
	conn := s.cut.conn
	if err := locked(conn.world, func() error { return conn.refused["Range"] }); err != nil {
		return nil, err
	}
	if s.next >= len(s.table.slots) {
		return nil, nil
	}

	from := s.next
	s.next = min(from+conn.options.RangeRows, len(s.table.slots))
	return s.table.slots[from:s.next], nil
}

func (s *simScan) Read(ctx context.Context, reader int, r capture.Range, each func(*capture.Row) error) error {
	return s.read(ctx, "Read", reader, r.([]*simRow), each)
}

func (s *simScan) ReadRefs(ctx context.Context, reader int, refs []string, each func(*capture.Row) error) error {
	rows := slices.DeleteFunc(slices.Clone(s.table.slots), func(r *simRow) bool {
		return r == nil || !slices.Contains(refs, strconv.Itoa(r.id))
	})
	return s.read(ctx, "ReadRef", reader, rows, each)
}

func (s *simScan) read(ctx context.Context, call string, reader int, rows []*simRow, each func(*capture.Row) error) error {
	if reader >= s.cut.readers {
		return fmt.Errorf("the cut has no reader %d", reader)
	}

	for _, r := range rows {
		if r == nil {
			continue
		}
		if err := s.cut.conn.process.call(ctx, call, nil); err != nil {
			return err
		}

		row := r.row(false)
		if err := each(row); err != nil {
			return err
		}
		row.Reset() // it is valid only during the call
	}

	return nil
}
