package silver_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index/runs"
)

const indexFolder = "silver/t/" + lakeformat.Index

// indexObjects returns the objects of the table's key index.
func indexObjects(t interface{ Fatalf(string, ...any) }, b objstore.Bucket) map[string][]byte {
	objects := map[string][]byte{}
	for info, err := range b.List(context.Background(), indexFolder, "") {
		if err != nil {
			t.Fatalf("%v", err)
		}
		if data, err := b.Get(context.Background(), info.Key); err == nil { // A background job may have deleted it.
			objects[info.Key] = data
		}
	}

	return objects
}

// damageIndex deletes, shortens, changes or mixes up some objects of the table's key index.
func damageIndex(t interface{ Fatalf(string, ...any) }, b objstore.Bucket, rng *rand.Rand) {
	ctx, objects := context.Background(), indexObjects(t, b)
	keys := slices.Sorted(maps.Keys(objects))
	for _, key := range keys {
		data := slices.Clone(objects[key])
		var err error
		switch choice := rng.IntN(12); {
		case choice == 0:
			err = b.Delete(ctx, key)
		case choice == 1:
			err = b.Put(ctx, key, data[:len(data)/2])
		case choice == 2 && len(data) > 0:
			data[rng.IntN(len(data))] ^= 1 << rng.IntN(8)
			err = b.Put(ctx, key, data)
		case choice == 3:
			err = b.Put(ctx, key, objects[keys[rng.IntN(len(keys))]])
		}

		if err != nil {
			t.Fatalf("%v", err)
		}
	}
}

// meteredLake counts the bytes that are read, and the requests for objects of the key index.
type meteredLake struct {
	objstore.Bucket
	mu            sync.Mutex
	bytes         int
	indexRequests int
}

func (b *meteredLake) count(key string, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes += bytes
	if strings.Contains(key, lakeformat.Index) {
		b.indexRequests++
	}
}

func (b *meteredLake) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := b.Bucket.Get(ctx, key)
	b.count(key, len(data))
	return data, err
}

func (b *meteredLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := b.Bucket.ReadRange(ctx, key, offset, length)
	b.count(key, len(data))
	return data, err
}

func (b *meteredLake) Put(ctx context.Context, key string, data []byte) error {
	b.count(key, 0)
	return b.Bucket.Put(ctx, key, data)
}

// untilCommit is a lake that notes how much was read before the first commit.
type untilCommit struct {
	*meteredLake
	read int
}

func (b *untilCommit) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, "/_delta_log/") {
		b.mu.Lock()
		if b.read == 0 {
			b.read = b.bytes
		}
		b.mu.Unlock()
	}
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

// runTable is a table whose owners change.
type runTable struct {
	*bench
	conf        *config.Sink
	memory      int64
	maintenance compact.Options
	keyless     bool
	offset      int64
	now         time.Time
}

func newRunTable(t *testing.T, shape string, memory int64) *runTable {
	x := &runTable{
		bench:   &bench{t: t, b: mem.New("lake")},
		conf:    sinkConfig(),
		memory:  memory,
		keyless: strings.Contains(shape, "keyless"),
		now:     time.Now(),
	}
	if strings.Contains(shape, "history") {
		x.conf.SilverSCDType = 2
	}

	x.takeOver(x.b)
	t.Cleanup(func() { x.m.Abandon() })
	return x
}

// takeOver kills the owner, and opens the table on a node that has nothing of it.
func (x *runTable) takeOver(lake objstore.Bucket) {
	x.t.Helper()
	if x.m != nil {
		x.m.Abandon()
	}

	memory, now := x.memory, x.now
	m, err := silver.Open(x.t.Context(), silver.Options{
		Bucket:      lake,
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		Maintenance: x.maintenance,
		DataDir:     x.t.TempDir(),
		IndexMemory: func() int64 { return memory },
		Now:         func() time.Time { return now },
	})
	if err != nil {
		x.t.Fatal(err)
	}
	x.m, x.version = m, m.Progress("bronze/t")+1
}

