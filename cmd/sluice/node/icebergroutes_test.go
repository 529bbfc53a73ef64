package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
)

// startAlone runs the example on a node of its own.
func (x icebergExample) startAlone(t *testing.T) (*broker.Broker, *testNode) {
	catalog := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(catalog.Close)
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	x.start(b, n, catalog.URL)
	return b, n
}

func (n *testNode) wantNoNotice(t *testing.T, connector, kind string) {
	t.Helper()
	if notices := n.call("GET", "/sluice/v1/connectors/"+connector+"/notices", "", http.StatusOK); strings.Contains(notices, kind) {
		t.Fatalf("notices: %s", notices)
	}
}

func idKey(id int) string { return fmt.Sprintf(`{"id":%d}`, id) }

func selectedIDs(rows string) icebergTable { return icebergTable{selected: "id", rows: rows} }

func TestRoutedTombstonesWithoutADeleteEvent(t *testing.T) {
	t.Parallel()
	debezium := func(op string, id int, to string) string {
		row := fmt.Sprintf(`{"id":%d,"to":%q}`, id, to)
		if op == "delete" {
			return idKey(id) + "|" + debeziumEvent("orders", "d", row, "null")
		}
		return idKey(id) + "|" + debeziumEvent("orders", "c", "null", row)
	}

	dms := func(op string, id int, to string) string {
		return idKey(id) + "|" + dmsEvent(op, fmt.Sprintf(`{"id":%d,"to":%q}`, id, to))
	}

	for transform, event := range map[string]func(string, int, string) string{"DebeziumTransform": debezium, "DmsTransform": dms} {
		t.Run(transform, func(t *testing.T) {
			t.Parallel()
			_, n := icebergExample{
				name:  "lone",
				props: ".tables.dynamic-enabled=true .tables.route-field=to .tables.default-id-columns=id" + icebergTransform + transform,
				records: []string{event("insert", 1, "db.a"), event("insert", 2, "db.b"), event("insert", 3, "db.a"), event("insert", 4, "db.b"),
					event("insert", 5, "db.a"), idKey(1) + "|", event("delete", 3, "db.a"), idKey(2) + "|"},
			}.startAlone(t)

			n.awaitSelected(t, "lone/db.a", selectedIDs("[[5]]"))
			n.awaitSelected(t, "lone/db.b", selectedIDs("[[4]]"))
			n.wantNoNotice(t, "lone", "tombstones-ignored")
		})
	}
}

func TestTombstoneDeletesItsRowBesideATableWithoutAKey(t *testing.T) {
	t.Parallel()
	_, n := icebergExample{
		name: "both",
		props: ".tables=db.log,db.now .tables.route-field=_cdc.target .table.db.log.route-regex=.* .table.db.now.route-regex=.* " +
			".table.db.now.id-columns=id" + icebergTransform + "DebeziumTransform",
		records: []string{debeziumEvent("orders", "c", "null", idKey(1)), debeziumEvent("orders", "c", "null", idKey(2)), idKey(1) + "|"},
	}.startAlone(t)

	n.awaitSelected(t, "both/db.now", selectedIDs("[[2]]"))
	n.awaitSelected(t, "both/db.log", selectedIDs("[[1],[2]]"))
}

func TestTombstoneDeletesItsRowIfOtherRowsOnlyReachATableWithoutAKey(t *testing.T) {
	t.Parallel()
	insert := func(id int, region string) string {
		return debeziumEvent("orders", "c", "null", fmt.Sprintf(`{"id":%d,"region":%q}`, id, region))
	}
	_, n := icebergExample{
		name: "regions",
		props: ".tables=db.east,db.archive .tables.route-field=region .table.db.east.route-regex=east .table.db.archive.route-regex=old " +
			".table.db.east.id-columns=id" + icebergTransform + "DebeziumTransform",
		records: []string{insert(1, "east"), insert(2, "east"), insert(3, "old"), idKey(1) + "|"},
	}.startAlone(t)

	n.awaitSelected(t, "regions/db.east", selectedIDs("[[2]]"))
	n.awaitSelected(t, "regions/db.archive", selectedIDs("[[3]]"))
	n.wantNoNotice(t, "regions", "tombstones-ignored")
}

// Sluice's own decoder refuses these events, since they have no record-type.
func TestTombstoneSparesOtherSourceTablesOfUndecodableEvents(t *testing.T) {
	t.Parallel()
	insert := func(table string, id int) string {
		return strings.Replace(dmsEvent("insert", idKey(id)), `"table-name":"t"`, fmt.Sprintf(`"table-name":%q`, table), 1)
	}
	_, n := icebergExample{
		name:    "two",
		props:   ".tables.dynamic-enabled=true .tables.route-field=_cdc.source .tables.default-id-columns=id" + icebergTransform + "DmsTransform",
		records: []string{insert("orders", 1), insert("users", 1), idKey(1) + "|", insert("orders", 2)},
	}.startAlone(t)

	n.awaitSelected(t, "two/s.orders", selectedIDs("[[1],[2]]"))
	n.until("/sluice/v1/connectors/two/notices", "several source tables")
}

