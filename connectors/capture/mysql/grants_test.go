package mysql

import (
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
)

// columnGrants checks that the log leaves out the columns that the user may not select, but not those that were dropped since.
func columnGrants(f *fixture) {
	const account = "columns@'127.0.0.1'"
	f.exec("CREATE TABLE staff (id int PRIMARY KEY, n int, salary int)", "CREATE TABLE tokens (token int PRIMARY KEY, n int)",
		"CREATE TABLE whole (id int PRIMARY KEY, old int)", "CREATE USER "+account+" IDENTIFIED BY 'secret-1'",
		"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+account, "GRANT SELECT (id, n) ON staff TO "+account,
		"GRANT SELECT (n) ON tokens TO "+account, "GRANT SELECT ON whole TO "+account)

	o := *f.o
	o.User = "columns"
	o.Password = "secret-1"
	f.db = f.connect(&o)
	f.attach()
	f.ok(f.db.Publish(f.ctx, []capture.TableID{f.id("staff"), f.id("tokens"), f.id("whole")}))
	f.exec("INSERT INTO staff VALUES (1, 2, 3)", "INSERT INTO tokens VALUES (4, 5)", "INSERT INTO whole VALUES (6, 7)",
		"ALTER TABLE whole DROP old")
	var got []string
	f.ok(f.drain(func(e *capture.Event) {
		for i := 0; e.Kind == capture.Insert && i < len(e.Table.Columns); i++ {
			got = append(got, string(e.After.Value(i)))
		}
	}))
	f.equal(got, []string{"1", "2", "null", "6", "7"})

	f.exec("INSERT INTO staff VALUES (2, 2, 3)", "INSERT INTO whole VALUES (7)", "RENAME TABLE staff TO former", "DROP TABLE whole")
	f.ok(f.db.Publish(f.ctx, []capture.TableID{f.id("staff"), f.id("whole")})) // the log forgets the shapes
	restricted := map[string]bool{}
	f.ok(f.drain(func(e *capture.Event) {
		if e.Kind == capture.Insert {
			restricted[e.Table.ID.Name] = e.Table.Restricted
		}
	}))
	f.equal(restricted, map[string]bool{"staff": true, "whole": false})
}

func excludedTables(f *fixture) {
	f.exec("CREATE TABLE secrets (id int, token int)", "CREATE TABLE t (id int)")
	o := *f.o
	o.Tables.Exclude = []*regexp.Regexp{must(capture.Pattern(`.*\.secrets`))(f)}
	db := f.connect(&o)
	f.equal(len(must(db.Tables(f.ctx))(f)), 1)
	want := capture.Excluded{ID: f.id("secrets"), As: f.id("secrets"), Columns: []string{"id", "token"}}
	f.equal(db.(capture.ExclusionLister).Excluded(), []capture.Excluded{want})
}

func TestTheAdviceKeepsToGrantsOnColumns(t *testing.T) {
	d := &database{o: &capture.Options{}, account: "app"}
	for readable, want := range map[string][2]string{
		"":    {"GRANT SELECT ON `d`.`t` TO app;", "privilege is missing"},
		"id":  {"GRANT SELECT (`pin`) ON `d`.`t` TO app;", `column.exclude.list=d\.t\.pin`},
		"pin": {"GRANT SELECT (`id`) ON `d`.`t` TO app;", "needs id as part of the key"},
	} {
		table := &tableInfo{id: capture.TableID{Schema: "d", Name: "t"}, primary: []string{"id"}}
		for _, name := range []string{"id", "pin"} {
			table.columns = append(table.columns, columnInfo{name: name, readable: name == readable})
		}
		if _, got := d.judge(table); got == nil || got.Repair != want[0] || !strings.Contains(got.Text, want[1]) {
			t.Errorf("with a privilege on %q: got %v, want %q", readable, got, want)
		}
	}
}
