package postgres

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/pgserver"
	"sluice.io/sluice/internal/testkit/proc"
)

// The positions, ids and times of events are compared with those that the plugin test_decoding reports for the same log.
func testTransactions(f *fixture) {
	f.options.Tables.Exclude = patterns("public.excluded")
	from := f.start(simple, "CREATE TABLE excluded (id int); CREATE PUBLICATION pub FOR TABLE excluded",
		"SELECT pg_replication_origin_create('west')")
	defer f.sql("SELECT pg_replication_origin_drop('west')")

	f.equal(f.log.Position(), from)
	f.equal(from.Text, f.sql("SELECT confirmed_flush_lsn FROM pg_replication_slots"))
	f.sql("SELECT pg_create_logical_replication_slot('witness', 'test_decoding')",
		"INSERT INTO t VALUES (1); INSERT INTO excluded VALUES (1); SELECT pg_logical_emit_message(true, 'a', 'b'); INSERT INTO t VALUES (2)",
		"BEGIN; INSERT INTO t VALUES (3); ROLLBACK", "SELECT pg_logical_emit_message(false, 'a', 'b')",
		"SELECT pg_replication_origin_session_setup('west')",
		"SELECT pg_replication_origin_xact_setup('0/FF', '2026-01-02 03:04:05.678901Z'); UPDATE t SET v = 1 WHERE id = 1",
		"SELECT pg_replication_origin_session_reset()", "TRUNCATE excluded, t")

	witnessed := must(f.admin.exec(f.Context(), `WITH log AS (SELECT * FROM pg_logical_slot_peek_changes('witness', NULL, NULL))
		SELECT change.lsn - '0/0', commit.lsn - '0/0', xid, (extract(epoch FROM pg_xact_commit_timestamp(xid)) * 1000000)::int8
		FROM log change JOIN log commit USING (xid) WHERE change.data ~ '^table .*public.t:' AND commit.data ~ '^COMMIT' ORDER BY 1`))
	const local, remote = `"origin":null,"origin_lsn":null`, `"origin":"west","origin_lsn":255`
	ordinals, origins := []int{1, 3, 1, 2}, []string{local, local, remote, local}

	var ends []capture.Position
	previous, n, within := "null", 0, false
	f.eventsTo(f.end(), func(e *capture.Event) {
		if e.Kind == capture.Altered {
			return
		}

		if e.Kind == capture.Boundary {
			f.equal(f.log.Position().Commit, e.Commit)
			if within {
				f.equal(e.Commit, witnessed[n-1][1])
				previous = fmt.Sprintf(`\"%d\"`, e.Commit)
				ends = append(ends, f.log.Position())
			}
			within = false
			return
		}

		lsn, end := witnessed[n][0], witnessed[n][1]
		xid, micros := witnessed[n][2], witnessed[n][3]
		if e.Commit <= must(strconv.ParseUint(lsn, 10, 64)) || e.Commit >= must(strconv.ParseUint(end, 10, 64)) {
			f.Errorf("the commit %d is not between the change at %s and the end of its transaction at %s", e.Commit, lsn, end)
		}

		f.equal(f.log.Position().Commit <= e.Commit, true)
		f.equal(e.Ordinal, ordinals[n])
		f.equal(e.Origin.Micros, micros)
		f.equal(string(e.Transaction), fmt.Sprintf("%s:%d", xid, e.Commit))
		f.equal(string(e.Origin.Sequence), fmt.Sprintf(`"[%s,\"%s\"]"`, previous, lsn))
		f.equal(string(e.Origin.Members), fmt.Sprintf(`"schema":"public","table":"t","txId":%s,"lsn":%s,"xmin":null,%s`, xid, lsn, origins[n]))
		within = true
		n++
	})
	f.equal(len(ends), 3)

	following := []string{"update t (*id=1 v=1)", "truncate t"}
	for i, at := range ends {
		f.log.Close()
		f.ok(f.open(at, nil))
		f.equal(f.log.Position(), at)
		f.expect(following[i:]...)
	}

	var fields []string
	for _, field := range f.db.Dialect().Fields {
		fields = append(fields, fmt.Sprint(field.Name, " ", field.Type.Base, " ", field.Optional))
	}
	f.equal(f.db.Dialect().Connector, "postgresql")
	f.equal(strings.Join(fields, ", "), "schema string false, table string false, txId int64 true, lsn int64 true, xmin int64 true, "+
		"origin string true, origin_lsn int64 true")
}

