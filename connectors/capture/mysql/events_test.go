package mysql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// value returns the first value of a query of the application.
func (f *fixture) value(query string) string {
	f.Helper()
	return must(f.app.one(f.ctx, query))(f)[0]
}

// end returns the file and the offset at which the server's log ends.
func (f *fixture) end() place {
	f.Helper()
	row := must(f.app.one(f.ctx, f.either("SHOW MASTER STATUS", "SHOW BINARY LOG STATUS")))(f)
	return place{row[0], must(strconv.ParseUint(row[1], 10, 64))(f)}
}

// executed returns the GTIDs of all transactions of the server.
func (f *fixture) executed() string {
	f.Helper()
	return strings.ReplaceAll(f.value("SELECT @@global."+f.either("gtid_binlog_pos", "gtid_executed")), "\n", "")
}

// awaitCheckpoint waits for the event that MariaDB adds to a new file a moment later, so that the log then ends at a fixed place.
func (f *fixture) awaitCheckpoint() {
	f.Helper()
	file := f.end().File
	isCheckpoint := func(event []string) bool { return event[2] == "Binlog_checkpoint" && event[5] == file }
	for f.mariaDB && !slices.ContainsFunc(must(f.app.texts(f.ctx, "SHOW BINLOG EVENTS IN "+quoteText(file)))(f), isCheckpoint) {
		f.exec("DO SLEEP(0.2)")
	}
}

func (f *fixture) micros() int64 {
	f.Helper()
	return must(strconv.ParseInt(f.value("SELECT FLOOR(UNIX_TIMESTAMP(NOW(6)) * 1000000)"), 10, 64))(f)
}

// wantTime checks that a time lies between two readings of the server's clock. MariaDB logs whole seconds.
func (f *fixture) wantTime(micros, from, to int64) {
	f.Helper()
	if f.mariaDB {
		from -= from % 1e6
	}
	if micros < from || micros > to {
		f.Errorf("the time is %d, want one from %d to %d", micros, from, to)
	}
}

func rowChanges(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, v varchar(9))", "CREATE TABLE bag (n int)", "CREATE TABLE m (n int) ENGINE=MyISAM",
		"CREATE TABLE wide (a int, b int, c int, d int, e int, f int, g int, h int, i int)",
		"CREATE TABLE octet (a int, b int, c int, d int, e int, f int, g int, h int)")
	f.attach()
	f.exec("INSERT INTO t VALUES (1, 'a'), (2, NULL), (3, '')", "UPDATE t SET v = IF(v IS NULL, 'b', NULL) WHERE id < 3",
		"UPDATE t SET id = 9 WHERE id = 3", "REPLACE INTO t VALUES (9, 'r')", "DELETE FROM t WHERE id < 9", "DELETE FROM t WHERE id = 77")
	f.want(`insert t 1 "a"`, "insert t 2 null", `insert t 3 ""`, `update t 1 "a" to 1 null`, `update t 2 null to 2 "b"`,
		`update t 3 "" to 9 ""`, `update t 9 "" to 9 "r"`, "delete t 1 null", `delete t 2 "b"`)

	f.exec("INSERT INTO bag VALUES (1), (1), (NULL)", "DELETE FROM bag WHERE n = 1 LIMIT 1", "INSERT INTO m VALUES (5)")
	f.want("insert bag 1", "insert bag 1", "insert bag null", "delete bag 1", "insert m 5")

	// The bitmap of NULLs fills one byte exactly, or needs a second one.
	f.exec("INSERT INTO octet (a, g) VALUES (1, 7), (NULL, 7)", "INSERT INTO wide (b, h) VALUES (2, 8)", "UPDATE wide SET h = NULL, i = 9")
	f.want("insert octet 1 null null null null null 7 null", "insert octet null null null null null null 7 null",
		"insert wide null 2 null null null null null 8 null",
		"update wide null 2 null null null null null 8 null to null 2 null null null null null null 9")

	// The rows of two tables follow both table maps.
	f.exec("CREATE TRIGGER copies AFTER INSERT ON t FOR EACH ROW INSERT INTO bag VALUES (NEW.id)", "INSERT INTO t VALUES (4, 'x'), (5, 'y')")
	f.want(`insert t 4 "x"`, "insert bag 4", `insert t 5 "y"`, "insert bag 5")

	f.exec("INSERT INTO bag VALUES (6)", "DELETE FROM bag WHERE n = 6")
	f.ok(f.drain(func(e *capture.Event) {
		f.equal([]bool{e.Before != nil, e.After != nil}, []bool{e.Kind == capture.Delete, e.Kind == capture.Insert})
	}))
}

