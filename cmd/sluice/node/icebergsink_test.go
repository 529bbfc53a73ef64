package node

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

// icebergExample is a connector of the Iceberg sink, with the records of its topic and the tables that result.
type icebergExample struct {
	name string
	// props are name=value pairs, separated by white space. A leading dot stands for "iceberg.".
	props string
	// records are values, which may follow a key and a vertical bar.
	records []string
	tables  map[string]icebergTable
}

// icebergTable has the columns of a table besides Sluice's own, and the result of selecting some expressions from it, sorted.
type icebergTable struct{ columns, selected, rows string }

const (
	tabularSink      = " connector.class=io.tabular.iceberg.connect.IcebergSinkConnector "
	icebergTransform = " transforms=t transforms.t.type=org.apache.iceberg.connect.transforms."
)

func debeziumEvent(table, op, before, after string) string {
	return fmt.Sprintf(`{"op":%q,"ts_ms":1700000000000,"before":%s,"after":%s,"source":{"db":"shop","schema":"public","table":%q}}`,
		op, before, after, table)
}

func typedDebeziumEvent(id int, op, before, after string) string {
	const (
		key   = `{"type":"struct","fields":[{"field":"id","type":"int32"}]}`
		row   = `"type":"struct","optional":true,"fields":[{"field":"id","type":"int32"},{"field":"item","type":"string","optional":true}]`
		value = `{"type":"struct","fields":[{"field":"before",` + row + `},{"field":"after",` + row + `},{"field":"op","type":"string"},` +
			`{"field":"ts_ms","type":"int64"},{"field":"source","type":"struct","fields":[{"field":"db","type":"string"},` +
			`{"field":"schema","type":"string"},{"field":"table","type":"string"}]}]}`
	)
	return fmt.Sprintf(`{"schema":%s,"payload":{"id":%d}}|{"schema":%s,"payload":%s}`, key, id, value,
		debeziumEvent("orders", op, before, after))
}

func dmsEvent(op, data string) string {
	return fmt.Sprintf(`{"data":%s,"metadata":{"timestamp":"2026-03-14T09:26:53Z","operation":%q,"schema-name":"s","table-name":"t"}}`,
		data, op)
}

