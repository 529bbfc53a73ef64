package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

const simple = "CREATE TABLE t (id int PRIMARY KEY, v int)"

func (f *fixture) eventually(what, condition string) {
	f.Helper()
	proc.Eventually(f, time.Minute, what, func() (bool, string) { return f.sql("SELECT "+condition) == "t", condition })
}

func testChanges(f *fixture) {
	f.options.Tables.Exclude, f.options.Columns.Exclude = patterns("public.other"), patterns(".*secret")
	f.start(`CREATE TABLE "a ""b" (x int, "y'" text, secret text, PRIMARY KEY ("y'", x) INCLUDE (secret));
		CREATE TABLE other (id int); CREATE TABLE child () INHERITS ("a ""b"); ALTER TABLE child REPLICA IDENTITY FULL;
		CREATE TABLE u (id int PRIMARY KEY, code int NOT NULL UNIQUE); ALTER TABLE u REPLICA IDENTITY USING INDEX u_code_key`)
	f.equal(f.entries()[`a "b`].Key, []string{"y'", "x"})
	f.sql(`INSERT INTO "a ""b" VALUES (1, '', 's'); INSERT INTO other VALUES (1); UPDATE other SET id = 2;
		UPDATE "a ""b" SET x = 2; INSERT INTO child VALUES (3, 'c'); INSERT INTO u VALUES (1, 7); DELETE FROM u; TRUNCATE u, other`)
	f.expect(`insert a "b (*x=1 *y'="" secret=null)`, `update a "b (*x=1 *y'="" secret=null) (*x=2 *y'="" secret=null)`,
		`insert child (x=3 y'="c" secret=null)`, "insert u (id=1 *code=7)", "delete u (id=? *code=7)", "truncate u")
	f.equal(f.rows(`a "b`), []string{`*x=2 *y'="" secret=null`})

	f.log.Close()
	f.equal(len(must(f.db.Drop(f.Context()))), 2)
	f.equal(f.sql("SELECT (SELECT count(*) FROM pg_publication) + (SELECT count(*) FROM pg_replication_slots)"), 0)
}

// Each transaction inserts the next number, so a cut must have exactly those that the log has below its commit.
func testCutsUnderLoad(f *fixture) {
	f.start(simple)
	ctx, stop := context.WithCancel(f.Context())
	writer, writers := f.session(), guard.New()
	writers.Go(func() error {
		for i := 1; ctx.Err() == nil; i++ {
			if _, err := writer.exec(f.Context(), fmt.Sprintf("INSERT INTO t VALUES (%d)", i)); err != nil {
				return err
			}
		}
		return nil
	})
	defer func() { stop(); f.ok(writers.Wait()) }()

	rounds := 10
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		rounds = 200
	}

	var commits []uint64
	for range rounds {
		c, rows := f.cut("t"), 0
		f.read(c, "t", "", allRanges, func(*capture.Table, *capture.Row) { rows++ })
		c.Close()
		f.readTo(c.Commit(), func(e *capture.Event) { commits = append(commits, e.Commit) })
		below, _ := slices.BinarySearch(commits, c.Commit())
		f.equal(rows, below)
	}
}

func testOldSlot(f *fixture) {
	from := f.start(simple, "SELECT pg_create_logical_replication_slot('postgres', 'pgoutput')", "INSERT INTO t VALUES (1)")
	f.sql("INSERT INTO t VALUES (2)")
	f.expect("insert t (*id=2 v=null)")

	f.log.Close()
	f.sql("DROP PUBLICATION pub", "INSERT INTO t VALUES (3)")
	f.publish()
	fails[*capture.GapError](f, f.open(from, nil), "publication pub")
}

func testNoIdentity(f *fixture) {
	f.start(simple, `CREATE TABLE bare (v int); CREATE TABLE deferred (v int PRIMARY KEY DEFERRABLE);
		CREATE TABLE nothing (v int PRIMARY KEY); ALTER TABLE nothing REPLICA IDENTITY NOTHING; CREATE UNLOGGED TABLE fleeting (v int)`)
	f.options.PublicationMode, f.options.Publication = allTables, "everything"
	fails[*capture.Finding](f, f.db.Publish(f.Context(), nil), "public.bare, public.deferred, public.nothing", "=filtered")
	f.options.PublicationMode, f.options.Publication = filtered, "pub"

	for _, name := range []string{"bare", "deferred", "nothing", "fleeting"} {
		f.sql("INSERT INTO "+name+" VALUES (1); UPDATE "+name+" SET v = 2", f.entries()[name].Problem.Repair)
		f.publish()
		f.equal(f.entries()[name].Problem == nil && !f.entries()[name].Unpublished, true)
		f.sql("DELETE FROM " + name)
	}

	f.expect("delete bare (v=2)", "delete deferred (*v=2)", "delete nothing (*v=2)", "delete fleeting (v=2)")

	f.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")
	f.publish()
	f.sql("UPDATE t SET v = 1")
}

