package mysql

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/proc"
)

func rolledBackRows(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "CREATE TABLE m (id int PRIMARY KEY) ENGINE=MyISAM")
	f.attach()
	nontransactional := f.either("INSERT INTO m VALUES (1)", "CREATE TEMPORARY TABLE first (id int)") // GTIDs forbid MySQL the mixture
	f.exec("BEGIN", "INSERT INTO t VALUES (1)", "SAVEPOINT `a b`", "INSERT INTO t VALUES (2)", nontransactional,
		"SAVEPOINT inner_one", "INSERT INTO t VALUES (3)", "ROLLBACK TO `A B`", "INSERT INTO t VALUES (4)", "COMMIT")
	f.want(strings.Split(f.either("insert m 1,", "")+"insert t 1,insert t 4", ",")...)
	f.exec("BEGIN", "SAVEPOINT s", "INSERT INTO t VALUES (5)", "CREATE TEMPORARY TABLE scratch (id int)", "ROLLBACK TO s",
		"INSERT INTO t VALUES (6)", "COMMIT",
		"BEGIN", "INSERT INTO t VALUES (7)", "CREATE TEMPORARY TABLE other (id int)", "ROLLBACK")
	f.want("insert t 6")
}

func xaTransactions(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)")
	f.attach()
	prepare := func(id int) *conn {
		c, xid := f.session(), fmt.Sprintf(" 'x%d'", id)
		f.ok(c.exec(f.ctx, "XA START"+xid, fmt.Sprintf("INSERT INTO t VALUES (%d)", id), "XA END"+xid, "XA PREPARE"+xid))
		return c
	}

	first, second := prepare(1), prepare(2)
	f.exec("INSERT INTO t VALUES (3)", "FLUSH BINARY LOGS")
	f.ok(second.exec(f.ctx, "XA ROLLBACK 'x2'"))
	f.want("insert t 3")
	stored := f.log.Position()

	// A cut waits for a prepared transaction, also when its session has gone.
	first.close()
	_, err := f.db.Cut(f.ctx, []capture.TableID{f.id("t")}, 1, time.Second)
	wantError[*capture.BusyError](f, err, "prepared")
	proc.Eventually(f, time.Minute, "the transaction is committed", func() (bool, string) {
		err := f.app.exec(f.ctx, "XA COMMIT 'x1'")
		return err == nil, fmt.Sprint(err)
	})

	f.exec("XA START 'y'", "INSERT INTO t VALUES (4)", "XA END 'y'", "XA COMMIT 'y' ONE PHASE")
	f.want("insert t 1", "insert t 4")
	f.ok(f.open(stored))
	f.want("insert t 1", "insert t 4")
	end := f.log.Position()
	f.equal(must(parseResume(end.Resume))(f).commit(), end.Commit)
}

// largeTransactions also has compressed events, and a row that needs several packets.
func largeTransactions(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, v longtext)", "CREATE TABLE n (i int)", "INSERT INTO n VALUES (0),(1),(2),(3),(4),(5),(6),(7)")
	f.attach()

	for _, compress := range []string{"OFF", "ON"} {
		if f.mariaDB {
			f.global("log_bin_compress", compress)
		} else {
			f.exec("SET binlog_transaction_compression = " + compress)
		}

		const fill = "INSERT INTO t SELECT %d + a.i*512 + b.i*64 + c.i*8 + d.i, REPEAT('x', 1500) FROM n a, n b, n c, n d"
		f.exec("TRUNCATE t", "BEGIN", fmt.Sprintf(fill, 0), "SAVEPOINT s", fmt.Sprintf(fill, 5000),
			"CREATE TEMPORARY TABLE "+compress+"_ (i int)", "ROLLBACK TO s", "INSERT INTO t VALUES (-1, REPEAT('y', 17000000))", "COMMIT")
		rows, bytes, inMemory := 0, 0, 0
		f.ok(f.drain(func(e *capture.Event) {
			if e.Kind == capture.Insert {
				rows++
				bytes += len(e.After.Value(1)) - 2
				inMemory = max(inMemory, cap(f.log.(*log).tx.events.memory))
			}
		}))
		f.equal([]any{rows, bytes, inMemory < 2*maxInMemory}, []any{4097, 4096*1500 + 17000000, true})
	}

	f.equal(len(must(os.ReadDir(f.o.TempDir))(f)), 0)
}

