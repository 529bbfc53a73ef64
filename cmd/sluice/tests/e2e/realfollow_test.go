//go:build real

package e2e

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// followCase is a table that starts with the rows (1, 10) and (2, 20), its migration in PostgreSQL and in MariaDB, and the rows after it.
type followCase struct {
	columns, postgres, mariadb string
	want                       []string
}

var followCases = map[string]followCase{
	"texts": {"id int PRIMARY KEY, v int", "ALTER TABLE texts ALTER v TYPE varchar(9); INSERT INTO texts VALUES (3, '01067')",
		"ALTER TABLE texts MODIFY v varchar(9); INSERT INTO texts VALUES (3, '01067')",
		[]string{`id=1 v="10"`, `id=2 v="20"`, `id=3 v="01067"`}},
	"prices": {"id int PRIMARY KEY, v float", "ALTER TABLE prices ALTER v TYPE decimal(10,2); INSERT INTO prices VALUES (3, 19.99)",
		"ALTER TABLE prices MODIFY v decimal(10,2); INSERT INTO prices VALUES (3, 19.99)",
		[]string{`id=1 v="10.00"`, `id=2 v="20.00"`, `id=3 v="19.99"`}},
	"ledger": {"id int PRIMARY KEY, v int NOT NULL",
		"ALTER TABLE ledger DROP CONSTRAINT ledger_pkey, ADD PRIMARY KEY (v, id); INSERT INTO ledger VALUES (1, 7);" +
			"DELETE FROM ledger WHERE id = 2",
		"ALTER TABLE ledger DROP PRIMARY KEY, ADD PRIMARY KEY (v, id); INSERT INTO ledger VALUES (1, 7); DELETE FROM ledger WHERE id = 2",
		[]string{"id=1 v=10", "id=1 v=7"}},
	"idle": {"id int PRIMARY KEY, v int", "ALTER TABLE idle DROP v", "ALTER TABLE idle DROP v", []string{"id=1", "id=2"}},
}

// TestAMirrorFollowsMigrations has a migration of each kind. The tables become equal without a command, and a history waits for one.
func TestAMirrorFollowsMigrations(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) server{
		"postgres": startSourcePostgres,
		"mariadb":  func(t *testing.T) server { return sourceMySQL(t, proc.StartMariaDB(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			followMigrations(t, start(t).(*sqlServer))
		})
	}
}

func followMigrations(t *testing.T, s *sqlServer) {
	const db = "shop"
	s.exec(t, "", "CREATE DATABASE "+db)
	s.exec(t, db, "CREATE TABLE refunds (id int PRIMARY KEY, of_order int); CREATE TABLE versions (id int PRIMARY KEY, v int);"+
		"INSERT INTO versions VALUES (1, 10)")
	for name, c := range followCases {
		s.exec(t, db, fmt.Sprintf("CREATE TABLE %s (%s); INSERT INTO %[1]s VALUES (1, 10), (2, 20)", name, c.columns))
	}

	dir, rest, prefix := t.TempDir(), ports.Address(t), db+"."+s.schema(db)+"."
	n := &node{
		lake: filepath.Join(dir, "lake"),
		rest: "http://" + rest,
		args: []string{"mirror",
			fmt.Sprintf("%s://app:%s@%s/%s", s.scheme, sourcePassword, s.address, db), "--data", dir, "--rest-listen", rest,
			"--peer-listen", ports.Address(t), "--memory-limit", "256MiB", "topic.override." + prefix + "versions.silver.scd.type=2"},
	}

	n.start(t)
	n.ready(t)
	proc.Eventually(t, waitTimeout, "a join with the empty table runs", func() (bool, string) {
		out, code := sluice(t, "sql", "SELECT idle.id FROM idle LEFT JOIN refunds ON of_order = idle.id", "--url", n.rest)
		return code == 0 && strings.Contains(out, "(2 rows)"), out
	})
	n.awaitValues(t, "silver/"+prefix+"versions", []string{"id=1 v=10"})

	for _, c := range followCases {
		s.exec(t, db, map[string]string{"postgres": c.postgres, "mysql": c.mariadb}[s.scheme])
	}
	for name, c := range followCases {
		n.awaitValues(t, "silver/"+prefix+name, c.want)
	}
	const health = "/sluice/v1/connectors/" + db + "-lake/health"
	n.awaitAnswer(t, "GET", health, nil, `"health":"ok"`)

	s.exec(t, db, "ALTER TABLE versions "+
		map[string]string{"postgres": "ALTER v TYPE bytea USING int4send(v)", "mysql": "MODIFY v blob"}[s.scheme])
	proc.Eventually(t, waitTimeout, "the history waits with a notice", func() (bool, string) {
		out, _ := sluice(t, "connector", "notices", db+"-lake", "--url", n.rest)
		return strings.Contains(out, "rebuild-needed") && strings.Contains(out, "silver.columns.types=...,v:string"), out
	})
	n.awaitValues(t, "silver/"+prefix+"versions", []string{"id=1 v=10"})
}

// awaitValues waits until a table has these rows, which are sorted lines of COLUMN=JSON without Sluice's own columns.
func (n *node) awaitValues(t *testing.T, path string, want []string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, fmt.Sprint(path, " has ", want), func() (bool, string) {
		if _, err := os.Stat(filepath.Join(n.lake, path, "_delta_log", "00000000000000000000.json")); err != nil {
			return false, err.Error()
		}

		var got []string
		for _, line := range n.cat(t, path) {
			row := members(t, line)
			var values []string
			for _, name := range slices.Sorted(maps.Keys(row)) {
				if !strings.HasPrefix(name, "_") {
					values = append(values, fmt.Sprintf("%s=%s", name, row[name]))
				}
			}
			got = append(got, strings.Join(values, " "))
		}

		slices.Sort(got)
		return slices.Equal(got, want), fmt.Sprint(got)
	})
}