func TestTombstonesInATopicWithSeveralSourceTables(t *testing.T) {
	t.Parallel()
	insert := func(table string, id int) string { return debeziumEvent(table, "c", "null", idKey(id)) }
	remove := func(table string) string { return idKey(1) + "|" + debeziumEvent(table, "d", idKey(1), "null") }
	b, n := icebergExample{
		name: "shop",
		props: ".tables.dynamic-enabled=true .tables.route-field=_cdc.target .table.public.orders.id-columns=id " +
			".table.public.users.id-columns=id" + icebergTransform + "DebeziumTransform",
		records: []string{insert("orders", 1), insert("users", 1), insert("users", 2), remove("audit"), idKey(1) + "|", remove("users")},
	}.startAlone(t)
	n.awaitSelected(t, "shop/public.users", selectedIDs("[[2]]"))

	// The next run gets the tombstone of the last delete event.
	n.call("PUT", "/connectors/shop/stop", "", http.StatusNoContent)
	n.until("/connectors/shop/status", `"tasks":[]`)
	b.Put(broker.Rec("shop", 0, idKey(1), ""), broker.Rec("shop", 0, "", insert("orders", 2)))
	n.call("PUT", "/connectors/shop/resume", "", http.StatusAccepted)
	n.awaitSelected(t, "shop/public.orders", selectedIDs("[[1],[2]]"))

	b.Put(broker.Rec("shop", 0, idKey(2), ""), broker.Rec("shop", 0, "", insert("orders", 3)))
	n.awaitSelected(t, "shop/public.orders", selectedIDs("[[1],[2],[3]]"))
	n.awaitSelected(t, "shop/public.users", selectedIDs("[[2]]"))
	notices := n.until("/sluice/v1/connectors/shop/notices", "The record shop-0-8 has no value")
	_, ignored, _ := strings.Cut(notices, `"kind":"tombstones-ignored"`)
	ignored, _, _ = strings.Cut(ignored, `"kind":`) // The notice about the missing catalog has a count too.
	if !strings.Contains(ignored, `"count":1`) {
		t.Errorf("the tombstone of a delete event was reported too: %s", notices)
	}
}

func TestRecordsWithoutARouteAreCounted(t *testing.T) {
	t.Parallel()
	for name, tables := range map[string]string{"one": "db.a", "many": "db.a,db.b"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, n := icebergExample{
				name:    name,
				props:   ".tables=" + tables + " .tables.route-field=kind .table.db.a.route-regex=click .table.db.b.route-regex=view",
				records: []string{`{"id":1,"kind":"click"}`, `{"id":2,"kind":"Click"}`, `{"id":3,"kind":null}`, `k|`, `{"id":4,"kind":"click"}`},
			}.startAlone(t)

			n.awaitSelected(t, name+"/db.a", selectedIDs("[[1],[4]]"))
			notices := n.until("/sluice/v1/connectors/"+name+"/notices", "last seen in the event "+name+"-0-2")
			if !strings.Contains(notices, `"count":2`) {
				t.Errorf("notices: %s", notices)
			}
		})
	}
}

func TestMisspelledPartitionNamesTheIcebergSinksProperty(t *testing.T) {
	t.Parallel()
	_, n := icebergExample{
		name:    "typo",
		props:   ".tables=db.a .tables.default-id-columns=id .tables.default-partition-by=knid",
		records: []string{`{"id":1,"kind":"click"}`},
	}.startAlone(t)
	n.until("/connectors/typo/status", "change iceberg.tables.default-partition-by")
}

func TestSplitMemberThatNoRecordHas(t *testing.T) {
	t.Parallel()
	const batch = `{"batch":[{"id":1}],"inner":{"items":[{"id":1}]},"text":"x"}`
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	splits := map[string]string{"typo": "bacth", "capital": "Batch", "scalar": "text", "right": "batch", "nested": "inner.items"}
	for name, split := range splits {
		b.Topic(name, 1)
		b.Put(broker.Rec(name, 0, "", batch))
		n.createSink(name, name, "cdc.format", "append", "commit.interval.ms", "20", "format.append.split", split)
	}

	n.until("/sluice/v1/connectors/typo/notices", "--patch format.append.split=batch")
	n.until("/sluice/v1/connectors/capital/notices", "--patch format.append.split=batch")
	n.until("/sluice/v1/connectors/scalar/notices", "in which no record has had an array so far")
	for _, name := range []string{"right", "nested"} {
		n.awaitSelected(t, name, selectedIDs("[[1]]"))
		n.wantNoNotice(t, name, "column-unknown")
	}

	b.Put(broker.Rec("scalar", 0, "", `{"text":[{"id":1},{"id":2}]}`))
	proc.Eventually(t, time.Minute, "the notice has ended", func() (bool, string) {
		notices := n.call("GET", "/sluice/v1/connectors/scalar/notices", "", http.StatusOK)
		return !strings.Contains(notices, "column-unknown"), notices
	})
}
