package mergestate

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// leftOfSize returns a pending event that takes about size bytes.
func leftOfSize(size int, atMs int64) Event {
	return Event{Kind: Left, Op: connectors.Delete, Change: strings.Repeat("x", size), AtMs: atMs}
}

// Pending behaves like a map through changes, expiry, saves, failed merges, clean-ups, new owners and moves to another table.
func TestPendingIsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ctx := context.Background()
		store, st, m := NewStore(mem.New("lake"), "t"), New(), int64(-1)
		want := map[fold.Hash][]Event{}
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}

		change := func(st *State, want map[fold.Hash][]Event) {
			for range rapid.IntRange(1, 8).Draw(t, "keys") {
				h := fold.Hash{Lo: rapid.Uint64Range(0, 15).Draw(t, "key")}
				var events []Event
				for range rapid.IntRange(0, 2).Draw(t, "events") {
					size := rapid.SampledFrom([]int{1, 1, 1, inlinePending / 4, inlinePending}).Draw(t, "size")
					events = append(events, leftOfSize(size, rapid.Int64Range(1, 9).Draw(t, "at")))
				}

				if changed := st.Pending.Set(h, events); changed == slices.Equal(events, want[h]) {
					t.Fatalf("Set reports a change: %t", changed)
				}
				want[h] = events
			}
		}

		save := func() (err error) {
			m, err = store.Save(ctx, m+1, st, nil, 0)
			return err
		}

		t.Repeat(map[string]func(*rapid.T){
			"merge": func(*rapid.T) { change(st, want); must(save()) },
			"failed merge": func(*rapid.T) {
				lost := st.Clone()
				change(lost, maps.Clone(want))
				_, err := store.Save(ctx, m+1, lost, nil, 0)
				must(err)
			},
			"expire": func(t *rapid.T) {
				limit := rapid.Int64Range(1, 10).Draw(t, "limit")
				st.Pending.Expire(limit)
				for h, events := range want {
					want[h] = slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return e.AtMs < limit })
				}
			},
			"new owner": func(*rapid.T) {
				must(save())
				must(store.Clean(ctx, m))
				var err error
				st, err = store.Load(ctx, m)
				must(err)
			},
			"other table": func(*rapid.T) {
				st.Pending.Detach()
				store, m = NewStore(mem.New("lake"), "t"), -1
			},
			"": func(t *rapid.T) {
				got := maps.Collect(st.Pending.All())
				for h, events := range want {
					if !slices.Equal(got[h], events) || st.Pending.Has(h) != (len(events) > 0) {
						t.Fatalf("key %v has %d events, want %d, or others", h, len(got[h]), len(events))
					}
				}
			},
		})
	})
}

// However many events are pending, the state object is small and there are few segments. Clean-up leaves those that a kept state needs.
func TestPendingSegmentsAreFew(t *testing.T) {
	ctx := context.Background()
	b := mem.New("lake")
	store, st, m := NewStore(b, "t"), New(), int64(-1)

	const merges = 100
	for i := range merges {
		for k := range 10 {
			st.Pending.Set(fold.Hash{Lo: uint64(i), Hi: uint32(k)}, []Event{leftOfSize(inlinePending/8, 1)})
		}

		var err error
		m, err = store.Save(ctx, m+1, st, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		if size, n := len(st.Encode()), len(st.Pending.segments); size > inlinePending || n > 7 {
			t.Fatalf("after %d merges the state has %d bytes and %d segments", i+1, size, n)
		}
	}

	if err := store.Clean(ctx, m); err != nil {
		t.Fatal(err)
	}
	for v := m - late; v <= m; v++ {
		if _, err := store.Load(ctx, v); err != nil {
			t.Fatal(err)
		}
	}

	left := 0
	for _, err := range b.List(ctx, "t/"+folder+pendingFolder, "") {
		left++
		if err != nil {
			t.Fatal(err)
		}
	}

	if left > late+7 {
		t.Fatalf("%d segments are left of %d", left, merges)
	}
}

func TestPendingGolden(t *testing.T) {
	const (
		goldenSegment = "534c5550454e4453010000000000000001000000002a0a2800000000000000010000000083c097d1edff9603100000000100" +
			"00000000000000000000020608000000000000000002000000002a0a2800000000000000020000000083c097d1edff960310" +
			"0000000100000000000000000000000206080000000000000000030000000000d7b7d6bd"
		goldenListing = "534c5553544154450116100b70656e64696e672f372d3006900208170c00000000000000020000000060a3e2a9"
	)

	timed := []Event{{Kind: Unmatched, Op: connectors.Delete, Stamp: fold.Stamp{Epoch: 1, Off: 2, Ts: 1790000000000000}, TsUs: 3, AtMs: 4}}
	data := encodePending(records{{Lo: 1}: encodeRecord(fold.Hash{Lo: 1}, timed), {Lo: 2}: encodeRecord(fold.Hash{Lo: 2}, timed), {Lo: 3}: ""})
	if got := hex.EncodeToString(data); got != goldenSegment {
		t.Errorf("the bytes of a segment changed:\n%s", got)
	}
	g, err := decodePending("pending/7-0", data)
	if err != nil {
		t.Fatal(err)
	}

	s := New()
	s.Pending.segments = []pendingSegment{g}
	s.Pending.Set(fold.Hash{Lo: 2}, nil)
	if got := hex.EncodeToString(s.Encode()); got != goldenListing {
		t.Errorf("the bytes of a state with segments changed:\n%s", got)
	}
	if d := cmp.Diff(map[fold.Hash][]Event{{Lo: 1}: timed}, maps.Collect(s.Pending.All()), stamps); d != "" {
		t.Error(d)
	}
	if _, err := decodePending("", encodePending(records{{}: "\x06\x01x"})); !errors.Is(err, ErrFormat) {
		t.Errorf("a record that is cut off: %v", err)
	}
}
