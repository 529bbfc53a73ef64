package postgres

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

func testTableList(f *fixture) {
	f.sql(`CREATE TABLE z (a int, b int, PRIMARY KEY (b, a)) PARTITION BY LIST (a); CREATE TABLE z1 PARTITION OF z FOR VALUES IN (1);
		CREATE TABLE z2 PARTITION OF z FOR VALUES IN (2); INSERT INTO z VALUES (1, 1), (1, 2), (2, 1); ANALYZE z;
		CREATE TABLE a (id int PRIMARY KEY); CREATE SCHEMA other; CREATE TABLE other.t (id int NOT NULL UNIQUE);
		ALTER TABLE other.t REPLICA IDENTITY USING INDEX t_id_key; CREATE VIEW v AS TABLE a; CREATE TEMPORARY TABLE fleeting (id int);
		CREATE EXTENSION citext; CREATE TABLE internal (id int PRIMARY KEY); ALTER EXTENSION citext ADD TABLE internal`)

	f.connect()
	list := func() string {
		var all []string
		for _, e := range must(f.db.Tables(f.Context())) {
			all = append(all, fmt.Sprintf("%s %v rows=%d unpublished=%t", e.ID, e.Key, e.Rows, e.Unpublished))
		}
		return strings.Join(all, ", ")
	}

	f.ok(f.db.Publish(f.Context(), []capture.TableID{id("z")}))
	f.equal(list(), "other.t [id] rows=0 unpublished=true, public.a [id] rows=0 unpublished=true, public.z [b a] rows=3 unpublished=false")
	f.options.Schemas.Exclude = patterns("other")
	f.options.Tables.Include = patterns(`.*\.(t|internal)`)
	f.equal(list(), "public.internal [id] rows=0 unpublished=true")
}

func testDefects(f *fixture) {
	f.options.KeyColumns = append(keyColumnsOf("b_wider", "v"), keyColumnsOf("c_missing", "absent")...)
	f.sql(`CREATE EXTENSION file_fdw; CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
		CREATE TABLE a_foreign (v int) PARTITION BY LIST (v);
		CREATE FOREIGN TABLE remote PARTITION OF a_foreign DEFAULT SERVER files OPTIONS (filename 'unused');
		CREATE TABLE b_wider (id int PRIMARY KEY, v int); CREATE TABLE c_missing (id int PRIMARY KEY);
		CREATE TABLE d_bare (v int); CREATE TABLE e_deferred (v int PRIMARY KEY DEFERRABLE);
		CREATE UNLOGGED TABLE f_unlogged (v int PRIMARY KEY)`)

	f.connect()
	f.check(finding{table: "a_foreign", text: "; partition public.remote is a foreign table", repair: "REPLICA IDENTITY FULL"},
		finding{table: "b_wider", text: "is missing columns that identify its rows", repair: `"b_wider" REPLICA IDENTITY FULL;`},
		finding{table: "c_missing", text: "message.key.columns refers to a column", repair: "REPLICA IDENTITY FULL"},
		finding{table: "d_bare", text: "(it has no primary key)", repair: `"d_bare" REPLICA IDENTITY FULL;`},
		finding{table: "e_deferred", text: "deferrable", repair: "REPLICA IDENTITY FULL"},
		finding{table: "f_unlogged", text: "is unlogged", repair: `"f_unlogged" SET LOGGED;`})

	f.equal(f.entries()["d_bare"].Problem.Repair, `ALTER TABLE "public"."d_bare" REPLICA IDENTITY FULL;`)
	f.ok(f.db.Publish(f.Context(), []capture.TableID{id("d_bare"), id("f_unlogged")}))
	f.equal(f.published(), "")

	// In a publication of somebody else, a table without an identity harms the application, but loses no change.
	f.options.Tables.Include = patterns("public.(d_bare|g_.*)")
	f.sql(`DROP PUBLICATION pub; CREATE TABLE g_hidden (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE TABLE part PARTITION OF g_hidden DEFAULT; ALTER TABLE part ENABLE ROW LEVEL SECURITY;
		CREATE PUBLICATION pub FOR TABLE d_bare, g_hidden; CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'`)
	harm := finding{warning: true, text: "d_bare has no replica identity", repair: "REPLICA IDENTITY FULL"}
	f.check(harm)

	// A source that copies nothing needs no privileges on tables.
	f.options.User = "app"
	f.options.Password = "x"
	f.connect()
	const usage = `GRANT USAGE ON SCHEMA "public" TO "app";` + "\n"
	f.check(finding{
		table: "d_bare",
		text:  "has no USAGE privilege on the schema",
		repair: usage +
			`GRANT SELECT ON "public"."d_bare" TO "app";`,
	},
		finding{table: "g_hidden", text: "row-level security", repair: `ALTER ROLE "app" BYPASSRLS;`})

	f.options.SnapshotMode = capture.NoData
	f.check(harm)
}

