package runs

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
)

// checkEvery is the number of entries after which long work looks at its context and reports progress.
const checkEvery = 1 << 16

// Join writes a run with the entries of those sources of the inputs that keep accepts. If several inputs have a source, the first counts.
func (f Folder) Join(ctx context.Context, inputs []*Run, keep func(SourceID) bool) (*Run, error) {
	const dropped = maxSources
	var sources []Source
	taken := map[SourceID]bool{}

	numbers := make([][]uint32, len(inputs)) // the new number of each source of each input
	for i, r := range inputs {
		if err := r.Download(ctx, f.report); err != nil {
			return nil, err
		}

		for _, s := range r.Sources {
			number := uint32(dropped)
			if keep(s.SourceID) && !taken[s.SourceID] {
				number = uint32(len(sources))
				sources = append(sources, s)
				taken[s.SourceID] = true
			}
			numbers[i] = append(numbers[i], number)
		}
	}

	return f.merge(ctx, inputs, sources, func(input int, e *Entry) bool {
		e.Source = numbers[input][e.Source]
		return e.Source != dropped
	})
}

// Concat writes a run with all entries of pieces, whose Source is an index into sources.
func (f Folder) Concat(ctx context.Context, pieces []*Run, sources []Source) (*Run, error) {
	return f.merge(ctx, pieces, sources, func(int, *Entry) bool { return true })
}

// merge writes a run with the entries that edit accepts, as it leaves them.
func (f Folder) merge(ctx context.Context, inputs []*Run, sources []Source, edit func(input int, e *Entry) bool) (*Run, error) {
	w, err := f.NewWriter(sources)
	if err != nil {
		return nil, err
	}
	cursors := make([]Cursor, len(inputs))
	for i, r := range inputs {
		cursors[i].Reset(ctx, r)
		cursors[i].Dense = true
	}

	seen := 0
	var stopped error
	err = Walk(cursors, &Key{}, false, func(input int, e *Entry) bool {
		if edit(input, e) {
			stopped = w.Add(e)
		}
		seen++
		if stopped == nil && seen%checkEvery == 0 {
			f.report()
			stopped = ctx.Err()
		}
		return stopped == nil
	})
	if err := cmp.Or(err, stopped); err != nil {
		w.Abort()
		return nil, err
	}
	return w.Finish()
}

// Sort sorts entries and writes them as a run without sources, which is a piece for Concat.
func (f Folder) Sort(entries []Entry) (*Run, error) {
	w, err := f.NewWriter(nil)
	if err != nil {
		return nil, err
	}
	w.unfiltered = true

	for _, r := range sorted(entries) {
		if err := w.Add(&entries[r.at]); err != nil {
			w.Abort()
			return nil, err
		}
	}

	return w.Finish()
}

// ref is the beginning of an entry's hash, and its index. Sorting these is several times faster than sorting entries.
type ref struct {
	lo uint64
	at int
}

// sorted returns the order of some entries. Hashes are uniform, so a pass that groups them by their first bits leaves little to compare.
func sorted(entries []Entry) []ref {
	shift := 64 - bits.Len(uint(len(entries)/4))
	next := make([]int32, 1<<(64-shift)+1) // where the next entry of each group goes
	for i := range entries {
		next[entries[i].Hash.Lo>>shift+1]++
	}
	for i := 1; i < len(next); i++ {
		next[i] += next[i-1]
	}

	order := make([]ref, len(entries))
	for i := range entries {
		lo := entries[i].Hash.Lo
		order[next[lo>>shift]] = ref{lo, i}
		next[lo>>shift]++
	}

	compare := func(a, b ref) int {
		if a.lo != b.lo {
			return cmp.Compare(a.lo, b.lo)
		}
		return cmp.Or(entries[a.at].Compare(&entries[b.at].Key), cmp.Compare(a.at, b.at))
	}

	begin := int32(0)
	for _, end := range next {
		slices.SortFunc(order[begin:end], compare)
		begin = end
	}
	return order
}