// change returns the insert, update or delete of a key.
func (x *runTable) change(op connectors.Op, key, value int64) connectors.Change {
	x.offset++
	c := rec(cOp, x.offset, key, "a", long(value))
	c.Op = op
	if x.keyless {
		c.Key = connectors.Row{}
	}
	if op == dOp {
		c.Before, c.BeforeQuality, c.After = c.After, connectors.BeforeFull, connectors.Row{}
	}
	return c
}

func (x *runTable) changeAll(op connectors.Op, from, to int64) {
	var changes []connectors.Change
	for key := from; key < to; key++ {
		changes = append(changes, x.change(op, key, key))
	}
	x.merge(changes...)
}

func (x *runTable) close() {
	x.t.Helper()
	if err := x.m.Close(x.t.Context()); err != nil {
		x.t.Fatal(err)
	}
}

func (x *runTable) scrub() {
	x.t.Helper()
	if err := x.m.Scrub(x.t.Context(), math.MaxInt); err != nil {
		x.t.Fatal(err)
	}
}

// current returns the values of the current rows, by key.
func (x *runTable) current() map[int64]int64 {
	rows := map[int64]int64{}
	for _, line := range canonicalRows(x.t, x.b, "silver/t") {
		if x.conf.SilverSCDType == 2 && !strings.Contains(line, `"__END_AT":null`) {
			continue
		}

		var key, value int64
		if _, err := fmt.Sscanf(dataOnly(x.t, line), `{"a":%d,"id":%d}`, &value, &key); err != nil {
			x.t.Fatalf("%s: %v", line, err)
		}
		if _, twice := rows[key]; twice {
			x.t.Fatalf("the table has key %d twice", key)
		}
		rows[key] = value
	}

	return rows
}

var runShapes = []string{"current rows", "history", "keyless", "keyless history"}

// D8: a run that is missing, damaged or out of date costs time, and never a wrong row. Old changes are sent again all the time, so that a
// lost row or tombstone would show.
func TestRunsAgreeWithAModel(t *testing.T) {
	t.Parallel()
	for i, shape := range runShapes {
		t.Run(shape, func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(uint64(i), 61))
			x := newRunTable(t, shape, 0)
			x.maintenance = compact.Options{SmallFiles: 5}
			model, cold := map[int64]int64{}, 0
			var sent []connectors.Change

			var outdated map[string][]byte
			for step := range 120 {
				changes := x.randomChanges(rng, model)
				sent = append(sent, changes...)
				for range 4 {
					changes = append(changes, sent[rng.IntN(len(sent))])
				}
				x.merge(changes...)
				if x.m.Runs.HasCold() {
					cold++
				}

				switch rng.IntN(8) {
				case 0:
					damageIndex(t, x.b, rng)
				case 1:
					for key, data := range outdated {
						if err := x.b.Put(t.Context(), key, data); err != nil {
							t.Fatal(err)
						}
					}
				case 2:
					outdated = indexObjects(t, x.b)
				}

				if rng.IntN(3) == 0 {
					x.memory = []int64{0, 400, 2000, 1 << 30}[rng.IntN(4)]
					x.takeOver(x.b)
				}

				if step%10 == 9 {
					x.scrub()
					if got := x.current(); !maps.Equal(got, model) {
						t.Fatalf("step %d: the table has\n%v, want\n%v", step, got, model)
					}
				}

				if s := x.m.Stats(); s.Mismatches > 0 {
					t.Fatalf("step %d: %+v", step, s)
				}
			}

			if cold < 40 {
				t.Errorf("only %d merges have used runs", cold)
			}
		})
	}
}

