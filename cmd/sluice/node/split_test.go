package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// sharedTopicEvents has, for each producer that writes all tables to one topic, the event that inserts a row into a table of "app".
var sharedTopicEvents = map[string]string{
	"maxwell": `{"database":"app","table":%q,"type":"insert","ts":1798761601,"primary_key_columns":["id"],"data":%s}`,
	"canal":   `{"database":"app","table":%q,"type":"INSERT","isDdl":false,"es":1798761601000,"ts":1,"pkNames":["id"],"data":[%s]}`,
	"dms":     `{"metadata":{"record-type":"data","operation":"insert","schema-name":"app","table-name":%q},"data":%s}`,
	"goldengate": `{"table":"app.%s","op_type":"I","op_ts":"2027-01-01 00:00:00.000000","pos":"00000000010000000001",` +
		`"primary_keys":["id"],"after":%s}`,
}

func sharedTopicEvent(producer, table string, id int) string {
	return fmt.Sprintf(sharedTopicEvents[producer], table, fmt.Sprintf(`{"id":%d,"made_in":%q}`, id, table))
}

func (n *testNode) hasTable(path string) bool {
	_, err := os.Stat(filepath.Join(n.lake, path, "_delta_log"))
	return err == nil
}

func TestEachSourceTableOfATopicGetsItsOwnTable(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)

	for producer := range sharedTopicEvents {
		b.Topic(producer, 2)
		n.createSink(producer, producer, "silver.keys", "id")
		b.Put(broker.Rec(producer, 0, "", sharedTopicEvent(producer, producer+"_users", 1)))
		b.Put(broker.Rec(producer, 1, "", sharedTopicEvent(producer, producer+"_orders", 1)))
	}

	for producer := range sharedTopicEvents {
		for _, table := range []string{producer + "_users", producer + "_orders"} {
			n.answers(fmt.Sprintf(`SELECT made_in FROM silver."app/%s"`, table), fmt.Sprintf(`[{"made_in":%q}]`, table))
		}
		expect.Equal(t, n.hasTable("silver/"+producer), false, producer)

		sent := n.call("GET", "/connectors/"+producer+"/config", "", http.StatusOK)
		expect.Equal(t, strings.Contains(sent, "silver.path"), false, sent)
	}

	// The split outlasts new properties, and the connector itself.
	n.call("PATCH", "/connectors/maxwell/config", object("commit.interval.ms", "40"), http.StatusOK)
	b.Put(broker.Rec("maxwell", 0, "", sharedTopicEvent("maxwell", "maxwell_users", 2)))
	n.answers(`SELECT count(*) AS n FROM silver."app/maxwell_users"`, `[{"n":2}]`)

	n.call("DELETE", "/connectors/maxwell", "", http.StatusNoContent)
	n.createSink("maxwell", "maxwell", "silver.keys", "id")
	b.Put(broker.Rec("maxwell", 0, "", sharedTopicEvent("maxwell", "maxwell_users", 3)))
	n.answers(`SELECT count(*) AS n FROM silver."app/maxwell_users"`, `[{"n":3}]`)
	expect.Equal(t, n.hasTable("silver/maxwell"), false)
}

// A sink that runs before its producer merges the first record alone.
func TestATopicIsSplitWhateverItBeginsWith(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)

	firstRecords := map[string]string{
		"maxwell": `{"database":"app","table":"users","type":"bootstrap-start","ts":1798761601,"data":{}}`,
		"canal":   `{"database":"app","table":"canal_users","type":"TRUNCATE","isDdl":true,"es":1798761600000,"ts":1,"data":null}`,
		"dms":     `{"metadata":{"record-type":"control","operation":"create-table","schema-name":"app","table-name":"users"}}`,
	}

	for producer, first := range firstRecords {
		b.Topic(producer, 1)
		n.createSink(producer, producer, "silver.keys", "id")
		b.Put(broker.Rec(producer, 0, "", first))
		n.until("/connectors/"+producer+"/offsets", `"kafka_offset":1`)
	}

	// A dead letter creates a table without columns, here in the directory of the tables that follow.
	b.Topic("app", 1)
	n.createSink("goldengate", "app", "silver.keys", "id", "errors.tolerance", "all")
	b.Put(broker.Rec("app", 0, "", "{"))
	n.answers("SELECT count(*) AS n FROM silver.app", `[{"n":0}]`)

	for producer, topic := range map[string]string{"maxwell": "maxwell", "canal": "canal", "dms": "dms", "goldengate": "app"} {
		for _, table := range []string{producer + "_users", producer + "_orders"} {
			b.Put(broker.Rec(topic, 0, "", sharedTopicEvent(producer, table, 1)))
			n.answers(fmt.Sprintf(`SELECT made_in FROM silver."app/%s"`, table), fmt.Sprintf(`[{"made_in":%q}]`, table))
		}
		expect.Equal(t, n.hasTable("silver/"+producer), false, producer)
	}
}

func TestTopicsThatKeepTheirOwnTable(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)

	sinks := map[string][]string{
		"app_ORDERS": nil,
		"existing":   {"silver.path", "silver/${topic}"},
		"sharded":    {"silver.shards", "silver/sharded"},
	}

	for topic, properties := range sinks {
		b.Topic(topic, 1)
		b.Put(broker.Rec(topic, 0, "", sharedTopicEvent("maxwell", "orders", 1)))
		n.createSink(topic, topic, properties...)
	}

	for topic := range sinks {
		n.answers(fmt.Sprintf(`SELECT id FROM silver.%q`, topic), `[{"id":1}]`)
	}

	n.call("PATCH", "/connectors/existing/config", `{"silver.path":null}`, http.StatusOK)
	b.Put(broker.Rec("existing", 0, "", sharedTopicEvent("maxwell", "orders", 2)))
	n.answers(`SELECT count(*) AS n FROM silver.existing`, `[{"n":2}]`)
	expect.Equal(t, n.hasTable("silver/app/orders"), false)
}
