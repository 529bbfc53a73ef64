package runs

import (
	"context"
	"sort"
)

// Cursor is a position in a run. It keeps the blocks that it is in, so that seeking to ascending keys reads each block once.
type Cursor struct {
	// Entry is the entry at the position, if the last move has returned true.
	Entry Entry
	// Dense means that the cursor will visit a good part of the leaves in ascending order, so it reads the local ones in larger pieces.
	Dense bool

	ctx context.Context
	run *Run
	err error
	// The position is an index on each level. at may be just outside its leaf.
	part, branchAt, leafAt, at int
	root                       block
	branch, leaf               held
	ahead                      held // the leaves of the branch from one on, unchecked
}

// held is a block, and where it is from.
type held struct {
	block
	part   *part
	offset int64
}

// is reports whether h is the block at a place.
func (h *held) is(p *part, at Extent) bool { return h.part == p && h.offset == at.Offset }

// contains reports whether the bytes at a place are among those of h.
func (h *held) contains(p *part, at Extent) bool {
	return h.part == p && at.Offset >= h.offset && at.Offset+at.Length <= h.offset+int64(len(h.block))
}

// Reset makes c a cursor of r, which reads with ctx. It must seek next.
func (c *Cursor) Reset(ctx context.Context, r *Run) {
	c.ctx, c.run, c.err = ctx, r, nil
	c.Dense = false
}

// Err returns the error that has made a move return false, if there was one.
func (c *Cursor) Err() error { return c.err }

// Seek moves to the first entry that is not below k, and reports whether there is one.
func (c *Cursor) Seek(k *Key) bool { return c.descend(k) && c.move(0) }

// SeekBelow moves to the last entry that is below k, and reports whether there is one.
func (c *Cursor) SeekBelow(k *Key) bool { return c.descend(k) && c.move(-1) }

// Next moves to the next entry, and reports whether there is one.
func (c *Cursor) Next() bool { return c.move(1) }

// Previous moves to the previous entry, and reports whether there is one.
func (c *Cursor) Previous() bool { return c.move(-1) }

// descend moves to the position just after the entries that are below k.
func (c *Cursor) descend(k *Key) bool {
	parts := c.run.parts
	if len(parts) == 0 || c.err != nil {
		return false
	}
	below := sort.Search(len(parts), func(i int) bool { return parts[i].first.Compare(k) >= 0 })

	// Entries with equal keys may span blocks, so each level takes the last child that begins below k, and not one that begins with k.
	lastOf := func(count int) int { return max(count-1, 0) }
	if !c.enterPart(lastOf(below)) || !c.enterBranch(lastOf(c.root.below(k))) || !c.enterLeaf(lastOf(c.branch.below(k))) {
		return false
	}
	c.at = c.leaf.below(k)
	return true
}

// seekPart moves to the first entry of a part.
func (c *Cursor) seekPart(i int) bool {
	c.at = 0
	return c.enterPart(i) && c.enterBranch(0) && c.enterLeaf(0) && c.move(0)
}

// move moves by -1, 0 or 1 entries.
func (c *Cursor) move(by int) bool {
	c.at += by
	if c.at < 0 && !c.previousLeaf() {
		return false
	}
	if c.at >= c.leaf.count() && !c.nextLeaf() {
		return false
	}
	c.leaf.entry(c.at, &c.Entry)
	return true
}

func (c *Cursor) nextLeaf() bool {
	c.at = 0
	switch {
	case c.leafAt+1 < c.branch.count():
		return c.enterLeaf(c.leafAt + 1)
	case c.branchAt+1 < c.root.count():
		return c.enterBranch(c.branchAt+1) && c.enterLeaf(0)
	}
	return c.part+1 < len(c.run.parts) && c.enterPart(c.part+1) && c.enterBranch(0) && c.enterLeaf(0)
}

func (c *Cursor) previousLeaf() (ok bool) {
	switch {
	case c.leafAt > 0:
		ok = c.enterLeaf(c.leafAt - 1)
	case c.branchAt > 0:
		ok = c.enterBranch(c.branchAt-1) && c.enterLeaf(c.branch.count()-1)
	case c.part > 0:
		ok = c.enterPart(c.part-1) && c.enterBranch(c.root.count()-1) && c.enterLeaf(c.branch.count()-1)
	}

	if ok {
		c.at = c.leaf.count() - 1
	}
	return ok
}

