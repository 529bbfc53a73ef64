//go:build real

package e2e

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// correctedTable is a table in PostgreSQL whose silver table needs one kind of correction.
type correctedTable struct {
	name          string
	create, alter string
	// before and after have the id of each row, and the JSON of a column.
	column, before, after string
}

// Debezium sends the tables of the schema plain without schemas at first.
var correctedTables = []correctedTable{
	{
		name:   "retyped",
		create: "create table retyped (id int primary key, zip int); insert into retyped values (1, 10115)",
		alter:  "alter table retyped alter zip type text; insert into retyped values (2, 'SW1A')",
		column: "zip",
		before: `1:10115`,
		after:  `1:"10115" 2:"SW1A"`,
	},
	{
		name:   "codes",
		create: "create table plain.codes (id int primary key, code int); insert into plain.codes values (1, 40012)",
		alter:  "alter table plain.codes alter code type text; insert into plain.codes select i, '1Z' || i from generate_series(2, 4) i",
		column: "code",
		before: `1:40012`,
		after:  `1:"40012" 2:"1Z2" 3:"1Z3" 4:"1Z4"`,
	},
	{
		name:   "filtered",
		create: "create table filtered (id int primary key, n int); insert into filtered values (1, 5), (2, 20)",
		column: "n",
		before: `1:5 2:20`,
		after:  `2:20`,
	},
	{
		name:   "computed",
		create: "create table computed (id int primary key, n int); insert into computed values (1, 5)",
		column: "gross",
		before: `1:`,
		after:  `1:10`,
	},
	{
		name:   "rekeyed",
		create: "create table rekeyed (id int primary key, org text); insert into rekeyed values (1, 'a')",
		alter:  "alter table rekeyed drop constraint rekeyed_pkey, add primary key (org, id); insert into rekeyed values (1, 'b')",
		column: "org",
		before: `1:"a"`,
		after:  `1:"a" 1:"b"`,
	},
	{
		name: "twin",
		create: "create table twin (id int primary key, site text); insert into twin values (1, 'eu');" +
			"create schema us; create table us.twin (like twin including all)",
		alter:  "insert into us.twin values (1, 'us')",
		column: "site",
		before: `1:"eu"`,
		after:  `1:"eu" 1:"us" 2:"eu"`,
	},
	{
		name:   "prices",
		create: "create table plain.prices (id int primary key, price numeric(9,2)); insert into plain.prices values (1, 3)",
		column: "price",
		before: `1:"ASw="`,
		after:  `1:"3.00" 2:"3.01"`,
	},
}

// sparkStream is a stream with its own checkpoint, and what it reports when it continues after the correction of its table.
type sparkStream struct{ table, option, want string }

const skipsChanges, readsFeed = "skipChangeCommits", "readChangeFeed"

// sparkStreams are the cases of docs/rebuilds.md and docs/types.md.
var sparkStreams = []sparkStream{
	{"filtered", "", "DELTA_SOURCE_TABLE_IGNORE_CHANGES"},
	{"filtered", skipsChanges, "read 0 rows"},
	{"filtered", readsFeed, "read 3 rows"},
	{"computed", readsFeed, "read 2 rows"},
	{"rekeyed", readsFeed, "read 3 rows"},
	{"twin", readsFeed, "read 8 rows"},
	{"prices", readsFeed, "DELTA_SCHEMA_CHANGED"},
	{"retyped", skipsChanges, "DELTA_SCHEMA_CHANGED"},
	{"retyped", readsFeed, "DELTA_SCHEMA_CHANGED"},
}

const continueStream = `
table, option, checkpoint = %q, %q, %q
rows = spark.readStream.format("delta").options(**({option: "true"} if option else {})).load(table)
query = rows.writeStream.format("noop").option("checkpointLocation", checkpoint).trigger(availableNow=True).start()
query.awaitTermination()
print("read", sum(progress["numInputRows"] for progress in query.recentProgress), "rows")
`

// run continues the stream to the end of its table, and returns what it reports.
func (s sparkStream) run(spark *engines.Engine, n *node, checkpoints string) string {
	script := fmt.Sprintf(continueStream, n.at("silver/"+s.table), s.option, filepath.Join(checkpoints, s.table+s.option))
	lines, err := spark.Ask(engines.Request{Do: "script", SQL: script})
	if err != nil {
		return err.Error()
	}
	return strings.Join(lines, "")
}

