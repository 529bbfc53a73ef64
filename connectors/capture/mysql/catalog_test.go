package mysql

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
)

func catalog(f *fixture) {
	second := f.schema + "2"
	f.o.Schemas = only(f.schema + "2?|mysql|sys")
	f.o.Tables.Exclude = only(f.schema + ".excluded").Include
	f.o.KeyColumns = []capture.KeyColumns{{Table: regexp.MustCompile(`\.miskeyed$`), Columns: []*regexp.Regexp{regexp.MustCompile("^no$")}}}
	f.exec("CREATE TABLE b (id int PRIMARY KEY) ENGINE=MyISAM", "INSERT INTO b VALUES (1), (2), (3)", "ANALYZE TABLE b",
		"CREATE TABLE `a``'\\` (id int)", "CREATE TABLE excluded (id int)", "CREATE VIEW v AS SELECT 1",
		"CREATE TABLE heap (id int) ENGINE=MyISAM", "CREATE TABLE miskeyed (id int)", "CREATE DATABASE "+second,
		"CREATE TABLE "+second+".a (x int, y int, PRIMARY KEY (y, x))", f.either("CREATE SEQUENCE s", "DO 0"))

	var got []string
	entries := must(f.db.Tables(f.ctx))(f)
	for _, e := range entries {
		got = append(got, fmt.Sprint(e.ID, " ", e.Key, " ", e.Rows, " ", e.Problem != nil && e.Problem.Table == e.ID))
	}
	f.equal(got, []string{"catalog.a`'\\ [] 0 false", "catalog.b [id] 3 false", "catalog.heap [] 0 true", "catalog.miskeyed [] 0 true",
		"catalog2.a [y x] 0 false"})
	wantError[*capture.Finding](f, entries[2].Problem, "MyISAM", "ALTER TABLE `catalog`.`heap` ENGINE=InnoDB;")
	wantError[*capture.Finding](f, entries[3].Problem, "message.key.columns")

	f.attach()
	f.exec("INSERT INTO `a``'\\` VALUES (1)", "INSERT INTO excluded VALUES (1)")
	f.equal(f.inserted("a`'\\"), []string{"1"})

	if f.mariaDB {
		f.exec("CREATE TABLE " + second + ".versioned (id int PRIMARY KEY) WITH SYSTEM VERSIONING")
		wantError[*capture.Finding](f, must(f.db.Tables(f.ctx))(f)[5].Problem, "system-versioned")
	}

	f.o.Tables = only("nothing")
	findings := must(f.db.Check(f.ctx))(f)
	f.equal([]any{len(findings), findings[0].Warning}, []any{1, true})
	wantError[*capture.Finding](f, &findings[0], "table.include.list")

	f.o.ServerID = serverID
	wantError[*capture.Finding](f, &must(f.db.Check(f.ctx))(f)[0], "database.server.id is 7")
}

func refusedSessions(f *fixture) {
	reader := f.reader()
	refused := func(o capture.Options, parts ...string) {
		f.Helper()
		_, err := Open(f.ctx, &o)
		wantError[*capture.Finding](f, err, parts...)
		f.equal(strings.Contains(fmt.Sprint(err), "secret-"), false)
	}

	o := *reader
	o.Password = "secret-2"
	refused(o, reader.User, "database.password")
	o = *reader
	o.Database = "shoop"
	refused(o, "GRANT SELECT, LOCK TABLES ON `shoop`.* TO '"+reader.User+"'@'%';")
	o = *f.o
	o.Database = "shoop"
	refused(o, `no database "shoop"`, "SHOW DATABASES")
}

// useEverything calls each method that talks to the server, and returns the first error.
func useEverything(ctx context.Context, o *capture.Options, id capture.TableID, from capture.Position, until uint64) error {
	db, err := Open(ctx, o)
	if err != nil {
		return err
	}
	defer db.Close()

	if _, err := db.Check(ctx); err != nil {
		return err
	}
	if _, err := db.Attach(ctx); err != nil {
		return err
	}
	if _, err := db.Retained(ctx, from); err != nil {
		return err
	}

	file, _, _ := strings.Cut(from.Text, ":")
	if _, err := db.FromDebezium(ctx, map[string]any{"file": file, "pos": 4}); err != nil {
		return err
	}
	l, err := db.Open(ctx, from, nil)
	if err != nil {
		return err
	}
	defer l.Close()

	for l.Position().Commit < until {
		if _, err := l.Next(ctx); err != nil {
			return err
		}
	}

	c, err := db.Cut(ctx, []capture.TableID{id}, 2, 0)
	if err != nil {
		return err
	}
	defer c.Close()

	s, err := c.Scan(ctx, 0, id, "")
	if err != nil {
		return err
	}
	r, err := s.Next(ctx, 0)
	if err != nil {
		return err
	}
	return s.Read(ctx, 1, r, func(*capture.Row) error { return nil })
}

// failuresAreReported lets each request fail in turn. The caller must get that error, and no session may stay open. The error must not
// be taken for a gap or a void cut, which would order a new copy.
func failuresAreReported(f *fixture) {
	f.exec("CREATE TABLE p (id int PRIMARY KEY)", "CREATE TABLE t (id int PRIMARY KEY, e enum('ü') CHARACTER SET latin1, "+
		"v text CHARACTER SET latin1, x int, FOREIGN KEY (id) REFERENCES p (id))", "INSERT INTO p VALUES (1)")
	from := must(f.db.Attach(f.ctx))(f)
	f.exec("TRUNCATE t", "ALTER TABLE t DROP x", "INSERT INTO t VALUES (1, 1, 'é')", "CREATE TABLE gone SELECT 1 AS id", "DROP TABLE gone")
	until := f.end().commit()
	if f.player == nil {
		f.ok(useEverything(f.ctx, f.o, f.id("t"), from, until))
		return
	}

	first := f.player.position()
	f.ok(useEverything(f.ctx, f.o, f.id("t"), from, until))
	conversation := f.player.exchanges[first:f.player.position()]
	for n, e := range conversation {
		f.Run(fmt.Sprint(n), func(t *testing.T) {
			const message = "this request fails"
			o := *f.o
			_, o.Port = play(t, failingAt(conversation, n, message))
			err := useEverything(f.ctx, &o, f.id("t"), from, until)
			_, gap := errors.AsType[*capture.GapError](err)
			if !strings.Contains(fmt.Sprint(err), message) || gap || errors.Is(err, capture.ErrVoid) {
				t.Errorf("%q has failed, and the result is %T %v", e.Request, err, err)
			}
		})
	}
}
