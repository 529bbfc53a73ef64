//go:build real

package e2e

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// awaitedChange is a change of a table of its own, for which the statements write TABLE_. mysql replaces postgres unless it is empty.
type awaitedChange struct {
	postgres, mysql string
	// create replaces the statement that creates the table in each database.
	create [2]string
}

var partitionedTable = [2]string{
	`CREATE TABLE TABLE_ (id int PRIMARY KEY, n int, note varchar(20)) PARTITION BY RANGE (id);
		CREATE TABLE low_TABLE_ PARTITION OF TABLE_ FOR VALUES FROM (0) TO (2);
		CREATE TABLE high_TABLE_ PARTITION OF TABLE_ FOR VALUES FROM (2) TO (9)`,
	`CREATE TABLE TABLE_ (id int PRIMARY KEY, n int, note varchar(20))
		PARTITION BY RANGE (id) (PARTITION low VALUES LESS THAN (2), PARTITION high VALUES LESS THAN (9))`,
}

var keylessTable = [2]string{
	"CREATE TABLE TABLE_ (id int, n int, note varchar(20)); ALTER TABLE TABLE_ REPLICA IDENTITY FULL",
	"CREATE TABLE TABLE_ (id int, n int, note varchar(20))",
}

// createOther creates a table like TABLE_ with another row.
const createOther = `CREATE TABLE other_TABLE_ (id int PRIMARY KEY, n int, note varchar(20));
	INSERT INTO other_TABLE_ VALUES (10, 7, 'other');`

// awaitedWrites has each kind of write, by the name of its table.
var awaitedWrites = map[string]awaitedChange{
	"t_idle":     {postgres: "SELECT 1"},
	"t_insert":   {postgres: "INSERT INTO TABLE_ VALUES (4, 40, 'd')"},
	"t_update":   {postgres: "UPDATE TABLE_ SET id = id + 10, n = 0 WHERE id > 1"},
	"t_delete":   {postgres: "DELETE FROM TABLE_ WHERE id = 2"},
	"t_truncate": {postgres: "TRUNCATE TABLE TABLE_"},
}

// awaitedMigrations has each migration in docs/schema-changes.md. In PostgreSQL they come without writes, whose events could make the
// source poll the catalog at once.
var awaitedMigrations = map[string]awaitedChange{
	"t_add":     {postgres: "ALTER TABLE TABLE_ ADD COLUMN more int"},
	"t_default": {postgres: "ALTER TABLE TABLE_ ADD COLUMN more int NOT NULL DEFAULT 7"},
	"t_former":  {postgres: "ALTER TABLE TABLE_ DROP COLUMN n; ALTER TABLE TABLE_ ADD COLUMN n int"},
	"t_drop":    {postgres: "ALTER TABLE TABLE_ DROP COLUMN n"},
	"t_rename":  {postgres: "ALTER TABLE TABLE_ RENAME COLUMN n TO m"},
	"t_keyless": {create: keylessTable, postgres: "ALTER TABLE TABLE_ ADD COLUMN more int NOT NULL DEFAULT 7"},
	"t_type": {
		postgres: "ALTER TABLE TABLE_ ALTER n TYPE varchar(20) USING n || '!'",
		mysql:    "ALTER TABLE TABLE_ MODIFY n varchar(20)",
	},
	"t_values": {
		postgres: "ALTER TABLE TABLE_ ALTER n TYPE int USING n * 100",
		mysql:    "ALTER TABLE TABLE_ MODIFY note varchar(20) GENERATED ALWAYS AS (n * 100) STORED",
	},
	"t_key": {
		postgres: "ALTER TABLE TABLE_ DROP CONSTRAINT TABLE__pkey, ADD PRIMARY KEY (n), ALTER id TYPE int USING 1",
		mysql:    "ALTER TABLE TABLE_ DROP PRIMARY KEY, ADD PRIMARY KEY (n); UPDATE TABLE_ SET id = 1",
	},
	"t_labels": {
		create: [2]string{
			"CREATE TYPE label AS ENUM ('a', 'b', 'c'); CREATE TABLE TABLE_ (id int PRIMARY KEY, n int, note label)",
			"CREATE TABLE TABLE_ (id int PRIMARY KEY, n int, note enum('a', 'b', 'c'))",
		},
		postgres: "ALTER TYPE label RENAME VALUE 'a' TO 'z'",
		mysql:    "ALTER TABLE TABLE_ MODIFY note enum('a', 'b', 'c', 'd'); INSERT INTO TABLE_ VALUES (4, 40, 'd')",
	},
	"t_swap": {
		postgres: createOther + "ALTER TABLE TABLE_ RENAME TO old_TABLE_; ALTER TABLE other_TABLE_ RENAME TO TABLE_",
		mysql:    createOther + "RENAME TABLE TABLE_ TO old_TABLE_, other_TABLE_ TO TABLE_",
	},
	"t_attach": {
		create:   partitionedTable,
		postgres: createOther + "ALTER TABLE TABLE_ ATTACH PARTITION other_TABLE_ FOR VALUES FROM (9) TO (20)",
		mysql: createOther + `ALTER TABLE TABLE_ ADD PARTITION (PARTITION other VALUES LESS THAN (20));
			ALTER TABLE TABLE_ EXCHANGE PARTITION other WITH TABLE other_TABLE_`,
	},
	"t_partition": {create: partitionedTable, postgres: "DROP TABLE low_TABLE_", mysql: "ALTER TABLE TABLE_ DROP PARTITION low"},
	"t_moved":     {postgres: "ALTER TABLE TABLE_ RENAME TO t_new_name"},
	"t_dropped":   {postgres: "DROP TABLE TABLE_"},
}

