package keyless

import (
	"container/heap"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// step is an event as it is played.
type step struct {
	at fold.Stamp
	us int64 // commit time of a removal or truncate
	// adds is set for an insert. truncate is set for a truncate. Any other step is a removal.
	adds     bool
	truncate func(*row) bool // reports whether it removes a row
	// row and removal index the content's rows and removals, or are none.
	row, removal int32
	// settled is set if an earlier merge decided the step. Two settled steps never match each other.
	settled bool
	mark    index.Entry
}

const none = -1

// playOrder orders two events by stamp. At equal stamps, removals come first.
func playOrder(a, b fold.Stamp, aAdds, bAdds bool) int {
	switch d := fold.Compare(a, b); {
	case d != 0 || aAdds == bAdds:
		return d
	case aAdds:
		return 1
	}
	return -1
}

// play applies the steps in playOrder. For each row that ends, it calls end with the steps that added and removed it. For a removal that
// finds no row, added is nil.
func (c *content) play(steps []step, end func(added, by *step)) {
	slices.SortStableFunc(steps, func(a, b step) int { return playOrder(a.at, b.at, a.adds, b.adds) })
	var there newest
	for i := range steps {
		s := &steps[i]
		switch {
		case s.adds:
			s.mark = index.Marked(c.hash, 0, s.at)
			heap.Push(&there, s)
		case s.truncate != nil:
			there = slices.DeleteFunc(there, func(added *step) bool {
				takes := s.truncate(&c.rows[added.row])
				if takes {
					end(added, s)
				}
				return takes
			})
			heap.Init(&there)
		case len(there) == 0 || (s.settled && there[0].settled):
			end(nil, s)
		default:
			end(heap.Pop(&there).(*step), s)
		}
	}
}

// newest is a heap of the current rows, newest first. It orders by mark, because nearest finds rows in that order.
type newest []*step

func (h newest) Len() int      { return len(h) }
func (h newest) Swap(i, k int) { h[i], h[k] = h[k], h[i] }
func (h *newest) Push(x any)   { *h = append(*h, x.(*step)) }
func (h *newest) Pop() any {
	n := len(*h) - 1
	s := (*h)[n]
	*h = (*h)[:n]
	return s
}

func (h newest) Less(i, k int) bool {
	if d := index.Order(h[i].mark, h[k].mark); d != 0 {
		return d > 0
	}
	return fold.Compare(h[i].at, h[k].at) > 0
}

// steps returns the steps of a content: rows, removals and, in a history, truncates.
func (m *merge) steps(c *content) []step {
	steps := make([]step, 0, len(c.rows)+len(c.removals))
	var took map[fold.Seq]int32 // matched removals; their steps come from the rows they ended
	if c.all {
		took = map[fold.Seq]int32{}
	}

	for i := range c.removals {
		g := &c.removals[i]
		if g.matched {
			took[g.at.Seq()] = int32(i)
			continue
		}
		steps = append(steps, step{at: g.at, us: g.us, row: none, removal: int32(i), settled: g.old && !c.all})
	}

	for i := range c.rows {
		r := &c.rows[i]
		steps = append(steps, step{at: r.at, adds: true, row: int32(i), removal: none, settled: r.old && !c.all})
		if r.was == nil || m.isTruncate[r.was.at.Seq()] {
			continue
		}

		by := step{at: r.was.at, us: r.was.us, row: none, removal: none}
		if g, ok := took[r.was.at.Seq()]; ok {
			by.removal, c.removals[g].us = g, r.was.us
		}
		steps = append(steps, by)
	}

	if len(m.truncates) == 0 || len(steps) == 0 {
		return steps
	}
	oldest := slices.MinFunc(steps, func(a, b step) int { return fold.Compare(a.at, b.at) }).at
	for i := range m.truncates {
		if fold.Compare(oldest, m.truncates[i].at) < 0 {
			steps = append(steps, m.truncates[i])
		}
	}

	return steps
}

// match notes that a row ended, or that a removal found none.
func (c *content) match(added, by *step) {
	if by.removal != none {
		c.removals[by.removal].settle(added)
	}
	if added != nil {
		c.rows[added.row].end = &ending{by.at, by.us}
	}
}
