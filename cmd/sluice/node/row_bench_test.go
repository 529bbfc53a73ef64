package node

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/api/query"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/broker"
)

// BenchmarkRowByKey: one row of 200 000 by its key, over HTTP, at the owner of the table.
func BenchmarkRowByKey(b *testing.B) {
	const keys = 200_000
	br := broker.Start(b)
	br.Topic("orders", 4)
	s := &shopRate{cl: br.Client(), parts: 4, rnd: rand.New(rand.NewPCG(1, 1))}
	for range s.parts {
		s.at = append(s.at, map[int64]time.Time{})
	}

	for id := range int64(keys) {
		s.write(id, "c")
	}

	n := startNode(b, br.Servers(), nil)
	n.call("PUT", "/connectors/shop/config", object("connector.class", "LakehouseSink", "topics", "orders"), 201)
	n.until("/rest/v1/orders?select=count()", fmt.Sprintf(`[{"count":%d}]`, keys))
	asked := 0
	h := query.New(query.Options{
		Catalog: n.ownLake(),
		May:     func(*http.Request, string) error { return nil },
		Find: func(ctx context.Context, t *delta.Snapshot, key []connectors.Value) (rows.Place, error) {
			asked++
			return n.worker.Find(ctx, t.Table().Bucket().URL(), t.Table().Path(), key)
		},
	})

	srv := httptest.NewServer(h.REST())
	defer srv.Close()

	var took []time.Duration
	cpu := func() float64 {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e6
	}

	before, i := cpu(), 0
	for b.Loop() {
		began := time.Now()
		i++
		resp, err := http.Get(fmt.Sprintf("%s/rest/v1/orders?id=eq.%d", srv.URL, i*4711%keys))
		if err != nil {
			b.Fatal(err)
		}

		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != 200 || len(body) < 50 {
			b.Fatalf("%s %v %s", resp.Status, err, body)
		}
		took = append(took, time.Since(began))
	}

	if asked < i {
		b.Errorf("%d rows were looked up, the index was asked %d times", i, asked)
	}
	b.ReportMetric(quantileOf(took, 0.5), "p50-ms")
	b.ReportMetric(quantileOf(took, 0.99), "p99-ms")
	b.ReportMetric((cpu()-before)/float64(i), "cpu-ms/op")
}
