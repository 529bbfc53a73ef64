package mysql

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/proc"
)

// fixture is a database of one case, with a source that reads it.
type fixture struct {
	*testing.T
	target
	ctx    context.Context
	schema string
	o      *capture.Options
	app    *conn
	db     capture.Database
	log    capture.Log
}

func newFixture(t *testing.T, to target, name string) *fixture {
	schema := strings.ToLower(name)
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	f := &fixture{T: t, ctx: ctx, target: to, schema: schema}
	f.o = &capture.Options{
		Name:        "shop",
		Host:        "127.0.0.1",
		Port:        to.port,
		User:        "root",
		Password:    proc.MySQLPassword,
		RangeRows:   1000,
		Schemas:     only(schema),
		TopicPrefix: "shop",
		TempDir:     t.TempDir(),
		Modes:       capture.Modes{UnsignedBigint: "precise"},
		ServerID:    replicaServerID,
		TLS:         capture.TLS{Mode: "disable"},
	}

	f.app = must(dial(ctx, f.o, ""))(f)
	t.Cleanup(f.app.close)
	f.exec("CREATE DATABASE "+schema, "USE "+schema)
	f.db = f.connect(f.o)
	t.Cleanup(f.closeLog)
	return f
}

func (f *fixture) closeLog() {
	if f.log != nil {
		f.log.Close()
	}
}

func only(pattern string) capture.List {
	return capture.List{Include: []*regexp.Regexp{regexp.MustCompile("^(" + pattern + ")$")}}
}

// must returns the function that yields v, or fails the case.
func must[T any](v T, err error) func(*fixture) T {
	return func(f *fixture) T {
		f.Helper()
		f.ok(err)
		return v
	}
}

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) connect(o *capture.Options) capture.Database {
	f.Helper()
	db := must(Open(f.ctx, o))(f)
	f.Cleanup(db.Close)
	return db
}

// session opens another session of the application.
func (f *fixture) session() *conn {
	c := must(dial(f.ctx, f.o, f.schema))(f)
	f.Cleanup(c.close)
	return c
}

func (f *fixture) exec(statements ...string) {
	f.Helper()
	for _, s := range statements {
		if err := f.app.exec(f.ctx, s); err != nil {
			f.Fatalf("%.300s: %v", s, err)
		}
	}
}

// either returns the text for the fixture's server.
func (f *fixture) either(mariaDB, mySQL string) string {
	if f.mariaDB {
		return mariaDB
	}
	return mySQL
}

// global sets a variable of the server until the case ends.
func (f *fixture) global(name, value string) {
	f.Helper()
	f.exec(fmt.Sprintf("SET @was_%s = @@global.%[1]s", name), fmt.Sprintf("SET GLOBAL %s = %s", name, value))
	f.Cleanup(func() { f.exec(fmt.Sprintf("SET GLOBAL %s = @was_%[1]s", name)) })
}

func (f *fixture) id(table string) capture.TableID {
	return capture.TableID{Schema: f.schema, Name: table}
}

// attach starts to read at the end of the log.
func (f *fixture) attach() {
	f.Helper()
	f.ok(f.open(must(f.db.Attach(f.ctx))(f)))
}

func (f *fixture) open(at capture.Position) error {
	f.Helper()
	var ids []capture.TableID
	for _, e := range must(f.db.Tables(f.ctx))(f) {
		ids = append(ids, e.ID)
	}

	f.ok(f.db.Publish(f.ctx, ids))
	f.closeLog()
	log, err := f.db.Open(f.ctx, at, nil)
	f.log = log
	return err
}

// until passes on the log's events below a commit.
func (f *fixture) until(commit uint64, each func(*capture.Event)) error {
	for f.log.Position().Commit < commit {
		for {
			e, err := f.log.Next(f.ctx)
			if err != nil {
				return err
			}
			if e.Kind == capture.Boundary {
				break
			}
			if e.Kind != capture.Idle {
				each(e)
			}
		}
	}

	return nil
}

