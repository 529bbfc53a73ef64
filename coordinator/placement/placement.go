// Package placement decides which node should own which task. It is a pure function from nodes, tasks, assignments and
// loads to moves. It has no memory, no clock and no randomness: the same input results in the same moves in the same
// order.
//
// Its aims, the most important first:
//
//  1. every task has an owner that is alive, is not draining, and can run it;
//  2. healthy tasks stay where they are, since each move is a pause;
//  3. a table and the partitions that feed it, its family, run on one node unless that node is short of CPU;
//  4. no node has much more than its share of the memory that tasks need, or of the CPU that they use.
//
// A table that needs an owner goes to a node that has its key index. DESIGN.md has the reasons and the thresholds.
//
// A Scheduler holds moves back until the next owner is warm. The leader decides when to plan, and package state executes the
// moves (revoke, release, assign).
package placement

import (
	"cmp"
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// Node is a live member.
type Node struct {
	ID string
	// A draining node loses its tasks and gets no new ones.
	Draining bool
	// A closed node keeps its tasks, but gets no new ones.
	Closed bool
	Zone   string
	// CPU and Memory are its limits, in the units of Input.Loads and Input.Memory; 0: unknown.
	CPU, Memory int64
}

func (n Node) takes() bool { return !n.Draining && !n.Closed }

// Input is everything that a plan depends on.
type Input struct {
	Nodes []Node
	// Tasks that may have an owner.
	Tasks []cluster.Task
	// Current has the existing assignments. Revoked ones are included; nothing can be done with them before they are
	// released.
	Current []cluster.Assignment
	// Loads are the microseconds of CPU time that tasks use per second. For a missing task the mean of its kind is assumed.
	Loads map[cluster.TaskID]int64
	// Memory is the number of bytes that each task needs.
	Memory map[cluster.TaskID]int64
	// Rebalance permits moves of tasks that run well. Without it only tasks without a home are placed.
	Rebalance bool
	// MaxMoves limits how many running tasks a plan moves; 0: no limit.
	MaxMoves int
	// Reports are what nodes have said about key indexes, by node.
	Reports map[string]Report
	// Needs are those of the connectors, by name.
	Needs map[string]cluster.Needs
	// Bars keep single tasks away from nodes that cannot run them.
	Bars map[Seat]Bar
}

// Report is what a node says about key indexes.
type Report struct {
	// Follows reports whether the node follows tables when it is asked to.
	Follows bool
	// Hurries reports whether the node is stopping or unfit, and cannot wait any longer for next owners.
	Hurries bool
	Indexes map[cluster.TaskID]cluster.KeyIndex
}

// warmth ranks what a node has of the key index of a task. 0 is nothing.
func (r Report) warmth(id cluster.TaskID) int {
	switch x, ok := r.Indexes[id]; {
	case !ok || x.Problem != "":
		return 0
	case x.Ready:
		return 3
	case x.Following:
		return 2
	}
	return 1
}

// Move assigns a task to a node.
type Move struct {
	Task cluster.TaskID
	// Epoch is that of the current assignment, or 0.
	Epoch uint64
	// From is the current owner, or empty.
	From, To string
	// Why is the reason in one word: new, drain, balance or gravity.
	Why string

	family int
}

// nowhere is the node of something that has none.
const nowhere = -1

// planner is a draft of the placement. It moves units around, and moves returns the difference to the present.
type planner struct {
	in     Input
	nodes  []host // sorted
	takers []int  // the nodes that may get tasks
	units  []*unit
	left   int // moves of running tasks still allowed
	// negligible is negligibleLoad in shares of an average node.
	negligible float64
	serving    map[int]int // the number of units that serve, by family
}

// newPlanner returns a draft in which every task has a home, provided that some node takes tasks.
func newPlanner(in Input) *planner {
	p := &planner{in: in, left: in.MaxMoves, serving: map[int]int{}}
	if in.MaxMoves <= 0 {
		p.left = len(in.Tasks)
	}

	for i, n := range slices.SortedFunc(slices.Values(in.Nodes), func(a, b Node) int { return cmp.Compare(a.ID, b.ID) }) {
		p.nodes = append(p.nodes, host{Node: n, kin: map[int]int{}, serving: map[int]int{}})
		if n.takes() {
			p.takers = append(p.takers, i)
		}
	}

	if len(p.takers) == 0 {
		return p
	}
	for number, family := range families(p.items()) {
		p.addFamily(number, family)
	}

	p.share()
	for _, u := range p.units {
		p.put(u, u.origin)
	}
	p.pinStaying()
	p.pinRecomputing()
	p.placeHomeless()
	return p
}

// pinStaying keeps one task that should stay on each node. The load of such a task rises during the very work that a move would interrupt.
func (p *planner) pinStaying() {
	for _, n := range p.takers {
		units := p.nodes[n].units
		if i := slices.IndexFunc(units, func(u *unit) bool { return p.in.Needs[u.head.task.ID.Connector].Stays }); i >= 0 {
			units[i].pinned = true
		}
	}
}

// homeless reports whether the tasks on a node need another one.
func (p *planner) homeless(node int) bool { return node == nowhere || p.nodes[node].Draining }

// placeHomeless finds nodes for the units that need one, the heaviest first.
func (p *planner) placeHomeless() {
	var units []*unit
	for _, u := range p.units {
		if (p.homeless(u.node) || u.head.evicted) && slices.ContainsFunc(u.items, func(it *item) bool { return !it.revoked }) {
			units = append(units, u)
		}
	}

	slices.SortStableFunc(units, func(a, b *unit) int { return cmp.Compare(max(b.cpu, b.memory), max(a.cpu, a.memory)) })
	for _, u := range units { // those that have no choice go first, so that the others can make up for them
		p.put(u, p.warmest(u.head.task.ID, u.takers))
		u.pinned = true
	}

	for _, u := range units {
		if u.node == nowhere && !p.recomputes(u.head) {
			p.put(u, p.home(u))
		}
	}

	for _, u := range units {
		if u.node == nowhere {
			p.put(u, p.leastRecomputing(u))
		}
	}
}

// warmest returns the one of some nodes that has most of the key index of a task, or nowhere.
func (p *planner) warmest(id cluster.TaskID, nodes []int) int {
	best, most := nowhere, 0
	for _, n := range nodes {
		w := p.warmth(n, id)
		if w > most || (w > 0 && w == most && p.nodes[n].busy() < p.nodes[best].busy()) {
			best, most = n, w
		}
	}
	return best
}

func (p *planner) warmth(node int, id cluster.TaskID) int {
	return p.in.Reports[p.nodes[node].ID].warmth(id)
}

// candidates returns the nodes to which a unit may move. No node gets more than its share of an event store's partitions while another
// one can take them. They use little CPU, but their clients all wait when the node stops.
func (p *planner) candidates(u *unit) []int {
	if !u.serves {
		return u.takers
	}

	mean := float64(p.serving[u.family]) / float64(len(p.takers))
	isFull := func(n int) bool {
		return n != u.node && float64(p.nodes[n].serving[u.family]) >= mean*p.nodes[n].cpuShare
	}
	if others := slices.DeleteFunc(slices.Clone(u.takers), isFull); len(others) > 0 {
		return others
	}
	return u.takers
}

// home returns the node that has most of the unit's family and room for more, or else the one that it burdens least.
func (p *planner) home(u *unit) int {
	best, most := nowhere, 0
	for _, n := range p.candidates(u) {
		if h := &p.nodes[n]; h.kin[u.family] > most && h.hasRoom(u) {
			best, most = n, h.kin[u.family]
		}
	}

	if best == nowhere {
		return p.lightest(u)
	}
	return best
}

// lightest returns the node that the unit would burden least; among equals, the one with most of its family.
func (p *planner) lightest(u *unit) int {
	return slices.MinFunc(p.candidates(u), func(a, b int) int {
		x, y := &p.nodes[a], &p.nodes[b]
		if order := cmp.Compare(x.burden(u), y.burden(u)); order != 0 {
			return order
		}
		return cmp.Compare(y.kin[u.family], x.kin[u.family])
	})
}

// put moves a unit in the draft.
func (p *planner) put(u *unit, to int) {
	if u.node != nowhere {
		p.nodes[u.node].remove(u)
	}
	u.node = to
	if to != nowhere {
		p.nodes[to].add(u)
	}
}

// moves returns the moves that turn the present into the draft.
func (p *planner) moves() []Move {
	var urgent, others []Move
	for _, u := range p.units {
		for _, it := range u.items {
			if it.revoked || it.node == u.node {
				continue
			}
			to := &p.nodes[u.node]
			mv := Move{Task: it.task.ID, Epoch: it.epoch, To: to.ID, Why: "new", family: u.family}
			if it.node != nowhere {
				mv.From = p.nodes[it.node].ID
				mv.Why = "drain"
			}

			switch {
			case p.homeless(it.node) || it.evicted:
				if !to.takes() {
					mv.To = p.nodes[p.lightest(u)].ID
				}
				urgent = append(urgent, mv)
			case p.in.Rebalance && to.takes():
				mv.Why = "balance"
				if it.node != u.origin {
					mv.Why = "gravity"
				}
				others = append(others, mv)
			}
		}
	}

	return append(urgent, others...)
}
