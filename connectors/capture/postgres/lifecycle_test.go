package postgres

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
)

var lifeCycle = scenario{name: "life cycle", run: func(f *fixture) { f.ok(f.useEverything()) }}

// Whichever statement fails, the caller gets its error, and no session stays open.
func TestEveryErrorReachesTheCaller(t *testing.T) {
	pgserver.ReplayWithErrors(t, lifeCycle.path(before18), func(t *testing.T, wire *pgserver.Wire) {
		if err := newFixture(t, nil, wire).useEverything(); !strings.Contains(fmt.Sprint(err), pgserver.InjectedError) {
			t.Errorf("got the error %v", err)
		}
	})
}

// useEverything calls each method that sends statements, and returns the first error.
func (f *fixture) useEverything() error {
	f.sql(`CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE t (id int PRIMARY KEY, m mood) PARTITION BY LIST (id);
		CREATE TABLE part (LIKE t); ALTER TABLE t ATTACH PARTITION part DEFAULT`)
	ctx := f.Context()
	db, err := Open(ctx, f.options)
	if err != nil {
		return err
	}
	defer db.Close()

	db.(*database).releaseWait = time.Minute
	var at capture.Position
	for _, step := range []func() error{
		func() error { return second(db.Check(ctx)) },
		func() error { return second(db.Tables(ctx)) },
		func() error { return db.Publish(ctx, []capture.TableID{id("t")}) },
		func() (err error) {
			at, err = db.Attach(ctx)
			return err
		},
		func() error {
			return second(db.FromDebezium(ctx, map[string]any{"lsn": json.Number(fmt.Sprint(at.Commit))}))
		},
		func() error { return f.readAndResume(db, at) },
		func() error { return second(db.Retained(ctx, at)) },
		func() error { return f.copyTable(db) },
		func() error { return second(db.Drop(ctx)) },
	} {
		if err := step(); err != nil {
			return err
		}
	}

	return nil
}

func second[T any](_ T, err error) error { return err }

// readAndResume reads a transaction, and then takes the slot over from its own session.
func (f *fixture) readAndResume(db capture.Database, from capture.Position) error {
	former, err := db.Open(f.Context(), from, nil)
	if err != nil {
		return err
	}
	defer former.Close()

	f.sql("INSERT INTO t VALUES (1, 'sad')")
	end := f.end()
	for former.Expect(end); former.Position().Commit < end; {
		if _, err := former.Next(f.Context()); err != nil {
			return err
		}
	}

	next, err := db.Open(f.Context(), former.Position(), nil)
	if err != nil {
		return err
	}
	next.Close()
	return nil
}

func (f *fixture) copyTable(db capture.Database) error {
	c, err := db.Cut(f.Context(), []capture.TableID{id("t")}, 2, time.Minute)
	if err != nil {
		return err
	}
	defer c.Close()

	s, err := c.Scan(f.Context(), 0, id("t"), "")
	if err != nil {
		return err
	}

	var rows []string
	note := func(r *capture.Row) error {
		rows = append(rows, showRow(s.Table(), r))
		return nil
	}
	if err := s.Read(f.Context(), 1, must(s.Next(f.Context(), 0)), note); err != nil {
		return err
	}

	ref := appendRef(nil, []int{0}, nil, []cell{{text: []byte("1")}})
	if err := s.ReadRefs(f.Context(), 0, []string{string(ref)}, note); err != nil {
		return err
	}
	f.equal(rows, `[*id=1 m="sad" *id=1 m="sad"]`)
	return nil
}
