package mysql

import (
	"encoding/json"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/capture"
)

// ranges reads the remaining ranges of a scan.
func (f *fixture) ranges(s capture.Scan, reader int) (all [][]string) {
	f.Helper()
	for r := must(s.Next(f.ctx, 0))(f); r != nil; r = must(s.Next(f.ctx, 0))(f) {
		var rows []string
		f.ok(s.Read(f.ctx, reader, r, func(row *capture.Row) error {
			rows = append(rows, rowText(row))
			return nil
		}))
		all = append(all, rows)
	}

	return all
}

// consistentCut checks that all readers of a cut see the table as it was at the cut's commit, while the application goes on writing.
func consistentCut(f *fixture) {
	f.o.RangeRows = 2
	f.global(f.either("tx_isolation", "transaction_isolation"), "'READ-COMMITTED'")
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1), (2), (3)")
	f.attach()
	end, from := f.end(), f.micros()
	c := f.cut("t", 2)
	to := f.micros()
	f.exec("DELETE FROM t WHERE id = 1", "INSERT INTO t VALUES (4)")
	f.equal(c.Commit(), end.commit())

	for reader := range 2 {
		s := must(c.Scan(f.ctx, reader, f.id("t"), ""))(f)
		f.equal(s.Restarted(), false)
		f.equal(f.ranges(s, reader), [][]string{{"1", "2"}, {"3"}})
		f.wantTime(s.Origin().Micros, from, to)
		f.equal(string(s.Origin().Members),
			fmt.Sprintf(`"table":"t","server_id":0,"gtid":null,"file":%q,"pos":%d,"row":0,"thread":null,"query":null`, end.File, end.Offset))
	}

	f.want("delete t 1", "insert t 4")

	s := must(c.Scan(f.ctx, 0, f.id("t"), ""))(f)
	f.equal([]bool{s.ReadRefs(f.ctx, 0, nil, nil) == nil, s.ReadRefs(f.ctx, 0, []string{"1"}, nil) == nil}, []bool{true, false})
	enough, calls := errors.New("enough"), 0
	err := s.Read(f.ctx, 0, must(s.Next(f.ctx, 0))(f), func(*capture.Row) error {
		calls++
		return enough
	})
	f.equal([]any{err, calls}, []any{enough, 1})

	for _, tables := range [][]capture.TableID{nil, {f.id("t"), f.id("u")}} {
		_, err := f.db.Cut(f.ctx, tables, 1, 0)
		wantError[error](f, err, "one table at a time")
	}
}

// cursors checks that a scan goes on after its own cursor, and starts again after any other.
func cursors(f *fixture) {
	f.o.RangeRows = 2
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (-5), (-4), (3), (4), (5)",
		"CREATE TABLE bag (n int)", "INSERT INTO bag VALUES (1), (1), (2)")
	c := f.cut("t", 0)
	scan := func(stored string) capture.Scan { return must(c.Scan(f.ctx, 0, f.id("t"), stored))(f) }
	s := scan("")
	must(s.Next(f.ctx, 0))(f)
	stored := s.Cursor()
	s = scan(stored)
	f.equal([]any{s.Restarted(), f.ranges(s, 0)}, []any{false, [][]string{{"3", "4"}, {"5"}}})
	s = scan(s.Cursor())
	f.equal([]any{s.Restarted(), len(f.ranges(s, 0))}, []any{false, 0})

	with := func(member string, value any) string {
		var members map[string]any
		f.ok(json.Unmarshal([]byte(stored), &members))
		members[member] = value
		return string(must(json.Marshal(members))(f))
	}

	for _, other := range []string{"{", with("v", 2), with("order", "id text ;"), with("after", [][]byte{[]byte("1"), []byte("2")}),
		with("after", [][]byte{[]byte("1 or so")})} {
		s = scan(other)
		f.equal([]any{other, s.Restarted(), f.ranges(s, 0)}, []any{other, true, [][]string{{"-5", "-4"}, {"3", "4"}, {"5"}}})
	}

	// A table without a key is one range.
	f.equal(f.ranges(must(f.cut("bag", 1).Scan(f.ctx, 0, f.id("bag"), ""))(f), 0), [][]string{{"1", "1", "2"}})
}

// lockedTables checks that a cut gives way to an open transaction, names it, and succeeds after the printed statement.
func lockedTables(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)")
	reader := f.reader()
	f.exec("GRANT LOCK TABLES ON " + f.schema + ".* TO " + reader.User + "@'127.0.0.1'")
	f.exec("GRANT REPLICATION CLIENT ON *.* TO " + reader.User + "@'127.0.0.1'")
	blocker := f.session()
	f.ok(blocker.exec(f.ctx, "BEGIN", "INSERT INTO t VALUES (2)", "DO SLEEP(1.1)"))
	id := must(blocker.one(f.ctx, "SELECT CONNECTION_ID()"))(f)[0]
	tables := []capture.TableID{f.id("t")}
	_, err := f.connect(reader).Cut(f.ctx, tables, 1, 0)
	wantError[*capture.BusyError](f, err, f.schema+".t", "GRANT PROCESS")

	for range 2 { // No writer passes the read lock, so the recording has no write lock, which would hold up SELECTs.
		_, err = f.db.Cut(f.ctx, tables, 1, 0)
		wantError[*capture.BusyError](f, err, f.schema+".t", "session "+id)
	}

	if busy, ok := errors.AsType[*capture.BusyError](err); ok {
		f.exec(busy.Repair)
	}
	for range 2 {
		f.equal(f.ranges(must(f.cut("t", 1).Scan(f.ctx, 0, f.id("t"), ""))(f), 0), [][]string{{"1"}})
	}
}
