package mysql

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
)

func voidCuts(f *fixture) {
	for _, statement := range []string{"ALTER TABLE t MODIFY id bigint", "TRUNCATE t", "DROP TABLE t"} {
		f.exec("CREATE TABLE IF NOT EXISTS t (id int PRIMARY KEY)", "INSERT IGNORE INTO t VALUES (1)")
		c := f.cut("t", 1)
		f.exec(statement)
		if _, err := c.Scan(f.ctx, 0, f.id("t"), ""); !errors.Is(err, capture.ErrVoid) {
			f.Errorf("after %s: %v", statement, err)
		}
		c.Close()
	}

	if _, err := f.db.Cut(f.ctx, []capture.TableID{f.id("t")}, 1, time.Second); !errors.Is(err, capture.ErrVoid) {
		f.Errorf("a table that is gone: %v", err)
	}
}

// rangesOfAllKeys reads each range with a new Scan, from the cursor of the one before. Each row must come once.
func rangesOfAllKeys(f *fixture) {
	f.o.RangeRows = 3
	texts := "'', 'a', 'B', 'c ', 'é''', 'Z\\\\', '_'"
	keys := map[string]string{
		"bigint unsigned": "0, 9007199254740993, 18446744073709551614, 18446744073709551615",
		"float":           "0.1, -1e30, 1234567.875, 3",
		"decimal(30,20)":  "-1, 0.1, 0.10000000000000000001, 0.10000000000000000002",
		"varchar(9)":      texts,
		"varbinary(9)":    texts,
		"char(9) CHARACTER SET latin1 COLLATE latin1_german2_ci": texts,
		"varchar(9) CHARACTER SET utf16":                         texts,
		"text":                                                   texts,
		"enum('z','a','m')":                                      "1, 2, 3",
		"set('z','a')":                                           "0, 1, 2, 3",
		"bit(64)":                                                "0, 1, 255, 18446744073709551615",
		"year":                                                   "0, 1999, 2155",
		"datetime(6)":                                            "'0000-00-00', '2026-02-28', '2026-03-01 00:00:00.000001'",
		"time(1)":                                                "'-10:00:00', '-00:00:00.1', '100:00:00'",
		"timestamp":                                              "'2001-01-01', '2002-01-01', '2003-01-01'",
	}
	if f.mariaDB {
		keys["uuid"] = "UUID(), 'ffffffff-0000-1000-8000-000000000000', '00000000-0000-1000-8000-ffffffffffff', UUID()"
		keys["inet6"] = "'::1', 'f::', '::ffff:1.2.3.4'"
	}

	for _, typ := range slices.Sorted(maps.Keys(keys)) {
		values := keys[typ]
		index := map[bool]string{true: "(4)"}[typ == "text"]
		f.exec("CREATE TABLE t (n int, k " + typ + " NOT NULL, PRIMARY KEY (k" + index + ", n DESC))")
		for v := range strings.SplitSeq(values, ", ") {
			f.exec(fmt.Sprintf("INSERT INTO t VALUES (1, %s), (2, %[1]s)", v))
		}

		c := f.cut("t", 2)
		seen := map[string]bool{}
		cursor := ""

		total := 0
		for {
			s := must(c.Scan(f.ctx, 0, f.id("t"), cursor))(f)
			r, n := must(s.Next(f.ctx, 0))(f), 0
			cursor = s.Cursor()
			if r == nil || s.Restarted() {
				break
			}

			f.ok(s.Read(f.ctx, 1, r, func(row *capture.Row) error { seen[rowText(row)], n = true, n+1; return nil }))
			total += n
			if n > 3 {
				f.Errorf("%s: %d rows in %s", typ, n, r)
			}
		}

		if want := 2 * (strings.Count(values, ", ") + 1); total != want || len(seen) != want {
			f.Errorf("%s: %d rows, %d different ones, want %d", typ, total, len(seen), want)
		}
		c.Close()

		if typ == "year" {
			f.exec("ALTER TABLE t MODIFY k int")
			c = f.cut("t", 1)
			f.equal(must(c.Scan(f.ctx, 0, f.id("t"), cursor))(f).Restarted(), true)
			c.Close()
		}

		f.exec("DROP TABLE t")
	}
}

func schemaChanges(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, v varchar(5), x int)")
	stamp := must(f.db.Tables(f.ctx))(f)[0].Stamp
	for _, c := range [][2]string{
		{"ADD a int", ""}, {"MODIFY v varchar(9)", ""}, {"DROP x", ""}, {"ALTER a SET DEFAULT 1", ""},
		{"ADD b text DEFAULT ('NULL')", "column b was added with a default"}, {"ADD c int NOT NULL", "column c was added with a default"},
		{"ADD g int AS (id + 1)", "column g was added with a default"}, {"MODIFY v varchar(2)", "column v has another type"},
		{"MODIFY a decimal(5,1)", "column a has another type"}, {"RENAME COLUMN a TO z", "column z is new or was renamed"},
		{"MODIFY v varchar(2) NOT NULL", "column v was made NOT NULL"},
		{"MODIFY v varchar(2) NULL", ""}, {"MODIFY v varchar(2) CHARACTER SET latin1", "column v has another type"},
		{"MODIFY c int(5) NOT NULL", ""}, {"MODIFY c int unsigned NOT NULL", "column c has another type"},
		{"MODIFY c bigint unsigned NOT NULL", "column c has another type"}, {"MODIFY g int AS (id + 2)", "column g has another type"},
		{"ADD y varbinary(3) FIRST", ""}, {"MODIFY y varbinary(4)", ""},
		{"DROP PRIMARY KEY, DROP z", "a column was dropped, and it has no key"}, {"ADD w int", ""},
	} {
		f.exec("ALTER TABLE t " + c[0])
		now := must(f.db.Tables(f.ctx))(f)[0].Stamp
		f.equal(c[0]+": "+f.db.Changed(stamp, now), c[0]+": "+c[1])
		stamp = now
	}

	for _, unknown := range []string{"", "2:AAAA", "1:?"} {
		f.equal(strings.Contains(f.db.Changed(unknown, stamp), "cannot be compared"), true)
	}
}