func (c *Cursor) enterPart(i int) bool {
	c.part = i
	c.root, c.err = c.run.rootOf(c.ctx, &c.run.parts[i])
	return c.err == nil
}

func (c *Cursor) enterBranch(i int) bool {
	c.branchAt = i
	return c.load(&c.branch, c.root.child(i))
}

func (c *Cursor) enterLeaf(i int) bool {
	c.leafAt = i
	at := c.branch.child(i)
	return (c.Dense && c.loadAhead(at)) || c.load(&c.leaf, at)
}

// loadAhead is a shortcut of load for a leaf. It reads the rest of the branch's leaves with it, which lie just before the branch.
func (c *Cursor) loadAhead(at Extent) bool {
	p, ahead := &c.run.parts[c.part], &c.ahead
	if c.leaf.is(p, at) || !p.local.Load() {
		return false
	}

	if !ahead.contains(p, at) {
		ahead.part, ahead.offset = p, at.Offset
		ahead.block = c.run.readLocal(p, Extent{at.Offset, c.branch.offset - at.Offset}, ahead.block)
		if len(ahead.block) == 0 {
			return false
		}
	}

	leaf := ahead.block[at.Offset-ahead.offset:][:at.Length]
	if !leaf.intact(p.seed, at.Offset) {
		return false
	}
	c.leaf = held{append(c.leaf.block[:0], leaf...), p, at.Offset}
	return true
}

// load makes h a block of the current part.
func (c *Cursor) load(h *held, at Extent) bool {
	p := &c.run.parts[c.part]
	if h.is(p, at) {
		return true
	}

	h.part = nil
	h.block, c.err = c.run.read(c.ctx, p, at, h.block)
	if c.err != nil {
		return false
	}
	h.part, h.offset = p, at.Offset
	return true
}

// Walk calls f with the entries of several cursors in order, until f returns false. It begins with the first that is not below from or,
// if down is set, goes down from the last that is below it. f gets the index of the cursor, and must not keep the entry.
func Walk(cursors []Cursor, from *Key, down bool, f func(cursor int, e *Entry) bool) error {
	seek, step := (*Cursor).Seek, (*Cursor).Next
	q := queue{cursors: cursors, sign: 1, order: make([]head, 0, len(cursors))}
	if down {
		seek, step = (*Cursor).SeekBelow, (*Cursor).Previous
		q.sign = -1
	}

	for i := range cursors {
		if seek(&cursors[i], from) {
			q.order = append(q.order, head{cursors[i].Entry.Hash.Lo, i})
		} else if err := cursors[i].err; err != nil {
			return err
		}
	}

	for i := len(q.order)/2 - 1; i >= 0; i-- {
		q.sink(i)
	}

	for len(q.order) > 0 {
		top := &q.order[0]
		c := &cursors[top.cursor]
		if !f(top.cursor, &c.Entry) {
			return nil
		}

		if step(c) {
			top.lo = c.Entry.Hash.Lo
		} else {
			if c.err != nil {
				return c.err
			}
			last := len(q.order) - 1
			q.order[0] = q.order[last]
			q.order = q.order[:last]
		}

		q.sink(0)
	}

	return nil
}

// queue is a binary heap of cursors, with the one whose entry comes next on top.
type queue struct {
	cursors []Cursor
	order   []head
	sign    int
}

// head is a cursor with the beginning of its entry's hash, which decides nearly all comparisons without a look at the cursor.
type head struct {
	lo     uint64
	cursor int
}

func (q *queue) before(a, b int) bool {
	if x, y := q.order[a].lo, q.order[b].lo; x != y {
		return (x < y) == (q.sign > 0)
	}
	return q.keyBefore(a, b)
}

func (q *queue) keyBefore(a, b int) bool {
	return q.cursors[q.order[a].cursor].Entry.Compare(&q.cursors[q.order[b].cursor].Entry.Key)*q.sign < 0
}

func (q *queue) sink(i int) {
	for {
		child := 2*i + 1
		if child+1 < len(q.order) && q.before(child+1, child) {
			child++
		}
		if child >= len(q.order) || !q.before(child, i) {
			return
		}
		q.order[i], q.order[child] = q.order[child], q.order[i]
		i = child
	}
}
