package mysql

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// reader creates a user who may only select from the fixture's database, and returns its options.
func (f *fixture) reader() *capture.Options {
	o := *f.o
	o.User, o.Password = f.schema, "secret-1"
	f.exec(fmt.Sprintf("CREATE USER %s@'127.0.0.1' IDENTIFIED BY 'secret-1'", o.User),
		fmt.Sprintf("GRANT SELECT ON %s.* TO %s@'127.0.0.1'", f.schema, o.User))
	return &o
}

// cascades checks that Check warns exactly if the log lacks the change.
func cascades(f *fixture) {
	f.exec("CREATE TABLE parent (id int PRIMARY KEY)", "CREATE TABLE plain (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES parent (id))",
		"CREATE TABLE child (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE)",
		"INSERT INTO parent VALUES (1)", "INSERT INTO child VALUES (1)")
	f.attach()
	f.exec("DELETE FROM parent")
	var missing, warned []string
	deleted := map[string]bool{}
	f.ok(f.drain(func(e *capture.Event) { deleted[e.Table.ID.Name] = true }))
	if !deleted["child"] {
		missing = []string{f.schema + ".child"}
	}

	for _, found := range must(f.connect(f.reader()).Check(f.ctx))(f) {
		if found.Warning && strings.Contains(found.Text, "CASCADE") {
			warned = append(warned, found.Table.String())
		}
	}

	f.equal(warned, missing)
}

// checkFixes pastes what Check prints. Then the user can copy and follow its tables, and sees no others.
func checkFixes(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "CREATE TABLE heap (id int) ENGINE=MyISAM", "CREATE VIEW v AS SELECT 1",
		"CREATE DATABASE private", "CREATE TABLE private.p (id int)", f.either("CREATE SEQUENCE s NOCACHE", "DO 0"))
	f.global("binlog_format", "MIXED")
	f.global("binlog_row_image", "MINIMAL")
	f.global("binlog_row_metadata", "MINIMAL")
	f.global("binlog_expire_logs_seconds", "3600")
	o := f.reader()
	o.Schemas = only(f.schema + "|private")
	findings := must(f.connect(o).Check(f.ctx))(f)
	for _, found := range findings {
		f.exec(found.Repair)
	}

	want := []string{"binlog_format is MIXED", "binlog_row_image is MINIMAL", "binlog_row_metadata is MINIMAL", "only 1h0m0s",
		"needs REPLICATION CLIENT and REPLICATION SLAVE", "heap has no key", "is not allowed to lock"}
	if len(findings) != len(want) {
		f.Fatalf("want four settings, two grants and a table: %v", findings)
	}
	for i, part := range want {
		wantError[*capture.Finding](f, &findings[i], part)
		f.equal(findings[i].Warning, part == "only 1h0m0s")
	}

	f.db = f.connect(o)
	f.equal(must(f.db.Check(f.ctx))(f), []capture.Finding(nil))
	f.attach()
	f.exec("INSERT INTO private.p VALUES (1)", f.either("DO NEXTVAL(s)", "DO 0"), "INSERT INTO t VALUES (1)")
	f.want("insert t 1")
	f.read(f.cut("t", 1), "t", func(r *capture.Row) { f.equal(rowText(r), "1") })

	o.Schemas = only("shoop")
	wantError[*capture.Finding](f, &must(f.db.Check(f.ctx))(f)[0], "database.include.list", f.schema)
}
