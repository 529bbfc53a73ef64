package snapshotstore

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

// known is the test's own copy of an aggregate.
type known struct {
	version, first, last int64
	did                  []Did
	row                  []byte
	at                   []int64
}

// TestWhatWasSavedIsFound saves the changes of many aggregates in random portions, some without knowing the earlier
// ones, and looks them up in the current Set and in one that was read again.
func TestWhatWasSavedIsFound(t *testing.T) {
	ctx := t.Context()
	b := mem.New("lake")
	rng := rand.New(rand.NewPCG(7, 7))
	s := New(b, "shelf", "topic", slog.New(slog.DiscardHandler))
	set, err := s.Load(ctx)
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]*known{}
	offset := int64(0)
	for round := range 40 {
		changed := map[string]*Entry{}
		for range 1 + rng.IntN(400) {
			key := fmt.Sprintf("customer/%d", rng.IntN(3000))
			k := want[key]
			if k == nil {
				k = &known{}
				want[key] = k
			}

			e := changed[key]
			if e == nil {
				e = &Entry{Key: key, RowAt: Unknown}
				if k.version == 0 || rng.IntN(2) == 0 { // all is known
					e.First, e.RowAt, e.Did = k.first, 0, k.did
				}
				changed[key] = e
			}

			offset += 1 + rng.Int64N(3)
			k.version++
			k.last, k.row = offset*10, fmt.Appendf(nil, "row %d", offset)
			if k.version == 1 {
				k.first, e.First = k.last, k.last
			}

			d := Did{ID: [16]byte{byte(offset), byte(offset >> 8), byte(offset >> 16)}, First: k.version, N: 1}
			k.did, e.Did = Follow(k.did, d), Follow(e.Did, d)
			k.at = append(k.at, offset)
			e.Version, e.Last = k.version, k.last
			if e.RowAt != Unknown {
				e.RowAt, e.Row, e.Model = k.version, k.row, "m"
			}

			p, err := PlacesOf([]int64{offset}).appendedTo(e.Places)
			if err != nil {
				t.Fatal(err)
			}
			e.Places = p
		}

		var list []*Entry
		for _, e := range changed {
			if e.RowAt == Unknown { // the entry has the row of an earlier version, but the test knows only the latest
				want[e.Key].row = nil
			}
			list = append(list, e)
		}

		recent := []Did{{ID: [16]byte{1}, First: int64(round), N: 2}}
		set, err = s.Save(ctx, set, list, offset+1, recent)
		if err != nil {
			t.Fatal(err)
		}

		if round%7 == 0 {
			set, err = s.Load(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if set.Upto != offset+1 || !reflect.DeepEqual(set.Recent, recent) {
				t.Fatalf("the Set reaches %d and has the last commands %v", set.Upto, set.Recent)
			}
		}

		if len(set.segments) > 8 {
			t.Errorf("%d segments", len(set.segments))
		}
	}

	for key, k := range want {
		if !set.Has(key) {
			t.Fatalf("%s is not there", key)
		}

		e, err := set.Get(ctx, key)
		if err != nil {
			t.Fatal(err)
		}
		if e.Version != k.version || e.First != k.first || e.Last != k.last || !slices.Equal(e.Did, k.did) || e.RowAt == Unknown ||
			(k.row != nil && !bytes.Equal(e.Row, k.row)) {
			t.Fatalf("%s is %+v, want %+v", key, e, k)
		}

		from := 1 + rng.Int64N(k.version)
		if at, err := set.Places(ctx, key, from, k.version+9); err != nil || !slices.Equal(at, k.at[from-1:]) {
			t.Fatalf("the events of %s from %d on are at %v, %v; want %v", key, from, at, err, k.at[from-1:])
		}
	}

	strangers := 0
	for i := range 10_000 {
		key := fmt.Sprint("order/", i)
		if !set.Has(key) {
			continue
		}
		strangers++
		if e, err := set.Get(ctx, key); err != nil || e != nil {
			t.Fatalf("%s is %+v, %v", key, e, err)
		}
	}

	if strangers > 1500 {
		t.Errorf("%d of 10 000 absent keys are false positives", strangers)
	}

	objects := 0
	for range b.List(ctx, "shelf/", "") {
		objects++
	}
	if objects > 25 {
		t.Errorf("%d objects are left", objects)
	}
}