func testOpenTransaction(f *fixture) {
	f.start("CREATE TABLE first (id int PRIMARY KEY)")
	f.sql(simple)
	open := f.session()
	pid := must(open.exec(f.Context(), "BEGIN; INSERT INTO t VALUES (1); SELECT pg_backend_pid()"))[0][0]
	f.publish()
	_, err := f.db.Cut(f.Context(), []capture.TableID{id("t")}, 1, 20*time.Millisecond)
	f.equal(fails[*capture.BusyError](f, err, "session "+pid).Repair, "SELECT pg_terminate_backend("+pid+");")
	must(open.exec(f.Context(), "PREPARE TRANSACTION 'x'"))
	_, err = f.db.Cut(f.Context(), []capture.TableID{id("t")}, 1, 20*time.Millisecond)
	fails[*capture.BusyError](f, err, "prepared transaction 'x'")
	f.sql("COMMIT PREPARED 'x'")
	f.equal(f.rows("t"), []string{"*id=1 v=null"})
}

// Such a commit is in the log while no query sees it, so there can be no cut until it is visible.
func testWaitingCommit(f *fixture) {
	f.start(simple)
	f.sql("SET synchronous_commit = local", "ALTER SYSTEM SET synchronous_standby_names = absent", "SELECT pg_reload_conf()")
	reset := func() { f.sql("ALTER SYSTEM RESET synchronous_standby_names", "SELECT pg_reload_conf()") }
	defer reset()

	writer, writers := f.session(), guard.New()
	writers.Go(func() (err error) {
		for i := 1; err == nil; i++ { // until the setting has taken effect
			_, err = writer.exec(f.Context(), fmt.Sprintf("SET application_name = waiting; INSERT INTO t VALUES (%d)", i))
		}
		return nil
	})

	f.eventually("a commit waits", "EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = 'waiting')")
	logged := len(f.changes())
	f.equal(f.sql("SELECT count(*) FROM t"), logged-1)
	_, err := f.db.Cut(f.Context(), []capture.TableID{id("t")}, 1, 20*time.Millisecond)
	fails[*capture.BusyError](f, err, "waiting")
	f.sql("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = 'waiting'")
	f.ok(writers.Wait())
	f.equal(len(f.rows("t")), logged)
}

func testRewriteBetweenCuts(f *fixture) {
	f.start(simple, "INSERT INTO t SELECT i FROM generate_series(3000, 1, -1) i")
	seen := map[string]bool{}
	note := func(_ *capture.Table, r *capture.Row) { seen[string(r.Value(0))] = true }
	first, _ := f.read(f.cut("t"), "t", "", 3, note)
	second, done := f.read(f.cut("t"), "t", first.Cursor(), 2, note)
	f.equal([]any{second.Restarted(), done, len(seen)}, []any{false, false, 5 * 226})
	f.sql("CLUSTER t USING t_pkey") // the open cuts hold no lock
	third, _ := f.read(f.cut("t"), "t", second.Cursor(), allRanges, note)
	f.equal([]any{third.Restarted(), len(seen)}, []any{true, 3000})
}

func testRewriteAfterCut(f *fixture) {
	f.start(simple, "INSERT INTO t VALUES (1, 1)")
	for _, ddl := range []string{"ALTER TABLE t ALTER v TYPE int8", "TRUNCATE t; INSERT INTO t VALUES (1, 1)",
		"ALTER TABLE t RENAME TO old; CREATE TABLE t (LIKE old)"} {
		c := f.cut("t")
		s, _ := f.read(c, "t", "", 0, nil)
		f.sql(ddl)
		err := s.Read(f.Context(), 1, must(s.Next(f.Context(), 0)), func(*capture.Row) error { return nil })
		f.equal(errors.Is(err, capture.ErrVoid), true)
		_, err = c.Scan(f.Context(), 1, id("t"), "")
		f.equal(errors.Is(err, capture.ErrVoid), true)
	}
}

