package silver_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
	"weak"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

const largeRows = 40

// largeValue is the same in all rows, so that their file is tiny.
var largeValue = strings.Repeat("x", 10_000)

func eachLargeRow(change func(id int64) connectors.Change) (changes []connectors.Change) {
	for id := int64(1); id <= largeRows; id++ {
		changes = append(changes, change(id))
	}
	return changes
}

func insertLarge(id int64) connectors.Change {
	return rec(cOp, id, id, "a", long(1), "big", text(largeValue))
}
func deleteLarge(id int64) connectors.Change { return rec(dOp, largeRows+id, id) }
func updateLarge(id int64) connectors.Change {
	return rec(uOp, largeRows+id, id, "a", long(2), "big", connectors.UnavailableValue())
}

func TestACommitReadsOnlyTheStoredRowsThatFit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		scd     int
		deletes string
		change  func(id int64) connectors.Change
		a       int
	}{
		"omitted values": {1, "hard", updateLarge, 2},
		"a history":      {2, "hard", updateLarge, 2},
		"soft deletes":   {1, "soft", deleteLarge, 1},
	} {
		t.Run(name, func(t *testing.T) {
			x := newBench(t, func(s *config.Sink) {
				s.SilverSCDType = c.scd
				s.SilverDeleteMode = c.deletes
			})

			x.m.RowMemory = checkedPool(t, 2*55_000) // five rows for each commit
			x.merge(eachLargeRow(insertLarge)...)
			changes := eachLargeRow(c.change)
			x.merge(changes[:10]...) // as if the node had been killed after two commits
			before := x.m.Stats()
			x.merge(changes...)
			after := x.m.Stats()
			if commits, rows := after.Version-before.Version, after.Upserted-before.Upserted; commits < 6 || rows != int64(30*c.scd) {
				t.Errorf("%d commits wrote %d rows", commits, rows)
			}

			var want []string
			for id := 1; id <= largeRows; id++ {
				want = append(want, fmt.Sprintf(`{"a":%d,"big":%q,"id":%d}`, c.a, largeValue, id))
			}
			x.wantCurrent(c.scd, want...)
		})
	}
}

func TestMergesShareTheMemoryForStoredRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := memshare.NewPool(1 << 20)
		x := newBench(t, nil)
		x.m.RowMemory = pool
		x.merge(eachLargeRow(insertLarge)...)
		other, _ := pool.Reserve(t.Context(), pool.Size())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		updates := eachLargeRow(updateLarge)
		_, err := x.m.Merge(ctx, []silver.Batch{{ProgressKey: "bronze/t", Version: x.version, Changes: updates}})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("the merge did not wait for another table: %v", err)
		}

		other.Release()
		if result := x.merge(updates...); result.Upserted != largeRows {
			t.Errorf("%d rows", result.Upserted)
		}
		if _, err := pool.Reserve(t.Context(), pool.Size()); err != nil { // deadlocks if the merge has kept its part
			t.Fatal(err)
		}
	})
}

