package keyless

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// playAll replays everything known about the contents, as if it had arrived in order (D7).
func (m *merge) playAll(ctx context.Context, contents []*content) error {
	read := m.readStamps
	if m.Table.History() {
		read = m.readVersions
	}

	var rows []*row
	for _, c := range contents {
		c.load(m)
		for i := range c.rows {
			if c.rows[i].old {
				rows = append(rows, &c.rows[i])
			}
		}
	}

	if err := read(ctx, rows); err != nil {
		return err
	}

	for _, c := range contents {
		if m.Table.History() {
			c.play(m.steps(c), c.match)
		} else {
			c.count(m)
		}
	}

	return nil
}

// load fetches all index entries of the content and undoes the decisions about this merge's events.
func (c *content) load(m *merge) {
	c.rows = slices.DeleteFunc(c.rows, func(r row) bool { return r.old })
	for i := range c.rows {
		c.rows[i].end = nil
	}
	c.removals = slices.DeleteFunc(c.removals, func(g removal) bool { return g.old })
	for i := range c.removals {
		c.removals[i].matched, c.removals[i].add = false, fold.Stamp{}
	}

	x, us, expiry := m.Table.Index, c.waitingUs(m), m.Table.Expiry()
	x.Each(c.hash, func(e index.Entry) bool {
		// Beyond the retention, matched removals and their inserts only stop repeats. Equal rows may have any number of them (D9).
		kind := index.Kind(e)
		if (kind == index.Dead || kind == index.Undone) && x.Tombstone(e).AtMs < expiry {
			return true
		}

		switch kind {
		case 0:
			if !m.truncated.Row(e) {
				c.rows = append(c.rows, row{old: true, entry: e})
			}
		case index.Undone:
			c.undone = append(c.undone, x.Tombstone(e).Stamp)
		default:
			c.removals = append(c.removals, indexedRemoval(x, e, us))
		}

		return true
	})

	if m.Table.History() {
		for _, p := range m.Table.Ended.Of(c.hash) {
			c.rows = append(c.rows, endedRow(c.hash, p))
		}
	}
}

// count decides how many rows with this content a table of current rows has, and which removals wait. The rows are interchangeable, so it
// changes as few rows and removals as possible.
func (c *content) count(m *merge) {
	truncate, found := m.lastTruncate(c)
	since := func(at fold.Stamp) bool { return !found || at.Pos == "" || fold.Compare(at, truncate) > 0 }
	var steps []step
	for _, at := range c.undone {
		if since(at) {
			steps = append(steps, step{at: at, adds: true, row: none, removal: none})
		}
	}

	undone := len(steps)
	var took []*removal
	for i := range c.removals {
		if g := &c.removals[i]; since(g.at) {
			steps = append(steps, step{at: g.at, row: none, removal: int32(i)})
			if g.matched {
				took = append(took, g)
			}
		}
	}

	for i := range c.rows {
		steps = append(steps, step{at: c.rows[i].at, adds: true, row: int32(i), removal: none})
	}

	// Each undone insert accounts for one matched removal. The other removals matched rows from before the truncate, and are released.
	newest := func(a, b *removal) int { return fold.Compare(b.at, a.at) }
	slices.SortFunc(took, newest)
	keep := min(len(took), undone)
	for _, g := range took[keep:] {
		g.settle(nil)
	}

	var rows []*row     // rows that may be removed
	var wake []*removal // removals that may be matched
	matched := 0
	c.play(steps, func(added, by *step) {
		if added == nil {
			return
		}

		matched++
		if added.row != none {
			rows = append(rows, &c.rows[added.row])
		}
		if g := &c.removals[by.removal]; !g.matched {
			wake = append(wake, g)
		}
	})

	slices.SortFunc(rows, func(a, b *row) int { return fold.Compare(a.at, b.at) })
	rows = rows[:min(len(rows), max(0, matched-undone))]
	for _, r := range rows {
		r.end = &ending{}
	}
	slices.SortFunc(wake, newest) // late relies on the newest removals being the matched ones

	for i, g := range wake[:min(len(wake), max(0, matched-keep))] {
		add := step{at: truncate} // a stamp that no insert has
		if i < len(rows) {
			add.at = rows[i].at
		}
		g.settle(&add)
	}
}