// keysOfEvents checks that the log, the cut and the catalog name the same key.
func keysOfEvents(f *fixture) {
	f.o.KeyColumns = []capture.KeyColumns{{Table: regexp.MustCompile(`\.chosen$`), Columns: []*regexp.Regexp{regexp.MustCompile("^b$")}}}
	f.attach()

	for _, c := range []struct{ table, indexes, key string }{
		{"composite", "PRIMARY KEY (c, a)", "c a"},
		{"prefix", "PRIMARY KEY (b(2), c)", "b c"},
		{"keyless", "KEY (a)", ""},
		{"nullable", "UNIQUE (n)", ""},
		{"uniques", "UNIQUE z (c), UNIQUE y (a), UNIQUE x (n)", "c"},
		{"chosen", "PRIMARY KEY (a)", "b"},
	} {
		f.exec("CREATE TABLE "+c.table+" (a int NOT NULL, b varchar(9) NOT NULL, c int NOT NULL, n int, "+c.indexes+")",
			"INSERT INTO "+c.table+" VALUES (1, 'b', 3, 4)")
		keyOf := func(t *capture.Table) string {
			var names []string
			for _, i := range t.Key {
				names = append(names, t.Columns[i].Name)
			}
			return strings.Join(names, " ")
		}

		var keys []string
		f.ok(f.drain(func(e *capture.Event) {
			if e.Kind == capture.Insert {
				keys = append(keys, keyOf(e.Table))
			}
		}))

		cut := f.cut(c.table, 1)
		keys = append(keys, keyOf(f.read(cut, c.table, func(r *capture.Row) { f.equal(rowText(r), `1 "b" 3 4`) })))
		cut.Close()
		keys = append(keys, strings.Join(must(f.db.Tables(f.ctx))(f)[0].Key, " "))
		f.equal(keys, []string{c.key, c.key, c.key})
		f.exec("DROP TABLE " + c.table)
	}
}