// The slot never passes what the caller has confirmed, although the server knows that more was received.
func testConfirming(f *fixture) {
	const slot = "SELECT confirmed_flush_lsn FROM pg_replication_slots"
	from := f.start(simple)
	f.sql("INSERT INTO t VALUES (1)")
	f.expect("insert t (*id=1 v=null)")
	f.log.Close() // it sends a last status, and waits until the server has taken that
	f.equal(f.sql(slot), from.Text)

	f.ok(f.open(from, nil))
	f.expect("insert t (*id=1 v=null)")
	first := f.log.Position()
	f.sql("INSERT INTO t VALUES (2)")
	f.expect("insert t (*id=2 v=null)")
	second := f.log.Position()
	f.log.Confirm(first)
	f.eventually("the server has the status", fmt.Sprintf("(%s) >= '%s' AND write_lsn >= '%s' FROM pg_stat_replication",
		slot, first.Text, second.Text))
	f.equal(f.sql(slot), first.Text)
	f.log.Close()
	f.equal(f.sql(slot), first.Text)

	f.ok(f.open(first, nil))
	f.expect("insert t (*id=2 v=null)")
	f.log.Confirm(second)
	f.log.Close()
	f.eventually("the slot moves", "("+slot+") = '"+second.Text+"'")
	proc.Eventually(f, time.Minute, "the last position is confirmed", func() (bool, string) {
		statuses := f.wire.Statuses()
		return slices.ContainsFunc(statuses, func(s pgserver.Status) bool { return s.Flushed == second.Commit }), fmt.Sprint(statuses)
	})
}

// showColumns returns the columns of a table, with a question mark after those that may be NULL.
func showColumns(t *capture.Table) string {
	var columns []string
	for _, c := range t.Columns {
		text := c.Name + ":" + strings.Join(append([]string{c.Type.Base}, c.Type.Parameters...), "/")
		if c.Nullable {
			text += "?"
		}
		columns = append(columns, text)
	}
	return strings.Join(columns, " ")
}

func testRelations(f *fixture) {
	f.start("CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, m mood)")
	var table *capture.Table
	for i, step := range [][2]string{
		{"", "id:int32 n:int32 m:string/allowed/sad?"},
		{"CREATE INDEX ON t (n)", "the same table"}, // the server describes the relation again
		{"ALTER TYPE mood ADD VALUE 'glad' BEFORE 'sad'; ALTER TABLE t ADD s text",
			"altered id:int32 n:int32 m:string/allowed/glad,sad? s:string?"},
		{"ALTER TABLE t DROP m, ALTER n TYPE int8", "altered id:int32 n:int64 s:string?"},
	} {
		f.sql(step[0], fmt.Sprintf("INSERT INTO t VALUES (%d)", i))
		var got string
		var alteredAt uint64
		f.readTo(f.end(), func(e *capture.Event) {
			switch {
			case e.Kind == capture.Altered:
				got += "altered "
				alteredAt = e.Commit
			case e.Table == table:
				got += "the same table"
			default:
				f.equal(table == nil || alteredAt == e.Commit, true)
				table = e.Table
				got += showColumns(table)
			}
		})
		f.equal(got, step[1])
	}

	// The catalog is ahead of the log, so what it says about a column of another type does not count.
	f.sql("INSERT INTO t VALUES (8); ALTER TABLE t ALTER s SET DEFAULT ''; INSERT INTO t VALUES (9)",
		"ALTER TABLE t ALTER id TYPE int8, ALTER s TYPE varchar USING '', ALTER s SET NOT NULL")
	f.readTo(f.end(), func(e *capture.Event) { table = e.Table })
	f.equal(showColumns(table), "id:int32 n:int64 s:string?")
}

