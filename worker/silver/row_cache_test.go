package silver_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/rowcache"
)

// countingLake counts the bytes that are read of data files.
type countingLake struct {
	objstore.Bucket
	bytes atomic.Int64
	// If stallsCopies is set, the download of a whole file never ends, and counts as stalled.
	stallsCopies bool
	stalled      atomic.Int64
}

func (l *countingLake) count(key string, data []byte) {
	if strings.HasSuffix(key, ".parquet") {
		l.bytes.Add(int64(len(data)))
	}
}

func (l *countingLake) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := l.Bucket.Get(ctx, key)
	l.count(key, data)
	return data, err
}

func (l *countingLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if l.stallsCopies && offset == 0 && length > 256<<10 {
		l.stalled.Add(1)
		<-ctx.Done()
	}

	data, err := l.Bucket.ReadRange(ctx, key, offset, length)
	l.count(key, data)
	return data, err
}

// rowReader is a kind of table whose merges read stored rows.
type rowReader struct {
	configure func(*config.Sink)
	change    func(offset, id int64) connectors.Change
}

func wholeRow(op connectors.Op, offset, id int64) connectors.Change {
	random := rand.New(rand.NewPCG(uint64(offset), 1))
	return rec(op, offset, id, "part", long(id%2), "note", text(fmt.Sprintf("%x%x", random.Uint64(), random.Uint64())))
}

func wholeUpdate(offset, id int64) connectors.Change { return wholeRow(uOp, offset, id) }

var rowReaders = map[string]rowReader{
	"history": {func(c *config.Sink) { c.SilverSCDType = 2 }, wholeUpdate},
	"feed":    {func(c *config.Sink) { c.SilverCDF = true }, wholeUpdate},
	"omitted values": {func(*config.Sink) {}, func(offset, id int64) connectors.Change {
		return rec(uOp, offset, id, "part", long(id%2), "note", connectors.UnavailableValue(), "added", long(offset))
	}},
	"soft deletes": {func(c *config.Sink) { c.SilverDeleteMode = "soft" }, func(offset, id int64) connectors.Change {
		return rec(dOp, offset, id)
	}},
}

// cachedTable is a partitioned table that gets scattered changes.
type cachedTable struct {
	*bench
	rowReader
	lake         *countingLake
	cache        *rowcache.Cache
	size, offset int64
	unchanged    []int // the keys in random order
}

func newCachedTable(t *testing.T, kind rowReader, size, limit int64) *cachedTable {
	tab := &cachedTable{bench: &bench{t: t, b: mem.New("lake")}, rowReader: kind, size: size, offset: size}
	tab.lake = &countingLake{Bucket: tab.b}
	tab.unchanged = rand.New(rand.NewPCG(1, 2)).Perm(int(size))
	tab.cache = rowcache.New(rowcache.Options{
		Dir:        t.TempDir(),
		Limit:      limit,
		Memory:     64 << 20,
		IndexBytes: func() int64 { return 0 },
		Disk:       func() resource.DiskUsage { return resource.DiskUsage{Bytes: 1 << 40, FreeBytes: 1 << 40} },
	})

	conf := sinkConfig()
	conf.SilverPartitionBy = []string{"part"}
	kind.configure(conf)
	options := silver.Options{Bucket: tab.lake, Path: "silver/t", Connector: "c", Config: conf, RowCache: tab.cache}
	options.Maintenance.Manual = true
	tab.m = expect.Must(silver.Open(t.Context(), options))
	t.Cleanup(tab.m.Abandon)

	var inserts []connectors.Change
	for id := range size {
		inserts = append(inserts, wholeRow(cOp, id, id))
	}
	tab.merge(inserts...)
	return tab
}

// mergeScattered merges changes of some rows that have not changed yet, and returns the bytes that it has read of data files.
func (tab *cachedTable) mergeScattered(rows int) int64 {
	var changes []connectors.Change
	for _, id := range tab.unchanged[:rows] {
		tab.offset++
		changes = append(changes, tab.change(tab.offset, int64(id)))
	}
	tab.unchanged = tab.unchanged[rows:]

	tab.lake.bytes.Store(0)
	tab.merge(changes...)
	defer synctest.Wait()
	return tab.lake.bytes.Load()
}

func (tab *cachedTable) warmUp() {
	for range 12 {
		tab.mergeScattered(10)
	}
}

func TestTheReadsOfAWarmMergeDoNotGrowWithTheTable(t *testing.T) {
	for name, kind := range rowReaders {
		for _, size := range []int64{3000, 30_000} {
			synctest.Test(t, func(t *testing.T) {
				tab := newCachedTable(t, kind, size, math.MaxInt64)
				if cold := tab.mergeScattered(10); cold < 8*size {
					t.Errorf("%s: a cold merge reads only %d bytes of %d rows, so this test shows nothing", name, cold, size)
				}

				tab.warmUp()
				expect.Equal(t, tab.mergeScattered(20), 0, name, size)

				expect.NoError(t, tab.m.Close(t.Context()))
				expect.Equal(t, tab.cache.Stats().Bytes, 0, name, size)
			})
		}
	}
}

func TestMergesDoNotWaitForACopyThatHasStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tab := newCachedTable(t, rowReaders["feed"], 30_000, math.MaxInt64)
		tab.lake.stallsCopies = true
		began := time.Now()

		tab.warmUp()
		expect.Equal(t, tab.lake.stalled.Load(), 1)
		expect.Equal(t, tab.mergeScattered(10) > 0, true)
		expect.Equal(t, tab.cache.Stats().Bytes > 0, true)

		expect.NoError(t, tab.m.Close(t.Context()))
		expect.Equal(t, tab.cache.Stats().Bytes, 0)
		expect.Equal(t, time.Since(began), 0) // The simulated clock moves only if everything waits.
	})
}

func TestACompactedTableStaysWarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tab := newCachedTable(t, rowReaders["feed"], 10_000, math.MaxInt64)
		tab.warmUp()
		tab.mergeScattered(3000)
		for tab.maintainOnce() {
		}

		expect.Equal(t, tab.m.Stats().Compactions > 0, true)
		expect.Equal(t, tab.mergeScattered(20), 0)
	})
}

func TestTheRowCacheChangesNoRowAndNoFeed(t *testing.T) {
	for name, kind := range rowReaders {
		var tables, feeds [2][]string
		for i, limit := range []int64{0, math.MaxInt64} {
			synctest.Test(t, func(t *testing.T) {
				tab := newCachedTable(t, kind, 1000, limit)
				tab.warmUp()
				expect.Equal(t, tab.cache.Stats().Hits > 0, limit > 0, name)

				tables[i] = canonicalRows(t, tab.b, "silver/t")
				for object, err := range tab.b.List(t.Context(), "silver/t/"+cdf.Folder+"/", "") {
					expect.NoError(t, err)
					feeds[i] = append(feeds[i], string(expect.Must(tab.b.Get(t.Context(), object.Key))))
				}
			})
		}

		expect.Equal(t, diff(tables[1], tables[0]), "", name)
		expect.Equal(t, len(feeds[0]) > 0, name == "feed", name)
		expect.Equal(t, strings.Join(feeds[1], "") == strings.Join(feeds[0], ""), true, name) // A retry writes the same bytes (D4).
	}
}
