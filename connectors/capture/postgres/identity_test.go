package postgres

import (
	"fmt"
	"regexp"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// runScript runs the SQL that a check prints, without its optional part.
func (f *fixture) runScript(found []capture.Finding, err error) {
	f.Helper()
	f.ok(err)
	for _, finding := range found {
		if !finding.Ready() && !strings.HasPrefix(finding.Repair, "publication.") {
			f.sql(finding.Repair)
		}
	}
}

// createCombinations creates a table for each combination of key, identity, generated column and partitioning that the server allows,
// and returns their names.
func (f *fixture) createCombinations() (names []string) {
	keys := [][2]string{{"keyless", ""}, {"keyed", ", PRIMARY KEY (id)"}, {"deferred", ", PRIMARY KEY (id) DEFERRABLE"},
		{"computed", ", PRIMARY KEY (id, g)"}}

	for _, key := range keys {
		for _, identity := range []string{"default", "full", "nothing", "index"} {
			for _, generated := range []string{"plain", "stored", "virtual"} {
				if generated == "virtual" && (f.admin.version < 18 || key[0] == "computed") {
					continue
				}
				for _, layout := range []string{"single", "parted", "unlogged"} {
					names = append(names, f.createCombination(key, identity, generated, layout))
				}
			}
		}
	}

	return names
}

func (f *fixture) createCombination(key [2]string, identity, generated, layout string) string {
	name := strings.Join([]string{key[0], identity, generated, layout}, "_")
	definition := "GENERATED ALWAYS AS (id * 2) " + generated
	if generated == "plain" {
		definition = "DEFAULT 0"
	}

	leaf, create := name, fmt.Sprintf("TABLE %s (id int NOT NULL, v int, g int %s%s)", name, definition, key[1])
	switch layout {
	case "parted":
		leaf += "_1"
		create += fmt.Sprintf(" PARTITION BY LIST (id); CREATE TABLE %s PARTITION OF %s FOR VALUES IN (1)", leaf, name)
	case "unlogged":
		create = "UNLOGGED " + create
	}

	if identity == "index" {
		create += fmt.Sprintf("; CREATE UNIQUE INDEX %s_i ON %[1]s (id)", leaf)
		identity = "USING INDEX " + leaf + "_i"
	}
	f.sql(fmt.Sprintf("CREATE %s; ALTER TABLE %s REPLICA IDENTITY %s", create, leaf, identity))
	return name
}

// rejected returns the tables in which the application cannot update and delete a row.
func (f *fixture) rejected(names []string) map[string]bool {
	rejected := map[string]bool{}
	for _, name := range names {
		_, err := f.admin.exec(f.Context(), fmt.Sprintf("INSERT INTO %s (id) VALUES (1); UPDATE %[1]s SET v = 1; DELETE FROM %[1]s", name))
		if err != nil {
			rejected[name] = true
		}
	}
	return rejected
}

// In each situation, every write that works before the script must work after it, and after the source has published its tables.
func testFixesSpareTheApplication(f *fixture) {
	const upgraded = `CREATE PUBLICATION pub; ALTER PUBLICATION pub OWNER TO app;
		COMMENT ON PUBLICATION pub IS 'Created by Sluice for the slot postgres'`

	for _, s := range []struct {
		name, prepare, user string
		isDebezium          bool
	}{
		{name: "a user who may only read", user: "app"},
		{name: "an owner", user: "postgres"},
		{name: "a publication from before version 18", prepare: upgraded, user: "app"},
		{name: "a publication for all tables", prepare: "CREATE PUBLICATION pub FOR ALL TABLES", user: "app"},
		{name: "another publication", prepare: "CREATE PUBLICATION theirs FOR ALL TABLES", user: "app"},
		{name: "a publication of inserts", prepare: "CREATE PUBLICATION pub FOR ALL TABLES WITH (publish = 'insert')", user: "app"},
		{name: "Debezium", user: "postgres", isDebezium: true},
	} {
		f.sql(`DROP PUBLICATION IF EXISTS pub, theirs; DROP SCHEMA public CASCADE; CREATE SCHEMA public; DROP ROLE IF EXISTS app;
			CREATE ROLE app LOGIN REPLICATION PASSWORD 'x'`, s.prepare)
		names := f.createCombinations()
		before := f.rejected(names)
		f.options.User, f.options.Password = s.user, "x"
		f.connect()

		ctx := f.Context()
		if s.isDebezium {
			ctx = capture.ForDebezium(ctx)
		}

		f.runScript(f.db.Check(ctx))
		if s.isDebezium && f.sql("SELECT count(*) FROM pg_publication") == "0" {
			f.sql("CREATE PUBLICATION pub")
		}
		if !strings.Contains(s.prepare, "insert") {
			f.publish()
		}

		for name := range f.rejected(names) {
			if !before[name] {
				f.Errorf("%s: the application can no longer write to %s", s.name, name)
			}
		}
		if !strings.Contains(s.prepare, "ALL TABLES") {
			f.checkCaptured(s.name)
		}
	}
}

// checkCaptured checks that only the tables are left out which no identity fits, and that new partitions take updates.
func (f *fixture) checkCaptured(situation string) {
	unfit := regexp.MustCompile(`^(keyless_.*|deferred_(default|full|nothing))_virtual_|^keyless_index_.*_parted`)
	for name, e := range f.entries() {
		isLeftOut := e.Problem != nil || e.Unpublished
		mayBeLeftOut := unfit.MatchString(name) || (f.admin.version < 18 && strings.HasPrefix(name, "computed_"))
		if isLeftOut && !mayBeLeftOut {
			f.Errorf("%s: %s is not captured: %v", situation, name, e.Problem)
		}
		if strings.HasSuffix(name, "_parted") {
			f.sql(fmt.Sprintf("CREATE TABLE %s_2 PARTITION OF %[1]s FOR VALUES IN (2); UPDATE %[1]s SET v = 2", name))
		}
	}
}

// An upgrade to version 18, or the script of release 0.11, has left tables whose updates fail.
func testGeneratedIdentities(f *fixture) {
	kind := "STORED"
	if f.admin.version >= 18 {
		kind = "VIRTUAL"
	}

	names := []string{"stored", "keyed", "bare"}
	for _, mode := range []string{filtered, "disabled"} {
		f.sql(`DROP PUBLICATION IF EXISTS pub; DROP TABLE IF EXISTS stored, keyed, bare;
			CREATE TABLE stored (id int, v int, g int GENERATED ALWAYS AS (id) STORED); ALTER TABLE stored REPLICA IDENTITY FULL;
			CREATE TABLE bare (id int, v int, g int GENERATED ALWAYS AS (id) ` + kind + `); ALTER TABLE bare REPLICA IDENTITY FULL;
			CREATE TABLE keyed (LIKE bare INCLUDING GENERATED, PRIMARY KEY (id)); ALTER TABLE keyed REPLICA IDENTITY FULL;
			CREATE PUBLICATION pub FOR TABLE stored, keyed, bare; COMMENT ON PUBLICATION pub IS 'Created by Sluice for the slot postgres'`)
		f.equal(len(f.rejected(names)) == len(names), f.admin.version >= 18)

		f.options.PublicationMode = mode
		f.runScript(f.connect().Check(f.Context()))
		f.equal(f.rejected(names), "map[]")
		f.equal(strings.Contains(f.published(), "bare"), f.admin.version < 18)
		f.equal(f.entries()["stored"].Problem == nil && f.entries()["keyed"].Problem == nil, true)
	}
}

func testOtherPublications(f *fixture) {
	if f.admin.version < 15 {
		f.Skip("column lists need PostgreSQL 15")
	}

	f.options.KeyColumns = keyColumnsOf("t", "v")
	f.sql(simple, "CREATE PUBLICATION theirs FOR TABLE t (id)")
	f.connect()
	f.check(finding{table: "t", text: "publication theirs has a column list"})

	f.options.KeyColumns = nil
	f.sql("ALTER TABLE t REPLICA IDENTITY NOTHING")
	f.check(finding{table: "t", text: "has no replica identity", repair: `"t" REPLICA IDENTITY DEFAULT;`})
	f.sql("ALTER PUBLICATION theirs SET TABLE t (v)")
	f.check(finding{table: "t", text: "add public.t to table.exclude.list"})
	f.sql("ALTER PUBLICATION theirs SET TABLE t (id) WHERE (v > 0)")
	f.check(finding{table: "t", text: "add public.t to table.exclude.list"})

	f.sql("ALTER PUBLICATION theirs SET (publish = 'insert')")
	f.check(finding{table: "t", text: "has no replica identity", repair: `"t" REPLICA IDENTITY FULL;`})
	f.options.Publication = "theirs"
	_ = fails[*capture.Finding](f, f.db.Publish(f.Context(), nil), "could reject updates and deletes on public.t")
}

func testFormerColumns(f *fixture) {
	f.start("CREATE TABLE t (id int PRIMARY KEY, a int, b int, c int, fax text); ALTER TABLE t DROP fax; INSERT INTO t VALUES (1)")
	remember := f.db.(capture.Rememberer).Remember
	asOf011 := regexp.MustCompile(`,"e":\d+`).ReplaceAllString(f.entries()["t"].Stamp, "")
	stamp := remember("", f.entries()["t"].Stamp)
	migrate := func(statements string, wantsCopy bool) {
		f.Helper()
		f.sql(statements)
		f.changes()
		now := remember(stamp, f.entries()["t"].Stamp)
		if why := f.db.Changed(stamp, now); (why != "") != wantsCopy {
			f.Errorf("after %s, the reason for a copy is %q", statements, why)
		}
		stamp = now
		f.equal(remember(stamp, f.entries()["t"].Stamp), stamp)
	}

	migrate("ALTER TABLE t ADD note text", false)
	f.equal(f.db.Changed(asOf011, remember(asOf011, f.entries()["t"].Stamp)), "column note was added, and may have the name of a dropped one")
	migrate("ALTER TABLE t DROP a", false)
	migrate("ALTER TABLE t DROP b, ADD d int", false)
	migrate("ALTER TABLE t ADD a int", true)
	migrate("ALTER TABLE t DROP d, ADD d int", true)
	migrate("ALTER TABLE t RENAME c TO old; UPDATE t SET old = 1; ALTER TABLE t DROP old", false)
	migrate("ALTER TABLE t ADD old int", true)
	migrate("ALTER TABLE t ADD e int; UPDATE t SET e = 1; ALTER TABLE t DROP e; ALTER TABLE t ADD e int", true)
	migrate("ALTER TABLE t ADD unseen int; ALTER TABLE t DROP unseen", false)
	migrate("ALTER TABLE t ADD g int", true)
	migrate("ALTER TABLE t ADD h int", false)
	migrate(`ALTER TABLE t DROP h, ADD "H" int`, true)
}
