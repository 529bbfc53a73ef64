package keyless

import (
	"context"
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// After a column was added or dropped, the image of a removal differs from the row that it means. So a removal that has found no equal row
// is compared with the rows of older layouts, in the columns that both have. The row is hashed without the columns that the removal lacks,
// and the removal without those that the older layout lacks. Those are NULL in the row, and so no part of its hash either.
//
// Events overtake each other across partitions (D7). A removal that has taken an older row therefore still waits for an equal one, which an
// update may have made of that row. And one that has found no row also waits for an older one, under its waitingHash.

// search finds the rows for the unmatched removals of one layout.
type search struct {
	layout *layout
	// wanted counts the removals that want each hash of a row.
	wanted map[fold.Hash]int
	// needsScan is set if the wanted rows may have further columns, so that the key index has other hashes for them.
	needsScan bool
	claims    []claim
	found     map[uint64][]candidate // by fold.Hash.Lo
	// asked has the hashes under which stored removals have been looked up.
	asked map[fold.Hash]bool
}

// claim is a removal that wants a row with a hash, which was committed no later than untilUs.
type claim struct {
	of      *content
	removal int
	hash    fold.Hash
	untilUs int64
	// older is the layout of that row if it lacks values of the removal, and otherwise nil.
	older *layout
}

// candidate is a row that a removal may mean.
type candidate struct {
	of  *content
	row int
	us  int64
}

func (c claim) get() *removal { return &c.of.removals[c.removal] }
func (c candidate) get() *row { return &c.of.rows[c.row] }

// matchAcrossLayouts matches the removals that have found no equal row.
func (m *merge) matchAcrossLayouts(ctx context.Context) error {
	if len(m.layouts.all) < 2 {
		return nil
	}

	for _, l := range m.layouts.all {
		s := &search{layout: l, wanted: map[fold.Hash]int{}, found: map[uint64][]candidate{}, asked: map[fold.Hash]bool{}}
		m.claimRows(s)
		m.offerNewRows(s)
		if err := m.offerStoredRows(ctx, s); err != nil {
			return err
		}
		s.match()
		m.awaitOlderRows(s)
	}

	return nil
}

// claimRows adds the claims of this merge's unmatched removals, one for each older layout, the newest first.
func (m *merge) claimRows(s *search) {
	for _, c := range m.order {
		for i := range c.removals {
			if g := &c.removals[i]; !g.matched && g.event != nil && g.event.layout == s.layout {
				m.claimFor(s, c, i)
			}
		}
	}
}

func (m *merge) claimFor(s *search, c *content, removal int) {
	image := c.removals[removal].event.image
	all := m.layouts.of(image.Table)
	for i, older := range slices.Backward(all) {
		if older == s.layout || older.SinceUs[image.Table] > image.Meta.TsUs || !slices.ContainsFunc(older.Names, s.layout.hasName) {
			continue
		}

		// Rows have the default of a column that was filled in, although their layout lacks it.
		hash := m.hash(image, func(col *evolve.Column) bool { return s.layout.has(col) && (older.has(col) || col.Backfill != nil) })
		hasMore := slices.ContainsFunc(older.Names, func(name string) bool { return !s.layout.hasName(name) })
		if hash == c.hash && !hasMore {
			continue // That is the equal row, which is not there.
		}

		// A row that is newer than the next layout has NULLs of its own, which differ from the values that the hash leaves out.
		wants := claim{of: c, removal: removal, hash: hash, untilUs: math.MaxInt64}
		if hash != c.hash {
			wants.older = older
		}
		if hash != c.hash && i+1 < len(all) {
			wants.untilUs = all[i+1].SinceUs[image.Table]
		}

		s.claims = append(s.claims, wants)
		s.wanted[hash]++
		s.needsScan = s.needsScan || hasMore
	}
}

// offerNewRows adds this merge's rows of other layouts to the candidates.
func (m *merge) offerNewRows(s *search) {
	for _, c := range m.order {
		for i := range c.rows {
			r := &c.rows[i]
			if r.layout == nil || r.layout == s.layout || r.end != nil || !slices.ContainsFunc(r.layout.Names, s.layout.hasName) {
				continue
			}

			// The index does not show the layout of a removal. One that waits for a row of a newer layout has NULLs of its own.
			isOlder := r.layout.SinceUs[r.image.Table] <= s.layout.SinceUs[r.image.Table]
			if !isOlder && len(s.claims) == 0 {
				continue
			}

			hash := m.hash(r.image, s.layout.has)
			if isOlder {
				m.claimForWaiting(s, waitingHash(hash, r.layout, s.layout), hash)
			}
			if isOlder && hash != c.hash {
				m.claimForWaiting(s, hash, hash)
			}
			s.found[hash.Lo] = append(s.found[hash.Lo], candidate{c, i, r.image.Meta.TsUs})
		}
	}
}

// claimForWaiting lets the stored removals that wait under a hash claim the rows with the wanted one, whose inserts they have overtaken.
func (m *merge) claimForWaiting(s *search, hash, wanted fold.Hash) {
	x := m.Table.Index
	if _, found, _ := x.Get(hash); !found || s.asked[hash] {
		return
	}

	s.asked[hash] = true
	c := m.content(hash)
	loaded := map[fold.Seq]int{}
	for i := range c.removals {
		loaded[c.removals[i].at.Seq()] = i
	}

	us := c.waitingUs(m)
	x.From(index.Entry{Hash: hash, File: index.Waiting}, func(e index.Entry) bool {
		if index.Kind(e) != index.Waiting {
			return false
		}

		g := indexedRemoval(x, e, us)
		i, isLoaded := loaded[g.at.Seq()]
		if !isLoaded {
			i = len(c.removals)
			c.removals = append(c.removals, g)
		}
		s.claims = append(s.claims, claim{of: c, removal: i, hash: wanted, untilUs: math.MaxInt64})
		return true
	})
}

// match gives each removal the oldest row that it may mean.
func (s *search) match() {
	slices.SortStableFunc(s.claims, func(a, b claim) int { return fold.Compare(a.get().at, b.get().at) })
	for _, rows := range s.found {
		slices.SortStableFunc(rows, func(a, b candidate) int { return fold.Compare(a.get().at, b.get().at) })
	}

	for _, wants := range s.claims {
		rows := s.found[wants.hash.Lo]
		for len(rows) > 0 && rows[0].get().end != nil {
			rows = rows[1:]
		}
		s.found[wants.hash.Lo] = rows

		g := wants.get()
		if g.matched || g.tookOlderRow || len(rows) == 0 || rows[0].of == wants.of {
			continue
		}
		if rows[0].us > wants.untilUs || fold.Compare(rows[0].get().at, g.at) >= 0 {
			continue
		}

		// Both contents get a tombstone, so that a repeat of either event changes nothing.
		r := rows[0].get()
		r.end = &ending{g.at, g.us}
		g.tookOlderRow = wants.older != nil
		if !g.tookOlderRow {
			g.settle(&step{at: r.at})
		}
		rows[0].of.removals = append(rows[0].of.removals, removal{at: g.at, us: g.us, atMs: g.atMs, matched: true, changed: true, add: r.at})
	}
}

// awaitOlderRows lets the removals that have found no row wait for those of the layouts that have ended within the retention before them.
func (m *merge) awaitOlderRows(s *search) {
	for _, wants := range s.claims {
		g := *wants.get()
		if wants.older == nil || g.matched || g.tookOlderRow || g.us-m.Table.Config.SilverTombstoneRetention.Microseconds() > wants.untilUs {
			continue
		}

		c := m.content(waitingHash(wants.hash, wants.older, s.layout))
		c.removals = append(c.removals, removal{at: g.at, us: g.us, atMs: g.atMs, changed: true})
	}
}

// waitingHash returns the hash under which a removal of a layout waits for a row of an older one. No row has that hash.
func waitingHash(wanted fold.Hash, older, own *layout) fold.Hash {
	return fold.Sum(fmt.Appendf(nil, "%x %x %q %q", wanted.Hi, wanted.Lo, older.Names, own.Names))
}
