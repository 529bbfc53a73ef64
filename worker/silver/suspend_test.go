package silver_test

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver"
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
	other, err := silver.Open(t.Context(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: x.conf,
		Upkeep: silver.Upkeep{SmallFiles: 2}})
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
