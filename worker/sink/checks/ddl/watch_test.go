package ddl_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/partitiontask"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/sink/tabletask"
)

// debezium sends the rows of the table shop.t to the topic t, and statements to u. Their forms are those of Debezium 3.5 for MariaDB.
type debezium struct {
	*sinktest.Cluster
	node        *sinktest.Node
	schemaTask  *sinktest.Run
	position    int
	snapshot    string
	clockOffset time.Duration
}

const original = "*id n price:decimal2"

// simulate runs a test after the first snapshot of a table with two rows.
func simulate(t *testing.T, settings string, test func(*debezium)) {
	sinktest.Simulate(t, "silver.path=s/${topic} "+settings, func(c *sinktest.Cluster) {
		c.StartBroker()
		d := &debezium{Cluster: c, node: c.NewNode("n1"), position: 100, snapshot: "true"}
		d.announce("DROP TABLE IF EXISTS `shop`.`t`", "t", "")
		d.announce("CREATE TABLE `t`", "t", original)
		d.row("r", 1, `"n":1,"price":1.25`)
		d.row("r", 2, `"n":2,"price":2.25`)
		d.snapshot = "false"

		d.schemaTask = d.node.Start(sinktest.PartitionTask("u", 0), partitiontask.Run)
		d.node.Start(sinktest.PartitionTask("t", 0, 1, 2), partitiontask.Run)
		d.startMerging()
		d.want("")
		test(d)
	})
}

func (d *debezium) startMerging() {
	d.node.Start(d.TableTask(), func(run *sinktask.TaskRun, cfg *config.Sink) error {
		return tabletask.Run(run, cfg, lifecycle.Supervised)
	})
}

func (d *debezium) source(table string) string {
	return fmt.Sprintf(`{"version":"3.5.0.Final","connector":"mariadb","name":"u","ts_ms":%d,"snapshot":%q,"db":"shop","table":%q,`+
		`"server_id":1,"gtid":"0-1-%d","file":"binlog.000001","pos":%[4]d,"row":0}`,
		time.Now().Add(d.clockOffset).UnixMilli(), d.snapshot, table, d.position)
}

func (d *debezium) row(op string, id int32, values string) {
	before, after := "null", fmt.Sprintf(`{"id":%d,%s}`, id, values)
	if op == "d" {
		before, after = after, before
	}
	if op != "r" {
		d.position++
	}

	value := fmt.Sprintf(`{"before":%s,"after":%s,"source":%s,"op":%q}`, before, after, d.source("t"), op)
	d.Broker.Put(broker.Rec("t", id, fmt.Sprintf(`{"id":%d}`, id), value))
}

// definition converts words of the form NAME:TYPE=DEFAULT. A * precedes the columns of the key, and a ! others that cannot be NULL.
func definition(words string) []byte {
	types := map[string]struct{ jdbc, scale int }{"": {4, 0}, "bigint": {-5, 0}, "decimal1": {3, 1}, "decimal2": {3, 2}, "text": {12, 0}}
	var columns []map[string]any
	var key []string
	for word := range strings.FieldsSeq(words) {
		rest, value, hasDefault := strings.Cut(strings.TrimLeft(word, "*!"), "=")
		name, typ, _ := strings.Cut(rest, ":")
		column := map[string]any{"name": name, "jdbcType": types[typ].jdbc, "scale": types[typ].scale, "optional": word[0] == name[0]}
		if hasDefault {
			column["defaultValueExpression"] = value
		}

		columns = append(columns, column)
		if word[0] == '*' {
			key = append(key, name)
		}
	}

	return expect.Must(json.Marshal(map[string]any{"columns": columns, "primaryKeyColumnNames": key}))
}

// announce sends a statement at the current position.
func (d *debezium) announce(ddl, table, columns string) {
	verb := strings.ReplaceAll(strings.ToUpper(strings.Fields(ddl)[0]), "RENAME", "ALTER")
	change := ""
	if table != "" {
		change = fmt.Sprintf(`{"type":%q,"id":"\"shop\".\"%s\"","table":%s}`, verb, table, definition(columns))
	}

	value := fmt.Sprintf(`{"source":%s,"databaseName":"shop","ddl":%q,"tableChanges":[%s]}`, d.source(table), ddl, change)
	d.Broker.Put(broker.Rec("u", 0, `{"databaseName":"shop"}`, value))
}