// published returns the tables that are in the publication by name.
func (f *fixture) published() string {
	f.Helper()
	return f.sql("SELECT string_agg(prrelid::regclass::text, ' ' ORDER BY prrelid) FROM pg_publication_rel")
}

func testPublicationModes(f *fixture) {
	f.sql(simple, "CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'; GRANT USAGE ON SCHEMA public TO app; GRANT SELECT ON t TO app")
	f.connect()
	f.check()

	f.options.PublicationMode = "disabled"
	f.check(finding{text: "publication.autocreate.mode is disabled", repair: `CREATE PUBLICATION "pub" FOR TABLE ONLY "public"."t" WITH`})
	fails[*capture.Finding](f, f.db.Publish(f.Context(), []capture.TableID{id("t")}), "publication pub does not exist")
	_, err := f.db.Attach(f.Context())
	fails[*capture.Finding](f, err, "has no publication pub")
	f.applyFixes()
	f.sql("CREATE TABLE u (id int PRIMARY KEY)")
	f.check(finding{table: "u", text: "because publication.autocreate.mode is disabled", repair: `ADD TABLE ONLY "public"."u";`})
	f.ok(f.db.Publish(f.Context(), []capture.TableID{id("u")}))
	f.equal(f.published(), "t")

	operations := []string{"insert", "update", "delete", "truncate"}
	for i, letter := range []string{"c", "u", "d", "t"} {
		others := strings.Join(append(operations[:i:i], operations[i+1:]...), ", ")
		f.sql("ALTER PUBLICATION pub SET (publish = '" + others + "')")
		fails[*capture.Finding](f, f.db.Publish(f.Context(), nil), "leaves out "+operations[i]+"s")
		f.options.Skipped = letter
		f.ok(f.db.Publish(f.Context(), nil))
	}

	f.sql("DROP PUBLICATION pub; DROP TABLE u")
	f.options.PublicationMode = allTables
	warning := finding{warning: true, text: "covers all tables"}
	f.options.User = "app"
	f.options.Password = "x"
	f.connect()
	f.check(finding{text: "only a superuser", repair: `CREATE PUBLICATION "pub" FOR ALL TABLES`}, warning)
	f.options.User = "postgres"
	f.connect()
	f.sql("CREATE UNLOGGED TABLE fleeting (v int)") // no publication contains it, so it needs no identity
	f.options.Tables.Exclude = patterns("public.fleeting")
	f.check(warning)
	f.start()
	f.sql("CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)")
	f.expect("insert later (*id=1)")
	f.equal(f.entries()["later"].Unpublished, false)
}

func testPublishing(f *fixture) {
	f.sql(`CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'; GRANT USAGE ON SCHEMA public TO app;
		CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (LIKE a INCLUDING ALL); CREATE TABLE c (LIKE a INCLUDING ALL)`)
	f.connect()
	publish := func(names ...string) error {
		var ids []capture.TableID
		for _, name := range names {
			ids = append(ids, id(name))
		}
		return f.db.Publish(f.Context(), ids)
	}

	f.ok(publish("a", "b"))
	f.equal(f.published(), "a b")

	// Tables are removed first, so that a lock on one that is added does not keep them in the publication.
	other := f.session()
	pid := must(other.exec(f.Context(), "BEGIN; LOCK TABLE c; SELECT pg_backend_pid()"))[0][0]
	fails[*capture.BusyError](f, publish("c"), "publication pub cannot be changed until session "+pid)
	f.equal(f.published(), "")
	must(other.exec(f.Context(), "ROLLBACK"))
	f.ok(publish("c"))
	f.equal(f.published(), "c")

	f.sql("ALTER TABLE a OWNER TO app; GRANT SELECT ON b, c TO app")
	f.options.User = "app"
	f.options.Password = "x"
	f.connect()
	f.check(finding{table: "a", text: "does not own both", repair: "ADD TABLE"}, finding{table: "b", text: "not own", repair: "ADD TABLE"})
	f.ok(publish()) // c is only held back, and this user could not add it again
	f.options.Tables.Exclude = patterns("public.c")
	fails[*capture.Finding](f, publish(), "is not allowed to change publication pub", `DROP TABLE ONLY "public"."c";`)
	f.options.Tables.Exclude = nil
	_, err := f.db.Drop(f.Context())
	fails[*capture.Finding](f, err, "was not dropped", `DROP PUBLICATION "pub";`)
	f.sql("ALTER PUBLICATION pub OWNER TO app")
	f.ok(publish("a", "b", "c"))
	f.equal(f.published(), "a c")

	// A user who owns the tables and may create objects in the database needs no superuser.
	f.options.Tables.Include = patterns("public.a")
	f.sql("DROP PUBLICATION pub")
	f.check(finding{text: "cannot create publication pub", repair: `ALTER PUBLICATION "pub" OWNER TO "app";`})
	f.sql("GRANT CREATE ON DATABASE postgres TO app")
	defer f.sql("REVOKE CREATE ON DATABASE postgres FROM app")
	f.check()
	f.ok(publish("a"))
	f.equal(f.published(), "a")
}

