//go:build real

package e2e

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/engines"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// TestTableWait has delta-rs read the tables right after each wait, while the nodes that write them are killed in turn.
func TestTableWait(t *testing.T) {
	const orders, partitions, rowsPerRound = "shop.public.orders", 3, 300
	reader := engines.Start(t, "delta-rs")
	catalog := &icebergrest.Fake{}
	server := httptest.NewServer(catalog)
	defer server.Close()

	c := prepare(t, 3, stack{})
	for _, n := range c.nodes {
		n.env = append(n.env, "SLUICE_CATALOG_URL=iceberg+"+server.URL, "SLUICE_CATALOG_INTERVAL=6s")
	}
	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	c.topic(orders, partitions)
	c.topic("clicks", partitions)
	c.topic("empty", partitions)

	sink := func(topic string) map[string]string {
		return map[string]string{"connector.class": "LakehouseSink", "topics": topic, "commit.interval.ms": "3000"}
	}
	clicks := sink("clicks")
	clicks["cdc.format"], clicks["bronze.enabled"] = "append", "false"
	c.nodes[0].put(t, "clicks", clicks)
	c.nodes[0].put(t, "shop", sink(orders+",empty"))
	c.nodes[0].put(t, "ids", map[string]string{"connector.class": "LakehouseGold", "gold.query": `SELECT id FROM silver."` + orders + `"`})

	tables := []string{"silver/" + orders, "silver/clicks", "gold/ids"}
	for round := range len(c.nodes) + 1 {
		var records []*kgo.Record
		for id := round * rowsPerRound; id < (round+1)*rowsPerRound; id++ {
			partition, row := int32(id%partitions), cdctest.ID(id)
			change := cdctest.Event{LSN: id + 1, Table: "orders", After: row}
			records = append(records, broker.Rec(orders, partition, row, change.String()), broker.Rec("clicks", partition, "", row))
		}
		expect.NoError(t, c.client.ProduceSync(t.Context(), records...).FirstErr())

		if round > 0 {
			c.nodes[round-1].Kill()
			c.nodes[round-1].start(t)
		}
		asked := c.nodes[round%len(c.nodes)]
		asked.ready(t)
		mustSluice(t, strings.Fields("table wait --url "+asked.rest+" "+strings.Join(tables, " "))...)

		for _, path := range tables {
			published := catalog.Table(lakeformat.CatalogNameOf(path).String()).Current().Summary["delta.version"]
			for _, version := range []*int64{nil, new(expect.Must(strconv.ParseInt(published, 10, 64)))} {
				rows := expect.Must(reader.Ask(engines.Request{Do: "read", Path: asked.at(path), Version: version}))
				expect.Equal(t, len(rows), (round+1)*rowsPerRound, fmt.Sprintf("%s in round %d, published at version %s", path, round, published))
			}
		}
	}

	out, _ := sluice(t, "table", "wait", "empty", "--url", c.nodes[0].rest)
	expect.Contains(t, out, "silver/empty is complete")

	// The node answers before it has learnt again which connectors there are.
	until := time.Now().Add(5 * time.Second).UTC().Format(time.RFC3339)
	var waiting sync.WaitGroup
	waiting.Go(func() {
		out, code := sluice(t, "table", "wait", "orders", "--url", c.nodes[0].rest, "--until", until)
		expect.Equal(t, code, 0, out)
	})

	time.Sleep(3 * time.Second)
	c.nodes[0].Kill()
	c.nodes[0].start(t)
	waiting.Wait()

	info, _ := sluice(t, "table", "info", "orders", "--url", c.nodes[0].rest)
	expect.Equal(t, regexp.MustCompile(`complete as of +\d{4}-`).MatchString(info), true, info)
}