// origins checks the commit, the ordinal, the transaction and the member source of each change.
func origins(f *fixture) {
	f.exec("CREATE TABLE a (id int)", "CREATE TABLE b (id int)")
	f.attach()

	// check runs one transaction, which changes the tables in that order.
	check := func(gtid string, tables []string, statements ...string) {
		f.Helper()
		start, from := f.end(), f.micros()
		f.exec(statements...)
		to := f.micros()
		id, member := gtid, strconv.Quote(gtid)
		if gtid == "" {
			id = fmt.Sprintf("file=%s,pos=%d", start.File, start.Offset)
			member = "null"
		}

		var got, want []string
		for i, table := range tables {
			want = append(want, fmt.Sprintf(`%d %s "table":%q,"server_id":%d,"gtid":%s,"file":%q,"pos":%d,"row":%[1]d,"thread":null,"query":null`,
				i+1, id, table, serverID, member, start.File, start.Offset))
		}

		f.ok(f.drain(func(e *capture.Event) {
			f.equal(e.Commit, start.commit())
			if e.Kind != capture.Altered {
				f.wantTime(e.Origin.Micros, from, to)
				got = append(got, fmt.Sprintf("%d %s %s", e.Ordinal, e.Transaction, e.Origin.Members))
			}
		}))
		f.equal(got, want)
		f.equal(f.log.Position().Text, f.end().String())
	}

	const uuid = "01234567-89ab-cdef-0123-456789abcdef"
	f.exec(f.either("SET gtid_domain_id = 3, gtid_seq_no = 5000000000", "SET gtid_next = '"+uuid+":5000000000'"))
	check(f.either("3-7-5000000000", uuid+":5000000000"), []string{"a", "a", "b", "a", "a"},
		"BEGIN", "INSERT INTO a VALUES (1), (2)", "INSERT INTO b VALUES (1)", "DELETE FROM a", "COMMIT")
	f.exec(f.either("DO 0", "SET gtid_next = '"+uuid+":label:2'"))
	check(f.either("3-7-5000000001", uuid+":label:2"), []string{"b"}, "TRUNCATE b")
	f.equal(must(parseResume(f.log.Position().Resume))(f).GTIDs, f.executed())

	dialect := f.db.Dialect()
	f.equal(dialect.Connector, f.either("mariadb", "mysql"))
	f.equal(dialect.Fields, []capture.Field{{Name: "table", Type: capture.String, Optional: true}, {Name: "server_id", Type: capture.Int64},
		{Name: "gtid", Type: capture.String, Optional: true}, {Name: "file", Type: capture.String}, {Name: "pos", Type: capture.Int64},
		{Name: "row", Type: capture.Int32}, {Name: "thread", Type: capture.Int64, Optional: true},
		{Name: "query", Type: capture.String, Optional: true}})

	if f.mariaDB {
		return
	}
	f.exec("SET gtid_next = 'AUTOMATIC'", "SET GLOBAL gtid_mode = ON_PERMISSIVE", "SET GLOBAL gtid_mode = OFF_PERMISSIVE")
	defer f.exec("SET GLOBAL gtid_mode = ON_PERMISSIVE", "SET GLOBAL gtid_mode = ON")

	f.want()
	check("", []string{"a"}, "INSERT INTO a VALUES (3)")
	f.equal(must(parseResume(f.log.Position().Resume))(f).GTIDs, f.executed())
}

// resumeAtEachBoundary checks that reading from any position yields exactly the changes after it, also across files.
func resumeAtEachBoundary(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)")
	start := must(f.db.Attach(f.ctx))(f)
	f.equal(start.Text, f.end().String())
	f.ok(f.open(start))
	f.equal(f.log.Position(), start)
	f.exec("INSERT INTO t VALUES (1), (2)", "FLUSH BINARY LOGS", "INSERT INTO t VALUES (3)", "CREATE TABLE u (id int)", "FLUSH BINARY LOGS",
		"FLUSH BINARY LOGS", "INSERT INTO t VALUES (4)")
	f.awaitCheckpoint()
	all := []string{"insert t 1", "insert t 2", "insert t 3", "insert t 4"}

	positions, before := []capture.Position{start}, []int{0}
	for read, end := 0, f.end().commit(); f.log.Position().Commit < end; {
		last := positions[len(positions)-1]
		switch e := must(f.log.Next(f.ctx))(f); e.Kind {
		case capture.Insert:
			read++
			f.equal(f.log.Position(), last) // No position lies within a transaction.
			f.equal(e.Commit, last.Commit)
		case capture.Boundary:
			f.equal(f.log.Position().Commit, e.Commit)
			if e.Commit < last.Commit {
				f.Errorf("the boundary %s follows %s", f.log.Position().Text, last.Text)
			}
			positions = append(positions, f.log.Position())
			before = append(before, read)
		}
	}

	for i, at := range positions {
		f.ok(f.open(at))
		f.equal(f.log.Renumbered(), false)
		f.want(all[before[i]:]...)
		f.equal(must(parseResume(f.log.Position().Resume))(f).GTIDs, f.executed())
	}
}

func idleLog(f *fixture) {
	f.attach()
	for must(f.log.Next(f.ctx))(f).Kind != capture.Idle {
		f.equal(f.log.Position().Text != "", true)
	}

	canceled, cancel := context.WithCancel(f.ctx)
	cancel()
	var err error
	for err == nil { // Events that have arrived may come first.
		_, err = f.log.Next(canceled)
	}
	f.equal(errors.Is(err, context.Canceled), true)
}