func (d *debezium) execute(ddl, table, columns string) {
	d.position++
	d.announce(ddl, table, columns)
}

func (d *debezium) alter(columns string) { d.execute("ALTER TABLE t", "t", columns) }

// want waits for the watch, checks its notices, and returns their texts. Information is in parentheses.
func (d *debezium) want(want string) (texts string) {
	d.T.Helper()
	sinktest.Pass(30 * time.Second)

	var words []string
	for _, n := range d.Notices.All() {
		if !strings.HasPrefix(n.Subject, "announced") {
			continue
		}

		word := n.Kind + ":" + n.Table
		if !n.NeedsAttention() {
			word = "(" + word + ")"
		}
		words = append(words, word)
		texts += n.Text + n.Repair
	}

	expect.Equal(d.T, strings.Join(words, " "), want, texts)
	return texts
}

const (
	outdated = "schema-changed:s/t"
	harmless = "(schema-changed:s/t)"
	gone     = "(source-table-gone:t)"
	follows  = "schema.follow=true debezium.connector.class=io.debezium.connector.mariadb.MariaDbConnector debezium.topic.prefix=u " +
		"debezium.signal.kafka.topic=signals debezium.notification.sink.topic.name=notifications debezium.snapshot.locking.mode=none "
	compares = follows + "debezium.database.hostname=127.0.0.1 debezium.database.user=reader "
)

func TestAMigrationOfAQuietTableIsReported(t *testing.T) {
	for name, c := range map[string]struct{ settings, migration, want, text string }{
		"an index":             {"", original, "", ""},
		"a wider type":         {"", "*id n:bigint price:decimal2", "", ""},
		"a nullable column":    {"", original + " x", harmless, "x was added"},
		"a dropped column":     {"", "*id n", harmless, "price is gone"},
		"a temporary column":   {"", original + " !x;" + original, "", ""},
		"a required column":    {"", original + " !x", outdated, `"data-collections": ["shop.t"]`},
		"a temporary default":  {"", original + " x=1;" + original + " x", outdated, "x was added with a value"},
		"NULL is forbidden":    {"", original + " x;" + original + " !x", outdated, "x can no longer be NULL"},
		"a renamed column":     {"", "*id m price:decimal2", outdated, "n is gone; the column m has appeared"},
		"a column comes back":  {"", "*id price:decimal2;" + original, outdated, "n was redefined"},
		"fewer digits":         {"", "*id n price:decimal1", outdated, "price was redefined"},
		"another key":          {"", "*id *n price:decimal2", outdated, "primary key"},
		"the key comes back":   {"", "!id n price:decimal2;" + original, "", ""},
		"a chosen key":         {"silver.keys=id", "*id *n price:decimal2", "", ""},
		"an excluded column":   {"silver.columns.exclude=x", original + " !x", "", ""},
		"a path with variable": {sinktest.ManyTables, original + " !x", outdated, "shop.t"},
		"a table that follows": {follows, "*id n:text price:decimal2", outdated, "sluice source snapshot c shop.t"},
		"NULL without a proof": {follows, original + " x", outdated, "x was added"},
		"NULL is compared":     {compares, original + " x", harmless, "x was added"},
		"NULL is not compared": {compares + "debezium.converters=c", original + " x", outdated, "x was added"},
		"more than NULL":       {compares, original + " x y=1", outdated, "y was added with a value"},
		"a history":            {follows + "silver.scd.type=2", "*id n", harmless, "price is gone"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.settings, func(d *debezium) {
				for columns := range strings.SplitSeq(c.migration, ";") {
					d.alter(columns)
				}
				expect.Contains(d.T, d.want(c.want), c.text)
			})
		})
	}
}