// Each table gets a row, and then another key before the row is read. The event must have the key of its time, in that key's order.
func testKeysWhileLagging(f *fixture) {
	cases := []struct {
		key, identity, later string
		stored               []string
		want                 string
	}{
		{"b, a", "DEFAULT", "ADD PRIMARY KEY (b, a)", nil, "[1 0]"},
		{"b, a", "DEFAULT", "ADD PRIMARY KEY (a)", []string{"b", "a"}, "[1 0]"},
		{"b, a", "DEFAULT", "ADD PRIMARY KEY (a)", nil, "[0 1]"},
		{"a", "DEFAULT", "ADD PRIMARY KEY (b)", []string{"b"}, "[0]"},
		{"b", "FULL", "ADD PRIMARY KEY (b)", []string{"a"}, "[1]"},
		{"b", "FULL", "ADD c int", []string{"b"}, "[]"},
		{"b", "FULL", "ADD c serial PRIMARY KEY", []string{"b"}, "[1]"},
		{"b", "FULL", "ADD c serial PRIMARY KEY", nil, "[]"},
		{"b", "NOTHING", "ADD PRIMARY KEY (b)", nil, "[1]"},
		{"b", "NOTHING", "ADD c serial PRIMARY KEY", nil, "[]"},
		{"b", "USING INDEX %[1]s_a_b_key", "ADD PRIMARY KEY (b)", nil, "[1]"},
	}

	keys := map[capture.TableID][]string{}
	var create, change, want []string
	for i, c := range cases {
		name := fmt.Sprint("t", i)
		keys[id(name)] = c.stored
		create = append(create, fmt.Sprintf("CREATE TABLE %[1]s (a int NOT NULL, b int, UNIQUE (a, b), PRIMARY KEY ("+c.key+
			")); ALTER TABLE %[1]s REPLICA IDENTITY "+c.identity, name))
		change = append(change, fmt.Sprintf("INSERT INTO %[1]s VALUES (1, 2); ALTER TABLE %[1]s DROP CONSTRAINT %[1]s_pkey, "+c.later, name))
		want = append(want, name+c.want)
	}

	from := f.start(strings.Join(create, ";"), "CREATE PUBLICATION pub FOR ALL TABLES")
	f.log.Close()
	f.sql(change...)
	given := maps.Clone(keys)
	f.ok(f.open(from, keys))
	var got []string
	f.readTo(f.end(), func(e *capture.Event) { got = append(got, fmt.Sprint(e.Table.ID.Name, e.Table.Key)) })
	f.equal(got, want)
	f.equal(keys, given)

	// The key that was last seen counts for a table that is gone.
	f.sql("ALTER TABLE t4 ADD c int; INSERT INTO t4 VALUES (3, 4)", "DROP TABLE t4")
	f.expect("insert t4 (a=3 *b=4 c=null)")
}