// drain passes on the events up to the end of the log.
func (f *fixture) drain(each func(*capture.Event)) error {
	return f.until(must(readEnd(f.ctx, f.app))(f).commit(), each)
}

func rowText(r *capture.Row) string {
	values := make([]string, r.Len())
	for i := range values {
		values[i] = string(r.Value(i))
	}
	return strings.Join(values, " ")
}

// want reads to the end of the log, and compares the events with texts such as "insert t 1 2" and "copy t".
func (f *fixture) want(want ...string) {
	f.Helper()
	var got []string
	f.ok(f.drain(func(e *capture.Event) {
		switch e.Kind {
		case capture.Insert:
			got = append(got, "insert "+e.Table.ID.Name+" "+rowText(e.After))
		case capture.Update:
			got = append(got, "update "+e.Table.ID.Name+" "+rowText(e.Before)+" to "+rowText(e.After))
		case capture.Delete:
			got = append(got, "delete "+e.Table.ID.Name+" "+rowText(e.Before))
		case capture.Truncate:
			got = append(got, "truncate "+e.Table.ID.Name)
		case capture.Skipped:
			got = append(got, "skip "+e.ID.Name)
		default:
			if e.Reason != "" {
				got = append(got, "copy "+e.ID.Name)
			}
		}
	}))

	if !slices.Equal(got, want) {
		f.Errorf("the log has\n%q, want\n%q", got, want)
	}
}

// cut makes a cut of a table, as soon as it is not busy.
func (f *fixture) cut(table string, readers int) capture.Cut {
	f.Helper()
	for {
		c, err := f.db.Cut(f.ctx, []capture.TableID{f.id(table)}, readers, time.Second)
		if busy := (*capture.BusyError)(nil); !errors.As(err, &busy) {
			f.ok(err)
			f.Cleanup(c.Close)
			return c
		}
	}
}

// read passes on all rows of a cut's table, and returns its shape.
func (f *fixture) read(c capture.Cut, table string, each func(*capture.Row)) *capture.Table {
	f.Helper()
	s := must(c.Scan(f.ctx, 0, f.id(table), ""))(f)
	for r := must(s.Next(f.ctx, 0))(f); r != nil; r = must(s.Next(f.ctx, 0))(f) {
		f.ok(s.Read(f.ctx, 0, r, func(row *capture.Row) error { each(row); return nil }))
	}
	return s.Table()
}

// inserted returns the rows that the log has inserted into a table, and checks that a cut has the same rows and the same shape.
func (f *fixture) inserted(table string) (rows []string) {
	f.Helper()
	var logged []*capture.Row
	var shape *capture.Table
	f.ok(f.drain(func(e *capture.Event) {
		if e.Kind == capture.Insert && e.Table.ID.Name == table {
			logged, shape = append(logged, e.After.Clone()), e.Table
		}
	}))

	c := f.cut(table, 1)
	defer c.Close()

	copied := f.read(c, table, func(r *capture.Row) {
		for i := 0; len(rows) < len(logged) && i < r.Len(); i++ {
			if a, b := logged[len(rows)].Value(i), r.Value(i); string(a) != string(b) {
				f.Errorf("row %s, column %s: the log has %.300s, the cut %.300s", r.Value(0), shape.Columns[i].Name, a, b)
			}
		}
		rows = append(rows, rowText(r))
	})
	if len(rows) != len(logged) || !reflect.DeepEqual(shape, copied) {
		f.Fatalf("the log has %d rows of\n%v, the cut %d of\n%v", len(logged), shape, len(rows), copied)
	}
	return rows
}

func (f *fixture) equal(got, want any) {
	f.Helper()
	if !reflect.DeepEqual(got, want) {
		f.Errorf("got  %v\nwant %v", got, want)
	}
}

// wantError checks that err is an E whose text has all the parts.
func wantError[E error](f *fixture, err error, parts ...string) {
	f.Helper()
	if e := *new(E); !errors.As(err, &e) || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(err.Error(), p) }) {
		f.Errorf("got %T %v, want %T with %q", err, err, e, parts)
	}
}
