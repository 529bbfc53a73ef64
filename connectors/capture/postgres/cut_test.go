package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

// A cut contains exactly the transactions below its commit, on all of its readers.
func testSnapshot(f *fixture) {
	f.start(simple, "CREATE TABLE unasked (id int PRIMARY KEY)")
	f.sql("INSERT INTO t VALUES (1, 1)")
	before := time.Now().UnixMicro()
	c := f.cut("t")
	after := time.Now().UnixMicro()
	f.equal(f.sql("SELECT count(*) FROM pg_replication_slots"), 1)
	f.sql("UPDATE t SET v = 2; INSERT INTO t VALUES (2, 2)")
	var below []bool
	f.readTo(f.end(), func(e *capture.Event) { below = append(below, e.Commit < c.Commit()) })
	f.equal(below, "[true false false]")

	for reader := range 2 {
		s := must(c.Scan(f.Context(), reader, id("t"), ""))
		var rows []string
		f.ok(s.Read(f.Context(), reader, must(s.Next(f.Context(), reader)), func(r *capture.Row) error {
			rows = append(rows, showRow(s.Table(), r))
			return nil
		}))

		f.equal(rows, "[*id=1 v=1]")
		f.equal(s.Restarted(), false)
		f.equal(showColumns(s.Table()), "id:int32 v:int32?")
		origin := s.Origin()
		f.equal(before <= origin.Micros && origin.Micros <= after, true)
		f.equal(string(origin.Sequence), fmt.Sprintf(`"[null,\"%d\"]"`, c.Commit()-1))
		f.equal(string(origin.Members),
			fmt.Sprintf(`"schema":"public","table":"t","txId":null,"lsn":%d,"xmin":null,"origin":null,"origin_lsn":null`, c.Commit()-1))
	}

	_, err := c.Scan(f.Context(), 0, id("unasked"), "")
	f.equal(errors.Is(err, capture.ErrVoid), true)

	f.sql("CREATE TABLE unpublished (id int PRIMARY KEY)")
	c = must(f.db.Cut(f.Context(), []capture.TableID{id("unpublished")}, 0, time.Minute))
	defer c.Close()
	_, err = c.Scan(f.Context(), 0, id("unpublished"), "")
	f.equal(errors.Is(err, capture.ErrVoid), true)
}

func testCursors(f *fixture) {
	// The padding and the fill factor leave room for one row in each page. The first partition is empty.
	f.options.RangeRows = 2
	f.options.Columns.Exclude = patterns(".*padding")
	f.start(`CREATE TABLE t (id int PRIMARY KEY, padding char(500) DEFAULT '') PARTITION BY RANGE (id);
		CREATE TABLE t0 PARTITION OF t FOR VALUES FROM (-10) TO (0);
		CREATE TABLE t1 PARTITION OF t FOR VALUES FROM (0) TO (10) WITH (fillfactor = 10);
		CREATE TABLE t2 PARTITION OF t FOR VALUES FROM (10) TO (20) WITH (fillfactor = 10);
		INSERT INTO t VALUES (1), (2), (3), (4), (5), (11), (12), (13); ANALYZE t`,
		"CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")

	read := func(table, cursor string, ranges int, want string) string {
		f.Helper()
		c := f.cut(table)
		defer c.Close()

		var got []string
		s, done := f.read(c, table, cursor, ranges, func(_ *capture.Table, r *capture.Row) { got = append(got, string(r.Value(0))) })
		if s.Restarted() {
			got = append(got, "restarted")
		}
		if done {
			got = append(got, "done")
		}

		f.equal(strings.Join(got, " "), want)
		return s.Cursor()
	}

	inFirst := read("t", "", 1, "1 2")
	f.sql("INSERT INTO t VALUES (6)") // it lies after the end of the first cut, so the log has it
	inSecond := read("t", inFirst, 3, "3 4 5 11 12")
	atEnd := read("t", inSecond, allRanges, "13 done")
	read("t", atEnd, allRanges, "done")
	f.sql("VACUUM FULL t2")
	read("t", inSecond, allRanges, "11 12 13 done")
	read("t", "not a cursor", 1, "1 2 restarted")
	read("u", inFirst, allRanges, "1 restarted done")
}

