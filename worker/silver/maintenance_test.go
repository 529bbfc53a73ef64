package silver_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// stepper merges into a table whose compactions take many steps, and keeps a model of its rows.
type stepper struct {
	*bench
	rng  *rand.Rand
	off  int64
	rows map[int64]int64
}

func newStepper(t *testing.T, u compact.Options) *stepper {
	x := &stepper{bench: newBench(t, nil), rng: rand.New(rand.NewPCG(3, 5)), rows: map[int64]int64{}}
	u.Manual = true
	x.m = x.open(u)
	return x
}

func (x *stepper) open(u compact.Options) *silver.Merger {
	x.t.Helper()
	m, err := silver.Open(context.Background(),
		silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: sinkConfig(), Maintenance: u})
	if err != nil {
		x.t.Fatal(err)
	}
	return m
}

// openAutomatic returns a Merger whose merges maintain the table.
func (x *stepper) openAutomatic(b objstore.Bucket, compactions *memshare.Pool) *silver.Merger {
	x.t.Helper()
	m, err := silver.Open(context.Background(), silver.Options{
		Bucket:      b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      sinkConfig(),
		Maintenance: compact.Options{SmallFiles: 4, PieceBytes: 1},
		Compactions: compactions,
	})
	if err != nil {
		x.t.Fatal(err)
	}
	return m
}

// change merges n changes of keys below limit: one in four is a delete, where the key is there.
func (x *stepper) change(n int, limit int64, more ...any) {
	x.t.Helper()
	var in []connectors.Change
	for range n {
		x.off++
		id := x.rng.Int64N(limit)
		_, there := x.rows[id]
		switch {
		case there && x.rng.IntN(4) == 0:
			in = append(in, rec(dOp, x.off, id))
			delete(x.rows, id)
			continue
		case there:
			in = append(in, rec(uOp, x.off, id, append([]any{"a", long(x.off)}, more...)...))
		default:
			in = append(in, rec(cOp, x.off, id, append([]any{"a", long(x.off)}, more...)...))
		}

		x.rows[id] = x.off
	}

	x.merge(in...)
}

func (x *stepper) step() bool {
	x.t.Helper()
	did, err := x.m.Maintain(context.Background())
	if err != nil {
		x.t.Fatal(err)
	}
	return did
}

func (x *stepper) files() []*delta.Add {
	x.t.Helper()
	tab, err := delta.Open(context.Background(), x.b, "silver/t")
	if err != nil {
		x.t.Fatal(err)
	}
	return slices.Collect(tab.Cached().Files())
}

// check compares the table with the model, and the index with the table.
func (x *stepper) check() {
	x.t.Helper()
	var want []string
	for id, a := range x.rows {
		want = append(want, fmt.Sprintf(`{"a":%d,"id":%d}`, a, id))
	}

	slices.Sort(want)
	x.want(want...)
	if err := x.m.Scrub(context.Background(), math.MaxInt); err != nil {
		x.t.Fatal(err)
	}
	if s := x.m.Stats(); s.Mismatches != 0 || s.Rows != int64(len(x.rows)) {
		x.t.Fatalf("%d mismatches, %d rows, want %d", s.Mismatches, s.Rows, len(x.rows))
	}
}

// A compaction continues between merges. Rows deleted meanwhile stay deleted, and rows written meanwhile are untouched.
func TestCompactionBetweenMerges(t *testing.T) {
	t.Parallel()
	x := newStepper(t, compact.Options{SmallFiles: 4, PieceBytes: 1})
	translated := 0
	for range 60 {
		x.change(20, 100)
		x.step()
		for _, f := range x.files() {
			if strings.HasPrefix(f.Path, "opt-") && f.DeletionVector != nil {
				translated++
			}
		}
	}

	x.check()
	if n := x.m.Stats(); n.Compactions < 5 || n.Rebuilds > 1 || translated == 0 {
		t.Fatalf("%d compactions, %d of their files seen with dead rows, index built %d times", n.Compactions, translated, n.Rebuilds)
	}
	for x.step() {
	}
	x.check()
}