// randomChanges changes some rows of a model.
func (x *runTable) randomChanges(rng *rand.Rand, model map[int64]int64) (changes []connectors.Change) {
	for range 1 + rng.IntN(12) {
		key, value := rng.Int64N(80), rng.Int64N(3)
		old, exists := model[key]
		switch {
		case !exists:
			changes, model[key] = append(changes, x.change(cOp, key, value)), value
		case x.keyless || rng.IntN(2) == 0:
			changes = append(changes, x.change(dOp, key, old))
			delete(model, key)
		default:
			changes, model[key] = append(changes, x.change(uOp, key, value)), value
		}
	}

	return changes
}

// takeoverBytes fills a table, and returns the bytes that its next owner reads before it commits a few changes.
func takeoverBytes(t *testing.T, shape string, rows, memory int64) int {
	x := newRunTable(t, shape, memory)
	const fileRows = 3000 // A merge may read stored rows, and gets a small file in one piece.
	for from := int64(0); from < rows; from += fileRows {
		x.changeAll(cOp, from, from+fileRows)
		synctest.Wait() // for joins, so that the number of runs is always the same
		if shape == "queue" {
			x.changeAll(dOp, from, from+fileRows)
			synctest.Wait()
		}
	}

	lake := &untilCommit{meteredLake: &meteredLake{Bucket: x.b}}
	x.takeOver(lake)
	var changes []connectors.Change
	for key := range int64(5) {
		changes = append(changes, x.change(cOp, rows+key, 0), x.change(dOp, key, key))
	}

	if result := x.merge(changes...); result.Upserted < 5 || (shape == "current rows" && result.Deleted != 5) {
		t.Fatalf("%+v", result)
	}
	return lake.read
}

func TestTakeoverReadsNoMoreOfALargerTable(t *testing.T) {
	t.Parallel()
	for _, shape := range []string{"current rows", "queue", "history", "keyless"} {
		t.Run(shape, func(t *testing.T) {
			t.Parallel()
			const rows, memory = 6000, 16 << 10

			// The index of the larger table alone has 2 MB or more. The bytes that are read vary by about 14 kB between runs.
			const most, growth = 320 << 10, 160 << 10
			var small, large int
			synctest.Test(t, func(t *testing.T) { small = takeoverBytes(t, shape, rows, memory) })
			synctest.Test(t, func(t *testing.T) { large = takeoverBytes(t, shape, 10*rows, memory) })
			t.Logf("%d bytes for %d rows, and %d for ten times as many", small, rows, large)
			if small == 0 || large > most || large > small+growth {
				t.Error("that is too much")
			}
		})
	}
}

func TestSmallTablesAndOrdinaryCommitsDoNotTouchRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, smallTablesAndOrdinaryCommitsDoNotTouchRuns)
}

func smallTablesAndOrdinaryCommitsDoNotTouchRuns(t *testing.T) {
	x := newRunTable(t, "current rows", 2<<20) // 26,214 rows get a run
	lake := &meteredLake{Bucket: x.b}
	x.takeOver(lake)
	x.changeAll(cOp, 0, 26_000)
	x.close()
	x.takeOver(lake)
	x.changeAll(uOp, 0, 10)
	if lake.indexRequests > 0 {
		t.Fatalf("a small table has made %d requests for its index", lake.indexRequests)
	}

	x.changeAll(cOp, 26_000, 27_000)
	x.close()
	x.takeOver(lake)

	for _, cold := range []bool{true, true, true, false} { // It is downloaded and then loaded in the background, since it fits.
		synctest.Wait()
		if x.m.Runs.HasCold() != cold {
			t.Fatalf("the index is in memory: %t", cold)
		}
		if err := x.m.Idle(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	before := lake.indexRequests
	for key := range int64(10) {
		x.changeAll(uOp, key, key+1)
	}
	x.scrub()
	if before == 0 || lake.indexRequests > before {
		t.Errorf("%d requests for the index until it was loaded, and %d for ordinary commits", before, lake.indexRequests-before)
	}
}

// listedRuns returns the runs of a table's manifest, once its jobs have ended.
func (x *runTable) listedRuns() *runs.Manifest {
	for range 3 { // A run is written, then joined, and then its predecessors are deleted.
		synctest.Wait()
		if err := x.m.Runs.Tend(x.t.Context()); err != nil {
			x.t.Fatal(err)
		}
	}

	synctest.Wait()
	m, err := runs.Folder{Bucket: x.b, Table: "silver/t"}.ReadManifest(x.t.Context())
	if err != nil {
		x.t.Fatal(err)
	}
	return m
}

func TestReplacedRunsLeaveTheLakeAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const files = 20
		x := newRunTable(t, "current rows", 16<<10)
		for file := range int64(files) {
			x.changeAll(cOp, file*1000, (file+1)*1000)
		}

		listed := x.listedRuns().Runs
		want := 1 // the manifest
		for _, d := range listed {
			want += len(d.Parts)
		}
		if got := len(indexObjects(t, x.b)); got != want || len(listed) == 0 || len(listed) > files/2 {
			t.Errorf("the index has %d objects, and its %d runs need %d", got, len(listed), want)
		}
	})
}

