package bronze

import (
	"context"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/packed"
)

// ReadVersion is like PackVersion, but returns the changes in batches.
func ReadVersion(ctx context.Context, t *delta.Table, version int64, dec connectors.Decoder, o ReadOptions) (_ [][]connectors.Change,
	letters []connectors.DeadLetter, _ error) {
	r := mergeReader(dec, o.Topics, o.Omitted)
	var out [][]connectors.Change
	err := readVersion(ctx, t, version, o, func(f *columnar.File) error {
		for b, err := range f.Read(ctx, restoringOptions()) {
			if err != nil {
				return err
			}
			// The record is not released, since values point into its memory, which the garbage collector frees.
			changes, err := r.decode(b.Record)
			if err != nil {
				return err
			}
			out = append(out, changes)
		}

		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return out, r.letters, nil
}

// follower is like ChangeCache, but gets unpacked changes.
type follower interface {
	Wanted() bool
	Offer(table string, version int64, changes [][]connectors.Change, bytes int64, wait time.Duration)
	Skip(table string, version int64)
}

// unpackingCache is the ChangeCache for a follower.
type unpackingCache struct{ follower }

func (unpackingCache) Expect(string, int64, time.Duration) func() { return func() {} }

func (f unpackingCache) Offer(table string, version int64, packs []*packed.Pack, _ int64, wait time.Duration) {
	var changes []connectors.Change
	var bytes int64
	for _, p := range packs {
		for ref := range p.Refs() {
			c := *ref.Unpack(new(packed.Slot))
			c.Raw = connectors.Raw{}
			changes = append(changes, c)
			bytes += HotBytes(&c)
		}
	}

	f.follower.Offer(table, version, [][]connectors.Change{changes}, bytes, wait)
}
