package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// connection is a process's connection to the model.
type connection struct {
	db      *model
	process *process
	options *capture.Options
	// excluded is from the last call of Tables.
	excluded []capture.Excluded
}

var _ capture.Database = (*connection)(nil)

func (m *model) opener(p *process) capture.Opener {
	return func(_ context.Context, o *capture.Options) (capture.Database, error) {
		c := &connection{db: m, process: p, options: o}
		if err := c.broken(); err != nil {
			return nil, err
		}
		if m.documents {
			return documentConnection{c}, nil
		}
		return c, nil
	}
}

func (c *connection) broken() error {
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	if c.db.down || c.process.dead.Load() {
		return errors.New("the database does not answer")
	}
	return nil
}

func idOf(t *table) capture.TableID {
	return capture.TableID{Schema: cmp.Or(t.schema, "public"), Name: t.name}
}

func position(commit uint64) capture.Position {
	return capture.Position{Commit: commit, Text: fmt.Sprint("0/", commit)}
}

func (c *connection) origin(t *table, at time.Time) capture.Origin {
	if c.db.documents {
		return capture.Origin{Micros: at.UnixMicro(), Members: fmt.Appendf(nil, `"collection":%q`, t.name)}
	}
	return capture.Origin{Micros: at.UnixMicro(), Members: fmt.Appendf(nil, `"schema":"public","table":%q`, t.name)}
}

func (c *connection) shape(t *table) (*capture.Table, error) {
	if c.db.documents {
		return documentShape(t), nil
	}

	var columns []capture.Column
	for _, col := range t.columns {
		of := capture.Int32
		if col.text {
			of = capture.String
		}
		if col.nested {
			of = jsonType
		}
		if col.retyped {
			of = capture.Named("string", "io.debezium.data.Xml")
		}
		columns = append(columns, capture.Column{Name: col.name, Type: of})
	}

	shape, err := c.options.NewTable(idOf(t), columns, t.keyNames())
	if err != nil {
		return nil, err
	}
	shape.Identity = strconv.Itoa(t.identity)
	return shape, nil
}

// encode returns a row as a source gets it, without the values of the columns that omit selects. omit may be nil.
func (c *connection) encode(t *table, r row, omit func(column string) bool) *capture.Row {
	if c.db.documents {
		return encodeDocument(t, r, c.options.ExcludedFieldsOf(idOf(t)))
	}

	out := &capture.Row{}
	for _, col := range t.columns {
		switch value, ok := r[stem(col.name)]; {
		case omit != nil && omit(stem(col.name)):
			out.AddOmitted()
			out.Ref = []byte(r["id"])
		case !ok:
			out.AddNull()
		case col.nested:
			out.Add(capture.AppendString(out.Buf(), fmt.Appendf(nil, `{%q:%q}`, hiddenMember, value)))
		case col.text:
			out.Add(capture.AppendString(out.Buf(), []byte(value)))
		default:
			out.Add(append(out.Buf(), value...))
		}
	}

	return out
}

func (*connection) Dialect() capture.Dialect {
	return capture.Dialect{
		Connector: "postgresql",
		Fields:    []capture.Field{{Name: "schema", Type: capture.String}, {Name: "table", Type: capture.String}},
	}
}

func (c *connection) Check(context.Context) ([]capture.Finding, error) { return nil, c.broken() }
func (c *connection) End(context.Context) (uint64, error)              { return c.db.end(), c.broken() }
func (*connection) Drop(context.Context) ([]string, error)             { return nil, errors.ErrUnsupported }
func (*connection) Close()                                             {}

func (c *connection) Retained(context.Context, capture.Position) (capture.Retention, error) {
	return capture.Retention{}, c.broken()
}

func (*connection) FromDebezium(context.Context, map[string]any) (capture.Position, error) {
	return capture.Position{}, errors.ErrUnsupported
}

func (c *connection) Excluded() []capture.Excluded { return c.excluded }