var icebergExamples = []icebergExample{
	{"single", ".tables=default.events", []string{`k|{"id":"a","type":"list"}`, `k|{"id":"a","type":"list"}`, `k|`, `{"id":"b","n":2}`},
		map[string]icebergTable{"default.events": {"id type n", "id, type, n", `[["a","list",null],["a","list",null],["b",null,2]]`}}},
	{"static", `.tables=fan.list,fan.create,fan.all .tables.route-field=type .table.fan.list.route-regex=list
		.table.fan.create.route-regex=create .table.fan.all.route-regex=list|create .table.fan.list.partition-by=hours(ts)`,
		[]string{`{"id":"a","type":"list","ts":"2026-03-14T09:26:53Z"}`, `{"id":"x","type":"listing"}`, `{"id":"y"}`,
			`{"id":"b","type":"create","ts":"2026-03-14T10:00:00Z"}`},
		map[string]icebergTable{
			"fan.list":   {"id type ts ts_hour", "id", `[["a"]]`},
			"fan.create": {"id type ts", "id", `[["b"]]`},
			"fan.all":    {"id type ts", "id", `[["a"],["b"]]`},
		}},
	{"copies", ".tables=copy.one,copy.two", []string{`{"id":1}`, `{"id":1}`},
		map[string]icebergTable{"copy.one": {"id", "id", `[[1],[1]]`}, "copy.two": {"id", "id", `[[1],[1]]`}}},
	{"dynamic", ".tables.dynamic-enabled=true .tables.route-field=db_table",
		[]string{`{"id":1,"db_table":"dyn.A"}`, `{"id":2,"db_table":null}`, `{"id":3,"db_table":"dyn.b"}`, `{"id":4,"db_table":"dyn.a"}`},
		map[string]icebergTable{"dyn.a": {"id db_table", "id", `[[1],[4]]`}, "dyn.b": {"id db_table", "id", `[[3]]`}}},
	{"upsert", tabularSink + ".tables=up.users .tables.upsert-mode-enabled=true .tables.default-id-columns=id",
		[]string{`{"id":1,"a":"x","b":"y"}`, `{"id":2,"a":"x"}`, `{"id":1,"a":"z"}`},
		map[string]icebergTable{"up.users": {"id a b", "id, a, b", `[[1,"z",null],[2,"x",null]]`}}},
	{"operations", tabularSink + ".tables=up.ops .tables.cdc-field=op",
		[]string{`{"id":1}|{"id":1,"op":"I"}`, `{"id":2}|{"id":2,"op":"I"}`, `{"id":1}|{"id":1,"op":"update"}`, `{"id":2}|{"id":2,"op":"D"}`,
			`{"id":4}|{"id":4}`, `{"id":4}|`, `{"id":3}|{"id":3}`},
		map[string]icebergTable{"up.ops": {"id op", "id, op", `[[1,"update"],[3,null]]`}}},
	{"tombstones", `.tables.dynamic-enabled=true .tables.route-field=to .tables.default-id-columns=id .tables.cdc-field=op`,
		[]string{`1|{"id":1,"to":"ts.a"}`, `1|{"id":1,"to":"ts.b"}`, `2|{"id":2,"to":"ts.a"}`, `3|{"id":3,"to":"ts.b"}`, `4|{"id":4,"to":"ts.a"}`,
			`1|{"id":1,"to":"ts.a","op":"D"}`, `1|`, `2|`, `3|`},
		map[string]icebergTable{"ts.a": {"id to", "id", `[[4]]`}, "ts.b": {"id to", "id", `[[1]]`}}},
	{"changelog", ".tables=log.orders" + icebergTransform + "DebeziumTransform",
		[]string{typedDebeziumEvent(1, "c", "null", `{"id":1,"item":"tea"}`), typedDebeziumEvent(1, "d", `{"id":1,"item":null}`, "null")},
		map[string]icebergTable{"log.orders": {"id item _cdc", `_cdc.offset, _cdc.op, _cdc.source, _cdc.key.id, year(_cdc.ts), item`,
			`[[0,"I","public.orders",1,2023,"tea"],[1,"D","public.orders",1,2023,null]]`}}},
	{"debezium", `.tables.dynamic-enabled=true .tables.route-field=_cdc.target .table.cdc.orders.id-columns=id
		.table.cdc.users.id-columns=name` + icebergTransform + "DebeziumTransform transforms.t.cdc.target.pattern=cdc.{table}",
		[]string{`{"id":1}|` + debeziumEvent("orders", "r", "null", `{"id":1,"n":1}`), debeziumEvent("users", "c", "null", `{"name":"ann"}`),
			`{"id":1}|` + debeziumEvent("orders", "u", "null", `{"id":1,"n":2}`), debeziumEvent("users", "c", "null", `{"name":"bob"}`),
			debeziumEvent("users", "d", `{"name":"ann"}`, "null"), debeziumEvent("audit", "c", "null", `{"what":"x"}`),
			debeziumEvent("audit", "c", "null", `{"what":"x"}`), debeziumEvent("audit", "d", `{"what":"x"}`, "null")},
		map[string]icebergTable{
			"cdc.orders": {"id n _cdc", "id, n, _cdc.op, _cdc.ts, _cdc.key.id", `[[1,2,"U",1700000000000,1]]`},
			"cdc.users":  {"name _cdc", "name, _cdc.target", `[["bob","cdc.users"]]`},
			"cdc.audit":  {"what _cdc", "_cdc.op", `[["D"],["I"],["I"]]`},
		}},
	{"dms", tabularSink + `.tables=dms.t .tables.cdc-field=_cdc.op .tables.default-id-columns=id transforms=t
		transforms.t.type=io.tabular.iceberg.connect.transforms.DmsTransform silver.columns.mask=_cdc.ts silver.columns.mask.salt=s`,
		[]string{dmsEvent("load", `{"id":1}`), dmsEvent("insert", `{"id":2}`), `{"control":{},"metadata":{}}`, dmsEvent("delete", `{"id":1}`)},
		map[string]icebergTable{"dms.t": {"id _cdc", "id, _cdc.op, length(_cdc.ts), _cdc.source", `[[2,"I",64,"s.t"]]`}}},
	{"nestedkey", ".tables=nk.orders .tables.default-id-columns=_cdc.key.id .tables.default-partition-by=day(_cdc.ts)" + icebergTransform +
		"DebeziumTransform", []string{`{"id":1}|` + debeziumEvent("orders", "c", "null", `{"n":1}`),
		`{"id":2}|` + debeziumEvent("orders", "c", "null", `{"n":2}`), `{"id":1}|` + debeziumEvent("orders", "d", `{"n":0}`, "null")},
		map[string]icebergTable{"nk.orders": {"n _cdc _cdc.key.id_ _cdc.ts_ _cdc.ts_day", "n", `[[2]]`}}},
	{"renamedkey", ".tables=rk.users silver.columns.renames=mail:contact silver.columns.mask=contact silver.columns.mask.salt=s" +
		icebergTransform + "DebeziumTransform", []string{`{"id":1,"mail":"a"}|` + debeziumEvent("users", "c", "null", `{"id":1,"mail":"a"}`)},
		map[string]icebergTable{"rk.users": {"id contact _cdc", "length(contact), _cdc.key", `[[64,[1]]]`}}},
	{"wrapped", tabularSink + ".tables=wr.users .tables.upsert-mode-enabled=true silver.columns.exclude=mail",
		[]string{`{"id":1}|[{"mail":"ann"}]`}, map[string]icebergTable{"wr.users": {"value id", "value LIKE '%ann%' AS shown", `[[false]]`}}},
	{"metadata", ".tables=meta.flat" + icebergTransform + "KafkaMetadataTransform transforms.t.field_name=k " +
		"transforms.t.external_field=cluster,eu", []string{`{"id":1}`},
		map[string]icebergTable{"meta.flat": {"id k_topic k_partition k_offset k_timestamp k_cluster",
			"k_topic, k_offset, k_timestamp > 0 AS dated, k_cluster", `[["metadata",0,true,"eu"]]`}}},
	{"nested", ".tables=meta.nested" + icebergTransform + `KafkaMetadataTransform transforms.t.nested=true transforms=t,c
		transforms.c.type=org.apache.iceberg.connect.transforms.CopyValue transforms.c.source.field=id transforms.c.target.field=id_copy`,
		[]string{`{"id":1}`, `{"other":2}`},
		map[string]icebergTable{"meta.nested": {"id _kafka_metadata id_copy other", "_kafka_metadata.offset, _kafka_metadata.topic, id_copy",
			`[[0,"nested",1],[1,"nested",null]]`}}},
}