// A compaction in progress may be invalidated by another writer, a new column, or its owner closing.
func TestCompactionGivenUp(t *testing.T) {
	t.Parallel()
	begin := func(t *testing.T) *stepper {
		x := newStepper(t, compact.Options{SmallFiles: 4, PieceBytes: 1})
		for range 4 {
			x.change(20, 100)
		}
		for range 2 {
			if !x.step() {
				t.Fatal("there is nothing to compact")
			}
		}

		if x.m.Stats().Compactions != 1 {
			t.Fatal("no compaction is under way")
		}
		return x
	}

	goOn := func(x *stepper, more ...any) {
		for range 20 {
			x.change(10, 100, more...)
			x.step()
		}
		if len(more) == 0 {
			x.check()
		}
	}

	t.Run("another writer compacts", func(t *testing.T) {
		x := begin(t)
		other := x.open(compact.Options{SmallFiles: 4})
		for {
			did, err := other.Maintain(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			if !did {
				break
			}
		}

		goOn(x)
	})

	t.Run("a column comes", func(t *testing.T) {
		x := begin(t)
		x.change(10, 100, "b", text("new"))
		goOn(x, "b", text("new"))
		if err := x.m.Scrub(context.Background(), math.MaxInt); err != nil || x.m.Stats().Mismatches != 0 {
			t.Fatal(err, x.m.Stats())
		}
	})

	t.Run("the owner closes", func(t *testing.T) {
		x := begin(t)
		if err := x.m.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
		x.m = x.open(compact.Options{SmallFiles: 4, PieceBytes: 1, Manual: true})
		goOn(x)
	})

	t.Run("the call's context ends", func(t *testing.T) {
		x := begin(t)
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if did, err := x.m.Maintain(ctx); err == nil {
			t.Fatal("no error", did)
		}
		goOn(x)
	})
}

// Merges do not wait for the files of a compaction, and the rows that they delete meanwhile stay deleted. Close ends it.
func TestCompactionBesideMerges(t *testing.T) {
	t.Parallel()
	for _, closes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			x := newStepper(t, compact.Options{})
			b, pool := storetest.Wrap(x.b), memshare.NewPool(1<<20)
			releaseCompaction := b.Block(func(r storetest.Request) bool { return r.Is(storetest.Put) && strings.Contains(r.Key, "/opt-") })
			x.m = x.openAutomatic(b, pool)

			for range 7 {
				x.change(20, 200)
				synctest.Wait()
			}
			if s := x.m.Stats(); s.Compactions != 1 || s.Files != 7 {
				t.Fatalf("during the compaction: %+v", s)
			}

			if !closes {
				releaseCompaction()
				synctest.Wait()
				x.change(20, 200)
				if s := x.m.Stats(); s.Files >= 7 {
					t.Errorf("after the compaction: %+v", s)
				}
			}

			x.check()
			if err := x.m.Close(context.Background()); err != nil {
				t.Fatal(err)
			}
			if _, free := pool.TryReserve(pool.Size()); !free {
				t.Error("the compaction has kept its memory")
			}
		})
	}
}

// A widening of another table waits for the memory of compactions. One without large rows needs none of that, so it begins all the same.
func TestCompactionBeginsWhileAWideningWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := memshare.NewPool(2)
		taken, _ := pool.TryReserve(2)
		defer taken.Release()
		go func() { _, _ = pool.Reserve(t.Context(), 1) }()
		synctest.Wait()
		x := newStepper(t, compact.Options{})
		x.m = x.openAutomatic(x.b, pool)
		defer x.m.Abandon()

		for range 7 {
			x.change(20, 200)
		}
		if x.m.Stats().Compactions == 0 {
			t.Error("no compaction has begun")
		}
	})
}

// A table with many deleted rows is compacted even if no single file reaches the threshold.
func TestCompactionOfDeadRows(t *testing.T) {
	t.Parallel()
	x := newStepper(t, compact.Options{})
	x.change(4000, 4000)
	first := len(x.rows)
	for range 2 {
		x.change(first/40, 4000)
	}

	if x.step() {
		t.Fatal("a twentieth is dead")
	}

	for range 5 {
		x.change(first/40, 4000)
	}
	if !x.step() || x.m.Stats().Compactions != 1 {
		t.Fatalf("more than a tenth is dead: %+v", x.m.Stats())
	}
	for x.step() {
	}
	x.check()
}

// When changes stop, the remaining maintenance is done in steps, and then the table is idle.
func TestMaintenanceContinuesWithoutChanges(t *testing.T) {
	t.Parallel()
	x := newStepper(t, compact.Options{SmallFiles: 4, PieceBytes: 1})
	// Without memory for a goroutine, the calls write the files of a compaction in pieces.
	pool := memshare.NewPool(2)
	taken, _ := pool.TryReserve(1)
	defer taken.Release()

	x.m = x.openAutomatic(x.b, pool)
	for range 40 {
		x.change(50, 400)
	}

	ctx, before := context.Background(), x.m.Stats()
	for range 100 {
		if err := x.m.Idle(ctx); err != nil {
			t.Fatal(err)
		}
	}

	s := x.m.Stats()
	if s.Files >= 4 || s.Compactions == before.Compactions || s.Version == before.Version {
		t.Errorf("at rest: %+v; when the changes ended: %+v", s, before)
	}
	if did := x.step(); did {
		t.Error("there was something left to do")
	}
	if err := x.m.Idle(ctx); err != nil || x.m.Stats() != s {
		t.Errorf("at rest something was done: %v, %+v, before %+v", err, x.m.Stats(), s)
	}
	x.check()
}