// interleavedXA ends prepared transactions in another order, and starts again between each two steps.
func interleavedXA(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)")
	f.attach()
	sessions := map[int]*conn{}
	for id := 1; id <= 3; id++ {
		xid := fmt.Sprintf(" 'i%d'", id)
		sessions[id] = f.session()
		f.ok(sessions[id].exec(f.ctx, "XA START"+xid, fmt.Sprintf("INSERT INTO t VALUES (%d)", id), "XA END"+xid, "XA PREPARE"+xid))
	}

	f.want()
	for _, id := range []int{2, 1, 3} {
		stored, start := f.log.Position(), f.end()
		f.ok(sessions[id].exec(f.ctx, fmt.Sprintf("XA COMMIT 'i%d'", id)))
		var got []string
		f.ok(f.drain(func(e *capture.Event) { got = append(got, fmt.Sprint(rowText(e.After), " ", e.Commit)) }))
		f.equal(got, []string{fmt.Sprint(id, " ", start.commit())})
		f.ok(f.open(stored))
		f.want(fmt.Sprint("insert t ", id))
	}

	f.equal(must(parseResume(f.log.Position().Resume))(f).place, f.end())
}

func compressedEvents(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, v text)")
	if f.mariaDB {
		f.global("log_bin_compress", "ON")
		f.global("log_bin_compress_min_len", "10")
	} else {
		f.exec("SET binlog_transaction_compression = ON")
	}

	f.attach()
	start := f.end()
	f.exec("BEGIN", "INSERT INTO t VALUES (1, REPEAT('x', 300))", "UPDATE t SET id = 2", "DELETE FROM t", "COMMIT", "TRUNCATE TABLE t")
	v := ` "` + strings.Repeat("x", 300) + `"`
	f.want("insert t 1"+v, "update t 1"+v+" to 2"+v, "delete t 2"+v, "truncate t")
	logged := fmt.Sprint(must(f.app.texts(f.ctx, fmt.Sprintf("SHOW BINLOG EVENTS IN '%s' FROM %d", start.File, start.Offset)))(f))
	f.equal(strings.Contains(logged, f.either("Query_compressed", "Transaction_payload")), true)
}

func withoutChecksums(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)")
	f.attach()
	f.exec("INSERT INTO t VALUES (1)", "SET GLOBAL binlog_checksum = NONE", "INSERT INTO t VALUES (2)")
	between := must(f.db.Attach(f.ctx))(f)
	f.exec("INSERT INTO t VALUES (3)", "SET GLOBAL binlog_checksum = CRC32", "INSERT INTO t VALUES (4)")
	f.awaitCheckpoint()
	f.want("insert t 1", "insert t 2", "insert t 3", "insert t 4")
	f.ok(f.open(between))
	f.want("insert t 3", "insert t 4")
}

// incidents makes the server change rows that it cannot log.
func incidents(f *fixture) {
	f.exec("CREATE TABLE m (v text) ENGINE=MyISAM")
	f.global("binlog_stmt_cache_size", "4096")
	f.global("max_binlog_stmt_cache_size", "4096")
	f.attach()
	if f.session().exec(f.ctx, "INSERT INTO m VALUES (REPEAT('x', 30000)), (REPEAT('y', 30000))") == nil {
		f.Fatal("the server has logged the statement")
	}
	f.exec("CREATE TABLE later (id int)")
	wantError[*capture.Finding](f, f.drain(func(*capture.Event) {}), "changes are missing", "sluice connector offsets reset shop")
}