func (c *connection) Tables(context.Context) (entries []capture.Entry, err error) {
	c.excluded = nil
	for _, t := range c.db.newest().tables {
		if c.options.Excludes(idOf(t)) {
			x := capture.Excluded{ID: idOf(t), As: idOf(t), Identity: strconv.Itoa(t.identity)}
			for _, col := range t.columns {
				x.Columns = append(x.Columns, col.name)
			}
			c.excluded = append(c.excluded, x)
		}

		if !c.options.Wants(idOf(t)) {
			continue
		}

		e := capture.Entry{
			ID:          idOf(t),
			Identity:    strconv.Itoa(t.identity),
			Key:         t.keyNames(),
			Rows:        int64(len(t.rows)),
			Stamp:       fmt.Sprint(t.rewrites, "/", t.migrations),
			Unpublished: !t.published,
		}
		if t.partition != 0 {
			e.Partitions = []string{strconv.Itoa(t.partition)}
		}

		for _, col := range t.granted().columns {
			e.Columns = append(e.Columns, capture.EntryColumn{Name: col.name, Number: col.number})
		}
		entries = append(entries, e)
	}

	slices.SortFunc(entries, func(a, b capture.Entry) int { return a.ID.Compare(b.ID) })
	return entries, c.broken()
}

func (*connection) Changed(old, now string) string {
	if rewrites, _, _ := strings.Cut(old, "/"); strings.HasPrefix(now, rewrites+"/") {
		return ""
	}
	return "the table was rewritten"
}

func (c *connection) Publish(_ context.Context, ids []capture.TableID) error {
	if err := c.broken(); err != nil {
		return err
	}
	c.db.commit(func(x *transaction) {
		for k, t := range x.tables {
			x.edit(k).published = slices.Contains(ids, idOf(t))
		}
	})
	return nil
}

func (c *connection) Attach(context.Context) (at capture.Position, err error) {
	if err := c.broken(); err != nil {
		return at, err
	}
	c.db.commit(func(x *transaction) {
		at = position(x.commit + commitGap)
		c.db.slot = at.Commit
		c.db.reader = nil
	})
	return at, nil
}

func (c *connection) Open(_ context.Context, from capture.Position, _ map[capture.TableID][]string) (capture.Log, error) {
	if err := c.broken(); err != nil {
		return nil, err
	}
	c.db.mu.Lock()
	defer c.db.mu.Unlock()

	if c.db.slot == 0 || from.Commit < c.db.slot {
		return nil, &capture.GapError{Text: fmt.Sprintf("the log starts at %d, and %d is needed", c.db.slot, from.Commit)}
	}
	c.db.reader = &logReader{connection: c, at: from.Commit, shapes: map[int]loggedShape{}}
	return c.db.reader, nil
}

// logReader reads the log, until another one takes the slot.
type logReader struct {
	*connection
	at        uint64
	confirmed uint64
	pending   []*capture.Event    // the rest of a transaction
	shapes    map[int]loggedShape // by the identity of the table
}

type loggedShape struct {
	*capture.Table
	migrations int
}

func (l *logReader) Position() capture.Position { return position(l.at) }
func (*logReader) Renumbered() bool             { return false }
func (*logReader) Expect(uint64)                {}

func (l *logReader) hasSlot() (has bool) {
	l.db.locked(func() { has = l.db.reader == l })
	return has && l.broken() == nil
}

func (l *logReader) Confirm(p capture.Position) {
	if l.hasSlot() {
		l.db.locked(func() {
			l.db.slot = max(l.db.slot, p.Commit)
			l.confirmed = p.Commit
		})
	}
}

func (l *logReader) Next(ctx context.Context) (*capture.Event, error) {
	if !l.hasSlot() {
		return nil, errors.New("the server has ended the session")
	}
	if l.at >= l.db.end() {
		return &capture.Event{}, sleep(ctx, 100*time.Millisecond)
	}

	if len(l.pending) == 0 {
		all := l.db.all()
		if err := l.decode(all[(l.at-all[0].commit)/commitGap]); err != nil {
			return nil, err
		}
	}

	ev := l.pending[0]
	l.pending = l.pending[1:]
	if ev.Kind == capture.Boundary {
		l.at = ev.Commit
	}
	return ev, nil
}

