package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/ports"
)

// TestGoldWatchesItsInputs checks what a gold table says about sources that are misspelt, form a cycle, lose a column or their writer.
func TestGoldWatchesItsInputs(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("db", 2)
	n, p := startNode(t, br.Servers(), nil), &people{br: br}
	gold := func(query string) string {
		return object("name", "names", "connector.class", "LakehouseGold", "gold.query", query, "gold.interval.ms", "50")
	}
	create := func(name, query string) {
		n.call("PUT", "/connectors/"+name+"/config", strings.Replace(gold(query), `"names"`, `"`+name+`"`, 1), 201)
	}
	renamed := func(r *kgo.Record) *kgo.Record {
		r.Value = []byte(strings.Replace(string(r.Value), `"name":"bo"`, `"title":"bo"`, 1))
		return r
	}

	br.Put(p.event("c", 2, "", "ann"))
	n.sink("sink")
	create("names", "SELECT count(name) AS n FROM silver.db")
	create("top", "SELECT n FROM gold.names")
	create("totals", "SELECT count(*) AS n, max(name) AS name FROM silver.db")
	n.answers("SELECT * FROM gold.top", `[{"n":1}]`)
	n.answers("SELECT n FROM gold.totals", `[{"n":1}]`)

	for query, want := range map[string]string{
		"SELECT n FROM gold.top":                 "gold/names would read gold/top would read gold/names",
		"SELECT n FROM gold.names":               "gold/names would read gold/names",
		"SELECT n FROM gold.tob":                 "did you mean gold.top?",
		"SELECT n::numeric AS n FROM gold.other": "write numeric(18,4)",
		"SELECT id FROM gold.db":                 "did you mean silver.db?",
	} {
		if text := n.call("PUT", "/connector-plugins/LakehouseGold/config/validate", gold(query), 200); !strings.Contains(text, want) {
			t.Errorf("%s: the validation does not say %q: %s", query, want, text)
		}
	}

	n.call("PUT", "/connectors/names/config", gold("SELECT n FROM gold.top"), 400)

	br.Put(renamed(p.event("c", 4, "", "bo")))
	n.until("/sluice/v1/connectors/names/notices", "The query uses the column name of silver/db")
	n.until("/sluice/v1/connectors/top/health", "connector names, which writes gold/names, has the notice column-lost")

	n.until("/sluice/v1/connectors/totals/notices", "gold/totals is not updated")
	n.answers("SELECT n FROM gold.totals", `[{"n":1}]`)
	n.call("POST", "/sluice/v1/connectors/totals/notices/column-lost/dismiss?table=silver/db", "", 200)
	n.answers("SELECT n FROM gold.totals", `[{"n":2}]`)

	n.call("PUT", "/connectors/names/config", gold("SELECT count(id) AS n FROM silver.db"), 200)
	n.until("/sluice/v1/connectors/names/notices", "[]")

	n.call("DELETE", "/connectors/names", "", 204)
	n.until("/sluice/v1/connectors/top/health", "connector names, which wrote gold/names, is deleted")
}

// TestGoldFollowsACorrection checks that a gold table ends right when its input is rebuilt automatically, also with another type.
func TestGoldFollowsACorrection(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("db", 2)
	n, p := startNode(t, br.Servers(), nil), &people{br: br}
	put := func(status int, formula string) {
		n.call("PUT", "/connectors/sink/config", object("connector.class", "LakehouseSink", "topics", "db", "commit.interval.ms", "50",
			"silver.columns.computed", "{'gross': "+formula+"}"), status)
	}

	br.Put(p.event("c", 2, "", "ann"), p.event("c", 4, "", "bo"))
	put(201, "after.id * 2")
	n.call("PUT", "/connectors/sums/config", object("connector.class", "LakehouseGold", "gold.interval.ms", "50",
		"gold.query", "SELECT sum(gross) AS total FROM silver.db"), 201)
	n.answers("SELECT * FROM gold.sums", `[{"total":12}]`)

	put(200, "after.id * 3")
	n.answers("SELECT * FROM gold.sums", `[{"total":18}]`)

	put(200, "double(after.id) * 0.25")
	br.Put(p.event("c", 8, "", "cy"))
	n.answers("SELECT * FROM gold.sums", `[{"total":3.5}]`)
	n.until("/sluice/v1/connectors/sums/notices", "[]")
}

// TestGoldBehindAPausedSource checks that a gold table needs attention while the database behind its silver table is not read.
func TestGoldBehindAPausedSource(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("shop.t", 1)
	n, r := startNode(t, br.Servers(), nil), (&people{br: br}).event("c", 2, "", "ann")
	r.Topic = "shop.t"
	br.Put(r)

	source := map[string]string{
		"name":              "shop",
		"connector.class":   "PostgresSource",
		"topic.prefix":      "shop",
		"database.hostname": "127.0.0.1",
		"database.port":     fmt.Sprint(ports.Free(t)),
		"database.user":     "app",
		"database.dbname":   "shop",
	}
	if _, err := n.coord.Create(t.Context(), "shop", source, cluster.TargetPaused); err != nil {
		t.Fatal(err)
	}

	n.call("PUT", "/connectors/sink/config", object("connector.class", "LakehouseSink", "topics", "shop.t"), 201)
	n.call("PUT", "/connectors/g/config", object("connector.class", "LakehouseGold", "gold.query", "SELECT id FROM silver.shop.t"), 201)
	n.until("/sluice/v1/connectors/g/health", "connector shop, which writes the topic shop.t, is paused")
}
