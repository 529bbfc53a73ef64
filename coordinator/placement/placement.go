// Package placement decides which node should own which task. It is a pure function from nodes, tasks, assignments and
// loads to moves. It has no memory, no clock and no randomness: the same input results in the same moves in the same
// order.
//
// Its aims, the most important first:
//
//  1. every task has an owner that is alive and not draining;
//  2. healthy tasks stay where they are, since each move is a pause;
//  3. nodes have about the same load, measured if possible and estimated otherwise;
//  4. a table and the partitions that feed it, its family, run on one node as far as the other aims permit. Then changes
//     reach the table in memory; otherwise it has to read files and decode them again.
//
// Two things come before the balance: a table that needs an owner goes to a node that has its key index, and a light family
// whose requests cost money is never divided.
//
// A Scheduler holds moves back until the next owner is warm. The leader decides when to plan, and package state executes the
// moves (revoke, release, assign).
package placement

import (
	"cmp"
	"maps"
	"slices"

	"sluice.io/sluice/internal/ownership"
)

// Node is a live member.
type Node struct {
	ID string
	// A draining node loses its tasks and gets no new ones.
	Draining bool
}

// Input is everything that a plan depends on.
type Input struct {
	Nodes []Node
	// Tasks that may have an owner.
	Tasks []ownership.Task
	// Current has the existing assignments. Revoked ones are included; nothing can be done with them before they are
	// released.
	Current []ownership.Assignment
	// Loads are measured loads by task. For a missing task the mean of its kind is assumed.
	Loads map[ownership.TaskID]int64
	// Memory is the number of bytes that each task needs.
	Memory map[ownership.TaskID]int64
	// Rebalance permits moves of tasks that run well. Without it only tasks without a home are placed.
	Rebalance bool
	// MaxMoves limits how many running tasks a plan moves; 0: no limit.
	MaxMoves int
	// Reports are what nodes have said about key indexes, by node.
	Reports map[string]Report
	// Needs are those of the connectors, by name.
	Needs map[string]ownership.Needs
}

// Report is what a node says about key indexes.
type Report struct {
	// Follows reports whether the node follows tables when it is asked to. Older releases do not.
	Follows bool
	// Hurries reports whether the node is stopping and cannot wait any longer for next owners.
	Hurries bool
	Indexes map[ownership.TaskID]ownership.KeyIndex
}

// warmth ranks what a node has of the key index of a task. 0 is nothing.
func (r Report) warmth(id ownership.TaskID) int {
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
	Task ownership.TaskID
	// Epoch is that of the current assignment, or 0.
	Epoch uint64
	// From is the current owner, or empty.
	From, To string
	// Why is the reason in one word: new, drain, balance or gravity.
	Why string

	family int
}

// tolerance is the imbalance, in percent of the mean load, that is accepted. Balancing stops at half of it.
const tolerance = 25

// unit is the cost of a task without measurements.
const unit = 1000

type item struct {
	task   ownership.Task
	cost   int64
	epoch  uint64
	node   int // -1: none
	family int
	// beside is the item of the table that a table is derived from, whose owner announces commits at once. It is -1 for
	// tables made from topics.
	beside int
	fixed  bool
	moved  bool
}

// movable reports whether the task runs and has not been told to move.
func (it *item) movable() bool { return it.node >= 0 && !it.fixed && !it.moved }

type planner struct {
	in     Input
	nodes  []Node // sorted
	at     map[string]int
	items  []item
	load   []int64
	topics map[topic]int
	near   [][]int64       // by topic, by node: cost of partition tasks there
	tables map[topic][]int // items of the tables that a topic feeds
	kin    [][]int64       // by family, by node: cost of its tasks there
	moves  []Move
	mean   int64 // load of each node if all tasks were placed evenly
	left   int   // moves of running tasks still allowed
}

type topic struct{ connector, name string }