// schemaEvents checks that each DDL statement makes the caller read the catalog, and that a new copy is ordered with its reason.
func schemaEvents(f *fixture) {
	f.o.Tables.Exclude = only(f.schema + ".other").Include
	f.exec("CREATE TABLE t (id int PRIMARY KEY, a int, b int)", "CREATE TABLE other (id int)")
	f.attach()

	for _, c := range [][]string{
		{"ALTER TABLE t ADD c int", ""},
		{"ALTER TABLE t DROP c", ""},
		{"ALTER TABLE t DROP a, CHANGE b a int", "t: another column has taken the name a",
			"t: column a has the same name as a dropped column", ""},
		{"TRUNCATE other", ""},
		{"DROP TABLE other", ""},
		{"RENAME TABLE t TO u", "t: " + renamed, "u: " + renamed, ""},
		{"DROP TABLE u", "u: it was dropped", ""},
	} {
		start := f.end()
		f.exec(c[0])
		got := c[:1:1]
		f.ok(f.drain(func(e *capture.Event) {
			f.equal([]any{e.Kind, e.Commit}, []any{capture.Altered, start.commit()})
			got = append(got, strings.TrimPrefix(e.ID.Name+": "+e.Reason, ": "))
		}))
		f.equal(got, c)
	}

	f.exec("CREATE TABLE gone (id int)", "TRUNCATE gone", "DROP TABLE gone")
	f.want("truncate gone", "copy gone")

	if f.mariaDB { // Both types have the same table map, so only the catalog tells them apart.
		f.exec("CREATE TABLE ip (v binary(4))", "INSERT INTO ip VALUES (x'c0000201')")
		f.want(`insert ip "wAACAQ=="`)
		f.exec("ALTER TABLE ip MODIFY v inet4", "INSERT INTO ip VALUES ('192.0.2.2')")
		f.want(`insert ip "192.0.2.2"`)
	}
}

// unreadableTables checks that the log passes on the rows of a table only once the user may read it.
func unreadableTables(f *fixture) {
	const account = "narrow@'127.0.0.1'"
	f.exec("CREATE TABLE shown (id int)", "CREATE TABLE hidden (id int)", "CREATE TABLE partly (id int)",
		"CREATE USER "+account+" IDENTIFIED BY 'secret-1'", "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+account,
		"GRANT SELECT ON shown TO "+account, "GRANT INSERT ON partly TO "+account)
	o := *f.o
	o.User = "narrow"
	o.Password = "secret-1"
	f.db = f.connect(&o)
	f.attach()
	inserts := []string{"INSERT INTO hidden VALUES (1)", "INSERT INTO partly VALUES (1)", "INSERT INTO shown VALUES (1)"}
	f.ok(f.db.Publish(f.ctx, []capture.TableID{f.id("shown")}))
	f.exec("TRUNCATE hidden", "TRUNCATE partly")
	f.exec(inserts...)
	f.want("insert shown 1")

	problem := must(f.db.Tables(f.ctx))(f)[0].Problem
	wantError[*capture.Finding](f, problem, "partly cannot be read", "GRANT SELECT ON `"+f.schema+"`.`partly` TO 'narrow'@'127.0.0.1';")

	// The caller decides about a table that it has published, even if the privilege is missing for the moment.
	f.ok(f.db.Publish(f.ctx, []capture.TableID{f.id("shown"), f.id("hidden"), f.id("partly")}))
	f.exec(inserts...)
	f.want("insert hidden 1", "insert partly 1", "insert shown 1")

	_, err := f.db.Cut(f.ctx, []capture.TableID{f.id("shown")}, 1, 0)
	wantError[*capture.Finding](f, err, "GRANT SELECT, LOCK TABLES ON `"+f.schema+"`.* TO 'narrow'@'127.0.0.1';")
	if found, ok := errors.AsType[*capture.Finding](err); ok {
		f.equal([]any{found.Table, found.Warning}, []any{f.id("shown"), false})
	}
}

// oldTimeFormat has a column whose length the log does not give. Its rows are skipped, which is reported if the table is captured.
func oldTimeFormat(f *fixture) {
	if !f.mariaDB {
		return // MySQL cannot create such a column any more.
	}

	f.global("mysql56_temporal_format", "OFF")
	f.exec("CREATE TABLE old (id int PRIMARY KEY, at datetime(3))", "CREATE TABLE t (id int PRIMARY KEY)")
	wantError[*capture.Finding](f, must(f.db.Tables(f.ctx))(f)[0].Problem, "old format", "`old` FORCE;")
	f.attach()
	f.ok(f.db.Publish(f.ctx, []capture.TableID{f.id("t")}))
	f.exec("BEGIN", "INSERT INTO old VALUES (1, '2026-01-02')", "INSERT INTO t VALUES (1)", "COMMIT")
	var got []string
	f.ok(f.drain(func(e *capture.Event) { got = append(got, fmt.Sprint(e.Table.ID.Name, " ", e.Ordinal)) }))
	f.equal(got, []string{"t 2"})
	f.attach()
	f.exec("INSERT INTO old VALUES (2, '2026-01-02')")
	f.want("skip old")
}

