package placement

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// Seat is a task on a node.
type Seat struct {
	Task cluster.TaskID
	Node string
}

// Bar says how firmly a task is kept away from a node. The zero value is no bar.
type Bar uint8

const (
	// Recovering means that the node could not run the task a short time ago. It gets the task only if all other nodes have bars, too.
	Recovering Bar = iota + 1
	// Blocked means that the node cannot run the task at present. It keeps the task if it has it, but is not given it.
	Blocked
	// Evicted means that the node must give the task away.
	Evicted
	// Failing is like Evicted, for a task that makes no progress on the node. So it does not wait until its next owner has the key index.
	Failing
)

// barOn returns the firmest bar that any of the items has on a node.
func (p *planner) barOn(node int, items []*item) (firmest Bar) {
	if node == nowhere || len(p.in.Bars) == 0 {
		return 0
	}
	for _, it := range items {
		firmest = max(firmest, p.in.Bars[Seat{it.task.ID, p.nodes[node].ID}])
	}
	return firmest
}

// takersFor returns the nodes that may get the items: those without a bar, or else those that are recovering. If the items are blocked
// everywhere, it returns all takers and false.
func (p *planner) takersFor(items []*item) (takers []int, able bool) {
	if len(p.in.Bars) == 0 {
		return p.takers, true
	}
	for _, tolerated := range []Bar{0, Recovering} {
		takers = slices.DeleteFunc(slices.Clone(p.takers), func(n int) bool { return p.barOn(n, items) > tolerated })
		if len(takers) > 0 {
			return takers, true
		}
	}

	return p.takers, false
}

// evicted reports whether a task must leave its node for one that can run it.
func (p *planner) evicted(it *item) bool {
	items := []*item{it}
	if p.barOn(it.node, items) < Evicted {
		return false
	}
	_, able := p.takersFor(items)
	return able
}

// mayShareANode reports whether the bars let the items stay together. A table does not follow a partition that has to leave, since the
// partition would then have to wait until the next owner has the table's key index.
func (p *planner) mayShareANode(items []*item) bool {
	if node := p.head(items).node; !p.homeless(node) {
		return p.barOn(node, items) == 0
	}
	_, able := p.takersFor(items)
	return able
}

// obstructs reports whether a move that was planned earlier must be planned again because of a bar.
func (in *Input) obstructs(mv Move) bool {
	return in.Bars[Seat{mv.Task, mv.To}] >= Blocked || in.Bars[Seat{mv.Task, mv.From}] >= Evicted
}
