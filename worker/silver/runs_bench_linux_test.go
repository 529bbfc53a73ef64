package silver_test

import (
	"context"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
)

// threadTime is the processor time that the calling thread has used.
func threadTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_THREAD, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkMergingGoroutine reports the CPU time per event of the goroutine that calls Merge, which limits what one table can take, and
// that of the whole process. The table has 500 000 keys, its index is in runs, and each merge has 20 000 changes: 80 % updates, 10 %
// inserts and 10 % deletes.
func BenchmarkMergingGoroutine(b *testing.B) {
	b.Run("compaction=background", func(b *testing.B) { mergeBusyTable(b, memshare.NewPool(memshare.Compactions.Of(1<<30))) })
	b.Run("compaction=in-turns", func(b *testing.B) {
		full := memshare.NewPool(2)
		_, _ = full.TryReserve(1)
		mergeBusyTable(b, full)
	})
}

func mergeBusyTable(b *testing.B, compactions *memshare.Pool) {
	const keys, size = 500_000, 20_000
	ctx, rng := context.Background(), rand.New(rand.NewPCG(1, 2))
	m, err := silver.Open(ctx, silver.Options{
		Bucket:      mem.New("lake"),
		Path:        "silver/orders",
		Connector:   "c",
		Config:      sinkConfig(),
		DataDir:     b.TempDir(),
		IndexMemory: func() int64 { return 16 << 20 },
		Compactions: compactions,
	})
	if err != nil {
		b.Fatal(err)
	}
	defer m.Abandon()

	var live []int64
	n := 0
	change := func() connectors.Change {
		n++
		kind := rng.IntN(10)
		if (len(live) < keys && n <= keys) || kind == 0 {
			live = append(live, int64(n))
			return benchEvent(n, int64(n), connectors.Insert, rng)
		}

		i := rng.IntN(len(live))
		key := live[i]
		if kind > 1 {
			return benchEvent(n, key, connectors.Update, rng)
		}
		live[i] = live[len(live)-1]
		live = live[:len(live)-1]
		return benchEvent(n, key, connectors.Delete, rng)
	}

	versions := make([][]silver.Batch, keys/size+b.N)
	for v := range versions {
		changes := make([]connectors.Change, size)
		for i := range changes {
			changes[i] = change()
		}
		for _, p := range packed.Of(changes) {
			versions[v] = append(versions[v], silver.Batch{ProgressKey: "bronze/orders", Version: int64(v), Pack: p})
		}
	}

	merge := func(versions [][]silver.Batch) {
		for _, batches := range versions {
			if _, err := m.Merge(ctx, batches); err != nil {
				b.Fatal(err)
			}
		}
	}
	merge(versions[:keys/size])

	runtime.LockOSThread() // no other goroutine runs on this thread
	defer runtime.UnlockOSThread()

	thread, process := threadTime(), cpuTime()
	b.ResetTimer()
	merge(versions[keys/size:])
	perEvent := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(b.N*size) }
	b.ReportMetric(perEvent(threadTime()-thread), "merging-µs/event")
	b.ReportMetric(perEvent(cpuTime()-process), "all-µs/event")
	b.ReportMetric(float64(m.Stats().Compactions), "compactions")
	if m.KeyIndex().LakeBytes() == 0 {
		b.Error("the index is not in runs")
	}
}
