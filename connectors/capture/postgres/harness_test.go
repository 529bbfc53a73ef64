package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
)

// fixture is an empty database with a source on it.
type fixture struct {
	*testing.T
	// server is nil while a recording is replayed. All sessions connect to port, which is that of wire unless that is nil.
	server *pgserver.Server
	wire   *pgserver.Wire
	port   int

	options *capture.Options
	admin   *conn
	db      capture.Database
	log     capture.Log
	// confirmed has the commits that the test has passed to Confirm.
	confirmed []uint64
}

func optionsFor(port int, database string) *capture.Options {
	return &capture.Options{
		Name:             database,
		Host:             "127.0.0.1",
		Port:             port,
		User:             "postgres",
		Database:         database,
		Slot:             database,
		Publication:      "pub",
		PublicationMode:  filtered,
		ViaPartitionRoot: true,
		RangeRows:        100,
		TopicPrefix:      "p",
	}
}

// newFixture uses the database postgres of a server or a recording. With a wire it checks, whatever else the test does, that the
// server is never told to discard log which the test has not confirmed.
func newFixture(t *testing.T, server *pgserver.Server, wire *pgserver.Wire) *fixture {
	f := &fixture{T: t, server: server, wire: wire}
	if wire == nil {
		f.port = server.Port
	} else {
		f.port = wire.Port
		t.Cleanup(f.checkStatuses)
	}

	f.options = optionsFor(f.port, "postgres")
	f.admin = f.session()
	return f
}

func (f *fixture) checkStatuses() {
	f.wire.Close()
	allowed := append(f.confirmed, 0) // the server ignores 0
	for _, s := range f.wire.Statuses() {
		if !slices.Contains(allowed, s.Flushed) || !slices.Contains(allowed, s.Applied) {
			f.Errorf("the status %+v confirms a position that the caller has not confirmed", s)
			return
		}
	}
}

// watchedLog notes what a test confirms.
type watchedLog struct {
	capture.Log
	fixture *fixture
}

func (l watchedLog) Confirm(p capture.Position) {
	l.fixture.confirmed = append(l.fixture.confirmed, p.Commit)
	l.Log.Confirm(p)
}

// restart stops the server, calls whileStopped, and connects again. A recording already contains the effects.
func (f *fixture) restart(whileStopped func(*pgserver.Server)) {
	f.Helper()
	if f.log != nil {
		f.log.Close()
	}
	if f.server != nil {
		f.server.Stop(f)
		whileStopped(f.server)
		f.server.Restart(f)
	}

	f.admin = f.session()
	f.connect()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) equal(got, want any) {
	f.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		f.Fatalf("got  %.2000s\nwant %.2000s", g, w)
	}
}

// fails returns the error of type E in err, whose text must have all the parts.
func fails[E error](f *fixture, err error, parts ...string) E {
	f.Helper()
	e, ok := errors.AsType[E](err)
	if !ok || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(e.Error(), p) }) {
		f.Fatalf("got the error %v, want a %T with %q", err, e, parts)
	}
	return e
}

// session opens a session of the application.
func (f *fixture) session() *conn {
	o := optionsFor(f.port, "postgres")
	o.Name = "application"
	c, err := connect(f.Context(), o, false)
	f.ok(err)
	f.Cleanup(c.close)
	must(c.exec(f.Context(), "SET lock_timeout = 0; SET search_path = public"))
	return c
}

// sql runs each text as one transaction, and returns the first value of the last.
func (f *fixture) sql(texts ...string) (value string) {
	f.Helper()
	for _, text := range texts {
		rows, err := f.admin.exec(f.Context(), text)
		if err != nil {
			f.Fatalf("%.300s: %v", text, err)
		}
		if len(rows) > 0 {
			value = rows[0][0]
		}
	}

	return value
}

func (f *fixture) connect() capture.Database {
	f.Helper()
	db, err := Open(f.Context(), f.options)
	f.ok(err)
	f.Cleanup(db.Close)
	db.(*database).releaseWait *= 20 // a loaded machine must not change the number of polls
	f.db = db
	return db
}

func (f *fixture) entries() map[string]capture.Entry {
	f.Helper()
	all, err := f.db.Tables(f.Context())
	f.ok(err)
	byName := map[string]capture.Entry{}
	for _, e := range all {
		byName[e.ID.Name] = e
	}
	return byName
}

func (f *fixture) publish() {
	f.Helper()
	var ids []capture.TableID
	for _, e := range f.entries() {
		if e.Problem == nil {
			ids = append(ids, e.ID)
		}
	}
	f.ok(f.db.Publish(f.Context(), ids))
}

