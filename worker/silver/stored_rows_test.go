package silver_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// crowdedLake takes a second to return the first pages of a data file, and finds out how many files are read at a time.
type crowdedLake struct {
	objstore.Bucket
	mu            sync.Mutex
	reading, most int
}

func (l *crowdedLake) add(files int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reading += files
	l.most = max(l.most, l.reading)
}

func (l *crowdedLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if strings.HasSuffix(key, ".parquet") && offset == int64(len("PAR1")) {
		l.add(1)
		time.Sleep(time.Second)
		l.add(-1)
	}
	return l.Bucket.ReadRange(ctx, key, offset, length)
}

// incompressibleRow has a value of about 300 bytes.
func incompressibleRow(op connectors.Op, offset, id int64) connectors.Change {
	note := make([]byte, 150)
	_, _ = rand.NewChaCha8([32]byte{byte(offset), byte(offset >> 8)}).Read(note)
	return rec(op, offset, id, "note", text(fmt.Sprintf("%x", note)))
}

func TestAMergeReadsOnlyAsManyFilesAtATimeAsItsMemoryHolds(t *testing.T) {
	const files, rowsPerFile = 8, 2000 // A file has about 330 kB.

	for name, c := range map[string]struct {
		memory, updates int64
		least, most     int
	}{
		"plenty of memory":                  {1 << 30, 80, files, files},
		"memory for two files":              {800_000, 80, 3, 3},
		"the merge has reserved most of it": {1_200_000, 500, 4, 5},
		"memory for less than a file":       {100_000, 16, 1, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			x := &bench{t: t, b: mem.New("lake")}
			lake := &crowdedLake{Bucket: x.b}
			options := silver.Options{Bucket: lake, Path: "silver/t", Connector: "c", Config: sinkConfig()}
			options.Config.SilverSCDType = 2
			options.Memory = checkedPool(t, c.memory)
			options.Maintenance.Manual = true
			x.m = expect.Must(silver.Open(t.Context(), options))
			defer x.m.Abandon()

			var changes []connectors.Change
			for id := range int64(files * rowsPerFile) {
				changes = append(changes, incompressibleRow(cOp, id, id))
				if len(changes) == rowsPerFile {
					x.merge(changes...)
					changes = nil
				}
			}

			for i := range c.updates {
				changes = append(changes, incompressibleRow(uOp, files*rowsPerFile+i, i*files*rowsPerFile/c.updates))
			}
			expect.Equal(t, x.merge(changes...).Upserted, 2*len(changes), name)

			if lake.most < c.least || lake.most > c.most {
				t.Errorf("%s: %d files were read at a time, want %d to %d", name, lake.most, c.least, c.most)
			}
		})
	}
}

// peakHeap returns the most memory that was reachable during a call, beyond what was reachable before it.
func peakHeap(call func()) int64 {
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}

	before := live()
	peak := before
	var isDone atomic.Bool
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for !isDone.Load() {
			peak = max(peak, live())
		}
	})

	defer isDone.Store(true) // The call may end the test.
	call()
	isDone.Store(true)
	sampler.Wait()
	return peak - before
}

// This test measures the heap, so it does not run in parallel with others.
func TestAFeedDeletesMoreRowsThanFitIntoMemory(t *testing.T) {
	const rows = 40_000 // They take 400 MB.

	x := newBench(t, func(s *config.Sink) { s.SilverCDF = true })
	x.m.RowMemory = checkedPool(t, 16<<20)
	var inserts, deletes []connectors.Change
	for id := range int64(rows) {
		inserts = append(inserts, rec(cOp, id, id, "big", text(largeValue)))
		deletes = append(deletes, rec(dOp, rows+id, id))
	}

	for part := range slices.Chunk(inserts, rows/10) {
		x.merge(part...)
	}

	// Without a new row, readers could derive the feed from the removed files.
	changes := append(deletes, rec(cOp, 2*rows, rows, "big", text("new")))
	peak := peakHeap(func() { x.merge(changes...) })
	if peak > rows*int64(len(largeValue))/2 {
		t.Errorf("the merge has held %d bytes", peak)
	}

	var fed int64
	for batch, err := range cdf.Read(t.Context(), x.m.Delta, cdf.Options{From: x.m.Snap.Version, To: -1}) {
		expect.NoError(t, err)
		fed += batch.Record.NumRows()
	}
	expect.Equal(t, fed, rows+1)
	x.want(fmt.Sprintf(`{"big":"new","id":%d}`, rows))
}
