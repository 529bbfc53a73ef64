package keyless

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// The loaded removals do not depend on the limit for waiting removals, on the order of the state's records, or on whether the index is
// on disk. The limit is never exceeded.
func TestRemovalsAreBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		stamp := func(n int) fold.Stamp {
			return fold.Stamp{Pos: string(binary.BigEndian.AppendUint64(nil, uint64(n)+1<<32)), Off: int64(n), Exact: true}
		}
		var words []mergestate.Tomb
		for i := range rapid.IntRange(1, 60).Draw(t, "removals") {
			w := mergestate.Tomb{Hash: fold.Sum([]byte{byte(rapid.IntRange(1, 3).Draw(t, "content"))}), Seq: stamp(1000 + i).Seq(), AtMs: int64(i)}
			for range rapid.IntRange(0, 2).Draw(t, "words that it waits") {
				w.AtMs += 1000
				words = append(words, w)
			}
			if rapid.Bool().Draw(t, "found its insert") {
				w.Add, w.AtMs = stamp(i).Seq(), w.AtMs+1000
				words = append(words, w)
			}
		}

		words = rapid.Permutation(words).Draw(t, "order")
		type stored struct {
			add fold.Seq
			ms  int64
		}

		want := map[fold.Seq]stored{}
		for _, w := range words {
			if was := want[w.Seq]; w.Add != "" || was.add == "" {
				want[w.Seq] = stored{w.Add, w.AtMs}
			}
		}

		var lines []string
		for seq, x := range want {
			kind := index.Waiting
			if x.add != "" {
				kind = index.Dead
				lines = append(lines, fmt.Sprintf("%x %x %d", index.Undone, x.add, x.ms))
			}
			lines = append(lines, fmt.Sprintf("%x %x %d", kind, seq, x.ms))
		}

		slices.Sort(lines)

		x := index.New(1)

		l := NewLoader(x, mergestate.New())
		l.most = rapid.SampledFrom([]int{0, 1, 5, 1000}).Draw(t, "may wait")
		for i := range words {
			w := &words[i]
			st, err := fold.Parse(string(w.Seq))
			if err != nil {
				t.Fatal(err)
			}
			g := index.Tombstone{Stamp: st, AtMs: w.AtMs}

			if w.Add != "" {
				g.Add, err = fold.Parse(string(w.Add))
				if err != nil {
					t.Fatal(err)
				}
			}

			if err := l.Load(w, g); err != nil {
				t.Fatal(err)
			}
			if len(l.waiting) > l.most {
				t.Fatalf("%d wait in memory, %d may", len(l.waiting), l.most)
			}
		}

		if err := l.Done(); err != nil {
			t.Fatal(err)
		}

		var got []string
		for c := byte(1); c <= 3; c++ {
			var entries []index.Entry
			x.Each(fold.Sum([]byte{c}), func(e index.Entry) bool {
				entries = append(entries, e)
				return true
			})
			for _, e := range entries {
				g := x.Tombstone(e)
				got = append(got, fmt.Sprintf("%x %x %d", index.Kind(e), g.Stamp.Seq(), g.AtMs))
			}
		}

		slices.Sort(got)
		if !slices.Equal(got, lines) {
			t.Fatalf("the index has\n%q, want\n%q", got, lines)
		}
		if x.Tombstones() != len(lines) || x.Err() != nil {
			t.Fatalf("%d tombstones, want %d, error %v", x.Tombstones(), len(lines), x.Err())
		}
	})
}
