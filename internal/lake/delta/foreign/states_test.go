package foreign

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/proc"
)

// The examples of docs/reading-tables.md#join-tables-at-one-state run in the tests that have started their engines anyway.

// The state of writeShop has these numbers of orders and of joined rows. The newest version of either table changes the latter.
const (
	ordersAtState = 5
	joinedAtState = "4"
)

// writeShop writes the orders and their lines, state 42 of the sink shop-lake, and then a further version of both tables.
func writeShop(t *testing.T, b objstore.Bucket) *consistent.Object {
	orders := newKit(t, b, "silver/shop.public.orders", schemaOf(), nil, withDVs())
	lines := newKit(t, b, "silver/shop.public.order_lines", schemaOf(col("order_id", of(schema.Long))), nil, withDVs())
	lines.values = func(schema.Type, bool, int) connectors.Value { return connectors.Int(schema.Long, int64(lines.next)) }
	orders.add(10).del(2, 0, 1)
	lines.add(8)
	state := consistent.State{Time: time.Now(), Tables: map[string]consistent.Table{}}
	for _, k := range []*kit{orders, lines} {
		state.Tables[k.tab.Path()] = consistent.Table{ID: k.s.Metadata.ID, Version: k.s.Version}
	}

	before := &consistent.Object{Connector: "shop-lake", Number: 41}
	object := before.Next(state, nil)
	orders.must(consistent.Store{Lake: b, Connector: "shop-lake"}.Write(t.Context(), object))
	orders.del(4, 1, 1)
	lines.add(4)
	return object
}

// example returns the code below a heading of the page, for a node and a lake.
func example(t *testing.T, heading, node, lake string) string {
	page, err := os.ReadFile(filepath.Join(proc.Root(t), "docs", "reading-tables.md"))
	match := regexp.MustCompile("(?s)### " + heading + "\n.*?```\\w+\n(.*?)```").FindSubmatch(page)
	if match == nil {
		t.Fatalf("the page has no example %q: %v", heading, err)
	}
	return strings.NewReplacer("http://localhost:8083", node, "/srv/lake", lake).Replace(string(match[1]))
}

func wantJoinAtState(t *testing.T, e *engines.Engine, q engines.Request) {
	t.Helper()
	got, err := e.Ask(q)
	if err != nil || len(got) != 1 || strings.Trim(got[0], "(,)") != joinedAtState {
		t.Errorf("%s\nprints %q, want %s: %v", q.SQL, got, joinedAtState, err)
	}
}

// runDeltaExample runs an example for readers of Delta tables. These tests have no node, so a stand-in answers with the stored state.
func runDeltaExample(t *testing.T, e *engines.Engine, heading string) {
	dir := t.TempDir()
	b, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}

	state := writeShop(t, b)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /sluice/v1/connectors/shop-lake/state", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(state)
	})
	node := httptest.NewServer(routes)
	defer node.Close()

	wantJoinAtState(t, e, engines.Request{Do: "script", SQL: example(t, heading, node.URL, dir)})
}

// createShopSink makes a node look for the states of writeShop. The sink is stopped, so that it writes none of its own.
func createShopSink(t *testing.T, node string) {
	const sink = `{"name": "shop-lake", "initial_state": "STOPPED", "config": {"connector.class": "LakehouseSink",
		"topics": "shop.public.orders,shop.public.order_lines", "transactions.source": "shop"}}`
	proc.Eventually(t, time.Minute, "the sink is created", func() (bool, string) {
		resp, err := http.Post(node+"/connectors", "application/json", strings.NewReader(sink))
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()
		var answer struct{ Message string }
		_ = json.NewDecoder(resp.Body).Decode(&answer)
		return resp.StatusCode == http.StatusCreated, answer.Message
	})
}

// readIcebergStates checks that an engine reads the state of writeShop through both kinds of catalog, and shows why one is refused.
func readIcebergStates(t *testing.T, e *engines.Engine, node string) {
	read := engines.Request{Do: "iceberg", Path: node + "/iceberg", Name: "silver.shop_public_orders"}
	if got, err := e.Ask(read); len(got) != ordersAtState {
		t.Errorf("the ordinary catalog has the orders %q: %v", got, err)
	}
	if heading, ok := map[string]string{"duckdb": "DuckDB with Iceberg", "spark": "Spark with Iceberg"}[e.Name]; ok {
		wantJoinAtState(t, e, engines.Request{Do: "run", SQL: example(t, heading, node, "")})
	}

	read.Path = node + "/iceberg/at/shop-lake/41"
	if _, err := e.Ask(read); err == nil || !strings.Contains(err.Error(), "sluice connector state shop-lake") {
		t.Errorf("an expired state is not refused with the fix: %v", err)
	}
	read.Path = node + "/iceberg/at/shop-lake/42"
	read.Name = "default.emptied"
	if _, err := e.Ask(read); err == nil || !strings.Contains(err.Error(), "is not in state 42") {
		t.Errorf("a table outside the state is not refused with the reason: %v", err)
	}
}