// start creates the tables and opens the log.
func (f *fixture) start(statements ...string) capture.Position {
	f.Helper()
	f.sql(statements...)
	f.connect()
	f.publish()
	from, err := f.db.Attach(f.Context())
	f.ok(err)
	f.ok(f.open(from, nil))
	return from
}

func (f *fixture) open(from capture.Position, keys map[capture.TableID][]string) error {
	l, err := f.db.Open(f.Context(), from, keys)
	if err == nil {
		f.log = watchedLog{l, f}
		f.Cleanup(l.Close)
	}
	return err
}

// readTo passes on the changes below a commit.
func (f *fixture) readTo(commit uint64, each func(*capture.Event)) {
	f.Helper()
	f.eventsTo(commit, func(e *capture.Event) {
		if e.Kind >= capture.Insert {
			each(e)
		}
	})
}

// eventsTo is like readTo, but also passes on boundaries.
func (f *fixture) eventsTo(commit uint64, each func(*capture.Event)) {
	f.Helper()
	ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
	defer cancel()

	for f.log.Expect(commit); f.log.Position().Commit < commit; {
		e, err := f.log.Next(ctx)
		f.ok(err)
		if e.Kind != capture.Idle {
			each(e)
		}
	}
}

// end returns a commit that is above those of all transactions so far.
func (f *fixture) end() uint64 {
	return must(parseLSN(f.sql("SELECT pg_logical_emit_message(true, 'end', '')")))
}

func showRow(t *capture.Table, r *capture.Row) string {
	var parts []string
	for i := 0; r != nil && i < r.Len(); i++ {
		mark := ""
		if slices.Contains(t.Key, i) {
			mark = "*"
		}
		parts = append(parts, mark+t.Columns[i].Name+"="+cmp.Or(string(r.Value(i)), "?"))
	}

	for i := 0; r != nil && i < len(r.Losses); i++ {
		parts = append(parts, "changed:"+r.Losses[i].Column)
	}
	return strings.Join(parts, " ")
}

// changes returns the changes so far, as "update t (*id=1) (*id=2 large=?)": a star marks the key, and ? an omitted value.
func (f *fixture) changes() (all []string) {
	f.Helper()
	f.readTo(f.end(), func(e *capture.Event) {
		if e.Kind == capture.Altered {
			if e.Reason != "" {
				all = append(all, e.ID.Name+": "+e.Reason)
			}
			return
		}

		text := []string{"insert", "update", "delete", "truncate"}[e.Kind-capture.Insert] + " " + e.Table.ID.Name
		for _, r := range []*capture.Row{e.Before, e.After} {
			if r != nil {
				text += " (" + showRow(e.Table, r) + ")"
			}
		}
		all = append(all, text)
	})
	return all
}

func (f *fixture) expect(want ...string) {
	f.Helper()
	f.equal(strings.Join(f.changes(), "\n"), strings.Join(want, "\n"))
}

func id(name string) capture.TableID { return capture.TableID{Schema: "public", Name: name} }

func (f *fixture) cut(name string) capture.Cut {
	f.Helper()
	c, err := f.db.Cut(f.Context(), []capture.TableID{id(name)}, 2, time.Minute)
	f.ok(err)
	f.Cleanup(c.Close)
	return c
}

// read passes on the rows of at most n ranges, which it reads on both readers in turn.
func (f *fixture) read(c capture.Cut, name, cursor string, n int, each func(*capture.Table, *capture.Row)) (s capture.Scan, done bool) {
	f.Helper()
	s, err := c.Scan(f.Context(), 0, id(name), cursor)
	f.ok(err)

	for i := range n {
		r, err := s.Next(f.Context(), 0)
		f.ok(err)
		if r == nil {
			return s, true
		}
		f.ok(s.Read(f.Context(), i%2, r, func(row *capture.Row) error { each(s.Table(), row); return nil }))
	}

	return s, false
}

const allRanges = 1 << 30

func (f *fixture) rows(name string) (all []string) {
	f.Helper()
	c := f.cut(name)
	defer c.Close()
	f.read(c, name, "", allRanges, func(t *capture.Table, r *capture.Row) { all = append(all, showRow(t, r)) })
	return all
}

func patterns(exprs ...string) (all []*regexp.Regexp) {
	for _, e := range exprs {
		all = append(all, must(capture.Pattern(e)))
	}
	return all
}

func decode(text []byte) (v map[string]any) {
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber()
	must(0, d.Decode(&v))
	return v
}
