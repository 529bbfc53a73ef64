package mysql

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// cascadeChains checks which tables the log reports for changes of parent rows. The parent and a table in between are not captured.
func cascadeChains(f *fixture) {
	f.exec("CREATE TABLE top (id int PRIMARY KEY, Code varchar(9), note text, UNIQUE (id, Code))",
		"CREATE TABLE middle (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE)",
		"CREATE TABLE nulled (id int PRIMARY KEY, m int UNIQUE, FOREIGN KEY (m) REFERENCES middle (id) ON DELETE SET NULL)",
		"CREATE TABLE follows (id int PRIMARY KEY, m int, FOREIGN KEY (m) REFERENCES nulled (m) ON UPDATE CASCADE)",
		"CREATE TABLE spared (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES nulled (id) ON DELETE CASCADE ON UPDATE CASCADE)",
		"CREATE TABLE `a (pair)` (id int PRIMARY KEY COMMENT 'FOREIGN KEY', `foreign` varchar(9), FOREIGN KEY (id, `foreign`) "+
			"REFERENCES top (id, Code) ON DELETE NO ACTION ON UPDATE CASCADE)",
		"CREATE TABLE tree (id int PRIMARY KEY, up int, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE)")

	f.o.Tables.Exclude = only(f.schema + `\.(top|middle)`).Include
	f.attach()
	unlogged := slices.ContainsFunc(must(f.db.Check(f.ctx))(f), func(found capture.Finding) bool { return found.Cascades != "" })
	f.equal(unlogged, f.mariaDB)

	for _, step := range [][2]string{
		{"INSERT INTO top VALUES (1, '', ''), (2, 'b', '')", ""},
		{"UPDATE top SET note = 'other'", ""},
		{"UPDATE top SET Code = NULL WHERE id = 1", "a (pair)"},
		{"REPLACE INTO top VALUES (2, 'b', 'new')", "follows middle nulled"},
		{"DELETE FROM top", "follows middle nulled"},
		{"INSERT INTO tree VALUES (1, NULL)", ""},
		{"UPDATE tree SET id = 2", ""},
		{"DELETE FROM tree", "tree"},
	} {
		f.exec(step[0])
		var reached []string
		f.ok(f.drain(func(e *capture.Event) {
			if e.Kind == capture.Cascaded {
				reached = append(reached, e.ID.Name)
			}
		}))
		f.equal(step[0]+": "+strings.Join(reached, " "), step[0]+": "+f.either(step[1], ""))
	}
}