// start writes the records of the example, and creates its connector for a REST catalog. It returns the configuration.
func (x icebergExample) start(b *broker.Broker, n *testNode, catalogURL string) map[string]string {
	b.Topic(x.name, 1)
	for _, record := range x.records {
		key, value, hasKey := strings.Cut(record, "|")
		if !hasKey {
			key, value = "", record
		}
		b.Put(broker.Rec(x.name, 0, key, value))
	}

	props := map[string]string{
		"name":                               x.name,
		"connector.class":                    "org.apache.iceberg.connect.IcebergSinkConnector",
		"tasks.max":                          "2",
		"topics":                             x.name,
		"iceberg.catalog.type":               "rest",
		"iceberg.catalog.uri":                catalogURL,
		"iceberg.control.commit.interval-ms": "200",
		"commit.interval.ms":                 "20",
	}

	for pair := range strings.FieldsSeq(x.props) {
		name, value, _ := strings.Cut(pair, "=")
		if name[0] == '.' {
			name = "iceberg" + name
		}
		props[name] = value
	}

	body, _ := json.Marshal(props) // strings marshal
	n.call("PUT", "/connectors/"+x.name+"/config?reveal=true", string(body), http.StatusCreated)
	return props
}

// icebergMetadata is what the tests need of a table in a REST catalog.
type icebergMetadata struct {
	Schemas         []struct{ Fields []struct{ Name string } }
	Properties      map[string]string
	CurrentSnapshot int64 `json:"current-snapshot-id"`
	Snapshots       []struct {
		ID      int64 `json:"snapshot-id"`
		Summary map[string]string
	}
}

