package postgres

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

func testColumnGrants(f *fixture) {
	f.start(`CREATE TABLE t (id int PRIMARY KEY, v int, secret int) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t DEFAULT;
		INSERT INTO t VALUES (1, 2, 3); CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'`,
		"GRANT USAGE ON SCHEMA public TO app; GRANT SELECT (id, v) ON t TO app")
	f.options.User = "app"
	f.options.Password = "x"
	f.options.Columns.Exclude = patterns("public.t.v")
	f.connect()
	problem := f.entries()["t"].Problem
	f.equal(problem.Repair, `GRANT SELECT ("secret") ON "public"."t" TO "app";`)
	f.equal(strings.Contains(problem.Text, `column.exclude.list=public.t.v,public\.t\.secret`), true)
	f.ok(f.db.Publish(f.Context(), nil))
	f.equal(f.entries()["t"].Unpublished, false) // only an administrator could add it again
	f.options.Columns.Exclude = patterns("public.t.former_name")
	f.options.FollowsExclusion = func(_ string, number int) bool { return number == 3 }
	f.equal(f.entries()["t"].Problem == nil, true)

	var rows []string
	collect := func(_ *capture.Table, r *capture.Row) {
		rows = append(rows, fmt.Sprintf("%s %s %s", r.Value(0), r.Value(1), r.Value(2)))
	}
	s, _ := f.read(f.cut("t"), "t", "", 1, collect)
	_, done := f.read(f.cut("t"), "t", s.Cursor(), 1, collect)
	f.equal(rows, []string{"1 2 null"})
	f.equal(done, true)
}

func testExcludedTables(f *fixture) {
	f.options.Tables.Exclude = patterns("public.secrets")
	f.options.Schemas.Exclude = patterns("private")
	f.sql(`CREATE TABLE secrets (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE s1 PARTITION OF secrets DEFAULT;
		CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t DEFAULT;
		CREATE SCHEMA private; CREATE TABLE private.keys (id int PRIMARY KEY)`)
	f.connect()
	partitions := f.entries()["t"].Partitions
	formerly := map[string]string{}
	columns := map[string][]string{}
	for _, x := range f.db.(capture.ExclusionLister).Excluded() {
		formerly[x.Identity] = x.As.String()
		columns[x.ID.Name] = x.Columns
	}

	f.equal(columns, map[string][]string{"secrets": {"id"}, "s1": nil, "keys": {"id"}})
	f.sql("ALTER TABLE secrets DETACH PARTITION s1; ALTER TABLE t DETACH PARTITION t1; ALTER TABLE private.keys SET SCHEMA public")
	now := f.entries()
	f.equal([]string{formerly[now["s1"].Identity], formerly[now["keys"].Identity], formerly[now["t1"].Identity]},
		[]string{"public.secrets", "private.keys", ""})
	f.equal(slices.Equal(partitions, []string{now["t1"].Identity}), true)
}
