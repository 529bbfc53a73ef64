package mergestate

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func fullRow() (fold.Stamp, *Row) {
	at := fold.Stamp{Pos: "pos", Off: 7, Epoch: 2, Part: 3, Exact: true}
	tags := []connectors.Value{connectors.Text("a"), connectors.NullValue(), connectors.UnavailableValue()}
	return at, &Row{
		Names:  []string{"id", "tags"},
		Rescue: []string{"", `"x"`},
		From:   []*fold.Stamp{nil, &at},
		Values: []connectors.Value{connectors.Int(schema.Long, -5), connectors.Nested(schema.Array, tags)},
		Stamp:  at,
		Meta:   fold.Meta{Op: 'c', TsUs: 9, EventID: "t-3-7"},
		Origin: "o",
		Guess:  true,
	}
}

func full() *State {
	s := New()
	src := s.Lineages.Source("shop")
	src.Cur, src.FromTs = 2, 1790000000000000000
	src.Names = []fold.LineageName{{Name: "mysql/1/binlog", Epoch: 1}, {Name: "mysql/2/binlog", Epoch: 2}}
	p := s.Lineages.Part("t", 3, "shop")
	p.Epoch, p.OldTs, p.Lineage = 2, 5, "mysql/2/binlog"
	at, row := fullRow()
	s.Topics = []Topic{{Name: "t", Generation: 2, MaxPartition: 3}}
	s.Truncates = []Truncate{{Topic: "t", Table: "shop.t", Stamp: at, AtMs: 11}}
	s.Deletes = []Delete{{"t", 3, 8, fold.Hash{Lo: 1, Hi: 2}}}
	s.Pending.Set(fold.Hash{Lo: 3}, sharedKey(at, row))
	s.Pending.Set(fold.Hash{Lo: 5}, leftKey(at, row))
	s.Segments = []Segment{{"tombstones/1-0", 100, 2000, 13}}
	s.Tombs = []Tomb{{Hash: fold.Hash{Lo: 7, Hi: 8}, Seq: at.Seq(), AtMs: 14}, {
		Hash: fold.Hash{Lo: 9},
		Seq:  at.Seq(),
		Add:  at.Seq(),
		AtMs: 15,
	}}

	s.Watermarks = map[fold.PartKey]int64{{Topic: "t", Partition: 3}: 16}
	return s
}

func sharedKey(at fold.Stamp, row *Row) []Event {
	return []Event{{Kind: Base, Stamp: at, Image: row, AtMs: 4},
		{Kind: Shared, Stamp: at, Sub: 1, Op: connectors.Insert, Tx: "9", From: fold.Hash{Lo: 4}, Image: row, AtMs: 4}}
}

func leftKey(at fold.Stamp, row *Row) []Event {
	return []Event{{Kind: Left, Stamp: at, Op: connectors.Delete, To: fold.Hash{Lo: 6}, Change: "o", Born: "?", Image: row, AtMs: 12}}
}

// stamps compares stamps with ==.
var stamps = cmp.Comparer(func(a, b fold.Stamp) bool { return a == b })

func TestStateComesBack(t *testing.T) {
	s := full()
	b := s.Encode()
	got, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Encode(), b) {
		t.Fatalf("encoded again it differs:\n%x\n%x", got.Encode(), b)
	}

	if d := cmp.Diff(leftKey(fullRow()), got.Pending.Of(fold.Hash{Lo: 5}), stamps); d != "" {
		t.Fatal(d)
	}
	if d := cmp.Diff(sharedKey(fullRow()), got.Pending.Of(fold.Hash{Lo: 3}), stamps); d != "" {
		t.Fatal(d)
	}
	if d := cmp.Diff(s.Tombs, got.Tombs, stamps); d != "" {
		t.Fatal(d)
	}

	for i := range b {
		c := bytes.Clone(b)
		c[i] ^= 0x40
		if _, err := Decode(c); !errors.Is(err, ErrFormat) {
			t.Fatalf("byte %d was damaged and Decode gave %v", i, err)
		}
		if _, err := Decode(b[:i]); !errors.Is(err, ErrFormat) {
			t.Fatalf("cut off at %d, Decode gave %v", i, err)
		}
	}
}