func testCopyFailures(f *fixture) {
	f.start(simple, "INSERT INTO t VALUES (1, 1), (2, 2); CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'",
		"GRANT USAGE ON SCHEMA public TO app; GRANT SELECT ON t TO app")
	f.options.User = "app"
	f.options.Password = "x"
	s, _ := f.read(f.cut("t"), "t", "", 0, nil)
	pages := must(s.Next(f.Context(), 0))
	rows := 0
	read := func(result error) error {
		rows = 0
		return s.Read(f.Context(), 0, pages, func(*capture.Row) error {
			rows++
			return result
		})
	}

	full := errors.New("the queue is full")
	f.equal(errors.Is(read(full), full), true)
	f.equal(rows, 1)

	f.sql("BEGIN; LOCK TABLE t NOWAIT") // the failed range has left no lock behind
	err := read(nil)
	f.equal(errors.Is(err, capture.ErrVoid) && strings.Contains(err.Error(), "locked"), true)
	f.sql("ROLLBACK", "REVOKE SELECT ON t FROM app")
	refused := fails[*capture.Finding](f, read(nil), "cannot be copied")
	f.equal(refused.Table, id("t"))
	f.sql(refused.Repair)
	s, _ = f.read(f.cut("t"), "t", "", 0, nil) // an open transaction may not see the new privilege
	pages = must(s.Next(f.Context(), 0))
	f.ok(read(nil))
	f.equal(rows, 2)

	for _, ddl := range []string{"ALTER TABLE t DROP v", "DROP TABLE t", "DROP SCHEMA public"} {
		f.sql(ddl)
		f.equal(errors.Is(read(nil), capture.ErrVoid), true)
	}
}

// A row whose event omits a value is found again by its Ref, whatever its key is.
func testRefs(f *fixture) {
	f.options.KeyColumns = keyColumnsOf("nullable", "id")
	f.start(`CREATE TABLE many (id text PRIMARY KEY, n int, large text);
		ALTER TABLE many ALTER id SET STORAGE EXTERNAL, ALTER large SET STORAGE EXTERNAL; CREATE TABLE long (LIKE many INCLUDING ALL);
		CREATE TABLE nullable (LIKE many INCLUDING STORAGE); ALTER TABLE nullable ALTER id DROP NOT NULL, REPLICA IDENTITY FULL;
		CREATE TABLE keyless (LIKE many INCLUDING STORAGE); ALTER TABLE keyless REPLICA IDENTITY FULL;
		INSERT INTO many SELECT i, 0, repeat('x', 2500) FROM generate_series(0, 201) i;
		INSERT INTO long VALUES (repeat('k', 2500), 0, ''), ('other', 9, '');
		INSERT INTO nullable VALUES (NULL, 0, repeat('x', 2500)), ('NULL', 9, ''); INSERT INTO keyless VALUES ('', 0, repeat('x', 2500))`)

	f.options.Columns.Exclude = patterns("public.many.large")
	f.sql("UPDATE many SET n = 1 WHERE id <> '0'; UPDATE long SET n = 1 WHERE n = 0; UPDATE nullable SET n = 1 WHERE n = 0",
		"UPDATE keyless SET n = 1; UPDATE long SET n = 8 WHERE n = 9")
	refs := map[string][]string{}
	f.readTo(f.end(), func(e *capture.Event) {
		if len(e.After.Ref) > 0 {
			refs[e.Table.ID.Name] = append(refs[e.Table.ID.Name], string(e.After.Ref))
		}
	})

	find := func(table string, refs []string) (found []string) {
		s, _ := f.read(f.cut(table), table, "", 0, nil)
		f.ok(s.ReadRefs(f.Context(), 1, refs, func(r *capture.Row) error {
			found = append(found, string(r.Value(1)))
			return nil
		}))
		return found
	}

	f.equal(find("many", append(refs["many"], refs["many"]...)), slices.Repeat([]string{"1"}, 201))
	f.equal(find("long", refs["long"]), "[1]")
	f.equal(find("nullable", refs["nullable"]), "[1]")
	f.equal(find("keyless", []string{""}), "[]")
	f.equal(find("many", []string{refs["many"][0] + refs["many"][1]}), "[]") // from a time when the key had two columns
}