// TestTableWaitAfterEachKindOfChange commits the writes, and later the migrations. It waits for each table separately, so that a slow one
// cannot hide a wait that ends too early, and has delta-rs read the table right afterwards.
func TestTableWaitAfterEachKindOfChange(t *testing.T) {
	t.Parallel()
	reader := engines.Start(t, "delta-rs")
	for name, start := range map[string]func(*testing.T) server{
		"postgres": startSourcePostgres,
		"mysql":    func(t *testing.T) server { return sourceMySQL(t, proc.StartMySQL(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			awaitChanges(t, start(t).(*sqlServer), reader)
		})
	}
}

// scriptsOfChanges returns the statements that create and fill the tables, and those that change them.
func scriptsOfChanges(changes map[string]awaitedChange, scheme string) (prepare, change string) {
	for table, c := range changes {
		create, statements := c.create[0], c.postgres
		if scheme == "mysql" {
			create, statements = c.create[1], cmp.Or(c.mysql, c.postgres)
		}

		create = cmp.Or(create, "CREATE TABLE TABLE_ (id int PRIMARY KEY, n int, note varchar(20))")
		prepare += strings.ReplaceAll(create+"; INSERT INTO TABLE_ VALUES (1, 10, 'a'), (2, 20, 'b'), (3, 30, 'c');", "TABLE_", table)
		change += strings.ReplaceAll(statements+";", "TABLE_", table)
	}

	return prepare, change
}

func awaitChanges(t *testing.T, s *sqlServer, reader *engines.Engine) {
	const db = "shop"
	prepareWrites, write := scriptsOfChanges(awaitedWrites, s.scheme)
	prepareMigrations, migrate := scriptsOfChanges(awaitedMigrations, s.scheme)
	s.exec(t, "", "CREATE DATABASE "+db)
	s.exec(t, db, prepareWrites+prepareMigrations)
	n := newMirror(t, s.scheme+"://app:"+sourcePassword+"@"+s.address+"/"+db)
	n.start(t)
	n.ready(t)

	pathOf := func(table string) string { return "silver/" + db + "." + s.schema(db) + "." + table }
	before := s.contents(t, db)
	for table, want := range before {
		n.awaitContent(t, pathOf(table), want)
	}

	// The waits begin at once, and the database is read meanwhile.
	changeAndWait := func(statements string, tables []string) {
		s.exec(t, db, statements)
		after := sync.OnceValue(func() map[string]tableContent { return s.contents(t, db) })

		var waits sync.WaitGroup
		defer waits.Wait()

		for _, table := range tables {
			waits.Go(func() {
				t.Run(table, func(t *testing.T) {
					if _, existed := before[table]; !existed { // the node must know the name
						n.awaitAnswer(t, "GET", "/sluice/v1/connectors/"+db+"-lake/tasks", nil, pathOf(table))
					}
					out, code := sluice(t, "table", "wait", pathOf(table), "--url", n.rest)
					lines := expect.Must(reader.Ask(engines.Request{Do: "read", Path: n.at(pathOf(table))}))

					want, exists := after()[table]
					if !exists { // an abandoned table keeps its rows, but is never complete
						want = before[table]
					}
					expect.Equal(t, code == 0, exists, out)
					expectContent(t, lines, want)
				})
			})
		}

		after()
	}

	changeAndWait(write, slices.Collect(maps.Keys(awaitedWrites)))
	changeAndWait(migrate, append(slices.Collect(maps.Keys(awaitedMigrations)), "t_new_name"))
}

// expectContent compares the columns and values of rows in JSON with those of the database.
func expectContent(t *testing.T, lines []string, want tableContent) {
	t.Helper()
	columns := slices.Sorted(maps.Keys(want.types))
	var rows []string
	for _, line := range lines {
		row := members(t, line)
		maps.DeleteFunc(row, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "_") })
		expect.Equal(t, slices.Sorted(maps.Keys(row)), columns)

		var values []string
		for _, name := range columns {
			isText := strings.HasPrefix(string(row[name]), `"`)
			expect.Equal(t, isText, want.types[name] != "integer", "whether column "+name+" has texts")
			values = append(values, strings.Trim(string(row[name]), `"`))
		}
		rows = append(rows, want.line(values))
	}

	slices.Sort(rows)
	expect.Equal(t, rows, want.rows)
}