func TestTablesTakeTurnsToCompactLargeRows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		value string
		waits bool
	}{
		"ordinary rows": {largeValue, false},
		"large rows":    {strings.Repeat("x", 300_000), true},
	} {
		t.Run(name, func(t *testing.T) {
			pool := memshare.NewPool(1 << 20)
			other, _ := pool.TryReserve(pool.Size())
			x := newBench(t, nil)
			var err error
			x.m, err = silver.Open(t.Context(), silver.Options{
				Bucket:      x.b,
				Path:        "silver/t",
				Connector:   "c",
				Config:      sinkConfig(),
				Compactions: pool,
				Maintenance: compact.Options{SmallFiles: 4},
			})
			if err != nil {
				t.Fatal(err)
			}

			rest := func() {
				for range 20 {
					if err := x.m.Idle(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
			}

			for id := range int64(10) {
				x.merge(rec(cOp, id, id, "big", text(c.value)))
			}

			rest()
			if n := x.m.Stats().Compactions; (n == 0) != c.waits {
				t.Errorf("%d compactions began while another table had the memory", n)
			}
			other.Release()
			rest()
			if _, free := pool.TryReserve(pool.Size()); !free || x.m.Snap.NumFiles() >= 10 {
				t.Errorf("the table has %d files; the memory is free again: %t", x.m.Snap.NumFiles(), free)
			}
		})
	}
}

// A delete that precedes all versions of its key writes no row, but must end the version of an insert that arrives later (D7).
func TestAPartThatWritesNoRowKeepsItsState(t *testing.T) {
	t.Parallel()
	history := func(budget int64) []string {
		x := newBench(t, func(s *config.Sink) { s.SilverSCDType = 2 })
		x.m.MendBytes = budget
		x.merge(rec(cOp, 5, 1, "a", long(2)), rec(cOp, 6, 2, "a", long(2)))
		x.merge(rec(dOp, 3, 1), rec(dOp, 4, 2))
		x.merge(rec(cOp, 1, 1, "a", long(1)), rec(cOp, 2, 2, "a", long(1)))
		return canonicalRows(t, x.b, "silver/t")
	}
	if d := diff(history(1), history(0)); d != "" {
		t.Error(d)
	}
}

// checkedPool returns a pool that must be free when the test ends.
func checkedPool(t *testing.T, size int64) *memshare.Pool {
	pool := memshare.NewPool(size)
	t.Cleanup(func() {
		if !isFree(pool) {
			t.Error("a Merger has not returned its memory")
		}
	})
	return pool
}

func isFree(pool *memshare.Pool) bool {
	all, free := pool.TryReserve(pool.Size())
	all.Release()
	return free
}

func TestAnAbortedCompactionReturnsItsMemory(t *testing.T) {
	t.Parallel()
	for name, abort := range map[string]func(x *bench){
		"the Merger is closed": func(x *bench) { _ = x.m.Close(x.t.Context()) }, // only the memory matters here
		"its context ends": func(x *bench) {
			ended, cancel := context.WithCancel(x.t.Context())
			cancel()
			x.maintainUntilError(ended)
		},
		"its files are missing": func(x *bench) {
			for f := range x.m.Snap.Files() {
				if err := x.b.Delete(x.t.Context(), "silver/t/"+f.Path); err != nil {
					x.t.Fatal(err)
				}
			}
			x.maintainUntilError(x.t.Context())
		},
		"a column is added": func(x *bench) {
			x.merge(rec(cOp, 99, 99, "big", text("x"), "more", text("y")))
			for did := true; did; {
				var err error
				if did, err = x.m.Maintain(x.t.Context()); err != nil {
					x.t.Fatal(err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			pool := checkedPool(t, 1<<30)
			x := newBench(t, nil)
			var err error
			x.m, err = silver.Open(t.Context(), silver.Options{
				Bucket:      x.b,
				Path:        "silver/t",
				Connector:   "c",
				Config:      sinkConfig(),
				Compactions: pool,
				Maintenance: compact.Options{SmallFiles: 4, PieceBytes: 1, Manual: true},
			})
			if err != nil {
				t.Fatal(err)
			}

			for id := range int64(10) {
				x.merge(rec(cOp, id, id, "big", text(strings.Repeat("x", 300_000))))
			}
			for isFree(pool) {
				if did, err := x.m.Maintain(t.Context()); !did || err != nil {
					t.Fatalf("no compaction holds memory between two steps: %v", err)
				}
			}

			abort(x)
		})
	}
}

// maintainUntilError fails unless maintenance does.
func (x *bench) maintainUntilError(ctx context.Context) {
	x.t.Helper()
	for {
		did, err := x.m.Maintain(ctx)
		if err != nil {
			return
		}
		if !did {
			x.t.Fatal("the compaction has succeeded")
		}
	}
}

// A table remembers its highest position. If that pointed into a pack, each table would keep the positions of all its last changes.
func TestAMergedPackIsNotKeptInMemory(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	merge := func() (position weak.Pointer[byte]) {
		pack := packed.Of(eachLargeRow(func(id int64) connectors.Change { return rec(cOp, id, id, "a", long(1)) }))[0]
		for ref := range pack.Refs() {
			position = weak.Make(unsafe.StringData(string(ref.Unpack(&packed.Slot{}).Position)))
		}
		if _, err := x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: "bronze/t", Pack: pack}}); err != nil {
			t.Fatal(err)
		}
		return position
	}

	position := merge()
	x.m.ReleaseBuffers()
	for range 3 { // pools keep their contents for two collections
		runtime.GC()
	}
	if position.Value() != nil {
		t.Error("the positions of the pack are still in memory")
	}
	runtime.KeepAlive(x.m)
}

// Rows that compress well need much more memory than the size of their files suggests.
func TestACompactionReservesMemoryForItsRows(t *testing.T) {
	t.Parallel()
	const rows, poolBytes = 4000, 64 << 20
	x := newRunTable(t, "keyed", 1<<30)
	x.m.Abandon()
	pool := memshare.NewPool(poolBytes)
	m, err := silver.Open(t.Context(), silver.Options{
		Bucket:      x.b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		Maintenance: compact.Options{SmallFiles: 2, Manual: true},
		Rewrites:    pool,
	})
	if err != nil {
		t.Fatal(err)
	}
	x.m = m

	for from := int64(0); from < rows; from += rows / 4 {
		x.changeAll(cOp, from, from+rows/4)
	}

	filesAtRest := func() int {
		for did := true; did; {
			did, err = m.Maintain(t.Context())
			if err != nil {
				t.Fatal(err)
			}
		}
		return m.Stats().Files
	}

	others, _ := pool.TryReserve(poolBytes - 5*x.snapshot().SizeBytes())
	if files := filesAtRest(); files != 4 {
		t.Errorf("with memory for only five times its compressed size, the table was compacted to %d files", files)
	}
	others.Release()
	if files := filesAtRest(); files >= 4 {
		t.Errorf("with enough memory, the table has %d files", files)
	}
}
