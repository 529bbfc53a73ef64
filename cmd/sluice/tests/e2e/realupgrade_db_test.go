//go:build real

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/streams"
)

// appDatabase is the database of an application. The test reads it with the database's own client.
type appDatabase struct {
	kind, schema, port string
	exec               func(statements string) string
	// debezium has the properties that Debezium needs for it.
	debezium map[string]string
	// listColumns prints TABLE|COLUMN|TYPE|PRI, without the last word for columns outside of the key.
	listColumns string
	// member is the format of a column in selectRows, which prints TABLE|JSON for each row.
	member, selectRows string
}

const readerPassword = "only-reads"

func startAppPostgres(t *testing.T) *appDatabase {
	server := startPostgres(t, "off")
	server.exec(t, "CREATE ROLE sluice_reader LOGIN PASSWORD '"+readerPassword+"' IN ROLE pg_read_all_data")

	return &appDatabase{
		kind:   "postgresql",
		schema: "public",
		port:   server.port,
		exec:   func(statements string) string { return server.exec(t, statements) },
		debezium: propertiesIn(`connector.class=io.debezium.connector.postgresql.PostgresConnector database.user=postgres
			database.dbname=postgres database.sslmode=disable schema.include.list=public plugin.name=pgoutput
			publication.autocreate.mode=filtered publish.via.partition.root=true include.unknown.datatypes=true`),
		listColumns: `SELECT relname, attname, format_type(atttypid, atttypmod), CASE WHEN attnum = ANY (indkey) THEN 'PRI' END
			FROM pg_class c JOIN pg_attribute ON attrelid = c.oid LEFT JOIN pg_index ON indrelid = c.oid AND indisprimary
			WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND attnum > 0 AND NOT attisdropped`,
		member:     `'%s', "%[1]s"::text`,
		selectRows: `SELECT '%s|' || json_build_object(%s)::text FROM "%[1]s"`,
	}
}

func startAppMariaDB(t *testing.T) *appDatabase {
	server := proc.StartMariaDB(t, "--default-time-zone=+00:00")
	server.Exec(t, "CREATE DATABASE shop; CREATE USER sluice_reader@'127.0.0.1' IDENTIFIED BY '"+readerPassword+"';"+
		"GRANT SELECT ON shop.* TO sluice_reader@'127.0.0.1'")

	return &appDatabase{
		kind:   "mariadb",
		schema: "shop",
		port:   strconv.Itoa(server.Port),
		exec:   func(statements string) string { return server.Exec(t, "USE shop; "+statements) },
		debezium: propertiesIn(`connector.class=io.debezium.connector.mariadb.MariaDbConnector database.user=root database.server.id=1
			database.include.list=shop schema.history.internal.kafka.topic=history bigint.unsigned.handling.mode=precise`),
		listColumns: `SELECT concat_ws('|', table_name, column_name, column_type, column_key) FROM information_schema.columns
			WHERE table_schema = 'shop'`,
		member:     "'%s', cast(`%[1]s` AS char)",
		selectRows: "SELECT concat('%s|', json_object(%s)) FROM `%[1]s`",
	}
}

func propertiesIn(words string) map[string]string {
	properties := map[string]string{}
	for word := range strings.FieldsSeq(words) {
		name, value, _ := strings.Cut(word, "=")
		properties[name] = value
	}
	return properties
}

// tables returns all tables with their rows, by name.
func (db *appDatabase) tables(t *testing.T) map[string]*streams.Table {
	tables, members := map[string]*streams.Table{}, map[string][]string{}
	for line := range strings.SplitSeq(db.exec(db.listColumns), "\n") {
		fields := strings.Split(line, "|")
		name, column := fields[0], fields[1]
		if tables[name] == nil {
			tables[name] = &streams.Table{Name: name, Database: db.kind}
		}

		tables[name].Columns = append(tables[name].Columns, streams.Column{Name: column, Type: fields[2]})
		members[name] = append(members[name], fmt.Sprintf(db.member, column))
		if fields[3] == "PRI" {
			tables[name].PrimaryKey = append(tables[name].PrimaryKey, column)
		}
	}

	var queries []string
	for name := range tables {
		queries = append(queries, fmt.Sprintf(db.selectRows, name, strings.Join(members[name], ", ")))
	}

	for line := range strings.Lines(db.exec(strings.Join(queries, " UNION ALL "))) {
		name, text, _ := strings.Cut(line, "|")
		var row map[string]*string
		expect.NoError(t, json.Unmarshal([]byte(text), &row))
		tables[name].Rows = append(tables[name].Rows, row)
	}

	return tables
}

// differenceFrom returns the first difference between a table and the rows of its silver table, or "". Unlike Compare, it accepts no
// rescued value, no additional column, and no missing one unless that is NULL in every row.
func differenceFrom(t *testing.T, want *streams.Table, lines []string) string {
	want.Columns = slices.DeleteFunc(want.Columns, func(c streams.Column) bool {
		hasValue := slices.ContainsFunc(want.Rows, func(row map[string]*string) bool { return row[c.Name] != nil })
		return !hasValue && len(lines) > 0 && members(t, lines[0])[c.Name] == nil
	})

	var columns []string
	for _, c := range want.Columns {
		columns = append(columns, c.Name)
	}
	slices.Sort(columns)

	for _, line := range lines {
		row := members(t, line)
		if strings.HasPrefix(string(row["_rescued_data"]), `"`) {
			return "values are rescued: " + string(row["_rescued_data"])
		}

		stored := slices.DeleteFunc(slices.Sorted(maps.Keys(row)), func(name string) bool { return name[0] == '_' })
		if !slices.Equal(stored, columns) {
			return fmt.Sprintf("the columns are %v instead of %v", stored, columns)
		}
	}

	if differences := want.Compare(lines); len(differences) > 0 {
		return differences[0]
	}
	return ""
}