func TestTheNoticeAboutAStatementStandsWhileAnOlderRowExists(t *testing.T) {
	for _, setting := range []string{"", "silver.scd.type=2", "silver.delete.mode=soft"} {
		simulate(t, setting, func(d *debezium) {
			d.alter(original + " x=1")
			d.row("u", 1, `"n":1,"price":1.25,"x":null`)
			d.want(outdated)

			d.schemaTask.Stop()
			d.node.Start(sinktest.PartitionTask("u", 0), partitiontask.Run)
			d.want(outdated)

			d.row("d", 2, `"n":2,"price":2.25,"x":1`)
			d.want("")
		})
	}
}

func TestASnapshotAtThePositionOfTheStatementClearsItsNotice(t *testing.T) {
	simulate(t, "", func(d *debezium) {
		const rounded = "*id n price:decimal1"
		d.alter(rounded)
		d.want(outdated)

		d.announce("DROP TABLE IF EXISTS `shop`.`t`", "t", "")
		d.announce("CREATE TABLE `t`", "t", rounded)
		expect.Contains(d.T, d.want(outdated), "price was redefined")

		d.snapshot = "true"
		d.clockOffset = -5 * time.Hour // The rows have the database's local time.
		d.row("r", 1, `"n":1,"price":1.3`)
		d.row("r", 2, `"n":2,"price":2.3`)
		d.want("")
	})
}

func TestRepeatedStatementsDoNotCount(t *testing.T) {
	simulate(t, "", func(d *debezium) {
		d.alter(original)
		d.position--
		d.announce("DROP TABLE IF EXISTS `shop`.`t`", "t", "")
		d.want("")

		d.announce("CREATE TABLE `t`", "t", "*id n price:text")
		d.position++
		d.alter(original)
		d.snapshot = "true"
		d.execute("DROP DATABASE IF EXISTS `shop`", "", "")
		d.want("")
	})
}

func TestADropDoesNotCountWhileItsCreationMayFollow(t *testing.T) {
	simulate(t, "", func(d *debezium) {
		d.execute("DROP TABLE IF EXISTS `shop`.`t`", "t", "")
		sinktest.Pass(2 * time.Second)
		d.announce("CREATE TABLE `t`", "t", original)
		for range 30 {
			sinktest.Pass(time.Second)
			expect.Equal(d.T, d.Notice("source-table-gone", "t").Text, "")
		}
	})
}

func TestAnOlderRowThatArrivesAfterTheStatementIsReported(t *testing.T) {
	simulate(t, "", func(d *debezium) {
		d.position += 10
		d.alter(original + " !x")
		d.row("u", 1, `"x":1`)
		d.row("u", 2, `"x":1`)
		d.want("")

		d.position -= 10
		d.clockOffset = -40 * time.Second
		d.row("c", 0, `"n":0`)
		d.want(outdated)
	})
}

func TestAStatementInALogThatHasStartedAgainCounts(t *testing.T) {
	simulate(t, "", func(d *debezium) {
		d.position = 1
		d.clockOffset = 48 * time.Hour
		d.alter(original + " !x")
		d.want(outdated)
	})
}

func TestADroppedOrRenamedTableIsAbandonedUntilItReturns(t *testing.T) {
	for ddl, table := range map[string]string{
		"DROP TABLE IF EXISTS `shop`.`t`":        "t",
		"drop database shop":                     "",
		"rename table a to b, `shop`.`t` to `v`": "v",
		"alter table t add x int, rename to v":   "v",
		"ALTER with both names in the id":        `t\",\"shop\".\"v`,
	} {
		simulate(t, "", func(d *debezium) {
			d.execute("DROP TABLE other", "other", "")
			d.execute(ddl, table, original)
			expect.Equal(d.T, strings.Contains(d.want(gone), "renamed to shop.v"), strings.HasSuffix(table, "v"), ddl)

			d.execute("CREATE TABLE t", "t", original)
			expect.Contains(d.T, d.want(outdated), "another table has taken its place")
		})
	}
}

func TestOnlyAnOnlineSchemaChangeKeepsTheRowsThroughASwap(t *testing.T) {
	for other, want := range map[string]string{"_t_gho": "", "reloaded": outdated} {
		simulate(t, "", func(d *debezium) {
			swap := "rename /* a tool */ table t to old, " + other + " to t"
			d.execute(swap, "old", original)
			d.announce(swap, "t", original)
			d.want(want)
		})
	}
}