// Plan returns the moves, tasks without a home first.
func Plan(in Input) []Move {
	p := &planner{in: in, at: map[string]int{}, topics: map[topic]int{}, tables: map[topic][]int{}, left: in.MaxMoves}
	if in.MaxMoves <= 0 {
		p.left = len(in.Tasks)
	}
	p.nodes = slices.Clone(in.Nodes)
	slices.SortFunc(p.nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	takers := 0
	for i, n := range p.nodes {
		p.at[n.ID] = i
		if !n.Draining {
			takers++
		}
	}
	if takers == 0 {
		return nil
	}
	p.load = make([]int64, len(p.nodes))
	p.read()
	members := p.bundle()
	for i := range p.items {
		p.mean += p.items[i].cost
	}
	p.mean /= int64(takers)
	p.placeHomeless()
	if in.Rebalance {
		p.balance()
		p.gravity()
		p.gather()
	}
	p.follow(members)
	return p.moves
}

// read determines the cost of the tasks and their nodes, taking moves in progress into account.
func (p *planner) read() {
	current := make(map[ownership.TaskID]*ownership.Assignment, len(p.in.Current))
	for i := range p.in.Current {
		current[p.in.Current[i].Task.ID] = &p.in.Current[i]
	}
	cost := p.costs()
	p.items = make([]item, 0, len(p.in.Tasks))
	for _, t := range p.in.Tasks {
		it := item{task: t, cost: cost(t.ID), node: -1, beside: -1}
		if a := current[t.ID]; a != nil {
			it.epoch = a.Epoch
			where := a.Node
			if a.Revoked {
				where, it.fixed = a.Next, true
			}
			if n, ok := p.at[where]; ok {
				it.node = n
				p.load[n] += it.cost
			}
		}
		p.items = append(p.items, it)
	}
	slices.SortFunc(p.items, func(a, b item) int { return a.task.ID.Compare(b.task.ID) })
	byPath := map[string]int{}
	for i := range p.items {
		if id := &p.items[i].task.ID; id.Kind == ownership.TableTask {
			byPath[id.Table] = i
		}
	}
	for i := range p.items {
		it := &p.items[i]
		if len(it.task.Topics) > 0 {
			if of, ok := byPath[it.task.Topics[0]]; ok && of != i {
				it.beside = of
			}
		}
		for _, name := range it.task.Topics {
			t := topic{it.task.ID.Connector, name}
			p.tables[t] = append(p.tables[t], i)
		}
		if it.task.ID.Kind == ownership.PartitionTask && it.node >= 0 {
			p.nearby(topic{it.task.ID.Connector, it.task.ID.Topic})[it.node] += it.cost
		}
	}
	p.families()
}

func (p *planner) nearby(t topic) []int64 {
	i, ok := p.topics[t]
	if !ok {
		i = len(p.near)
		p.topics[t] = i
		p.near = append(p.near, make([]int64, len(p.nodes)))
	}
	return p.near[i]
}

// costs weighs tasks: a fixed part, since an idle task costs too, and the measured part, in the same unit.
func (p *planner) costs() func(ownership.TaskID) int64 {
	var sum, count [3]int64
	for id, l := range p.in.Loads {
		if l > 0 && int(id.Kind) < len(sum) {
			sum[id.Kind] += l
			count[id.Kind]++
		}
	}
	total, n := sum[1]+sum[2], count[1]+count[2]
	if n == 0 {
		return func(ownership.TaskID) int64 { return unit }
	}
	mean := max(total/n, 1)
	return func(id ownership.TaskID) int64 {
		l, ok := p.in.Loads[id]
		if !ok && int(id.Kind) < len(sum) && count[id.Kind] > 0 {
			l = sum[id.Kind] / count[id.Kind]
		}
		// Loads may be of any size, so divide by the mean first. One multiplication and one division give the same
		// result on every machine.
		return unit/4 + int64(float64(l)*unit/float64(mean))
	}
}

// placeHomeless finds owners for tasks that have none or whose owner is draining. It starts with the heaviest family
// and keeps it together if a node has room for it. Otherwise it places the tables first and then the partitions, next
// to their tables as long as there is room. In the other order a table would often find no room next to its partitions,
// and balancing would move it again.
func (p *planner) placeHomeless() {
	homeless := map[int][]*item{}
	costs := map[int]int64{}
	for i := range p.items {
		it := &p.items[i]
		if it.fixed || it.node < 0 && it.epoch != 0 || it.node >= 0 && !p.nodes[it.node].Draining {
			continue
		}
		homeless[it.family] = append(homeless[it.family], it)
		costs[it.family] += it.cost
	}
	families := slices.Collect(maps.Keys(homeless))
	slices.SortFunc(families, func(a, b int) int { return cmp.Or(cmp.Compare(costs[b], costs[a]), cmp.Compare(a, b)) })
	for _, f := range families {
		home := p.home(f, costs[f])
		for _, it := range homeless[f] {
			if warm := p.warmest(it); warm >= 0 {
				home = warm
				if p.load[warm]+costs[f] > p.roomy() {
					home = -1
				}
				break
			}
		}
		slices.SortStableFunc(homeless[f], func(a, b *item) int {
			kinds := cmp.Compare(a.task.ID.Kind, b.task.ID.Kind)
			if home < 0 {
				kinds = -kinds
			}
			return cmp.Or(kinds, cmp.Compare(min(a.beside, 0), min(b.beside, 0)), cmp.Compare(b.cost, a.cost))
		})
		for _, it := range homeless[f] {
			why := "new"
			if it.node >= 0 {
				why = "drain"
			}
			to := home
			if warm := p.warmest(it); warm >= 0 {
				to = warm
			} else if it.beside >= 0 || to < 0 && it.task.ID.Kind == ownership.TableTask {
				to = p.nearest(it)
			} else if to < 0 {
				to = p.beside(it)
			}
			p.move(it, to, why)
		}
	}
}

// warmest returns the node that has most of the key index of a task, or -1.
func (p *planner) warmest(it *item) int {
	best, most := -1, 0
	if it.task.ID.Kind != ownership.TableTask {
		return best
	}
	for n, node := range p.nodes {
		w := p.in.Reports[node.ID].warmth(it.task.ID)
		if !node.Draining && w > 0 && (w > most || w == most && p.load[n] < p.load[best]) {
			best, most = n, w
		}
	}
	return best
}

// home returns the node that has room for this much more of a family and already has most of it, or -1.
func (p *planner) home(family int, cost int64) int {
	best := -1
	for n := range p.nodes {
		if p.nodes[n].Draining || p.load[n]+cost > p.roomy() {
			continue
		}
		if best < 0 || p.kin[family][n] > p.kin[family][best] || p.kin[family][n] == p.kin[family][best] && p.load[n] < p.load[best] {
			best = n
		}
	}
	return best
}

// roomy is the load that a node may reach, above its share, to keep a family together.
func (p *planner) roomy() int64 { return p.mean * (100 + tolerance/2) / 100 }

// beside returns the node with most of the item's family among those that stay below the mean load, or else the least
// loaded one.
func (p *planner) beside(it *item) int {
	best := -1
	kin := p.kin[it.family]
	for n := range p.nodes {
		if p.nodes[n].Draining || kin[n] == 0 || p.load[n]+it.cost > p.mean {
			continue
		}
		if best < 0 || kin[n] > kin[best] {
			best = n
		}
	}
	if best < 0 {
		return p.lightest(it)
	}
	return best
}

// lightest is the node with the least load; among equals the one with most of the same family.
func (p *planner) lightest(it *item) int {
	kin := p.kin[it.family]
	best := -1
	for n := range p.nodes {
		if p.nodes[n].Draining {
			continue
		}
		if best < 0 || p.load[n] < p.load[best] || (p.load[n] == p.load[best] && kin[n] > kin[best]) {
			best = n
		}
	}
	return best
}

// nearest returns the node with most of the table's partitions among those that it would not overload, since balancing
// would undo such a move.
func (p *planner) nearest(it *item) int {
	limit := p.roomy()
	best := -1
	var bestNear int64
	for n := range p.nodes {
		if p.nodes[n].Draining || p.load[n]+it.cost > limit {
			continue
		}
		near := p.affinity(it, n)
		if best < 0 || near > bestNear || (near == bestNear && p.load[n] < p.load[best]) {
			best, bestNear = n, near
		}
	}
	if best < 0 {
		return p.lightest(it)
	}
	return best
}

func (p *planner) affinity(it *item, node int) int64 {
	if it.task.ID.Kind != ownership.TableTask {
		return 0
	}
	var sum int64
	if it.beside >= 0 && p.items[it.beside].node == node {
		sum = p.items[it.beside].cost
	}
	for _, name := range it.task.Topics {
		if i, ok := p.topics[topic{it.task.ID.Connector, name}]; ok {
			sum += p.near[i][node]
		}
	}
	return sum
}

func (p *planner) move(it *item, to int, why string) {
	if to < 0 || to == it.node {
		return
	}
	mv := Move{Task: it.task.ID, Epoch: it.epoch, To: p.nodes[to].ID, Why: why, family: it.family}
	var near []int64
	if it.task.ID.Kind == ownership.PartitionTask {
		near = p.nearby(topic{it.task.ID.Connector, it.task.ID.Topic})
	}
	if it.node >= 0 {
		mv.From = p.nodes[it.node].ID
		p.load[it.node] -= it.cost
		p.kin[it.family][it.node] -= it.cost
		if near != nil {
			near[it.node] -= it.cost
		}
	}
	p.load[to] += it.cost
	p.kin[it.family][to] += it.cost
	if near != nil {
		near[to] += it.cost
	}
	it.node, it.moved = to, true
	p.moves = append(p.moves, mv)
}
