package mysql

import (
	"cmp"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// statementsWithoutRows checks which tables the log reports for the writes of a session that logs statements.
func statementsWithoutRows(f *fixture) {
	f.exec("CREATE TABLE a (id int PRIMARY KEY, n int)", "CREATE TABLE b LIKE a", "CREATE TABLE top LIKE a",
		"CREATE VIEW v AS SELECT * FROM a",
		"CREATE TABLE deleted (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE)",
		"CREATE TABLE updated (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id) ON UPDATE CASCADE)",
		"CREATE FUNCTION bump() RETURNS int DETERMINISTIC BEGIN UPDATE b SET n = n + 1; RETURN 1; END")
	f.o.Tables.Exclude = only(f.schema + `\.top`).Include
	f.attach()
	f.exec("SET binlog_format = STATEMENT")

	for _, step := range [][2]string{
		{"INSERT INTO a VALUES (1, 1), (2, 2)", "a"},
		{"INSERT INTO b SELECT * FROM v", "b"},
		{"UPDATE /* top */ a x JOIN `b` y USING (id) SET x.n = 3, y.n = 4", "a b"},
		{"DELETE FROM " + f.schema + ".a WHERE id = 2", "a"},
		{"INSERT INTO top VALUES (1, 1)", "unknown"},
		{"UPDATE top SET id = 2", "updated"},
		{"REPLACE INTO top VALUES (2, 2)", "deleted"},
		{"DELETE FROM top", "deleted"},
	} {
		f.exec(step[0])
		var changed []string
		f.ok(f.drain(func(e *capture.Event) {
			f.equal(e.Kind, capture.Statement)
			changed = append(changed, cmp.Or(e.ID.Name, "unknown"))
		}))
		f.equal(step[0]+": "+strings.Join(changed, " "), step[0]+": "+step[1])
	}

	f.exec("CREATE TRIGGER counts AFTER INSERT ON top FOR EACH ROW UPDATE b SET n = n + 1")
	for _, step := range [][2]string{
		{"INSERT INTO top VALUES (3, 3)", "a trigger of " + f.schema + ".top"},
		{"UPDATE v SET n = 5", "the view " + f.schema + ".v"},
		{"UPDATE a SET n = BUMP()", "a stored function"},
		{"DO bump()", "a stored function"},
	} {
		f.exec(step[0])
		wantError[*capture.Finding](f, f.drain(func(*capture.Event) {}), step[1], "binlog_format = ROW", "offsets reset")
		f.attach()
	}
}
