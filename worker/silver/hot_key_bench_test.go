package silver_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
)

// benchMoves makes changes of rows that change their keys.
type benchMoves struct {
	n   int
	out []connectors.Change
	rng *rand.Rand
}

func (b *benchMoves) put(key int64, op connectors.Op) *connectors.Change {
	b.n++
	b.out = append(b.out, benchEvent(b.n, key, op, b.rng))
	return &b.out[len(b.out)-1]
}

// move brings a row to another key, without its large value.
func (b *benchMoves) move(from, to int64) {
	key := func(id int64) connectors.Row {
		return connectors.Row{Shape: benchKey, Values: []connectors.Value{connectors.Int(schema.Long, id)}}
	}
	b.put(from, connectors.Delete).SetKeyHints(connectors.Row{}, key(to))
	c := b.put(to, connectors.Insert)
	c.SetKeyHints(key(from), connectors.Row{})
	c.Position = benchPosition(uint64(b.n-1), 2)
	c.After.Values[5] = connectors.UnavailableValue()
}

// BenchmarkHotKey merges one batch with many changes of few keys, or of keys that need a replay. The cost per change must not
// grow with their number.
func BenchmarkHotKey(b *testing.B) {
	const away = 1 << 40
	for _, c := range []struct {
		name string
		make func(b *benchMoves, i int64)
	}{
		{"updates", func(b *benchMoves, i int64) {
			if i == 9 {
				b.move(away, 1)
			}
			b.put(1, connectors.Update)
		}},
		{"leaves", func(b *benchMoves, i int64) { b.put(1, connectors.Insert); b.move(1, away+i) }},
		{"comes", func(b *benchMoves, i int64) {
			b.put(away+i, connectors.Insert)
			b.move(away+i, 1)
			b.put(1, connectors.Delete)
		}},
		{"swaps", func(b *benchMoves, i int64) { b.move(1+i%2, 2-i%2) }},
		{"deletes", func(b *benchMoves, i int64) {
			b.put(1, connectors.Insert)
			c := b.put(1, connectors.Delete)
			c.Position, c.PosQuality = "", connectors.OffsetOnly
		}},
		{"ties", func(b *benchMoves, i int64) {
			c := b.put(1, connectors.Update)
			c.Position, c.PosQuality = benchPosition(1, 2), connectors.TieMayHappen
			c.After.Values[5] = connectors.UnavailableValue()
		}},
		{"shared", func(b *benchMoves, i int64) {
			b.put(i, connectors.Insert)
			b.put(i, connectors.Insert).Position = benchPosition(uint64(b.n-1), 3)
		}},
		{"shift", func(b *benchMoves, i int64) { // UPDATE … SET id = id + 1
			b.move(i, i+1)
			for k := len(b.out) - 2; k < len(b.out); k++ {
				b.out[k].Position = benchPosition(1<<30, 0)[:8] + b.out[k].Position[8:]
			}
		}},
		{"rows", func(b *benchMoves, i int64) { b.move(i, away+i) }},
	} {
		for _, scd := range []int{1, 2} {
			for _, size := range []int{20_000, 40_000} {
				b.Run(fmt.Sprintf("%s/scd=%d/n=%d", c.name, scd, size), func(b *testing.B) {
					var cpu time.Duration
					for range b.N {
						b.StopTimer()
						conf := sinkConfig()
						conf.SilverSCDType = scd
						m := openSilver(b, mem.New("lake"), conf, "silver/orders")
						in := &benchMoves{rng: rand.New(rand.NewPCG(1, 2))}
						merge := func(version int64) {
							if _, err := m.Merge(context.Background(),
								[]silver.Batch{{ProgressKey: "bronze/orders", Version: version, Changes: in.out}}); err != nil {
								b.Fatal(err)
							}
							in.out = nil
						}

						for i := range int64(size) {
							in.put(i, connectors.Insert)
						}
						merge(0)

						for i := range int64(size) {
							c.make(in, i)
						}
						b.StartTimer()
						before := cpuTime()
						merge(1)
						cpu += cpuTime() - before
					}

					b.ReportMetric(float64(cpu.Microseconds())/float64(b.N*size), "cpu-µs/change")
				})
			}
		}
	}
}
