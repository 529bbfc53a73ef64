package node

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestLookUpByKey: any node of a cluster answers with the row of a key, which the key index of the table's owner has found.
func TestLookUpByKey(t *testing.T) {
	b := broker.Start(t)
	b.Topic("orders", 1)
	var records []*kgo.Record
	for id := range 300 {
		records = append(records, &kgo.Record{
			Topic: "orders",
			Key:   fmt.Appendf(nil, `{"id":%d}`, id),
			Value: cdctest.Event{After: fmt.Sprintf(`{"id":%d,"total":%d}`, id, id*10), LSN: id + 1, Table: "orders"}.Bytes(),
		})
	}

	if err := b.Client().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}

	first, second := ports.Address(t), ports.Address(t)
	lake := "file://" + filepath.Join(t.TempDir(), "lake")
	seeds := first + "," + second
	start := func(id, peer string) <-chan *testNode {
		out := make(chan *testNode, 1)
		go func() {
			out <- startNode(t, b.Servers(), nil, "node.id", id, "peer.listen", peer, "cluster.join", seeds, "lake.url", lake,
				"mysql.listen", "127.0.0.1:0")
		}()
		return out
	}

	a, z := start("n1", first), start("n2", second)
	nodes := []*testNode{<-a, <-z}
	nodes[0].call("PUT", "/connectors/shop/config", object("connector.class", "LakehouseSink", "topics", "orders",
		"commit.interval.ms", "50"), 201)
	nodes[0].until("/rest/v1/orders?select=count()", `[{"count":300}]`)
	bucket, err := stores.Open(t.Context(), lake)
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()

	tab, err := delta.Open(t.Context(), bucket, "silver/orders")
	if err != nil {
		t.Fatal(err)
	}

	for _, n := range nodes {
		if n.mysql.server.Find == nil {
			t.Error("queries do not ask the key index")
		}

		f := n.newFinder()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			p, err := f.find(t.Context(), tab.Cached(), []connectors.Value{connectors.Int(schema.Long, 7)})
			if err == nil && p.File != "" {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("node %s: %+v, %v", n.o.Settings.NodeID, p, err)
			}
		}

		if text := n.call("GET", "/rest/v1/orders?id=eq.7&select=id,total", "", 200); strings.TrimSpace(text) != `[{"id":7,"total":70}]` {
			t.Error(text)
		}

		proc.Eventually(t, time.Minute, "GraphQL finds the row", func() (bool, string) { // the list of tables may be some seconds old
			_, text := n.try("POST", "/graphql", `{"query": "{ orders_by_pk(id: 7) { total } }"}`)
			return strings.Contains(text, `{"total":70}`), text
		})
		if text := n.call("GET", "/rest/v1/orders?id=eq.7000&select=id,total", "", 200); strings.TrimSpace(text) != `[]` {
			t.Error(text)
		}
	}
}

// TestLookUpAlone checks that a single node answers lookups itself, even if its peer address is not reachable.
func TestLookUpAlone(t *testing.T) {
	b := broker.Start(t)
	b.Topic("orders", 1)
	event := cdctest.Event{After: `{"id":1,"total":5}`, LSN: 1, Table: "orders"}.String()
	order := &kgo.Record{Topic: "orders", Key: []byte(`{"id":1}`), Value: []byte(event)}
	if err := b.Client().ProduceSync(t.Context(), order).FirstErr(); err != nil {
		t.Fatal(err)
	}

	n := startNode(t, b.Servers(), nil)
	n.call("PUT", "/connectors/shop/config", object("connector.class", "LakehouseSink", "topics", "orders", "commit.interval.ms", "50"), 201)
	n.until("/rest/v1/orders?select=count()", `[{"count":1}]`)
	bucket, err := stores.Open(t.Context(), n.o.Settings.LakeURL)
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()

	tab, err := delta.Open(t.Context(), bucket, "silver/orders")
	if err != nil {
		t.Fatal(err)
	}

	f := n.newFinder()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		p, err := f.find(t.Context(), tab.Cached(), []connectors.Value{connectors.Int(schema.Long, 1)})
		if err == nil && p.File != "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%+v, %v", p, err)
		}
	}
}
