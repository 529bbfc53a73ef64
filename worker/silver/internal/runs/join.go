package runs

import (
	"cmp"
	"context"
	"slices"
)

// checkEvery is the number of entries after which long work looks at its context and reports progress.
const checkEvery = 1 << 16

// Join writes a run with the entries of those sources of the inputs that keep accepts. If several inputs have a source, the first counts.
func (f Folder) Join(ctx context.Context, inputs []*Run, keep func(SourceID) bool) (*Run, error) {
	const dropped = maxSources
	var sources []Source
	taken := map[SourceID]bool{}
	numbers := make([][]uint32, len(inputs))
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
	// Sorting these pairs is several times faster than sorting the entries.
	type ref struct {
		lo uint64
		at int
	}
	order := make([]ref, len(entries))
	for i := range entries {
		order[i] = ref{entries[i].Hash.Lo, i}
	}
	slices.SortFunc(order, func(a, b ref) int {
		if a.lo != b.lo {
			return cmp.Compare(a.lo, b.lo)
		}
		return cmp.Or(entries[a.at].Compare(&entries[b.at].Key), cmp.Compare(a.at, b.at))
	})
	w, err := f.NewWriter(nil)
	if err != nil {
		return nil, err
	}
	for _, r := range order {
		if err := w.Add(&entries[r.at]); err != nil {
			w.Abort()
			return nil, err
		}
	}
	return w.Finish()
}
