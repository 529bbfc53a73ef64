//go:build real

package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/proc"
)

const (
	planLength = 40
	// stepPause lets the mirror see some of the states between two steps. The test must pass with any value.
	stepPause = 100 * time.Millisecond
)

// silverTypes has the type in silver for each type in information_schema, as docs/types.md lists them.
var silverTypes = map[string]string{
	"smallint":                    "short",
	"integer":                     "integer",
	"int":                         "integer",
	"bigint":                      "long",
	"double precision":            "double",
	"double":                      "double",
	"numeric":                     "decimal(12,2)",
	"decimal":                     "decimal(12,2)",
	"character varying":           "string",
	"varchar":                     "string",
	"enum":                        "string",
	"USER-DEFINED":                "string", // an enum of PostgreSQL
	"date":                        "date",
	"timestamp without time zone": "timestamp_ntz",
	"datetime":                    "timestamp_ntz",
}

// TestAMirrorFollowsRandomMigrations applies random migrations and writes to real databases, and sometimes stops or kills the mirror.
// Silver must get the database's columns, types and rows by itself, and the mirror must be healthy in the end.
// SLUICE_MIGRATION_SEEDS=FIRST-LAST chooses other histories; `make bench-migrations` runs many.
func TestAMirrorFollowsRandomMigrations(t *testing.T) {
	t.Parallel()
	first, last := 1, 2
	if seeds := os.Getenv("SLUICE_MIGRATION_SEEDS"); seeds != "" {
		if _, err := fmt.Sscanf(seeds, "%d-%d", &first, &last); err != nil {
			t.Fatalf("SLUICE_MIGRATION_SEEDS must be FIRST-LAST: %v", err)
		}
	}

	for name, start := range map[string]func(*testing.T) server{
		"postgres": startSourcePostgres,
		"mysql":    func(t *testing.T) server { return sourceMySQL(t, proc.StartMySQL(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t).(*sqlServer)
			for seed := first; seed <= last; seed++ {
				t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
					t.Parallel()
					playMigrations(t, s, fmt.Sprint("app", seed), migrationPlans(s.scheme == "postgres", planLength).Example(seed))
				})
			}
		})
	}
}

func playMigrations(t *testing.T, s *sqlServer, db string, steps []migrationStep) {
	s.exec(t, "", "CREATE DATABASE "+db)
	url := fmt.Sprintf("%s://app:%s@%s/%s", s.scheme, sourcePassword, s.address, db)
	n := newMirror(t, url)
	defer func() { // the server has few replication slots
		if n.Process != nil {
			n.Kill()
			sluice(t, "mirror", url, "--data", n.dir, "--drop")
		}
	}()

	for _, step := range steps {
		t.Log(step)
		switch step {
		case stepStart:
			n.start(t)
			n.ready(t)
		case stepKill:
			n.Kill()
		case stepStop:
			if err := n.Stop(waitTimeout); err != nil {
				t.Fatal(err)
			}
		case stepSettle:
			for name, table := range s.contents(t, db) {
				n.awaitContent(t, "silver/"+db+"."+s.schema(db)+"."+name, table)
			}
		default:
			s.exec(t, db, string(step))
			time.Sleep(stepPause)
		}
	}

	n.verifiedAll(t, db)
	// Tables that were dropped or renamed need nobody's attention.
	proc.Eventually(t, waitTimeout, "the mirror is healthy", func() (bool, string) {
		_, source := n.call(t, "GET", "/sluice/v1/connectors/"+db+"/health", nil)
		_, sink := n.call(t, "GET", "/sluice/v1/connectors/"+db+"-lake/health", nil)
		return strings.Contains(source, `"health":"ok"`) && strings.Contains(sink, `"health":"ok"`), source + sink
	})
}

// verifiedAll runs `sluice source verify` until it finds all tables equal. A copy that was still due may be running.
func (n *node) verifiedAll(t *testing.T, name string) {
	t.Helper()
	proc.Eventually(t, waitTimeout, "verify finds all tables equal", func() (bool, string) {
		out, code := sluice(t, "source", "verify", name, "--url", n.rest)
		return code == 0, out
	})
}