func testStaleStatistics(f *fixture) {
	f.start(simple, "INSERT INTO t VALUES (0)", "ANALYZE t", "INSERT INTO t SELECT generate_series(1, 2000)")
	f.equal(len(f.rows("t")), 2001)
}

// testAsynchronousCommits reads up to the commit of Delay, which must include an unflushed transaction, and be reached by an idle log.
func testAsynchronousCommits(f *fixture) {
	f.start(simple, "ALTER SYSTEM SET wal_writer_delay = '2s'", "SELECT pg_reload_conf()", "SET synchronous_commit = off")
	delayed := f.db.(capture.Delayed)
	for id := range 3 {
		f.sql(fmt.Sprintf("INSERT INTO t (id) VALUES (%d)", id))
		changes := 0
		f.readTo(must(delayed.Delay(f.Context())).Commit, func(*capture.Event) { changes++ })
		f.equal(changes, 1)
	}

	// The server writes a record of its own now and then, after which any position would be reached.
	for range 20 {
		f.sql("SELECT pg_switch_wal()")
		flushed := must(f.db.End(f.Context()))
		commit := must(delayed.Delay(f.Context())).Commit
		if isIdle := must(parseLSN(f.sql("SELECT pg_current_wal_insert_lsn()"))) <= flushed+maxPageHeader; isIdle {
			f.equal(commit, flushed)
			f.readTo(commit, func(e *capture.Event) { f.Errorf("an idle log has the change %+v", e) })
			return
		}
	}

	f.Fatal("the server is never idle")
}

func testIdleAndShutdown(f *fixture) {
	from := f.start(simple)
	f.server.Exec(f, "template1", "CREATE TABLE elsewhere AS SELECT generate_series(1, 20000); DROP TABLE elsewhere")
	f.equal(must(f.db.Retained(f.Context(), from)).Kept > 500_000, true)
	f.expect()
	f.log.Confirm(f.log.Position())
	f.eventually("the slot moves", "confirmed_flush_lsn >= '"+f.log.Position().Text+"' FROM pg_replication_slots")

	reader := guard.New()
	reader.Go(func() error {
		for {
			if _, err := f.log.Next(f.Context()); err != nil {
				f.log.Close()
				return err
			}
			f.log.Confirm(f.log.Position())
		}
	})

	f.server.Stop(f)
	if err := reader.Wait(); errors.As(err, new(*capture.Finding)) {
		f.Fatalf("a shutdown ends the task for good: %v", err)
	}
}

// The status goes out although nobody calls Next, and a role's timeouts do not count.
func testUnreadLog(f *fixture) {
	f.sql(simple, `CREATE ROLE app LOGIN SUPERUSER PASSWORD 'x'; ALTER ROLE app SET idle_in_transaction_session_timeout = '1h';
		ALTER ROLE app SET idle_session_timeout = '1h'; ALTER ROLE app SET statement_timeout = '1h'`)
	f.options.User, f.options.Password = "app", "x"
	f.start()
	c := f.cut("t")
	f.equal(must(c.(*cut).readers[0].exec(f.Context(), "SELECT name FROM pg_settings WHERE source = 'user'")), "[]")
	since := f.sql("INSERT INTO t SELECT generate_series(1, 1000); SELECT clock_timestamp()")
	f.eventually("a status arrives", "coalesce(bool_or(reply_time > '"+since+"'), false) FROM pg_stat_replication")
	f.equal(len(f.changes()), 1000)
	c.Close()
	f.sql("DROP PUBLICATION pub")
}

func testFormerOwner(f *fixture) {
	from := f.start(simple)
	former := f.log
	f.connect()
	f.ok(f.open(from, nil))
	f.sql("INSERT INTO t VALUES (1)")
	f.expect("insert t (*id=1 v=null)")
	var err error
	for e := (&capture.Event{}); err == nil && e.Kind != capture.Insert; {
		e, err = former.Next(f.Context())
	}
	f.equal(err != nil, true)

	f.options.Name = "another"
	f.db.(*database).releaseWait = 0
	f.equal(fails[*capture.Finding](f, f.open(from, nil), "is in use", "sluice postgres", "slot.name=postgres_2").SlotInUse, true)
	f.expect()
}