// loadIcebergTable returns the metadata of a table, which is empty if it cannot be loaded, and the catalog's answer.
func loadIcebergTable(tableURL string) (icebergMetadata, string) {
	resp, err := http.Get(tableURL)
	if err != nil {
		return icebergMetadata{}, err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	var answer struct{ Metadata icebergMetadata }
	_ = json.Unmarshal(body, &answer) // the caller shows the answer
	return answer.Metadata, string(body)
}

// awaitColumns waits until a table in a REST catalog has some columns besides Sluice's own, in any order.
func awaitColumns(t *testing.T, tableURL, want string) {
	t.Helper()
	proc.Eventually(t, time.Minute, tableURL+" has the columns "+want, func() (bool, string) {
		table, answer := loadIcebergTable(tableURL)
		if len(table.Schemas) == 0 {
			return false, answer
		}

		var names []string
		for _, f := range table.Schemas[len(table.Schemas)-1].Fields {
			if !strings.HasPrefix(f.Name, "_cdc_") && f.Name != "_event_id" {
				names = append(names, f.Name)
			}
		}

		slices.Sort(names)
		return slices.Equal(names, slices.Sorted(strings.FieldsSeq(want))), fmt.Sprint(names)
	})
}

// columnNames matches the names in the JSON objects that a query returns.
var columnNames = regexp.MustCompile(`"[^",]*":`)

func (n *testNode) awaitSelected(t *testing.T, name string, want icebergTable) {
	t.Helper()
	query := fmt.Sprintf("SELECT %s FROM silver.%q ORDER BY 1", want.selected, name)
	proc.Eventually(t, time.Minute, query+" returns "+want.rows, func() (bool, string) {
		_, answer := n.try("POST", "/sluice/v1/sql", object("sql", query))
		values := strings.NewReplacer("{", "[", "}", "]", "\n", "").Replace(columnNames.ReplaceAllString(answer, ""))
		return values == want.rows, answer
	})
}

func TestConfigurationsOfTheIcebergSink(t *testing.T) {
	t.Parallel()
	catalog := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(catalog.Close)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil, "iceberg.interval", "20ms")
	for _, x := range icebergExamples {
		written := x.start(b, n, catalog.URL)
		var shown map[string]string
		answer := n.call("GET", "/connectors/"+x.name+"/config", "", http.StatusOK)
		if json.Unmarshal([]byte(answer), &shown) != nil || !maps.Equal(shown, written) {
			t.Errorf("the configuration of %s is shown as %s", x.name, answer)
		}
	}

	for _, x := range icebergExamples {
		t.Run(x.name, func(t *testing.T) {
			for name, want := range x.tables {
				n.awaitSelected(t, x.name+"/"+name, want)
				awaitColumns(t, n.URL()+"/iceberg/v1/namespaces/silver/tables/"+x.name+"_"+strings.ReplaceAll(name, ".", "_"), want.columns)
			}
			notices := n.call("GET", "/sluice/v1/connectors/"+x.name+"/notices", "", http.StatusOK)
			expected := strings.Count(notices, `"kind":"catalog-`) + strings.Count(notices, `"kind":"records-unrouted"`)
			if strings.Count(notices, `"kind"`) > expected {
				t.Errorf("notices: %s", notices)
			}
		})
	}

	n.until("/iceberg/v1/namespaces/silver/tables/static_fan_list", `"name":"ts_hour","transform":"identity"`)
	tables := n.call("GET", "/sluice/v1/tables", "", http.StatusOK)
	if strings.Contains(tables, "letters") {
		t.Errorf("there are dead letters: %s", tables)
	}
}

func TestIcebergSinkGetsIDColumns(t *testing.T) {
	t.Parallel()
	catalog := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(catalog.Close)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	x := icebergExample{
		name:    "late",
		props:   ".tables.dynamic-enabled=true .tables.route-field=dest",
		records: []string{`{"id":1,"dest":"db.a"}`, `{"id":1,"dest":"db.a"}`},
	}

	x.start(b, n, catalog.URL)
	n.awaitSelected(t, "late/db.a", icebergTable{selected: "id", rows: "[[1],[1]]"})
	n.call("PATCH", "/connectors/late/config", object("iceberg.tables.default-id-columns", "id"), http.StatusOK)
	b.Put(broker.Rec("late", 0, "", `{"id":2,"dest":"db.a"}`))
	n.until("/sluice/v1/connectors/late/notices", "has one row for each record")
	n.until("/connectors/late/status", "waiting for a table rebuild")
	n.call("POST", "/sluice/v1/connectors/late/rebuild?table=silver/late/db.a", "", http.StatusAccepted)
	n.awaitSelected(t, "late/db.a", icebergTable{selected: "id", rows: "[[1],[2]]"})
	if notices := n.call("GET", "/sluice/v1/connectors/late/notices", "", http.StatusOK); strings.Contains(notices, "keys-collide") {
		t.Errorf("notices: %s", notices)
	}
}

