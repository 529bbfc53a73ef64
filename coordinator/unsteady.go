package coordinator

import (
	"slices"
	"time"

	"sluice.io/sluice/coordinator/placement"
)

// The leader declares a node dead when its heartbeats stop, but a process that was only frozen comes back. This file keeps new tasks away
// from one that does so repeatedly. A *pulse* is the leader's record of one node's heartbeats.

// steadyAfter is how long a node must stay alive before its earlier silence is forgotten, as a multiple of Timing.Unfit.
//
// With the default of 15 seconds for that, it is one minute.
const steadyAfter = 4

// lapse is the last time that a process was declared dead.
type lapse struct {
	// life identifies the process, so that a node which has restarted is not blamed for the silence of the former one.
	life string
	at   time.Time
	// repeated reports that the same process had been declared dead shortly before.
	repeated bool
}

// lapsedRecently reports whether the node's present process was declared dead a short time ago.
func (b *pulse) lapsedRecently(now time.Time, t Timing) bool {
	return b.lapse.life == b.life && now.Sub(b.lapse.at) < steadyAfter*t.Unfit
}

// noteLapse records that a node was declared dead.
func (p *pulses) noteLapse(id string, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	b := p.byID[id]
	if b == nil {
		return
	}

	b.lapse = lapse{life: b.life, at: now, repeated: b.lapsedRecently(now, p.c.timing)}
	if b.lapse.repeated {
		p.c.log.Warn("a node keeps falling silent, so it gets no tasks for a while", "member", id, "for", steadyAfter*p.c.timing.Unfit)
	}
}

// closeUnsteady keeps new tasks away from nodes that keep freezing, since each freeze would interrupt them again.
//
// One freeze has no such effect. A process that is declared dead twice within steadyAfter gets no new tasks until that time has passed once
// more.
func (p *pulses) closeUnsteady(nodes []placement.Node, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	closeUnlessLast(nodes, func(id string) bool {
		b := p.byID[id]
		return b != nil && b.lapse.repeated && b.lapsedRecently(now, p.c.timing)
	})
}

// closeUnlessLast keeps new tasks away from the nodes that have a fault, unless no other node could take them.
func closeUnlessLast(nodes []placement.Node, hasFault func(id string) bool) {
	if !slices.ContainsFunc(nodes, func(n placement.Node) bool { return !n.Closed && !n.Draining && !hasFault(n.ID) }) {
		return
	}
	for i, n := range nodes {
		nodes[i].Closed = n.Closed || hasFault(n.ID)
	}
}