func testGaps(f *fixture) {
	from := f.start(simple)
	f.sql("INSERT INTO t VALUES (1)")
	f.changes()
	at := f.log.Position()
	f.log.Confirm(at)
	f.log.Close()
	fails[*capture.GapError](f, f.open(from, nil), from.Text, at.Text)

	other := at
	other.Resume = strings.Replace(at.Resume, "system ", "system 1", 1)
	fails[*capture.GapError](f, f.open(other, nil), at.Text, "a different server")
	fails[*capture.GapError](f, f.open(capture.Position{Commit: at.Commit, Resume: "binlog.000001"}, nil),
		"not a valid PostgreSQL WAL position")

	f.sql("ALTER SYSTEM SET max_slot_wal_keep_size = 0", "SELECT pg_reload_conf()")
	proc.Eventually(f, time.Minute, "the slot is lost", func() (bool, string) {
		status := f.sql("INSERT INTO t SELECT max(id) + 1 FROM t", "SELECT pg_switch_wal()", "CHECKPOINT",
			"SELECT wal_status FROM pg_replication_slots")
		return status == "lost", status
	})
	f.sql("ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()", "CHECKPOINT")
	fails[*capture.GapError](f, f.open(at, nil), "max_slot_wal_keep_size")

	at = must(f.db.Attach(f.Context()))
	f.sql(must(f.db.Retained(f.Context(), at)).Repair)
	fails[*capture.GapError](f, f.open(at, nil), "does not exist")
}

func testCopy(f *fixture) {
	f.start("CREATE TABLE t (v int); ALTER TABLE t REPLICA IDENTITY FULL")
	must(f.admin.pg.CopyFrom(f.Context(), strings.NewReader(strings.Repeat("1\n", 100)), "COPY t FROM STDIN"))
	lsns, n := map[string]bool{}, 0
	f.readTo(f.end(), func(e *capture.Event) {
		n, lsns[string(e.Origin.Sequence)] = n+1, true
		f.equal(e.Ordinal, n)
	})
	f.equal([]int{n, len(lsns)}, []int{100, 1})
}

// changed runs each statement, and compares why the table is to be copied again.
func (f *fixture) changed(name string, steps [][2]string) {
	f.Helper()
	for _, step := range steps {
		old := f.entries()[name].Stamp
		f.sql(step[0])
		f.publish()
		if got := f.db.Changed(old, f.entries()[name].Stamp); got != step[1] {
			f.Errorf("after %s: got %q, want %q", step[0], got, step[1])
		}
	}
}

func testSilentChanges(f *fixture) {
	f.start("CREATE TYPE mood AS ENUM ('sad'); CREATE TYPE pair AS (a int)",
		"CREATE TABLE t (id int PRIMARY KEY, v int, s varchar(5), m mood[], p pair)", "INSERT INTO t VALUES (1, 1)")
	f.changed("t", [][2]string{
		{"ALTER TABLE t ADD a int", ""},
		{"ALTER TABLE t ALTER a SET DEFAULT 1, ALTER s TYPE varchar(9)", ""},
		{"VACUUM FULL t", ""},
		{"TRUNCATE t", ""},
		{"ALTER TYPE mood ADD VALUE 'glad' BEFORE 'sad'", ""},
		{"ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'", "column m has an enum whose labels were renamed"},
		{"ALTER TABLE t ALTER m TYPE mood[][]", "column m has another type"},
		{"ALTER TYPE pair ADD ATTRIBUTE b int", "column p has another type"},
		{"ALTER TABLE t ADD b int DEFAULT 5; ALTER TABLE t ALTER b DROP DEFAULT", "column b was added with a default"},
		{"ALTER TABLE t ADD c serial", "column c was added with a default"},
		{"ALTER TABLE t ALTER v TYPE int USING v * 2", "column v was altered, and the table was rewritten"},
		{"ALTER TABLE t ALTER v TYPE text", "column v has another type"},
		{"ALTER TABLE t ADD d int DEFAULT 5", "column d was added with a default"},
		{"ALTER TABLE t ALTER v TYPE text USING v || 'x'", "column v was altered, and the table was rewritten"},
		{"ALTER TABLE t ADD e int DEFAULT 5, ADD g int", "column e was added with a default"},
		{"ALTER TABLE t ALTER g TYPE int USING 1", "column e or g was altered, and the table was rewritten"},
		{"ALTER TABLE t RENAME v TO w", "column w was renamed from v"},
		{"ALTER TABLE t DROP a", ""},
		{"ALTER TABLE t ADD a int", "column a was added, and may have the name of a dropped one"},
		{"CREATE TABLE u (id int PRIMARY KEY); ALTER PUBLICATION pub ADD TABLE u", ""},
		{"ALTER PUBLICATION pub SET (publish = 'insert'); ALTER PUBLICATION pub SET (publish = 'insert, update, delete, truncate')",
			"the publication was altered"},
		{"ALTER PUBLICATION pub DROP TABLE t", "it was not in the publication all the time"},
		{"DROP TABLE t; " + simple, "another table has taken its name"},
		{"ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL, DROP v", "column v was dropped, and it has no key"},
	})
}