// TestOtherEnginesReadCorrectedTables lets Spark and DuckDB read a table behind Debezium before and after each kind of correction.
func TestOtherEnginesReadCorrectedTables(t *testing.T) {
	home := os.Getenv("SLUICE_DEBEZIUM")
	if home == "" || os.Getenv("SLUICE_POSTGRES") == "" {
		t.Skip("SKIPPED: SLUICE_DEBEZIUM and SLUICE_POSTGRES do not name Kafka Connect's plugins and PostgreSQL's programs")
	}

	kafka := proc.StartKafka(t, t.TempDir())
	connect := &node{rest: startConnect(t, home, kafka.Addr)}
	n := newNode(t, kafka.Addr)
	n.start(t)
	n.ready(t)

	db := startPostgres(t, "off")
	db.exec(t, "create schema plain")
	var tables []lakeTable
	for _, table := range correctedTables {
		db.exec(t, table.create)
		tables = append(tables, lakeTable{node: n, path: "silver/" + table.name})
	}

	connect.put(t, "typed", debeziumOf(db, "typed", "public,us", "true"))
	connect.put(t, "plain", debeziumOf(db, "plain", "plain", "false"))
	sink := map[string]string{
		"connector.class":         "LakehouseSink",
		"topics.regex":            `(typed|plain)\..+`,
		"silver.path":             "silver/${table}",
		"silver.change.data.feed": "true",
		"commit.interval.ms":      "200",
	}

	n.put(t, "s", sink)
	for _, table := range correctedTables {
		table.await(t, n, table.before)
	}

	others := startReaders(t, "spark", "duckdb")
	others.agree(t, tables...)
	spark, checkpoints := engines.Keep(t, "spark"), t.TempDir()
	for _, stream := range sparkStreams {
		expect.Equal(t, strings.HasPrefix(stream.run(spark, n, checkpoints), "read"), true, stream)
	}

	for _, table := range correctedTables {
		if table.alter != "" {
			db.exec(t, table.alter)
		}
	}

	maps.Copy(sink, map[string]string{
		"topic.override.typed.public.filtered.silver.filter":           "after.n > 10",
		"topic.override.typed.public.computed.silver.columns.computed": "{'gross': after.n * 2}",
	})
	n.put(t, "s", sink)

	// The first of the twins writes again after the second has taken its key.
	correctedTable{name: "twin", column: "site"}.await(t, n, `1:"us"`)
	db.exec(t, "insert into twin values (2, 'eu')")

	// The codes must arrive without a schema, and the next price with one.
	correctedTable{name: "codes", column: "id"}.await(t, n, "1:1 2:2 3:3 4:4")
	status, answer := connect.call(t, http.MethodDelete, "/connectors/plain", nil)
	expect.Equal(t, status, http.StatusNoContent, answer)
	proc.Eventually(t, time.Minute, "Debezium has stopped", func() (bool, string) {
		return db.exec(t, "select active from pg_replication_slots where slot_name = 'plain'") == "f", ""
	})

	connect.put(t, "plain", debeziumOf(db, "plain", "plain", "true"))
	db.exec(t, "insert into plain.prices values (2, 3.01)")

	for _, table := range correctedTables {
		table.await(t, n, table.after)
	}
	others.agree(t, tables...)

	for _, stream := range sparkStreams {
		expect.Contains(t, stream.run(spark, n, checkpoints), stream.want)
	}

	// With a new checkpoint, a stream begins with the current rows.
	expect.Equal(t, sparkStream{table: "retyped", option: readsFeed}.run(spark, n, t.TempDir()), "read 2 rows")
	expect.Equal(t, sparkStream{table: "filtered"}.run(spark, n, t.TempDir()), "read 1 rows")
}

// debeziumOf returns the properties of a connector that captures some schemas of a database.
func debeziumOf(db *postgres, name, schemas, sendsSchemas string) map[string]string {
	properties := map[string]string{
		"connector.class":     "io.debezium.connector.postgresql.PostgresConnector",
		"database.hostname":   "127.0.0.1",
		"database.port":       db.port,
		"database.user":       "postgres",
		"database.password":   "pw",
		"database.dbname":     "postgres",
		"plugin.name":         "pgoutput",
		"slot.name":           name,
		"publication.name":    name,
		"topic.prefix":        name,
		"schema.include.list": schemas,

		"topic.creation.default.replication.factor": "1",
		"topic.creation.default.partitions":         "1",
	}

	for _, side := range []string{"key", "value"} {
		properties[side+".converter"] = "org.apache.kafka.connect.json.JsonConverter"
		properties[side+".converter.schemas.enable"] = sendsSchemas
	}
	return properties
}

// await waits until the silver table has some rows.
func (table correctedTable) await(t *testing.T, n *node, want string) {
	t.Helper()

	proc.Eventually(t, 3*time.Minute, table.name+" has "+want, func() (bool, string) {
		out, status := sluice(t, "table", "cat", n.at("silver/"+table.name), "--output", "json")
		if status != 0 {
			return false, out
		}

		var words []string
		for line := range strings.Lines(out) {
			row := members(t, line)
			words = append(words, string(row["id"])+":"+string(row[table.column]))
		}

		slices.Sort(words)
		return strings.Join(words, " ") == want, out
	})
}
