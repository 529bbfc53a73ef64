package silver_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// suspend lets the Merger finish its work, and suspends it.
func (x *bench) suspend() {
	x.t.Helper()
	for !x.m.AtRest() || !x.m.HasNoWork() {
		if err := x.m.Idle(x.t.Context()); err != nil {
			x.t.Fatal(err)
		}
	}
	if !x.m.Suspend() {
		x.t.Fatal("a table at rest was not suspended")
	}
}

func TestASuspendedTableForgetsNothing(t *testing.T) {
	t.Parallel()
	for _, memory := range []int64{1 << 30, 800} {
		x := newRunTable(t, "keyed", memory)
		x.changeAll(cOp, 0, 100)
		late := x.change(uOp, 7, -1)
		x.changeAll(dOp, 0, 98)
		x.suspend()
		before := x.m.Stats()
		if before.Rows != 2 || before.Upserted != 100 || before.Tombstones != 98 || before.IndexBytes != 0 || x.m.BufferBytes() != 0 {
			t.Errorf("suspended with %d bytes of buffers and %+v", x.m.BufferBytes(), before)
		}

		if s, final := x.m.Final(); !final || s.Version != before.Version || !x.m.AtRest() {
			t.Error("a suspended table has no final version")
		}
		if _, err := x.m.Find([]connectors.Value{long(99)}); !errors.Is(err, silver.ErrNoPlace) {
			t.Errorf("a lookup without an index: %v", err)
		}

		x.merge(late, x.change(uOp, 99, 1))
		x.want(`{"a":1,"id":99}`, `{"a":98,"id":98}`)
		x.scrub()
	}
}

func TestUnwrittenProgressPreventsASuspension(t *testing.T) {
	t.Parallel()
	x := newRunTable(t, "keyed", 1<<30)
	x.changeAll(cOp, 0, 3)
	x.merge()
	if x.m.Suspend() {
		t.Error("suspended before the progress was written")
	}
}

func TestASuspendedTableFollowsOtherWriters(t *testing.T) {
	t.Parallel()
	x := newRunTable(t, "keyed", 1<<30)
	for key := range int64(4) {
		x.changeAll(cOp, key, key+1)
	}

	x.suspend()
	other, err := silver.Open(t.Context(), silver.Options{
		Bucket:      x.b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		Maintenance: compact.Options{SmallFiles: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Abandon()

	for did := true; did && err == nil; {
		did, err = other.Maintain(t.Context())
	}
	if err != nil || other.Stats().Files != 1 {
		t.Fatalf("the other writer has left %d files: %v", other.Stats().Files, err)
	}

	x.changeAll(dOp, 1, 4)
	x.want(`{"a":0,"id":0}`)
	if foreign := x.m.Stats().Foreign; foreign != 1 {
		t.Errorf("other writers were noticed %d times", foreign)
	}
}

func TestRowsOfASuspendedTableExpireEvenIfOpeningFailsOnce(t *testing.T) {
	t.Parallel()
	x := newAppended(t, "silver.keys=n")
	x.merge(slices.Concat(x.aged(1, 29*day), x.aged(2, 0))...)
	x.appends("silver.keys=n", "silver.retention.column=at", fmt.Sprint("silver.retention.ms=", (30*day).Milliseconds()))
	x.suspend()
	x.expect("nothing has expired", 2)
	if !x.m.Suspended() {
		t.Fatal("opened before a pass was due")
	}

	files := map[string][]byte{}
	for f := range x.newest().Files() {
		key := "silver/t/" + f.Path
		content, err := x.b.Get(t.Context(), key)
		x.must(err)
		files[key] = content
		x.must(x.b.Delete(t.Context(), key))
	}

	x.now = x.now.Add(2 * day)
	if err := x.m.Idle(t.Context()); err == nil {
		t.Fatal("opened without its files")
	}
	for key, content := range files {
		x.must(x.b.Put(t.Context(), key, content))
	}
	x.expect("a row has expired", 1)
}

func TestALargeCompactionLeavesRoomForSmallOnes(t *testing.T) {
	t.Parallel()
	pool := memshare.NewPool(8 << 10)
	x := newBench(t, nil)
	var err error
	x.m, err = silver.Open(t.Context(), silver.Options{
		Bucket:      x.b,
		Path:        "silver/t",
		Connector:   "c",
		Config:      sinkConfig(),
		Rewrites:    pool,
		Maintenance: compact.Options{SmallFiles: 4, PieceBytes: 1, Manual: true},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer x.m.Abandon()

	for id := range int64(10) {
		x.merge(rec(cOp, id, id, "a", long(id)))
	}

	for range 10 {
		if _, err := x.m.Maintain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if x.m.Stats().Compactions > 0 {
			break
		}
	}

	_, smallFits := pool.TryReserve(pool.Size() / 8)
	_, moreFits := pool.TryReserve(1)
	if !smallFits || moreFits {
		t.Errorf("beside the compaction an eighth of the pool is free: %t, and more: %t", smallFits, moreFits)
	}
}

func TestASuspendedTableIsOpenedOnlyInItsTurn(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*silver.Merger) error{
		"Idle": func(m *silver.Merger) error { return m.Idle(t.Context()) },
		"Refresh": func(m *silver.Merger) error {
			_, err := m.Refresh(t.Context())
			return err
		},
	} {
		x := newRunTable(t, "keyed", 1<<30)
		x.changeAll(cOp, 0, 3)
		x.m.Abandon()
		refusal, ended := errors.New("it is another table's turn"), 0
		m, err := silver.Open(t.Context(), silver.Options{
			Bucket:       x.b,
			Path:         "silver/t",
			Connector:    "c",
			Config:       x.conf,
			AwaitOpening: func(context.Context) (func(), error) { return func() { ended++ }, refusal },
		})
		if err != nil {
			t.Fatal(err)
		}

		x.m = m
		if name == "Refresh" {
			x.suspend()
			x.alter(func(m *delta.Metadata, _ *schema.Schema) { m.Description = "changed by another writer" })
		} else if !m.Suspend() { // before its maintenance, which Idle then finds due
			t.Fatal("the table was not suspended")
		}

		if err := call(m); !errors.Is(err, refusal) || !m.Suspended() {
			t.Errorf("%s has not waited for its turn: %v", name, err)
		}
		refusal = nil
		if err := call(m); err != nil || m.Suspended() || ended != 1 {
			t.Errorf("%s has ended %d turns; suspended: %t (%v)", name, ended, m.Suspended(), err)
		}
	}
}