func TestStateGolden(t *testing.T) {
	want, err := hex.DecodeString(goldenState)
	if err != nil {
		t.Fatal(err)
	}
	if got := full().Encode(); !bytes.Equal(got, want) {
		t.Fatalf("the bytes of format %d changed; raise Version and keep reading the old ones:\n%x", Version, got)
	}
	if _, err := Decode(want); err != nil {
		t.Fatal(err)
	}
}

func TestReachedGolden(t *testing.T) {
	s := New()
	src := s.Lineages.Source("shop")
	src.Cur = 3
	src.FromTs = 9
	src.MaxPos = "high"
	src.Starts = []fold.EpochStart{{Epoch: 2, Ts: -4}, {Epoch: 3, Ts: 9}}
	p := s.Lineages.Part("t", 3, "shop")
	p.Epoch, p.MaxPos, p.MaxTs = 3, "high", 1790000000000000000

	for again, golden := range map[fold.Again]string{{}: goldenReached, {Since: 70, Seen: 2, OnceMore: 1}: goldenAgain} {
		p.Again = again
		if got := hex.EncodeToString(s.Encode()); got != golden {
			t.Fatalf("the bytes changed:\n%s", got)
		}
		b, err := hex.DecodeString(golden)
		if err != nil {
			t.Fatal(err)
		}

		got, err := Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(s.Lineages, got.Lineages); d != "" {
			t.Fatal(d)
		}
	}
}