func testSchemaPublication(f *fixture) {
	if f.admin.version < 15 {
		f.Skip("publications of schemas need PostgreSQL 15")
	}

	f.start(simple, `CREATE SCHEMA other; CREATE TABLE other.u (id int PRIMARY KEY);
		CREATE PUBLICATION pub FOR TABLES IN SCHEMA public`)
	f.equal(f.published(), "other.u")
	f.sql("INSERT INTO t VALUES (1, 1); INSERT INTO other.u VALUES (2)")
	f.expect("insert t (*id=1 v=1)", "insert u (*id=2)")
	f.changed("t", [][2]string{
		{"ALTER PUBLICATION pub DROP TABLES IN SCHEMA public; ALTER PUBLICATION pub ADD TABLES IN SCHEMA public",
			"it was not in the publication all the time"},
	})
}

func testNestedPartitions(f *fixture) {
	f.start(`CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE TABLE a PARTITION OF t FOR VALUES IN (1, 2) PARTITION BY LIST (id); CREATE TABLE a1 PARTITION OF a FOR VALUES IN (1)`)
	f.changed("t", [][2]string{
		{"CREATE TABLE a2 PARTITION OF a FOR VALUES IN (2); INSERT INTO t VALUES (2)", ""},
		{`CREATE TABLE b (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE b3 PARTITION OF b FOR VALUES IN (3);
			INSERT INTO b VALUES (3); ALTER TABLE t ATTACH PARTITION b FOR VALUES IN (3)`, "a partition was attached"},
	})
	f.expect("insert t (*id=2)")
	f.equal(f.rows("t"), "[*id=2 *id=3]")

	// A partition that was empty when it was first seen has all its rows in the log. One that cannot be measured may not.
	const attach = "CREATE TABLE c%[1]d (id int PRIMARY KEY); ALTER TABLE t ATTACH PARTITION c%[1]d FOR VALUES IN (%[1]d)"
	old := f.entries()["t"].Stamp
	f.sql(fmt.Sprintf(attach, 4))
	f.entries()
	f.sql("INSERT INTO t VALUES (4)")
	f.equal(f.db.Changed(old, f.entries()["t"].Stamp), "")
	f.sql(fmt.Sprintf(attach, 5), "BEGIN; LOCK TABLE c5")
	f.equal(f.db.Changed(old, f.entries()["t"].Stamp), "a partition was attached")
	f.sql("ROLLBACK")
}

func testColumnLists(f *fixture) {
	f.options.Columns.Exclude = patterns("public.t.(secret|last)")
	f.sql("CREATE TABLE t (id int PRIMARY KEY, n numeric(5, 1), secret int, last int)")
	f.connect()
	f.changed("t", [][2]string{
		{"", ""}, // the table is published, and has not been copied before that
		{"ALTER TABLE t ALTER secret TYPE text", ""},
		{"ALTER TABLE t ALTER n TYPE numeric(6, 1)", "column n has another type"},
	})

	old := f.entries()["t"].Stamp
	f.options.Columns.Exclude = patterns("public.t.secret")
	now := f.entries()["t"].Stamp
	f.equal(f.db.Changed(old, now), "column last was not captured before")
	f.equal(f.db.Changed("{", now), "its stored description cannot be read")
	f.equal(f.db.Changed(now, "{"), "its stored description cannot be read")

	if f.admin.version >= 15 {
		f.sql("ALTER PUBLICATION pub SET TABLE t (n)")
		fails[*capture.Finding](f, f.entries()["t"].Problem, "generated or not published")
	}
}

// testExceptedTables writes the rows that FOR ALL TABLES EXCEPT leaves in the catalog of PostgreSQL 19, so that it runs on any version.
func testExceptedTables(f *fixture) {
	f.sql(simple, `CREATE TABLE u (id int PRIMARY KEY); CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id);
		CREATE TABLE part PARTITION OF parts DEFAULT; CREATE PUBLICATION pub FOR TABLE u, parts;
		UPDATE pg_publication SET puballtables = true WHERE pubname = 'pub'`)
	warning := finding{warning: true, text: "covers all tables"}
	f.connect()
	f.check(warning, finding{table: "parts", text: "EXCEPT list"}, finding{table: "u", text: `"pub" SET ALL TABLES EXCEPT`})

	entries := f.entries()
	f.equal([]bool{entries["t"].Unpublished, entries["u"].Unpublished, entries["parts"].Unpublished}, []bool{false, true, true})

	f.options.ViaPartitionRoot = false
	f.check(warning, finding{table: "part", text: "EXCEPT list"}, finding{table: "u", text: "EXCEPT list"})

	f.sql("UPDATE pg_publication SET puballtables = false WHERE pubname = 'pub'")
}
