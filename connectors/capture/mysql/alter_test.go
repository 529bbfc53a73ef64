package mysql

import (
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// restart connects again, and goes on at the position of the log.
func (f *fixture) restart(whileStopped ...string) {
	at := f.log.Position()
	f.closeLog()
	f.exec(whileStopped...)
	f.db = f.connect(f.o)
	f.ok(f.open(at))
}

// undoneChanges runs migrations after which the catalog does not show that rows have changed.
func undoneChanges(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, note text, price decimal(5,2))")
	f.attach()
	f.exec("ALTER TABLE t ADD a int DEFAULT NULL COMMENT 'NOT NULL', ADD (b int, c enum('x') NULL), ADD KEY (a), ADD UNIQUE (b)")
	f.want()
	f.exec("ALTER TABLE `t` ADD COLUMN `state` varchar(10) DEFAULT 'open' NULL", "ALTER TABLE t ALTER COLUMN state SET DEFAULT NULL")
	f.want("copy t")
	f.exec("ALTER TABLE t ADD (d int, e int NOT NULL)", "ALTER TABLE t MODIFY e int NULL")
	f.want("copy t")
	f.exec("ALTER TABLE t DROP note")
	f.want()
	f.restart("ALTER TABLE t ADD note text")
	f.want("copy t")
	f.exec("ALTER TABLE t MODIFY price decimal(5,0)", "ALTER TABLE t CHANGE price price decimal(5,2)")
	f.want("copy t")
	must(f.db.Tables(f.ctx))(f)
	f.exec("ALTER TABLE t MODIFY price decimal(5,2) COMMENT 'gross'")
	f.want()
}

// unloggedTables recreates a table as the loading of a dump does. Statements in the log change creation times too, but order no copy.
func unloggedTables(f *fixture) {
	const settle = "DO SLEEP(2.1)"
	f.exec("CREATE TABLE a (id int PRIMARY KEY, v int)", "CREATE TABLE b LIKE a", "CREATE TABLE c LIKE a")
	f.attach()
	f.exec("DO SLEEP(1.1)", "CREATE INDEX i ON b (v)", "OPTIMIZE TABLE c", "CREATE TABLE d LIKE a")
	f.want()
	f.restart(settle, "SET sql_log_bin = 0", "DROP TABLE a", "CREATE TABLE a LIKE c", "SET sql_log_bin = 1",
		"ALTER TABLE b FORCE", settle)
	f.exec("INSERT INTO d VALUES (1, 1)")
	f.want("copy a", "insert d 1 1")
	f.restart()
	f.exec("INSERT INTO d VALUES (2, 2)")
	f.want("insert d 2 2")
}

func scratchTables(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY)", "CREATE TABLE _prices_old LIKE t")
	f.attach()
	for _, name := range []string{"_t_gho", "_t_ghc", "_t_new", "__t_new"} {
		f.exec("CREATE TABLE "+name+" LIKE t", "INSERT INTO "+name+" VALUES (1)")
	}

	f.exec("INSERT INTO _prices_old VALUES (1)", "RENAME TABLE t TO _t_del, _t_gho TO t", "DROP TABLE _t_del")
	f.want("insert _prices_old 1", "copy t", "copy t")
	listed := func() (names []string) {
		for _, e := range must(f.db.Tables(f.ctx))(f) {
			names = append(names, e.ID.Name)
		}
		return names
	}

	f.equal(listed(), []string{"_prices_old", "t"})
	f.o.Tables = capture.List{Include: append(only(f.schema+`\._t_new`).Include, only(f.schema+`\..*`).Include...)}
	f.equal(listed(), []string{"_prices_old", "_t_new", "t"})
}

// emptyNewColumns runs migrations whose new column only the log can tell from a renamed or a filled one.
func emptyNewColumns(f *fixture) {
	f.exec("CREATE TABLE t (id int PRIMARY KEY, fax text, a int)", "CREATE TABLE u LIKE t")
	f.attach()

	steps := [][2]string{
		{"ALTER TABLE t DROP fax, ADD note text", ""},
		{"ALTER TABLE t ADD b int; ALTER TABLE t ALTER b SET DEFAULT 1", ""},
		{"ALTER TABLE u ADD c int; ALTER TABLE t RENAME COLUMN a TO c", "column c is new or was renamed"},
		{"ALTER TABLE t ADD d int; ALTER TABLE t DROP d; ALTER TABLE t CHANGE c d int", "column d is new or was renamed"},
		{"ALTER TABLE t ADD e int; ALTER TABLE t MODIFY e int NOT NULL", "column e was added with a default"},
		{"SET sql_log_bin = 0; ALTER TABLE t RENAME COLUMN d TO g; SET sql_log_bin = 1", "column g is new or was renamed"},
	}
	if f.mariaDB {
		steps = append(steps,
			[2]string{"ALTER TABLE t ADD h int, ALTER h SET DEFAULT 5", "column h was added with a default"},
			[2]string{"ALTER TABLE t CHANGE g k int; ALTER TABLE t ADD COLUMN IF NOT EXISTS k int", "column k is new or was renamed"})
	}

	for _, step := range steps {
		old := must(f.db.Tables(f.ctx))(f)[0].Stamp
		f.exec(strings.Split(step[0], "; ")...)
		f.ok(f.drain(func(*capture.Event) {}))
		f.equal(step[0]+": "+f.db.Changed(old, must(f.db.Tables(f.ctx))(f)[0].Stamp), step[0]+": "+step[1])
	}
}
