package node

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/gold"
)

// shopRate writes changes of orders, and remembers when each offset was written.
type shopRate struct {
	cl    *kgo.Client
	parts int32
	n     int64
	rnd   *rand.Rand

	mu sync.Mutex
	at []map[int64]time.Time // by partition
}

func (s *shopRate) write(id int64, op string) {
	s.n++
	key, now := id%1_000_000, time.Now()
	value := fmt.Appendf(nil, `{"before":null,"after":{"id":%d,"status":"status %d","total":%d,"customer":"customer %d"},`, key, s.n%5,
		s.rnd.IntN(10_000), key%1000)
	value = fmt.Appendf(value, `"source":{"connector":"postgresql","lsn":%d,"db":"d","schema":"s","table":"orders","ts_ms":%d},`, s.n,
		now.UnixMilli())
	value = fmt.Appendf(value, `"op":"%s","ts_ms":%d}`, op, now.UnixMilli())
	r := &kgo.Record{Topic: "orders", Partition: int32(key) % s.parts, Key: fmt.Appendf(nil, `{"id":%d}`, key), Timestamp: now, Value: value}
	s.cl.Produce(context.Background(), r, func(r *kgo.Record, err error) {
		if err == nil {
			s.mu.Lock()
			s.at[r.Partition][r.Offset] = now
			s.mu.Unlock()
		}
	})
}

// BenchmarkGold runs a node with default settings that merges 5 000 changes per second into a table of 100 000 rows,
// with a gold table that depends on it. It measures how old a change is when the gold table has it, and then the time
// to read one row by its key over REST. SLUICE_BENCH_SECONDS is the duration (10).
func BenchmarkGold(b *testing.B) {
	seconds, err := strconv.Atoi(os.Getenv("SLUICE_BENCH_SECONDS"))
	if err != nil {
		seconds = 10
	}

	const keys, rate = 100_000, 5000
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
	n.call("PUT", "/connectors/revenue/config", object("connector.class", "LakehouseGold", "gold.query",
		"SELECT status, count(*) AS n, sum(total) AS total FROM silver.orders GROUP BY status"), 201)
	n.until("/rest/v1/revenue?select=n.sum()", fmt.Sprintf(`[{"sum":%d}]`, keys))
	s.mu.Lock()
	for p := range s.at {
		clear(s.at[p])
	}
	s.mu.Unlock()

	for began, sent := time.Now(), 0; time.Since(began) < time.Duration(seconds)*time.Second; time.Sleep(5 * time.Millisecond) {
		for ; sent < int(time.Since(began).Seconds()*rate); sent++ {
			s.write(s.rnd.Int64N(keys), "u")
		}
	}

	if err := s.cl.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}

	time.Sleep(3 * time.Second) // the last ones arrive
	ages := s.ages(b, n.lake)
	b.ReportMetric(quantileOf(ages, 0.5), "age-p50-ms")
	b.ReportMetric(quantileOf(ages, 0.99), "age-p99-ms")
	b.ReportMetric(float64(len(ages)), "changes")

	var took []time.Duration
	for i, first := 0, time.Now(); i < 2000 && time.Since(first) < 10*time.Second; i++ {
		began := time.Now()
		resp, err := http.Get(fmt.Sprintf("%s/rest/v1/orders?id=eq.%d", n.URL(), i*47%keys))
		if err != nil {
			b.Fatal(err)
		}

		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != 200 {
			b.Fatal(resp.Status, err)
		}
		took = append(took, time.Since(began))
	}

	b.ReportMetric(quantileOf(took, 0.5), "row-p50-ms")
	b.ReportMetric(quantileOf(took, 0.99), "row-p99-ms")
}

func quantileOf(d []time.Duration, q float64) float64 {
	if len(d) == 0 {
		return -1
	}
	slices.Sort(d)
	return float64(d[min(len(d)-1, int(q*float64(len(d))))].Microseconds()) / 1000
}

// ages returns how old each change was when the gold table showed it: its commit names a version of silver, that one a version of bronze,
// and that one the offsets.
func (s *shopRate) ages(b *testing.B, lake string) (out []time.Duration) {
	bucket, err := file.Open(lake)
	if err != nil {
		b.Fatal(err)
	}
	defer bucket.Close()

	// log returns the newest txn of each application for each version of a table.
	log := func(path string) (txns []map[string]int64, at []time.Time) {
		t, err := delta.Open(b.Context(), bucket, path)
		if err != nil {
			b.Fatal(err)
		}

		now := map[string]int64{}
		for c, err := range t.Commits(b.Context(), 0, -1) {
			if err != nil {
				b.Fatal(err)
			}
			for _, x := range c.Txns {
				now[x.AppID] = x.Version
			}

			seen := map[string]int64{}
			maps.Copy(seen, now)
			txns, at = append(txns, seen), append(at, c.Timestamp)
		}

		return txns, at
	}

	bronze, _ := log("bronze/orders")
	silver, _ := log("silver/orders")
	shown, at := log("gold/revenue")

	done := make([]int64, s.parts)
	for v, txns := range shown {
		of, ok := txns[gold.AppID("revenue", "silver/orders")]
		if !ok || of >= int64(len(silver)) {
			continue
		}
		merged, ok := silver[of]["sluice/shop/bronze/orders"]
		if !ok {
			continue
		}

		for p := range s.parts {
			for end := bronze[merged][fmt.Sprintf("sluice/shop/orders/%d", p)]; done[p] < end; done[p]++ {
				if wrote, ok := s.at[p][done[p]]; ok {
					out = append(out, at[v].Sub(wrote))
				}
			}
		}
	}

	return out
}