func incompleteLogs(f *fixture) {
	f.o.Tables = only(f.schema + ".t")
	f.exec("CREATE TABLE t (id int PRIMARY KEY, a int, j json)", "CREATE TABLE other (id int PRIMARY KEY, t int)",
		`INSERT INTO t VALUES (1, 1, JSON_OBJECT('k', 1, 'long', REPEAT('x', 100)))`)
	cases := [][3]string{{"binlog_row_image", "MINIMAL", "FULL"}, {"GLOBAL binlog_row_metadata", "MINIMAL", "FULL"}}
	if !f.mariaDB {
		cases = append(cases, [3]string{"binlog_row_value_options", "PARTIAL_JSON", "''"})
	}

	for i, c := range cases {
		f.attach()
		f.exec("SET "+c[0]+" = "+c[1], fmt.Sprintf("INSERT INTO other SELECT %d, a FROM t", i), "UPDATE other SET t = t + 1")
		f.want()
		start, variable := f.log.Position(), strings.TrimPrefix(c[0], "GLOBAL ")
		f.exec("BEGIN", "UPDATE t SET j = JSON_SET(j, '$.k', 100)", fmt.Sprintf("UPDATE t SET j = JSON_SET(j, '$.k', %d)", i+2), "COMMIT")

		// While the whole server has the setting, the error is one after which the source tries again.
		f.exec("SET GLOBAL " + variable + " = " + c[1])
		err := f.drain(func(*capture.Event) {})
		_, isFinal := errors.AsType[*capture.Finding](err)
		f.equal([]bool{strings.Contains(fmt.Sprint(err), "the server's "+variable), isFinal}, []bool{true, false})

		f.exec("SET GLOBAL "+variable+" = "+c[2], "SET "+c[0]+" = "+c[2], fmt.Sprintf("INSERT INTO t (id) VALUES (%d)", i+2))
		f.ok(f.open(start))
		f.want("skip t", fmt.Sprintf("insert t %d null null", i+2))
		f.exec("DELETE FROM t WHERE id > 1")
	}
}

func statements(f *fixture) {
	f.exec("CREATE TABLE `é t` (id int PRIMARY KEY)", "CREATE TABLE t (id int PRIMARY KEY, a int)", "CREATE TABLE _t_gho LIKE t",
		"CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (5), PARTITION b VALUES LESS THAN (9))")
	f.attach()
	f.exec("/* why */ TRUNCATE -- what\n TABLE `é t`", "SET NAMES latin1", "truncate "+f.schema+" . `\xe9 t`", "SET NAMES utf8mb4",
		"CREATE TEMPORARY TABLE t (id int)", "TRUNCATE t", "DROP TEMPORARY TABLE t")
	f.want("truncate é t", "truncate é t")
	f.exec("ALTER TABLE p TRUNCATE PARTITION a", "ALTER TABLE p DROP PARTITION a", "ALTER TABLE p COMMENT 'DROP PARTITION b'")
	f.want("copy p", "copy p")
	f.exec("rename /* gh-ost */ table t to _t_del, _t_gho to t", "DROP TABLE _t_del", "ALTER TABLE t DROP a", "ALTER TABLE t ADD a int")
	f.want("copy t", "copy t", "copy t", "copy t")
	f.exec("INSERT INTO p VALUES (7)", "CREATE TABLE made SELECT * FROM p", "DROP DATABASE "+f.schema)
	f.want("insert p 7", "insert made 7", "copy p", "copy t", "copy é t")
}

// ordinalsIgnoreLists checks that a change has one position, whichever tables are selected.
func ordinalsIgnoreLists(f *fixture) {
	f.exec("CREATE TABLE a (id int, v text)", "CREATE TABLE b (id int)")
	f.attach()
	start := f.log.Position()
	f.exec("BEGIN", "INSERT INTO a VALUES (1, 'x'), (2, NULL)", "UPDATE a SET id = 3", "INSERT INTO b VALUES (1)", "COMMIT")

	for _, tables := range []string{".*", ".*b"} {
		f.o.Tables = only(tables)
		f.ok(f.open(start))
		var last capture.Event
		f.ok(f.drain(func(e *capture.Event) { last = *e }))
		f.equal([]uint64{last.Commit, last.Ordinal}, []uint64{start.Commit, 5})
	}
}

func lagBehindDDL(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, e enum('a','b'))")
	f.attach()
	f.exec("INSERT INTO t VALUES (1, 'b')", "ALTER TABLE t MODIFY e enum('b','c'), ADD n int unsigned FIRST",
		"INSERT INTO t VALUES (4000000000, 2, 'c')", "DROP TABLE t")
	f.want(`insert t 1 "b"`, `insert t 4000000000 2 "c"`, "copy t")
}