// TestFollow checks that the results of commands in two entries are combined, and that no event counts twice.
func TestFollow(t *testing.T) {
	did := func(id byte, first, n int64) Did { return Did{ID: [16]byte{id}, First: first, N: n} }
	a, b, c := did(1, 1, 2), did(2, 3, 1), did(3, 4, 2)
	for _, x := range []struct{ old, later, want []Did }{
		{nil, []Did{a, b}, []Did{a, b}},
		{[]Did{a}, []Did{b, c}, []Did{a, b, c}},
		{[]Did{a, b}, []Did{b}, []Did{a, b}},
		{[]Did{a, b}, []Did{a, b, c}, []Did{a, b, c}},
		{[]Did{a, did(3, 4, 1)}, []Did{did(3, 5, 1)}, []Did{a, c}},
		{[]Did{a, did(3, 4, 1)}, []Did{c}, []Did{a, c}},
	} {
		if got := Follow(x.old, x.later...); !slices.Equal(got, x.want) {
			t.Errorf("%v and then %v is %v, want %v", x.old, x.later, got, x.want)
		}
	}
}

// TestDamage checks that damaged objects are ignored in favour of an earlier state, or of none.
func TestDamage(t *testing.T) {
	ctx := t.Context()
	b := mem.New("lake")
	s := New(b, "shelf", "topic", slog.New(slog.DiscardHandler))
	set := &Set{}
	var err error
	for i := range int64(2) {
		set, err = s.Save(ctx, set, []*Entry{{Key: fmt.Sprint("a/", i), Version: 1, Places: PlacesOf([]int64{i})}}, i+1, nil)
		if err != nil {
			t.Fatal(err)
		}
	}

	upto := func(topic string) int64 {
		t.Helper()
		set, err := New(b, "shelf", topic, slog.New(slog.DiscardHandler)).Load(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return set.Upto
	}
	if got := upto("topic"); got != 2 {
		t.Errorf("it reaches %d, want 2", got)
	}

	if got := upto("another"); got != 0 {
		t.Errorf("what was kept of another topic counts up to %d", got)
	}
	if err := b.Put(ctx, "shelf/"+set.manifest, []byte("{")); err != nil {
		t.Fatal(err)
	}
	if got := upto("topic"); got != 1 {
		t.Errorf("without the newest manifest it reaches %d, want 1", got)
	}

	for o := range b.List(ctx, "shelf/"+segmentPrefix, "") {
		if err := b.Put(ctx, o.Key, make([]byte, o.Size)); err != nil {
			t.Fatal(err)
		}
	}

	if got := upto("topic"); got != 0 {
		t.Errorf("with damaged segments it reaches %d, want 0", got)
	}
}

// goldenSegment is a segment of format 1, which must remain readable forever, and be written in the same way.
const goldenSegment = "0701a402090b637573746f6d65722f433144068080afa2dbffad069280afa2dbffad0606000806d804040102000000000000" +
	"000000000000000002040300000000000000000000000000000006020361626303726f770b637573746f6d65722f43320b12" +
	"00020108020212000000010b637573746f6d65722f43310ad201f0929bef1f234cf1"

func TestGolden(t *testing.T) {
	ctx := context.Background()
	b := mem.New("lake")
	entries := []*Entry{
		{
			Key:     "customer/C1",
			Version: 3,
			First:   1_790_000_000_000_000,
			Last:    1_790_000_000_000_009,
			Did:     []Did{{ID: [16]byte{1, 2}, First: 1, N: 2}, {ID: [16]byte{3}, First: 3, N: 1}},
			RowAt:   3,
			Model:   "abc",
			Row:     []byte("row"),
			Places:  PlacesOf([]int64{7, 8, 300}),
		},
		{Key: "customer/C2", Version: 9, Last: 1, RowAt: Unknown, Places: PlacesOf([]int64{9})},
	}

	x, err := writeSegment(ctx, b, "", "golden", 2, func(yield func(*Entry, error) bool) {
		_ = yield(entries[0], nil) && yield(entries[1], nil)
	})
	if err != nil {
		t.Fatal(err)
	}

	text, err := b.Get(ctx, "golden")
	if err != nil {
		t.Fatal(err)
	}
	if got := hex.EncodeToString(text); got != goldenSegment {
		t.Errorf("a segment is written as %s", got)
	}

	text, err = hex.DecodeString(goldenSegment)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Put(ctx, "golden", text); err != nil {
		t.Fatal(err)
	}

	x, err = openSegment(ctx, b, "", x.info)
	if err != nil {
		t.Fatal(err)
	}

	i := 0
	for e, err := range x.all(ctx) {
		if err != nil || e.Key != entries[i].Key || e.Places.N != entries[i].Places.N || !slices.Equal(e.Did, entries[i].Did) ||
			string(e.Row) != string(entries[i].Row) {
			t.Errorf("entry %d reads as %+v, %v", i, e, err)
		}
		i++
	}
}