// Each change of a deletion vector leaves a tombstone in the Delta log. At each checkpoint, the log and the Merger drop those
// that protect nothing, so that neither grows with a week of commits (D9).
func TestTombstonesOfVectorsAreForgotten(t *testing.T) {
	t.Parallel()
	x := newStepper(t, compact.Options{Checkpoint: 10, SmallFiles: -1})
	for range 4 {
		x.change(200, 1000)
	}

	most := 0
	for range 120 {
		x.change(60, 1000)
		x.step()
		most = max(most, x.m.Tombstones())
	}

	tab, err := delta.Open(context.Background(), x.b, "silver/t")
	if err != nil {
		t.Fatal(err)
	}
	if s := tab.Cached(); s.Version < 120 || s.NumTombstones() > most {
		t.Errorf("version %d is read with %d tombstones", s.Version, s.NumTombstones())
	}

	// Each of 124 files may keep its newest and oldest tombstone, plus those of ten commits. Keeping all would be thousands.
	if files := x.m.Stats().Files; most > 2*124+10*files {
		t.Errorf("%d tombstones, and %d files", most, files)
	}
	x.check()
}

// A table that always has something to compact still gets checkpoints, so that its next owner need not read every commit.
func TestCheckpointsBeforeCompactions(t *testing.T) {
	t.Parallel()
	const every = 10
	x := newStepper(t, compact.Options{Checkpoint: every, SmallFiles: 2, PieceBytes: 1})
	for range 6 * every {
		x.change(20, 200)
		x.step()
	}

	newest := int64(-1)
	for info, err := range x.b.List(context.Background(), "silver/t/_delta_log/", "") {
		if err != nil {
			t.Fatal(err)
		}
		var v int64

		if strings.HasSuffix(info.Key, ".checkpoint.parquet") {
			if _, err := fmt.Sscanf(info.Key, "silver/t/_delta_log/%d.", &v); err != nil {
				t.Fatal(err)
			}
			newest = max(newest, v)
		}
	}

	if v := x.m.Stats().Version; newest < v-every {
		t.Errorf("the newest checkpoint is of version %d, the table is at %d", newest, v)
	}
	x.check()
}

// A piece of a compaction ends at its time limit even if its byte budget is not used up, and the next piece continues.
func TestCompactionGivesWayAfterItsTime(t *testing.T) {
	t.Parallel()
	steps := func(span time.Duration) int {
		x := newStepper(t, compact.Options{SmallFiles: 8, PieceBytes: 1 << 30, PieceTime: span})
		for range 8 {
			x.change(50, 1000)
		}

		n := 0
		for len(x.files()) >= 8 && n < 100 {
			x.step()
			n++
		}
		x.check()
		return n
	}
	if n := steps(time.Hour); n != 1 {
		t.Errorf("with all time it took %d steps", n)
	}

	if n := steps(1); n < 3 || n == 100 {
		t.Errorf("with no time it took %d steps", n)
	}
}

// A merge reports the size of the deletion vectors that it wrote, which include the rows that earlier merges deleted.
func TestMergeReportsItsVectors(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	var in []connectors.Change
	for id := range int64(1000) {
		in = append(in, rec(cOp, id+1, id))
	}
	if result := x.merge(in...); result.VectorBytes != 0 {
		t.Errorf("inserts wrote %d bytes of vectors", result.VectorBytes)
	}

	in = nil
	for id := range int64(100) {
		in = append(in, rec(dOp, 2000+id, 7*id))
	}

	x.merge(in...)
	result := x.merge(rec(dOp, 3000, 1))
	stored := slices.Collect(x.snapshot().Files())[0].DeletionVector.SizeInBytes
	if result.VectorBytes != int64(stored) || stored < 200 {
		t.Errorf("the merge reports %d bytes, and the vector has %d", result.VectorBytes, stored)
	}
	if kept := result.Retention.KeptFor(time.Second); kept != 7*24*time.Hour {
		t.Errorf("vectors are kept for %s", kept)
	}
}