// takeOverInLaterFile checks that the position for an offset of Debezium has the GTIDs of earlier files and of the file's start.
func takeOverInLaterFile(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", f.either("SET gtid_domain_id = 9", "DO 0"), "INSERT INTO t VALUES (1)",
		f.either("SET gtid_domain_id = 0", "DO 0"), "FLUSH BINARY LOGS", "INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (3)")
	f.awaitCheckpoint()
	end, executed := f.end(), f.executed()
	offset := func(pos uint64, snapshot any, completed bool) map[string]any {
		return map[string]any{"file": end.File, "pos": json.Number(fmt.Sprint(pos)), "snapshot": snapshot, "snapshot_completed": completed}
	}

	for _, o := range []map[string]any{
		offset(end.Offset, false, false), offset(end.Offset, "false", false), offset(end.Offset, "LAST", true),
	} {
		at := must(f.db.FromDebezium(f.ctx, o))(f)
		f.equal([]string{at.Text, must(parseResume(at.Resume))(f).GTIDs}, []string{end.String(), executed})
	}

	_, err := f.db.FromDebezium(f.ctx, offset(end.Offset+1, nil, false))
	wantError[*capture.Finding](f, err, end.String())
	f.ok(f.open(must(f.db.FromDebezium(f.ctx, offset(end.Offset, nil, false)))(f)))

	// The log after a position is the rest of its file, and all later files.
	at := f.log.Position()
	f.exec("INSERT INTO t VALUES (4)", "FLUSH BINARY LOGS")
	f.awaitCheckpoint()
	files := must(f.app.texts(f.ctx, "SHOW BINARY LOGS"))(f)
	behind := -int64(end.Offset)
	for _, file := range files[slices.IndexFunc(files, func(row []string) bool { return row[0] == end.File }):] {
		behind += must(strconv.ParseInt(file[1], 10, 64))(f)
	}

	f.equal(must(f.db.Retained(f.ctx, at))(f), capture.Retention{Behind: behind})
	f.equal(must(f.db.Retained(f.ctx, must(f.db.Attach(f.ctx))(f)))(f), capture.Retention{})
}

// takeOverBetweenFiles has offsets at the end of one file, and among the first events of the next. All mean the same transactions.
func takeOverBetweenFiles(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", f.either("SET gtid_domain_id = 11", "DO 0"), "INSERT INTO t VALUES (0)",
		f.either("SET gtid_domain_id = 0", "DO 0"), "FLUSH BINARY LOGS", "INSERT INTO t VALUES (1)")
	earlier := f.executed()
	f.exec("FLUSH BINARY LOGS", "INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (3)", "INSERT INTO t VALUES (4)")
	f.awaitCheckpoint()
	files := must(f.app.texts(f.ctx, "SHOW BINARY LOGS"))(f)
	closed, current := files[len(files)-2], files[len(files)-1]
	offsets := [][2]string{{closed[0], closed[1]}, {current[0], "0"}}
	for _, event := range must(f.app.texts(f.ctx, "SHOW BINLOG EVENTS IN "+quoteText(current[0])+" LIMIT 3"))(f) {
		offsets = append(offsets, [2]string{current[0], event[1]})
	}

	for _, o := range offsets {
		at := must(f.db.FromDebezium(f.ctx, map[string]any{"file": o[0], "pos": json.Number(o[1])}))(f)
		f.equal([]any{o, must(parseResume(at.Resume))(f).GTIDs}, []any{o, earlier})
		f.ok(f.open(at))
		f.want("insert t 2", "insert t 3", "insert t 4")
	}
}