func testPartitions(f *fixture) {
	f.start(`CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1);
		CREATE TABLE k (v int) PARTITION BY LIST (v); CREATE TABLE k1 PARTITION OF k FOR VALUES IN (1);
		ALTER TABLE k1 REPLICA IDENTITY FULL`)
	f.equal(slices.Sorted(maps.Keys(f.entries())), "[k t]")
	const attach = "CREATE TABLE t%[1]d (v int, id int NOT NULL); %[2]s; ALTER TABLE t ATTACH PARTITION t%[1]d FOR VALUES IN (%[1]d)"
	f.changed("t", [][2]string{
		{"CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2); INSERT INTO t VALUES (2, 2)", ""},
		{fmt.Sprintf(attach, 3, ""), ""},
		{fmt.Sprintf(attach, 4, "INSERT INTO t4 VALUES (40, 4)"), "a partition was attached"},
		{"TRUNCATE t1", "a partition was truncated or rewritten"},
		{"ALTER TABLE t DETACH PARTITION t3", "a partition was detached or dropped"},
		{"ALTER TABLE t ADD d int DEFAULT 0", "column d was added with a default"},
	})

	f.changes()
	f.sql("UPDATE t SET id = 1 WHERE id = 2; INSERT INTO k VALUES (1); DELETE FROM k; TRUNCATE k1")
	f.expect("delete t (*id=2 v=? d=?)", "insert t (*id=1 v=2 d=0)", "insert k (v=1)", "delete k (v=1)", "k: a partition was truncated")
	f.equal(f.rows("t"), []string{"*id=1 v=2 d=0", "*id=4 v=40 d=0"})
	f.sql("CREATE TABLE k2 PARTITION OF k FOR VALUES IN (2); INSERT INTO k VALUES (2); DELETE FROM k") // it has no identity yet
	f.equal(f.entries()["k"].Problem.Repair, `ALTER TABLE "public"."k2" REPLICA IDENTITY FULL;`)
}

func testGenerated(f *fixture) {
	f.start("CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (id * 2) STORED)",
		"CREATE TABLE whole (LIKE t INCLUDING GENERATED); ALTER TABLE whole REPLICA IDENTITY FULL")
	want := "*id=1"

	if f.admin.version >= 18 {
		want += " g=2"
		f.sql("ALTER TABLE t ADD virtual int GENERATED ALWAYS AS (id * 3) VIRTUAL",
			"CREATE TABLE risky (LIKE t INCLUDING GENERATED); ALTER TABLE risky REPLICA IDENTITY FULL")
		f.publish()
		f.sql("UPDATE risky SET id = 1")
		fails[*capture.Finding](f, f.entries()["risky"].Problem, "generated column virtual")
	}

	f.sql("INSERT INTO t VALUES (1); UPDATE whole SET id = 1")
	f.expect("insert t (" + want + ")")
	f.equal(f.rows("t"), []string{want})
}

func testLagging(f *fixture) {
	from := f.start("CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE t (id int PRIMARY KEY, v int, m mood)",
		"CREATE TABLE gone (id int PRIMARY KEY, v int); ALTER TABLE gone REPLICA IDENTITY FULL")
	f.log.Close()
	f.sql("INSERT INTO t VALUES (1, 1, 'sad'); INSERT INTO gone VALUES (1, 1)",
		"ALTER TABLE t DROP v, DROP m, ADD v date; ALTER TABLE t RENAME id TO code; DROP TYPE mood; DROP TABLE gone",
		"INSERT INTO t VALUES (2, '1970-01-03')")
	f.ok(f.open(from, map[capture.TableID][]string{id("t"): {"id"}, id("gone"): {"id"}}))
	f.expect(`insert t (*id=1 v=1 m="sad")`, "insert gone (*id=1 v=1)", "insert t (*code=2 v=2)")
}