func takeOver(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)")
	end, atEnd := must(readEnd(f.ctx, f.app))(f), must(f.db.Attach(f.ctx))(f)
	executed := f.executed()
	f.equal(must(parseResume(atEnd.Resume))(f).GTIDs, executed)
	f.exec("INSERT INTO t VALUES (2), (3)")

	// Debezium's offset is the end of a transaction, or one of the first events of the next.
	for _, row := range must(f.app.texts(f.ctx, fmt.Sprintf("SHOW BINLOG EVENTS IN '%s' FROM %d LIMIT 3", end.File, end.Offset)))(f) {
		at := must(f.db.FromDebezium(f.ctx, map[string]any{"file": end.File, "pos": json.Number(row[1]), "row": json.Number("1")}))(f)
		f.equal(at, atEnd)
		f.ok(f.open(at))
		f.want("insert t 2", "insert t 3")
	}

	for part, offset := range map[string]map[string]any{
		"gone.000001":  {"file": "gone.000001", "pos": json.Number("4")},
		"not finished": {"file": end.File, "pos": json.Number("4"), "snapshot": "INITIAL"},
		`"pos"`:        {"file": end.File},
		`"file"`:       {"pos": json.Number("4")},
	} { // Only one of them causes a request, so their order does not matter.
		_, err := f.db.FromDebezium(f.ctx, offset)
		wantError[*capture.Finding](f, err, part)
	}
}

// failOver takes the server for another one, by changing the stored position.
func failOver(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)")
	f.attach()
	f.exec("INSERT INTO t VALUES (1)", f.either("SET gtid_domain_id = 7", "SET gtid_next = 'AUTOMATIC:tagged'"), "INSERT INTO t VALUES (2)")
	f.want("insert t 1", "insert t 2")
	r := must(parseResume(f.log.Position().Resume))(f)
	r.Server, r.place = "other", place{"other.000900", 123}
	f.exec("INSERT INTO t VALUES (3)")
	f.ok(f.open(r.position(r.place)))
	f.equal(f.log.Renumbered(), true)
	f.equal(f.log.Position().Commit <= f.end().commit(), true)
	f.ok(f.open(f.log.Position())) // a crash before the first transaction
	f.equal(f.log.Renumbered(), false)
	f.want("insert t 3")
	f.exec("INSERT INTO t VALUES (4)")
	f.ok(f.open(f.log.Position()))
	f.want("insert t 4")
	now := must(parseResume(f.log.Position().Resume))(f)
	f.equal([]any{now.GTIDs, now.SkipUntil}, []any{f.executed(), uint64(0)})

	server := strconv.Itoa(serverID)
	for _, gtids := range []string{"", f.either("0-"+server+"-99999999", f.db.(*database).server+":1-99999999"),
		f.either("11111111-2222-3333-4444-555555555555:1", "0-1-1"),
		r.GTIDs + "," + f.either("55-1-1", "11111111-2222-3333-4444-555555555555:1")} {
		r.GTIDs = gtids
		wantError[*capture.GapError](f, f.open(r.position(r.place)), "other.000900:123")
	}
}

func gaps(f *fixture) {
	reset := f.either("RESET MASTER", "RESET BINARY LOGS AND GTIDS")
	f.exec(reset, "CREATE TABLE t (id int PRIMARY KEY)")
	at := must(f.db.Attach(f.ctx))(f)
	f.exec("DO SLEEP(1.1)") // The next file is created in another second.
	before := must(f.db.Retained(f.ctx, at))(f)
	f.exec(reset)
	if after := must(f.db.Retained(f.ctx, at))(f); before.Rewound || !after.Rewound {
		f.Errorf("before the reset %+v, after it %+v", before, after)
	}

	f.exec("CREATE TABLE u (id int PRIMARY KEY)", "INSERT INTO u VALUES (1)")
	wantError[*capture.GapError](f, f.open(at), at.Text, "reset")

	at = must(f.db.Attach(f.ctx))(f)
	f.exec("INSERT INTO u VALUES (2)", "FLUSH BINARY LOGS")
	if behind := must(f.db.Retained(f.ctx, at))(f).Behind; behind < 200 || behind > 2000 {
		f.Errorf("%d bytes behind", behind)
	}

	proc.Eventually(f, time.Minute, "the file is purged", func() (bool, string) {
		f.exec("PURGE BINARY LOGS TO 'binlog.000002'")
		return len(must(f.app.texts(f.ctx, "SHOW BINARY LOGS"))(f)) == 1, ""
	})
	wantError[*capture.GapError](f, f.open(at), at.Text, "from binlog.000002")
}