func TestABacklogIsCoveredLater(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newRunTable(t, "current rows", 2<<20) // 26,214 rows get a run, or 39,321 in a backlog
		lake := &meteredLake{Bucket: x.b}
		x.takeOver(lake)
		var changes []connectors.Change
		for key := range int64(27_000) {
			changes = append(changes, x.change(cOp, key, key))
		}

		if _, err := x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: "backlog", Changes: changes, Lag: 1_000_000}}); err != nil {
			t.Fatal(err)
		}

		synctest.Wait()
		if lake.indexRequests > 0 {
			t.Errorf("%d requests for the index during the backlog", lake.indexRequests)
		}
		if len(x.listedRuns().Runs) == 0 {
			t.Error("the table has no run after the backlog")
		}
	})
}

// The files of a compaction are covered before it commits, so a kill at any moment leaves the next owner little to read.
func TestTakeoverDuringACompactionReadsNoKeys(t *testing.T) {
	t.Parallel()
	x := newRunTable(t, "current rows", 16<<10)
	x.maintenance = compact.Options{SmallFiles: 2, PieceBytes: 1, Manual: true}
	x.takeOver(x.b)
	for from := int64(0); from < 4000; from += 1000 {
		x.changeAll(cOp, from, from+1000)
	}

	for did := true; did; {
		var err error
		did, err = x.m.Maintain(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		next := *x
		next.bench = &bench{t: t, b: x.b}
		next.takeOver(&followerLake{Bucket: x.b, t: t, following: true}) // It would write a run for what it has read.
		s := next.m.Stats()
		next.m.Abandon()
		if s.Rows != 4000 || s.IndexBytes > 0 {
			t.Fatalf("the next owner has read keys into memory: %+v", s)
		}
	}

	if s := x.m.Stats(); s.Files != 1 {
		t.Errorf("%+v", s)
	}
	x.scrub()
}

// A run has the deleted rows too, so it stays true if another writer brings them back.
func TestRowsThatComeBackAreFoundInRuns(t *testing.T) {
	t.Parallel()
	for _, away := range []bool{false, true} {
		x := newRunTable(t, "current rows", 1<<30)
		x.changeAll(cOp, 0, 10)
		x.changeAll(uOp, 0, 3)
		x.memory = 0
		x.takeOver(x.b)
		c := x.m.Delta.NewCommit(x.m.Snap)
		for a := range x.m.Snap.Files() {
			c.Remove(a)
			if whole := *a; a.DeletionVector != nil {
				whole.DeletionVector = nil
				c.Append(whole)
			}
		}

		if outcome := c.Do(t.Context()); outcome.Kind != delta.Committed {
			t.Fatal(outcome.Err)
		}
		if away {
			x.takeOver(x.b)
		}

		x.merge(x.change(uOp, 0, 100), x.change(dOp, 1, 0))
		x.merge(x.change(uOp, 2, 200))
		x.scrub()
		if got := x.current(); len(got) != 9 || got[0] != 100 || got[2] != 200 {
			t.Errorf("away: %t; the table has %v", away, got)
		}
	}
}

// The keys of a foreign file are compared with those in runs, even if its first reader is killed before it has removed the duplicates.
func TestDuplicatesOfRowsInRunsAreHealed(t *testing.T) {
	t.Parallel()
	for _, shape := range []string{"current rows", "history"} {
		for takeovers := range 3 {
			x := newRunTable(t, shape, 0)
			x.changeAll(cOp, 0, 10)
			x.changeAll(uOp, 0, 5)
			rows := x.m.Stats().Rows
			x.copies(func(*delta.Commit, *delta.Add, *delta.Add) {})

			for range takeovers {
				x.takeOver(x.b)
			}
			x.changeAll(cOp, 10, 11)
			x.changeAll(cOp, 11, 12)
			if got := x.m.Stats().Rows; got != rows+2 || len(x.current()) != 12 {
				t.Errorf("%s, %d takeovers: %d rows, want %d", shape, takeovers, got, rows+2)
			}
		}
	}
}

// The newest positions of the rows tell a log that starts over from one that repeats, so runs must have them.
func TestRunsKeepTheNewestPositions(t *testing.T) {
	t.Parallel()
	x := newRunTable(t, "current rows", 0)
	x.changeAll(cOp, 0, 10)
	last := x.change(uOp, 1, 0)
	x.merge(last)
	x.takeOver(x.b)
	if len(x.m.State.Lineages.Parts) != 1 || !x.m.Runs.HasCold() {
		t.Fatal("the partition is unknown, or the index is in memory")
	}

	for _, p := range x.m.State.Lineages.Parts {
		if p.MaxPos != string(last.Position) {
			t.Errorf("the partition is at %x instead of %x", p.MaxPos, last.Position)
		}
	}
}

// The hash of a row without key depends on the table's columns.
func TestRunsOfOtherColumnsAreNotUsed(t *testing.T) {
	t.Parallel()
	x := newRunTable(t, "keyless", 0)
	x.changeAll(cOp, 1, 10)
	sch := x.m.Snap.Schema()
	sch.Fields = slices.Delete(slices.Clone(sch.Fields), sch.Index("a"), sch.Index("a")+1)
	c, meta := x.m.Delta.NewCommit(x.m.Snap), x.m.Snap.Metadata.Clone()
	meta.SchemaString = sch.String()
	c.SetMetadata(meta)
	if outcome := c.Do(t.Context()); outcome.Kind != delta.Committed {
		t.Fatal(outcome.Err)
	}

	x.takeOver(x.b)
	x.scrub()
}

// Without a key, a removal changes when its row arrives, or when a truncate takes that row. Runs keep its earlier tombstones.
func TestRemovalsInRunsChange(t *testing.T) {
	t.Parallel()
	for _, s := range []story{"AARR", "ATAR", "ATAAR"} {
		for scd, shape := range map[int]string{1: "keyless", 2: "keyless history"} {
			t.Run(fmt.Sprint(s, ", ", shape), func(t *testing.T) {
				t.Parallel()
				events, want := s.events(), fmt.Sprint(s.rows(scd))
				rng := rand.New(rand.NewPCG(1, 61))
				permutations(len(events), func(order []int) {
					x := newRunTable(t, shape, 0)
					for _, k := range order {
						x.merge(events[k])
						if rng.IntN(3) == 0 {
							x.takeOver(x.b)
						}
					}

					x.m.Abandon()
					if got := fmt.Sprint(x.lifetimes(scd)); got != want {
						t.Errorf("order %v: got %s, want %s", order, got, want)
					}
				})
			})
		}
	}
}