func testOmitted(f *fixture) {
	f.start("CREATE TABLE t (id text, n int, large text, PRIMARY KEY (id, n)); ALTER TABLE t ALTER large SET STORAGE EXTERNAL",
		`INSERT INTO t VALUES ('a', 1, repeat('x', 9000)), ('b', 1, '')`)
	f.sql(`UPDATE t SET id = 'o''\' WHERE id = 'a'`)
	var refs []string
	f.readTo(f.end(), func(e *capture.Event) {
		f.equal(showRow(e.Table, e.After), `*id="o'\\" *n=1 large=?`)
		refs = append(refs, string(e.After.Ref), string(e.After.Ref))
	})

	s, _ := f.read(f.cut("t"), "t", "", 0, nil)
	var sizes []int
	f.ok(s.ReadRefs(f.Context(), 1, refs, func(r *capture.Row) error { sizes = append(sizes, len(r.Value(2))); return nil }))
	f.equal(sizes, []int{9002})
}

// Its row filter and its columns hold for cuts as well, and the source takes nothing out of it.
func testForeignPublication(f *fixture) {
	if f.admin.version < 15 {
		f.Skip("row filters need PostgreSQL 15")
	}

	f.options.Tables.Exclude = patterns("public.theirs")
	f.start(simple, "CREATE TABLE theirs (id int PRIMARY KEY); CREATE TABLE inserts (v int); INSERT INTO t VALUES (1, 1), (2, 2)",
		"CREATE PUBLICATION pub FOR TABLE t (id) WHERE (id % 2 = 0), theirs, inserts")
	f.sql("INSERT INTO t VALUES (3, 3), (4, 4); INSERT INTO theirs VALUES (1); INSERT INTO inserts VALUES (1)")
	f.expect("insert t (*id=4)", "insert inserts (v=1)")
	f.equal(f.rows("t"), "[*id=2 *id=4]")
	f.log.Close()
	f.equal(len(must(f.db.Drop(f.Context()))), 1)
	f.equal(f.sql("SELECT count(*) FROM pg_publication_rel"), 3)
}

// TestFailOver promotes a standby that has the slot, but not the last change that the source has read.
func TestFailOver(t *testing.T) {
	if version := pgserver.Version(t); version < 17 {
		t.Skipf("PostgreSQL %d has no failover slots", version)
	}

	f := newFixture(t, pgserver.Start(t), nil)
	standby := f.server.Standby(t, "standby", "hot_standby_feedback=on", "wal_receiver_status_interval=1")
	f.options.SlotFailover = true
	f.start(simple)
	f.equal(strings.Contains(fmt.Sprint(must(f.db.Check(f.Context()))), "synchronized_standby_slots"), true)
	var synced capture.Position
	proc.Eventually(t, time.Minute, "the standby has the slot", func() (bool, string) {
		f.readTo(must(parseLSN(f.sql("SELECT pg_log_standby_snapshot()"))), nil) // a transaction would keep the slot behind the standby
		synced = f.log.Position()
		f.log.Confirm(synced)
		out, _ := standby.Try("postgres", "SELECT FROM pg_sync_replication_slots(); SELECT synced AND NOT temporary FROM pg_replication_slots")
		return out == "t", out
	})

	f.sql("INSERT INTO t VALUES (1)")
	proc.Eventually(t, time.Minute, "the standby has the row", func() (bool, string) {
		return standby.Exec(t, "postgres", "SELECT count(*) FROM t") == "1", ""
	})
	standby.Exec(t, "postgres", "SELECT pg_promote()")
	f.sql("INSERT INTO t SELECT generate_series(2, 1000)")
	f.changes()
	lost := f.log.Position()
	standby.Exec(t, "postgres", "CREATE TABLE more AS SELECT generate_series(1, 10000)") // its log passes that position

	f.options = optionsFor(standby.Port, "postgres")
	f.connect()
	fails[*capture.GapError](f, f.open(lost, nil), lost.Text, "failover")
	f.ok(f.open(synced, nil))
	f.admin = must(connect(t.Context(), f.options, false))
	defer f.admin.close()
	f.expect("insert t (*id=1 v=null)")
}
