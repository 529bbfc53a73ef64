package eventtable

import (
	"context"
	"testing"

	"sluice.io/sluice/worker/tableio"
)

// BenchmarkRebuild builds the event table from all of bronze, and merges its runs.
func BenchmarkRebuild(b *testing.B) {
	w := newWorld(b, 4)
	w.l.grow(b, 25_000, 5000)
	w.toBronze()

	events := int64(0)
	for b.Loop() {
		for o, err := range w.lake.List(context.Background(), "events/", "") {
			if err != nil {
				b.Fatal(err)
			}
			if err := w.lake.Delete(context.Background(), o.Key); err != nil {
				b.Fatal(err)
			}
		}

		w.tables = tableio.NewTables(nil)
		events += w.step(w.maintainer(4 << 20))
		if _, err := Compact(context.Background(), w.table()); err != nil {
			b.Fatal(err)
		}
	}

	b.ReportMetric(float64(events)/b.Elapsed().Seconds(), "events/s")
}
