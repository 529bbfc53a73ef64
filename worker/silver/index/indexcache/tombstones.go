package indexcache

import (
	"context"
	"fmt"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/keyless"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Indexed is a known.Table as its key index sees it.
type Indexed struct{ *known.Table }

// MergeState implements keyindex.Table.
func (m Indexed) MergeState() (*mergestate.State, *mergestate.Store) { return m.State, m.Store }

// Duplicates implements keyindex.Table.
func (m Indexed) Duplicates() *[]fold.Hash { return &m.Twice }

// LoadTombs adds the tombstones of st to x, except for keys that have a row again.
func (m Indexed) LoadTombs(ctx context.Context, x *index.Index, st *mergestate.State) error {
	l := keyless.NewLoader(x, st)
	err := m.Store.Tombs(ctx, st, func(tombs []mergestate.Tomb) error {
		for i := range tombs {
			t := &tombs[i]
			g, err := parseTombstone(t)
			if err != nil {
				return fmt.Errorf("tombstone: %w", err)
			}

			if !m.Keyed() {
				if err := l.Load(t, g); err != nil {
					return err
				}
				continue
			}

			keyindex.PutTombstone(x, t.Hash, g, m.Sequenced())
		}

		return nil
	})
	if err != nil || m.Keyed() {
		return err
	}
	return l.Done()
}

// parseTombstone converts a stored tombstone for the index.
func parseTombstone(t *mergestate.Tomb) (g index.Tombstone, err error) {
	g.AtMs = t.AtMs
	g.Stamp, err = fold.Parse(string(t.Seq))
	if err == nil && t.Add != "" {
		g.Add, err = fold.Parse(string(t.Add))
	}
	return g, err
}
