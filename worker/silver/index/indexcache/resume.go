package indexcache

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
)

// BuildFactor is how many times more rows than a kept index still locates make it cheaper to build another. Tests raise it.
var BuildFactor int64 = 2

// Resume gives the index to m, and brings it to m's current version, whose state must be loaded. It returns the version that it started
// from, or -1 if the index must be built, for which m gets the runs all the same. The limits are those of m.Runs.
func (k *Index) Resume(ctx context.Context, m *known.Table) (int64, error) {
	if k.keys == nil {
		return -1, nil
	}

	snap, from := m.Current(), k.basis
	k.keys.Resume(m.Runs.Options())
	m.Runs.Close()
	m.SetIndex(k.keys)
	k.keys, k.basis = nil, nil
	if from == nil || from.Identity != identity(m, snap) {
		return -1, nil
	}
	if all, _ := snap.NumRecords(); m.Runs.Staying(snap)*BuildFactor <= all { // also after a rebuild, whose tombstones are others
		return -1, nil
	}

	m.Twice = slices.Clone(from.Twice)
	if err := advance(ctx, m, from); err != nil {
		return -1, err
	}
	if !m.TableKeys().Agrees() {
		m.Log.Warn("the kept key index does not agree with the table; building another", "version", snap.Version, "kept", from.Version)
		return -1, nil
	}

	if !m.History() && !m.Runs.HasCold() { // Otherwise the next merge looks them up together.
		m.Twice = slices.DeleteFunc(m.Twice, func(h fold.Hash) bool {
			_, _, more := m.Index.Get(h)
			return !more // the other owner has healed it
		})
	}

	return from.Version, nil
}

// advance brings rows, tombstones and lineages from a basis to the current version.
func advance(ctx context.Context, m *known.Table, from *Basis) error {
	changes, err := m.Runs.Follow(ctx, keyindex.Since{
		Snapshot:   from.snap,
		OtherState: m.StateNumber != from.State,
		Segments:   from.Segments,
		Away:       true,
	})
	if err != nil {
		return err
	}

	for at, p := range m.State.Lineages.Parts { // an operator's request writes a state without what the rows show
		if was := from.lineages.Parts[at]; was != nil {
			p.Observe(fold.Stamp{Epoch: was.Epoch, Pos: was.MaxPos}, was.MaxTs)
		}
	}

	if m.StateNumber == from.State {
		m.State.Lineages = from.lineages.Clone()
	}
	if m.Sequenced() {
		return nil
	}
	return m.TableKeys().Observe(ctx, &changes.Newest, m.State.Lineages)
}
