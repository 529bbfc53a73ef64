package silver_test

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index/indexcache"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// maintainer is a node that keeps the index of one table.
type maintainer struct {
	*bench
	kept *indexcache.Index
	conf *config.Sink
	read *readLog
}

// readLog is a bucket that remembers which data files were read.
type readLog struct {
	objstore.Bucket
	first string // part of the name of the table's first file
	seen  atomic.Bool
}

func (b *readLog) Get(ctx context.Context, key string) ([]byte, error) {
	if strings.Contains(key, b.first) {
		b.seen.Store(true)
	}
	return b.Bucket.Get(ctx, key)
}

func newMaintainer(t *testing.T, b *mem.Bucket, change func(*config.Sink)) *maintainer {
	k := &maintainer{
		bench: &bench{t: t, b: b},
		conf:  sinkConfig(),
		kept:  &indexcache.Index{},
		read:  &readLog{Bucket: b, first: "part-00000000000000000001"},
	}
	if change != nil {
		change(k.conf)
	}
	return k
}

func (k *maintainer) options() silver.Options {
	return silver.Options{Bucket: k.read, Path: "silver/t", Connector: "c", Config: k.conf}
}

// open opens the table, checks the whole index, and reports whether it was built.
func (k *maintainer) open() (built bool) {
	k.t.Helper()
	var err error
	k.m, err = silver.Resume(k.t.Context(), k.options(), k.kept)
	if err != nil {
		k.t.Fatal(err)
	}

	seen := k.read.seen.Load()
	if err := k.m.Scrub(k.t.Context(), math.MaxInt); err != nil {
		k.t.Fatal(err)
	}
	k.version = k.m.Progress("bronze/t") + 1
	k.read.seen.Store(seen)
	return k.m.Stats().Rebuilds > 0
}

func (k *maintainer) close() {
	k.t.Helper()
	if err := k.m.Close(k.t.Context()); err != nil {
		k.t.Fatal(err)
	}
}

func (k *maintainer) load(rows int64) {
	k.open()
	var all []connectors.Change
	for id := range rows {
		all = append(all, rec(cOp, 1+id, id, "a", long(id)))
	}
	k.merge(all...)
	k.close()
}

// An index that is kept or warmed up takes over another owner's updates and deletes without reading the old rows.
func TestIndexFollowsAnotherOwner(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		for _, way := range []string{"kept", "warmed"} {
			t.Run(fmt.Sprint(way, scd), func(t *testing.T) {
				b, change := mem.New("lake"), func(c *config.Sink) { c.SilverSCDType = scd }
				a, other := newMaintainer(t, b, change), newMaintainer(t, b, change)

				if way == "warmed" {
					other.load(100)
					if err := silver.Warm(t.Context(), a.options(), a.kept); err != nil {
						t.Fatal(err)
					}
				} else {
					a.load(100)
				}

				other.open()
				other.merge(rec(uOp, 201, 1, "a", long(-1)), rec(dOp, 202, 2), rec(cOp, 203, 500, "a", long(5)))
				other.close()
				a.read.seen.Store(false)
				if a.open() || a.read.seen.Load() {
					t.Fatalf("the index was built, or old rows were read (%t)", a.read.seen.Load())
				}
				if scd == 1 {
					if result := a.merge(rec(uOp, 150, 1, "a", long(7)), rec(uOp, 151, 2, "a", long(7))); result.Stale != 2 {
						t.Errorf("of two late events %d are stale", result.Stale)
					}
				}
			})
		}
	}
}

// The positions that only the rows show are not lost if a state is written beside the owner, as by an erasure.
func TestKeptIndexKeepsPositions(t *testing.T) {
	t.Parallel()
	k := newMaintainer(t, mem.New("lake"), nil)
	k.load(100)
	k.open()
	last := rec(uOp, 5000, 1, "a", long(0))
	k.merge(last)
	k.close()
	objects, at := mergestate.NewStore(k.b, "silver/t"), k.m.StateNumber
	st, err := objects.Load(t.Context(), at)
	if err == nil {
		_, err = objects.Save(t.Context(), at+1, st, nil, math.MinInt64)
	}

	c := k.m.Delta.NewCommit(k.m.Snap)
	c.Progress("sluice/c/state", at, at+1)
	if err = cmp.Or(err, c.Do(t.Context()).Err); err != nil {
		t.Fatal(err)
	}
	if k.open() || len(k.m.State.Lineages.Parts) != 1 {
		t.Fatal("the index was built, or the partition is unknown")
	}

	for _, p := range k.m.State.Lineages.Parts {
		if p.MaxPos != string(last.Position) {
			t.Errorf("the partition is at %x instead of %x", p.MaxPos, last.Position)
		}
	}
}

// An index that was found to be wrong does not outlive its Merger.
func TestWrongIndexIsNotKept(t *testing.T) {
	t.Parallel()
	k := newMaintainer(t, mem.New("lake"), nil)
	k.load(100)
	k.open()
	k.m.KeyIndex().File(0).Rows--
	if err := k.m.Scrub(t.Context(), math.MaxInt); err == nil {
		t.Fatal("the damage was not found")
	}

	k.close()
	if !k.open() {
		t.Error("the index was not built again")
	}
}

// While a merge waits for the store, the index answers for the version before.
func TestFindDuringMerge(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "a", long(1)))
	key, asked := []connectors.Value{long(1)}, 0
	before, err := x.m.Find(key)
	ctx := silver.WithLender(t.Context(), func() func() {
		if p, err := x.m.Find(key); p != before || err != nil {
			t.Errorf("%v, %v; want %v", p, err, before)
		}
		return func() { asked++ }
	})
	if err == nil {
		_, err = x.m.Merge(ctx, []silver.Batch{{ProgressKey: "bronze/t", Version: 1, Changes: []connectors.Change{rec(uOp, 2, 1, "a", long(2))}}})
	}

	if after, _ := x.m.Find(key); err != nil || asked == 0 || after == before {
		t.Errorf("%v; lent %d times; the row is at %v", err, asked, after)
	}
}

// A table that is being rebuilt has no Kept. Its task would be restarted as stalled if a long build of the index were silent.
func TestBuildOfAnIndexReportsProgressWithoutKept(t *testing.T) {
	t.Parallel()
	x := newOnDisk(t, compact.Options{}, func(*config.Sink) {})
	x.merge(x.changes(cOp, 0, 1<<16)...) // a build reports once for this many rows
	var reports atomic.Int64
	m, err := silver.Open(t.Context(), silver.Options{
		Bucket:    x.b,
		Path:      "silver/t",
		Connector: "c",
		Config:    sinkConfig(),
		Building:  func() { reports.Add(1) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Abandon()

	if reports.Load() == 0 {
		t.Error("the index was built without a report")
	}
}
