package node

import (
	"iter"
	"net/url"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
)

// sales are rows of the table silver/sales of the node's lake.
func (n *testNode) sales(amounts ...int64) {
	n.tb.Helper()
	ctx := n.tb.Context()
	b, err := file.Open(n.lake)
	if err != nil {
		n.tb.Fatal(err)
	}
	defer b.Close()

	sc := schema.Schema{Fields: []schema.Field{{Name: "amount", Type: schema.Of(schema.Long), Nullable: true}}}
	t, err := delta.Open(ctx, b, "silver/sales")
	if err != nil {
		t, err = delta.Create(ctx, b, "silver/sales", delta.CreateOptions{Schema: sc})
		if err != nil {
			n.tb.Fatal(err)
		}
	}

	rb := columnar.NewBuilder(sc)
	for _, a := range amounts {
		rb.AppendInt(0, a)
	}
	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rb.NewRecord(), nil) })
	a, err := rows.WriteFile(ctx, t.Cached(), "f"+string(rune('a'+t.Cached().Version)), sc, one, rows.WriteOptions{})
	if err != nil {
		n.tb.Fatal(err)
	}

	c := t.NewCommit(t.Cached())
	c.Append(a)
	if out := c.Do(ctx); out.Err != nil {
		n.tb.Fatal(out.Err)
	}
}

// TestGoldOverREST: a gold table's life as any client of Kafka Connect drives it, and its rows by SQL and by PostgREST's syntax.
func TestGoldOverREST(t *testing.T) {
	t.Parallel()
	n := startNode(t, broker.Start(t).Servers(), nil)
	n.sales(1, 2)
	gold := func(query string) string {
		return object("name", "earned", "connector.class", "LakehouseGold", "gold.query", query, "gold.interval.ms", "50")
	}
	const query = "SELECT count(*) AS n, sum(amount) AS total FROM silver.sales"
	if text := n.call("PUT", "/connector-plugins/LakehouseGold/config/validate", gold("SELECT sum(amont) AS total FROM silver.sales"),
		200); !strings.Contains(text, `there is no column \"amont\"`) {
		t.Errorf("a fault in the query is not found: %s", text)
	}

	n.call("PUT", "/connectors/earned/config", gold("SELECT amount FROM silver.sales AS OF 1"), 400)
	n.call("PUT", "/connectors/earned/config", gold(query), 201)
	n.until("/connectors/earned/status", `"tasks":[{"id":0,"state":"RUNNING"`)
	ask := "/sluice/v1/sql?sql=" + url.QueryEscape("SELECT * FROM gold.earned")
	n.until(ask, `[{"n":2,"total":3}]`)
	if text := n.call("GET", "/connectors/earned/offsets", "",
		200); text != `{"offsets":[{"partition":{"table":"silver/sales"},"offset":{"version":1}}]}` {
		t.Errorf("offsets: %s", text)
	}

	n.until("/sluice/v1/connectors/earned/tasks", `"rows":1,`)
	n.sales(10)
	n.until(ask, `[{"n":3,"total":13}]`)
	if text := n.call("GET", "/rest/v1/earned?select=total&n=gt.2", "", 200); text != `[{"total":13}]`+"\n" {
		t.Errorf("rest: %s", text)
	}

	// The node keeps a listing of the lake for a moment, and the longer the busier it is.
	n.until("/rest/v1/", `"/earned"`)
	if text := n.until("/sluice/v1/tables", `"path":"gold/earned"`); !strings.Contains(text, `"kind":"gold"`) {
		t.Errorf("tables: %s", text)
	}

	if text := n.call("PUT", "/connectors/other/config", object("connector.class", "LakehouseGold", "gold.query", query, "gold.path",
		"gold/earned"), 400); !strings.Contains(text, "earned already writes the table") {
		t.Errorf("two writers: %s", text)
	}

	n.call("PUT", "/connectors/earned/pause", "", 202)
	n.until("/connectors/earned/status", `"tasks":[{"id":0,"state":"PAUSED"`)
	n.sales(100)
	n.call("PUT", "/connectors/earned/resume", "", 202)
	n.until(ask, `[{"n":4,"total":113}]`)
	n.call("PUT", "/connectors/earned/config", gold("SELECT max(amount) AS largest FROM silver.sales"), 200)
	n.until(ask, `[{"largest":100}]`)
	n.until("/metrics", `sluice_gold_computations_total{connector="earned",table="gold/earned"} 1`)

	// A value that cannot be computed shows in the status and in the health, until a later version of the source replaces it.
	const last = "SELECT CAST(CASE WHEN max(amount) = 200 THEN 'n/a' ELSE '1' END AS int) * max(amount) AS largest FROM silver.sales"
	if text := n.call("PUT", "/connector-plugins/LakehouseGold/config/validate", gold(last), 200); !strings.Contains(text,
		"It is updated incrementally: the cost of an update") {
		t.Errorf("the validation does not say what a step costs: %s", text)
	}

	n.call("PUT", "/connectors/earned/config", gold(last), 200)
	n.sales(200)
	n.until("/connectors/earned/status", "[hidden] does not fit integer")
	n.until("/metrics", `sluice_connector_health{connector="earned",health="ok"} 0`)
	n.sales(300)
	n.until(ask, `[{"largest":300}]`)
	n.until("/metrics", `sluice_connector_health{connector="earned",health="ok"} 1`)
	n.call("DELETE", "/connectors/earned", "", 204)
	n.call("GET", ask, "", 200)
}