// decode queues the events of a transaction. As in PostgreSQL, a migration shows only with the table's next change.
func (l *logReader) decode(x *transaction) error {
	for i, c := range x.changes {
		t := c.table
		if c.kind == capture.Altered {
			l.pending = append(l.pending, &capture.Event{
				Kind:     c.kind,
				Commit:   x.commit,
				ID:       idOf(t),
				Reason:   "a partition was dropped",
				OnlyRows: true,
			})
			continue
		}

		if old, known := l.shapes[t.identity]; !known || old.migrations != t.migrations {
			shape, err := l.shape(t)
			if err != nil {
				return err
			}
			hideUngranted(shape, t, l.db.table(t.kind()))
			l.shapes[t.identity] = loggedShape{shape, t.migrations}
			if known {
				l.pending = append(l.pending, &capture.Event{Kind: capture.Altered, Commit: x.commit})
			}
		}

		ev := &capture.Event{
			Kind:    c.kind,
			Table:   l.shapes[t.identity].Table,
			Commit:  x.commit,
			Ordinal: uint64(i + 1),
			Origin:  l.origin(t, x.at),
		}
		ev.Before, ev.After = l.images(c)
		l.pending = append(l.pending, ev)
	}

	l.pending = append(l.pending, &capture.Event{Kind: capture.Boundary, Commit: x.commit + commitGap})
	return nil
}

// images returns what the log has of a change's rows. Of an old row that is only the key, and some notes count as large values, which
// an update omits.
func (l *logReader) images(c change) (before, after *capture.Row) {
	t := c.table
	keyed := len(t.key) > 0
	if c.before != nil && (!keyed || c.before["id"] != c.after["id"]) {
		before = l.encode(t, c.before, func(column string) bool { return keyed && !slices.Contains(t.key, column) })
	}
	if c.after != nil {
		large := keyed && c.before != nil && c.after.number("shard")%3 == 0
		after = l.encode(t, c.after, func(column string) bool { return large && column == "note" })
	}
	return before, after
}

func (c *connection) Cut(context.Context, []capture.TableID, int, time.Duration) (capture.Cut, error) {
	if err := c.broken(); err != nil {
		return nil, err
	}
	return &cut{connection: c, last: c.db.newest(), at: time.Now()}, nil
}

type cut struct {
	*connection
	last *transaction
	at   time.Time
}

func (c *cut) Commit() uint64 { return c.last.commit + commitGap }

func (c *cut) Scan(_ context.Context, _ int, id capture.TableID, cursor string) (capture.Scan, error) {
	t := c.last.tables[kind(stem(id.Name))]
	if t == nil || t.name != id.Name || !t.published {
		return nil, capture.ErrVoid
	}
	t = t.granted()
	shape, err := c.shape(t)
	if err != nil {
		return nil, err
	}

	s := &scan{cut: c, table: t, shape: shape}
	if _, err := fmt.Sscanf(cursor, strconv.Itoa(t.rewrites)+":%d-%d", &s.after, &s.last); err != nil {
		s.restarted = cursor != ""
		c.db.locked(func() { s.last = c.db.serial })
	}
	s.rest = slices.DeleteFunc(slices.Clone(t.rows), func(r row) bool { return r.number("id") <= s.after || r.number("id") > s.last })
	slices.SortFunc(s.rest, func(a, b row) int { return a.number("id") - b.number("id") })
	return s, nil
}

// scan reads a table in the order of its ids, up to the last one that existed when the copy began.
type scan struct {
	cut         *cut
	table       *table
	shape       *capture.Table
	rest        []row
	after, last int
	restarted   bool
}

func (s *scan) Table() *capture.Table  { return s.shape }
func (s *scan) Origin() capture.Origin { return s.cut.origin(s.table, s.cut.at) }
func (s *scan) Restarted() bool        { return s.restarted }
func (s *scan) Cursor() string         { return fmt.Sprint(s.table.rewrites, ":", s.after, "-", s.last) }

func (s *scan) Next(context.Context, int) (capture.Range, error) {
	if len(s.rest) == 0 {
		return nil, nil
	}
	rows := s.rest[:min(len(s.rest), s.cut.options.RangeRows)]
	s.rest = s.rest[len(rows):]
	s.after = rows[len(rows)-1].number("id")
	return rows, nil
}

func (s *scan) Read(ctx context.Context, _ int, rows capture.Range, each func(*capture.Row) error) error {
	for _, r := range rows.([]row) {
		if err := errors.Join(sleep(ctx, s.cut.db.rowTime), s.cut.broken()); err != nil {
			return err
		}
		if err := each(s.cut.encode(s.table, r, nil)); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) ReadRefs(ctx context.Context, reader int, refs []string, each func(*capture.Row) error) error {
	rows := slices.DeleteFunc(slices.Clone(s.table.rows), func(r row) bool { return !slices.Contains(refs, r["id"]) })
	return s.Read(ctx, reader, rows, each)
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