// tableContent is what silver must have.
type tableContent struct {
	types map[string]string // by column
	rows  []string          // sorted lines with the values in the order of the columns' names
}

// contents reads all tables of a database, except for partitions.
func (s *sqlServer) contents(t *testing.T, db string) map[string]tableContent {
	tables := map[string]tableContent{}
	catalog := s.exec(t, db, "SELECT concat(table_name, '|', column_name, '|', data_type) FROM information_schema.columns "+
		"WHERE table_schema = '"+s.schema(db)+"' AND table_name LIKE 't%'")

	for line := range strings.Lines(catalog) {
		parts := strings.Split(strings.TrimSpace(line), "|")
		if tables[parts[0]].types == nil {
			tables[parts[0]] = tableContent{types: map[string]string{}}
		}
		tables[parts[0]].types[parts[1]] = silverTypes[parts[2]]
	}

	for name, table := range tables {
		columns := slices.Sorted(maps.Keys(table.types))
		var texts []string
		for _, c := range columns {
			texts = append(texts, fmt.Sprintf("CASE WHEN %s IS NULL THEN 'null' ELSE concat(%[1]s) END", c))
		}

		for line := range strings.Lines(s.exec(t, db, "SELECT concat_ws('|', "+strings.Join(texts, ", ")+") FROM "+name)) {
			table.rows = append(table.rows, table.line(strings.Split(strings.TrimSpace(line), "|")))
		}
		slices.Sort(table.rows)
		tables[name] = table
	}

	return tables
}

// line joins the values of a row, and removes the differences in how the databases and Sluice print them.
func (c tableContent) line(values []string) string {
	for i, name := range slices.Sorted(maps.Keys(c.types)) {
		number, err := strconv.ParseFloat(values[i], 64)
		switch {
		case c.types[name] == "timestamp_ntz":
			values[i] = strings.Replace(strings.TrimSuffix(values[i], ".000000"), "T", " ", 1)
		case c.types[name] != "string" && err == nil:
			values[i] = strconv.FormatFloat(number, 'f', -1, 64)
		}
	}

	return strings.Join(values, "|")
}

// awaitContent waits until a silver table has exactly these columns, types and rows.
func (n *node) awaitContent(t *testing.T, path string, want tableContent) {
	t.Helper()
	lake, err := stores.Open(t.Context(), n.lake)
	if err != nil {
		t.Fatal(err)
	}
	defer lake.Close()

	version, difference := int64(-1), ""
	proc.Eventually(t, waitTimeout, path+" equals the database", func() (bool, string) {
		table, err := delta.Open(t.Context(), lake, path)
		if err != nil {
			return false, err.Error()
		}

		snapshot, err := table.Snapshot(t.Context())
		if err != nil {
			return false, err.Error()
		}
		if snapshot.Version != version {
			version = snapshot.Version
			difference = n.differenceTo(t, path, snapshot, want)
		}
		return difference == "", difference
	})
}

// differenceTo returns "" if a silver table has the content.
func (n *node) differenceTo(t *testing.T, path string, snapshot *delta.Snapshot, want tableContent) string {
	types := map[string]string{}
	for _, f := range snapshot.Schema().Fields {
		if !strings.HasPrefix(f.Name, "_") {
			types[f.Name] = f.Type.String()
		}
	}

	if !maps.Equal(types, want.types) {
		return fmt.Sprintf("silver has the columns %v, and the database %v", types, want.types)
	}

	var rows []string
	for _, line := range n.cat(t, path) {
		row := members(t, line)
		var values []string
		for _, name := range slices.Sorted(maps.Keys(types)) {
			values = append(values, cmp.Or(strings.Trim(string(row[name]), `"`), "null"))
		}
		rows = append(rows, want.line(values))
	}

	slices.Sort(rows)
	if !slices.Equal(rows, want.rows) {
		return fmt.Sprintf("in the columns %v, silver has\n%q\nand the database\n%q", types, rows, want.rows)
	}
	return ""
}
