package aggregate

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

// BenchmarkAppend appends events of some 200 bytes on an expected version to one partition; in those called personal the name is
// encrypted.
func BenchmarkAppend(b *testing.B) {
	for _, name := range []string{"1", "64", "1024", "64 personal"} {
		count, personal, _ := strings.Cut(name, " ")
		clients, err := strconv.Atoi(count)
		if err != nil {
			b.Fatal(err)
		}

		b.Run(name, func(b *testing.B) {
			k := broker.Start(b)
			k.Topic("events.crm", 1)
			c, err := kafka.Dial(b.Context(), kafka.Properties{"bootstrap.servers": k.Servers()}, kafka.Options{})
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()

			lake := mem.New("lake")
			o := Options{
				Store:     "crm",
				Client:    c,
				Topic:     "events.crm",
				Producer:  "t",
				Snapshots: snapshotstore.New(lake, "shelf", "topic", slog.New(slog.DiscardHandler)),
			}
			if personal != "" {
				k.Topic("events.crm.keys", 1)
				o = (&cluster{t: b, client: c}).secret(o)
			}

			p := New(o)
			ctx, stop := context.WithCancel(b.Context())
			var run sync.WaitGroup
			run.Go(func() { _ = p.Run(ctx) })
			defer run.Wait()
			defer stop()

			var left atomic.Int64
			left.Store(int64(b.N))
			took := make([][]time.Duration, clients)
			b.ResetTimer()

			var wg sync.WaitGroup
			for i := range clients {
				wg.Go(func() {
					for v := int64(0); left.Add(-1) >= 0; v++ {
						q := add(strconv.Itoa(i), 1, "", v)
						q.Events[0].Data = fmt.Appendf(nil, `{"name":"Ana","email":"ana@example.org","n":%d}`, v)
						began := time.Now()
						if _, err := p.Do(ctx, q); err != nil {
							b.Error(err)
							return
						}
						took[i] = append(took[i], time.Since(began))
					}
				})
			}

			wg.Wait()
			b.StopTimer()
			all := slices.Concat(took...)
			slices.Sort(all)
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
			b.ReportMetric(float64(all[len(all)/2].Microseconds())/1000, "p50-ms")
			b.ReportMetric(float64(all[len(all)*99/100].Microseconds())/1000, "p99-ms")
		})
	}
}

// BenchmarkTakeOver reads a log from the beginning, like a new owner.
func BenchmarkTakeOver(b *testing.B) {
	const n = 100_000
	k := broker.Start(b)
	k.Topic("events.crm", 1)
	c, err := kafka.Dial(b.Context(), kafka.Properties{"bootstrap.servers": k.Servers()}, kafka.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()

	lake := mem.New("lake")
	run := func(use func(p *Partition)) {
		p := New(Options{
			Store:     "crm",
			Client:    c,
			Topic:     "events.crm",
			Producer:  "t",
			Snapshots: snapshotstore.New(lake, "shelf", "topic", slog.New(slog.DiscardHandler)),
		})

		ctx, stop := context.WithCancel(b.Context())
		var loop sync.WaitGroup
		loop.Go(func() { _ = p.Run(ctx) })
		use(p)
		stop()
		loop.Wait()
	}

	run(func(p *Partition) {
		for i := 0; i < n; i += 100 {
			if _, err := p.Do(b.Context(), add(strconv.Itoa(i%5000), 100, "", -1)); err != nil {
				b.Fatal(err)
			}
		}
	})

	for b.Loop() {
		run(func(p *Partition) {
			if _, err := p.Do(b.Context(), &ask.Request{Type: "customer", ID: "0"}); err != nil {
				b.Fatal(err)
			}
		})
	}

	b.ReportMetric(float64(b.N)*n/b.Elapsed().Seconds(), "events/s")
}