func TestOperationFieldThatNoRecordHas(t *testing.T) {
	t.Parallel()
	catalog := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(catalog.Close)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	x := icebergExample{
		name:    "ops",
		props:   ".tables=db.a .tables.default-id-columns=id .tables.cdc-field=__op",
		records: []string{`{"id":1}`, `{"id":2}`},
	}

	x.start(b, n, catalog.URL)
	n.until("/sluice/v1/connectors/ops/notices", "so it has marked no record as a delete")
	b.Put(broker.Rec("ops", 0, "", `{"id":1,"__op":"d"}`))
	n.awaitSelected(t, "ops/db.a", icebergTable{selected: "id", rows: "[[2]]"})
	proc.Eventually(t, time.Minute, "the notice has ended", func() (bool, string) {
		notices := n.call("GET", "/sluice/v1/connectors/ops/notices", "", http.StatusOK)
		return !strings.Contains(notices, "column-unknown"), notices
	})
}

func TestNewRoutesGetEarlierRecords(t *testing.T) {
	t.Parallel()
	catalog := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(catalog.Close)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)

	records := []string{`{"id":0,"to":{}}`, `{"id":1,"to":{"table":"a"}}`, `{"id":2,"to":{"table":"b"}}`, `{"id":3,"to":{"table":"c"}}`}
	for name, tables := range map[string]string{"one": "db.a", "many": "db.a,db.b"} {
		x := icebergExample{
			name:    name,
			records: records,
			props: ".tables=" + tables +
				" .tables.route-field=destination .table.db.a.route-regex=a .table.db.b.route-regex=b .table.db.c.route-regex=c",
		}
		x.start(b, n, catalog.URL)
	}

	n.until("/sluice/v1/connectors/one/notices", "which no record has had so far")
	n.until("/sluice/v1/connectors/one/notices", "sluice table rebuild")
	for _, name := range []string{"one", "many"} {
		n.call("PATCH", "/connectors/"+name+"/config", object("iceberg.tables.route-field", "to.table"), http.StatusOK)
	}

	n.call("POST", "/sluice/v1/connectors/one/rebuild?table=silver/one/db.a", "", http.StatusAccepted)
	n.awaitSelected(t, "one/db.a", icebergTable{selected: "id", rows: "[[1]]"})
	n.awaitSelected(t, "many/db.a", icebergTable{selected: "id", rows: "[[1]]"})
	n.call("PATCH", "/connectors/many/config", object("iceberg.tables", "db.a,db.b,db.c"), http.StatusOK)
	n.awaitSelected(t, "many/db.c", icebergTable{selected: "id", rows: "[[3]]"})
	b.Put(broker.Rec("many", 0, "", `{"id":4,"to":{"table":"a"}}`))
	n.awaitSelected(t, "many/db.a", icebergTable{selected: "id", rows: "[[1],[4]]"})
	n.awaitSelected(t, "many/db.b", icebergTable{selected: "id", rows: "[[2]]"})
	proc.Eventually(t, time.Minute, "the notice has ended", func() (bool, string) {
		notices := n.call("GET", "/sluice/v1/connectors/one/notices", "", http.StatusOK)
		return !strings.Contains(notices, "column-unknown"), notices
	})
}

func TestLakehouseSinkWarnsAboutIcebergProperties(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	b.Topic("orders", 1)
	n := startNode(t, b.Servers(), nil)
	sink := []string{"connector.class", "LakehouseSink", "topics", "orders"}
	n.call("PUT", "/connectors/shop/config", object(append(sink, "iceberg.tables.default-id-columns", "id")...), http.StatusCreated)
	n.until("/sluice/v1/connectors/shop/notices", "ignores the properties of the Iceberg sink: iceberg.tables.default-id-columns")
	n.call("PUT", "/connectors/shop/config", object(sink...), http.StatusOK)
	proc.Eventually(t, time.Minute, "the notice has ended", func() (bool, string) {
		notices := n.call("GET", "/sluice/v1/connectors/shop/notices", "", http.StatusOK)
		return !strings.Contains(notices, "properties-ignored"), notices
	})
}