// What an old row contains depends on the replica identity. NULL must never be confused with a value that the log omits.
func testOldRows(f *fixture) {
	f.start(`CREATE TABLE keyed (id int PRIMARY KEY, n int, large text); ALTER TABLE keyed ALTER large SET STORAGE EXTERNAL;
		CREATE TABLE whole (LIKE keyed INCLUDING ALL); ALTER TABLE whole REPLICA IDENTITY FULL;
		CREATE TABLE root (LIKE keyed INCLUDING ALL) PARTITION BY RANGE (id); ALTER TABLE root REPLICA IDENTITY FULL;
		CREATE TABLE leaf PARTITION OF root DEFAULT;
		INSERT INTO keyed VALUES (1, NULL, repeat('x', 3000)); INSERT INTO whole TABLE keyed; INSERT INTO root VALUES (1, 1, repeat('x', 3000))`)

	large := `large="` + strings.Repeat("x", 3000) + `"`
	f.sql("UPDATE keyed SET n = 1; UPDATE keyed SET id = 2; UPDATE keyed SET large = NULL; UPDATE keyed SET large = ''; DELETE FROM keyed")
	f.expect("update keyed (*id=1 n=1 large=?)", "update keyed (*id=1 n=? large=?) (*id=2 n=1 large=?)",
		"update keyed (*id=2 n=1 large=null)", `update keyed (*id=2 n=1 large="")`, "delete keyed (*id=2 n=? large=?)")
	f.sql("UPDATE whole SET id = 2; DELETE FROM whole; TRUNCATE keyed, whole")
	f.expect("update whole (*id=1 n=null "+large+") (*id=2 n=null large=?)", "delete whole (*id=2 n=null "+large+")",
		"truncate keyed", "truncate whole")

	// The old row is marked as complete, because of the root's identity, but contains only the key of the partition.
	f.sql("UPDATE root SET id = 2")
	changes := f.changes()
	f.equal(len(changes) == 1 && strings.HasSuffix(changes[0], " large=?) (*id=2 n=1 large=?)"), true)
}

func testPartitionsAsTables(f *fixture) {
	f.options.ViaPartitionRoot = false
	f.start(`CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1);
		CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2)`)
	f.equal(slices.Sorted(maps.Keys(f.entries())), "[t1 t2]")
	f.sql("INSERT INTO t VALUES (1), (2); TRUNCATE t1")
	f.expect("insert t1 (*id=1)", "insert t2 (*id=2)", "truncate t1")
	f.equal(f.rows("t2"), "[*id=2]")

	f.sql("ALTER PUBLICATION pub SET (publish_via_partition_root = true)")
	f.equal(slices.Sorted(maps.Keys(f.entries())), "[t]")
}

// failure reads the log until it fails.
func (f *fixture) failure() error {
	f.Helper()
	for end := f.end(); f.log.Position().Commit < end; {
		f.log.Expect(end)
		if _, err := f.log.Next(f.Context()); err != nil {
			f.log.Close()
			return err
		}
	}

	f.Fatal("the log has not failed")
	return nil
}

// An error that would come again at the same place is a Finding, which ends the task. Any other error is not.
func testLogFailures(f *fixture) {
	f.options.Modes.Time = "nanoseconds"
	from := f.start(`CREATE TABLE t (id int PRIMARY KEY, at timestamp); ALTER TABLE t REPLICA IDENTITY FULL;
		INSERT INTO t VALUES (1, '9999-01-01')`)
	s, _ := f.read(f.cut("t"), "t", "", 0, nil)
	err := s.Read(f.Context(), 0, must(s.Next(f.Context(), 0)), func(*capture.Row) error { return nil })
	fails[*capture.Finding](f, err, "column at of table public.t")

	for _, change := range []string{"DELETE FROM t", "INSERT INTO t VALUES (1, '9999-01-01')"} {
		f.sql(change)
		f.equal(fails[*capture.Finding](f, f.failure(), "column at of table public.t", "column.exclude.list").Table, id("t"))
		from = must(f.db.Attach(f.Context()))
		f.ok(f.open(from, nil))
	}

	f.options.Columns.Exclude = patterns("public.t.at")
	f.sql("DELETE FROM t")
	f.expect("delete t (*id=1 at=null)")
	f.log.Close()

	f.options.KeyColumns = keyColumnsOf("t", "absent")
	f.ok(f.open(from, nil))
	fails[*capture.Finding](f, f.failure(), "message.key.columns")

	f.ok(f.open(from, nil))
	f.options.Database = "absent" // for the session that looks up tables
	err = f.failure()
	if !strings.Contains(err.Error(), "looking up table public.t") || errors.As(err, new(*capture.Finding)) {
		f.Errorf("got the error %v, want one that is tried again", err)
	}
}

func keyColumnsOf(table string, columns ...string) []capture.KeyColumns {
	return []capture.KeyColumns{{Table: patterns("public." + table)[0], Columns: patterns(columns...)}}
}