func TestStoreMergesSegmentsAndCleansUp(t *testing.T) {
	ctx := context.Background()
	b := mem.New("lake")
	s := NewStore(b, "silver/t")
	st := New()

	m, n := int64(-1), 0
	for i := range 40 {
		for range 1000 {
			n++
			st.Tombs = append(st.Tombs, Tomb{Hash: fold.Sum([]byte(fmt.Sprint(n))), Seq: fold.Stamp{Off: int64(n)}.Seq(), AtMs: int64(i)})
		}

		var err error
		m, err = s.Save(ctx, m+1, st, func(x *Tomb) bool { return x.AtMs != 3 }, -1)
		if err != nil {
			t.Fatal(err)
		}
		st, err = s.Load(ctx, m)
		if err != nil {
			t.Fatal(err)
		}
	}

	if len(st.Segments) > 2*fanIn {
		t.Fatalf("%d segments", len(st.Segments))
	}

	seen := map[fold.Hash]bool{}
	if err := s.Tombs(ctx, st, func(ts []Tomb) error {
		for _, x := range ts {
			seen[x.Hash] = true
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}

	if len(seen) != 39000 && len(seen) != 40000 {
		t.Fatalf("%d tombstones", len(seen))
	}
	if err := s.Clean(ctx, m); err != nil {
		t.Fatal(err)
	}

	left := 0
	for _, err := range b.List(ctx, "silver/t/_sluice/", "") {
		if err != nil {
			t.Fatal(err)
		}
		left++
	}

	if left > late+1+2*fanIn {
		t.Fatalf("%d objects are left", left)
	}
	if err := s.Tombs(ctx, st, func([]Tomb) error { return nil }); err != nil {
		t.Fatalf("clean-up took what was needed: %v", err)
	}
}

// However many tombstones there are, a save reads and writes no more than a few segments of the largest size.
func TestLargeSegmentsStay(t *testing.T) {
	ctx := context.Background()
	s := NewStore(mem.New("lake"), "silver/t")
	st := New()
	const batch = largest / 4
	rest := map[string]bool{}

	m, n := int64(-1), 0
	for range 4 * fanIn {
		for range batch {
			n++
			st.Tombs = append(st.Tombs, Tomb{Hash: fold.Hash{Lo: uint64(n)}, Seq: "s", AtMs: int64(n)})
		}

		asked := 0
		var err error
		m, err = s.Save(ctx, m+1, st, func(*Tomb) bool { asked++; return true }, -1)
		if err != nil {
			t.Fatal(err)
		}
		if asked > (fanIn+1)*largest {
			t.Fatalf("a save looked at %d tombstones", asked)
		}

		have := map[string]bool{}
		for _, g := range st.Segments {
			have[g.Name] = true
		}
		for name := range rest {
			if !have[name] {
				t.Fatalf("%s, which has the largest size, was merged", name)
			}
		}

		for _, g := range st.Segments {
			if g.Count >= largest {
				rest[g.Name] = true
			}
		}
	}

	if len(rest) < 3 {
		t.Fatalf("%d segments of the largest size", len(rest))
	}
	got := 0
	if err := s.Tombs(ctx, st, func(l []Tomb) error { got += len(l); return nil }); err != nil || got != n {
		t.Fatalf("%d tombstones, want %d: %v", got, n, err)
	}

	// A whole segment expires with its newest tombstone.
	if _, err := s.Save(ctx, m+1, st, nil, int64(n)+1); err != nil || len(st.Segments) > 0 {
		t.Fatalf("%d segments after all have expired: %v", len(st.Segments), err)
	}
}

// An interrupted merge leaves its state object behind. A retry reuses it; a different merge takes the next number.
func TestSaveIsOnce(t *testing.T) {
	ctx := context.Background()
	s := NewStore(mem.New("lake"), "t")
	a, c := New(), New()
	c.Topics = []Topic{{Name: "x", Generation: 1, MaxPartition: 0}}

	for _, k := range []struct {
		st   *State
		want int64
	}{{a, 0}, {a, 0}, {c, 1}, {c, 1}} {
		if m, err := s.Save(ctx, 0, k.st, nil, 0); err != nil || m != k.want {
			t.Fatalf("%d %v, want %d", m, err, k.want)
		}
	}
}

// The state of a history is stored in its own sections, after the basic ones.
func TestHistoryStateGolden(t *testing.T) {
	s := New()
	at := fold.Stamp{Pos: "pos", Off: 7, Epoch: 2, Part: 3, Exact: true}
	s.Truncates = []Truncate{{Topic: "t", Table: "a", Stamp: at, AtMs: 11}, {Topic: "t", Table: "b", Stamp: at, AtMs: 12, Us: 13}}
	before := &Row{
		Names:  []string{"id"},
		Values: []connectors.Value{connectors.Int(schema.Long, 5)},
		Rescue: []string{""},
		From:   []*fold.Stamp{nil},
	}

	unmatched := []Event{{Kind: Unmatched, Op: connectors.Delete, Stamp: at, TsUs: 16, AtMs: 17, Before: before}}
	s.Pending.Set(fold.Hash{Lo: 1, Hi: 2}, []Event{{Kind: Unmatched, Stamp: at, TsUs: 14, AtMs: 15}})
	s.Pending.Set(fold.Hash{Lo: 3}, unmatched)
	want, err := hex.DecodeString(goldenHistory)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.Encode(); !bytes.Equal(got, want) {
		t.Fatalf("the bytes of format %d changed:\n%x", Version, got)
	}

	got, err := Decode(want)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(unmatched, got.Pending.Of(fold.Hash{Lo: 3}), stamps) + cmp.Diff(s.Truncates, got.Truncates, stamps); d != "" {
		t.Fatal(d)
	}
}

// Complete snapshots round-trip in their own section, which older readers skip.
func TestSnapshotsComeBack(t *testing.T) {
	s := New()
	at := fold.Stamp{Epoch: 2, Pos: "p", Exact: true}
	s.Truncates = []Truncate{{Topic: "t", Table: "a", Stamp: at, AtMs: 5, Us: 7}, {
		Topic:    "t",
		Table:    "a",
		Stamp:    at,
		AtMs:     6,
		Us:       8,
		Snapshot: true,
		Loose:    true,
	}, {Topic: "t", Table: "b", Stamp: at, Us: 9, Snapshot: true}}

	got, err := Decode(s.Encode())
	if err != nil || fmt.Sprint(got.Truncates) != fmt.Sprint(s.Truncates) {
		t.Fatalf("%v, got %+v, want %+v", err, got.Truncates, s.Truncates)
	}
}

// The source tables of topics round-trip in their own, optional section.
func TestTablesOfTopicsComeBack(t *testing.T) {
	const golden = "534c555354415445010216036f6c6401040174010603616c6c0200036e657701000f0c010161000201620103016302"
	s := New()
	s.Topics = []Topic{{Name: "old", Generation: 1, MaxPartition: 2}, {Name: "t", Generation: 1, MaxPartition: 3, Table: "a"},
		{Name: "all", Generation: 2, Table: "b", Mixed: true}, {Name: "new", Generation: 1, Table: "c", Apart: true}}
	b := s.Encode()
	if got := hex.EncodeToString(b[:len(b)-4]); got != golden {
		t.Fatalf("the bytes of format %d changed:\n%s", Version, got)
	}

	got, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(s.Topics, got.Topics); d != "" {
		t.Fatal(d)
	}
}

// Rows that name their source table, and partitions with several sources, round-trip in optional sections that older readers skip.
func TestSeveralSourcesComeBack(t *testing.T) {
	s := New()
	s.Lineages.Source("b").Cur = 2
	s.Lineages.Source("a").Cur = 3
	*s.Lineages.Part("t", 1, "b") = fold.PartLineage{Epoch: 2, MaxPos: "of b"}
	*s.Lineages.Part("t", 1, "a") = fold.PartLineage{
		Epoch:   3,
		OldTs:   4,
		Lineage: "log",
		MaxPos:  "of a",
		MaxTs:   5,
		Again:   fold.Again{Since: 6, Seen: 7, OnceMore: 8},
	}

	row := func(table string) *Row { return &Row{Table: table, Meta: fold.Meta{Op: 'c', EventID: "t-1-2"}} }
	s.Pending.Set(fold.Hash{}, []Event{{Kind: Left, Image: row("a\x00d\x00\x00v")},
		{Kind: Base, Image: row("")}, {Kind: Shared, Image: row("a\x00d\x00\x00u"), Before: row("")},
		{Kind: Unmatched, Before: row("")}, {Kind: Unmatched, Before: row("b\x00d\x00s\x00w")}})
	b := s.Encode()
	if got := hex.EncodeToString(b[:len(b)-4]); got != goldenSources {
		t.Fatalf("the bytes of format %d changed:\n%s", Version, got)
	}

	got, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(s, got, stamps, cmp.AllowUnexported(Pending{})); d != "" {
		t.Fatal(d)
	}
	if got.Lineages.First != "b" || got.Lineages.Epoch("t", 1) != 3 || got.Lineages.Epoch("t", 0) != 0 {
		t.Fatalf("%+v", got.Lineages)
	}

	// A new epoch for one source does not affect the other.
	if e := got.Lineages.Raise("b"); e != 3 || got.Lineages.Part("t", 1, "a").MaxPos != "of a" || got.Lineages.Part("t", 1, "b").MaxPos != "" {
		t.Fatalf("epoch %d, %+v", e, got.Lineages)
	}
}

// The positions of snapshots round-trip in their own section, which older readers skip.
func TestPlacesOfSnapshotsComeBack(t *testing.T) {
	const golden = "534c555354415445010112020161020000016201000001017402020000110f016101740201620100000000000000132301740200100000000000" +
		"00000100000000000000020174020162080000000000000003"
	s := New()
	s.Lineages.Source("a").Cur = 2
	*s.Lineages.Part("t", 1, "a") = fold.PartLineage{Epoch: 2, Snapshots: "\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02"}
	s.Lineages.Source("b")
	*s.Lineages.Part("t", 1, "b") = fold.PartLineage{Epoch: 1, Snapshots: "\x00\x00\x00\x00\x00\x00\x00\x03"}
	b := s.Encode()
	if got := hex.EncodeToString(b[:len(b)-4]); got != golden {
		t.Fatalf("the bytes of format %d changed:\n%s", Version, got)
	}

	got, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(s, got, stamps, cmp.AllowUnexported(Pending{})); d != "" {
		t.Fatal(d)
	}
}

// A stamp lifted to the position of the preceding change still sorts after that change when its events are replayed.
func TestLiftedStampComesBack(t *testing.T) {
	before := fold.Stamp{Pos: "pos", Off: 9, Epoch: 2, Part: 3, Exact: true}
	lifted := fold.Stamp{Off: 8, Epoch: 2, Part: 1<<fold.PartitionBits | 3}.Lift(fold.Stamp{
		Pos:   "pos",
		Off:   7,
		Epoch: 2,
		Part:  3,
		Exact: true,
	})
	if !lifted.Lifted || fold.Compare(lifted, before) <= 0 {
		t.Fatalf("%+v does not sort after %+v", lifted, before)
	}

	const golden = "534c555354415445010557000000000000000300000000000000011300000002706f7300000003000000000000000901" +
		"021300000002706f730000000300000000000000080003000000000000000000000000000000000000000000000000000000"
	b, err := hex.DecodeString(golden)
	if err != nil {
		t.Fatal(err)
	}

	b = (&enc{b: b}).end()
	for range 2 { // as stored, and as written again
		got, err := Decode(b)
		if err != nil {
			t.Fatal(err)
		}
		if at := got.Pending.Of(fold.Hash{Lo: 3})[0].Stamp; at != lifted {
			t.Fatalf("%+v, want %+v", at, lifted)
		}
		b = got.Encode()
	}
}

// Old states are deleted without listing the bucket. Those that a new owner may still read are kept, and so are those that
// another owner is about to commit or has committed unnoticed.
func TestStatesAreRetired(t *testing.T) {
	ctx := context.Background()
	b := mem.New("lake")
	s, st := NewStore(b, "t"), New()
	count := func() (n int) {
		for _, err := range b.List(ctx, "t/_sluice/", "") {
			if err != nil {
				t.Fatal(err)
			}
			n++
		}
		return n
	}

	m := int64(-1)
	for i := range 500 {
		st.Topics = []Topic{{Name: fmt.Sprint(i)}}
		next, err := s.Save(ctx, m+1, st, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		if i%7 == 3 {
			continue // the commit fails: the state is not valid, and the next merge takes another number
		}

		m = next
		if _, err := s.Retire(ctx, m); err != nil {
			t.Fatal(err)
		}
		if n := count(); n > late+heap+1 {
			t.Fatalf("%d states are there after %d merges", n, i+1)
		}

		for v := max(0, m-late); v <= m; v++ {
			if _, err := s.Load(ctx, v); err != nil {
				t.Fatalf("a state that may be asked for: %v", err)
			}
		}
	}

	// Another owner takes over. This one, paused meanwhile, cleans up what it considers old.
	other, theirs := NewStore(b, "t"), st.Clone()
	at := m
	for i := range 3 * inlineTombs {
		theirs.Tombs = append(theirs.Tombs, Tomb{Hash: fold.Hash{Lo: uint64(i)}, Seq: "s", AtMs: 1})
	}

	for range 3 {
		var err error
		at, err = other.Save(ctx, at+1, theirs, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Clean(ctx, m); err != nil {
		t.Fatal(err)
	}

	got, err := other.Load(ctx, at)
	if err == nil {
		err = other.Tombs(ctx, got, func([]Tomb) error { return nil })
	}
	if err != nil || len(got.Segments) == 0 {
		t.Fatalf("an owner that has lost the table deleted what the next one needs: %v", err)
	}
}
