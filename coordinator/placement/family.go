package placement

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// idleLoad is added to the load of every task, so that idle and unmeasured tasks are spread by their number.
const idleLoad = cluster.Core / 5000

// smallIndex is subtracted from the memory of every task, so that many small tables do not add up to a large one.
const smallIndex = 512 << 10

// A family may be divided when it alone uses more than divideAbove of its node's CPU. It is reunited below uniteBelow.
const divideAbove, uniteBelow = 0.7, 0.45

// A family that need not be together is spread over the nodes. If the lake charges for requests, each of them would pay for its own
// commits, so that happens only when the family uses more than spreadAbove of a core. It is reunited below gatherBelow.
const spreadAbove, gatherBelow = 0.2, 0.1

// item is a task and its present place.
type item struct {
	task    cluster.Task
	load    int64
	epoch   uint64
	node    int // for a revoked task, its next owner
	revoked bool
	evicted bool // it must leave its node, although that keeps other tasks
	derived bool // it is a table that is made of another table
}

func (it *item) isSilver() bool { return it.task.ID.Kind == cluster.TableTask && !it.derived }

// unit is what moves as a whole: a family, or one task of a divided family.
type unit struct {
	items  []*item
	head   *item // the most expensive one to move, which the others join
	family int
	takers []int // the nodes that may get it
	// After planner.share, cpu and memory are in shares of an average node.
	cpu, memory  float64
	origin, node int  // now, and in the draft
	pinned       bool // balancing leaves it alone
	serves       bool // it is a partition for which clients wait
}

// items returns the tasks in order.
func (p *planner) items() []*item {
	at := make(map[string]int, len(p.nodes))
	for i := range p.nodes {
		at[p.nodes[i].ID] = i
	}
	current := make(map[cluster.TaskID]*cluster.Assignment, len(p.in.Current))
	for i := range p.in.Current {
		current[p.in.Current[i].Task.ID] = &p.in.Current[i]
	}

	sum, count := map[cluster.Kind]int64{}, map[cluster.Kind]int64{}
	for id, load := range p.in.Loads {
		sum[id.Kind] += load
		count[id.Kind]++
	}

	items := make([]*item, 0, len(p.in.Tasks))
	for _, t := range p.in.Tasks {
		load, measured := p.in.Loads[t.ID]
		if !measured {
			load = sum[t.ID.Kind] / max(count[t.ID.Kind], 1)
		}
		it := &item{task: t, load: idleLoad + load, node: nowhere}

		if a := current[t.ID]; a != nil {
			owner := a.Node
			if a.Revoked {
				owner = a.Next
			}

			n, alive := at[owner]
			if alive {
				it.node = n
			}
			it.epoch = a.Epoch
			it.revoked = a.Revoked || !alive
			it.evicted = p.evicted(it)
		}

		items = append(items, it)
	}

	slices.SortFunc(items, func(a, b *item) int { return a.task.ID.Compare(b.task.ID) })
	return items
}

// families groups each table with the partitions that feed it, the other tables that those feed, and the tables derived from them,
// which it marks. Families are in the order of their first items.
func families(items []*item) (out [][]*item) {
	parent := make([]int, len(items))
	tables := map[string]int{}
	for i, it := range items {
		parent[i] = i
		if it.task.ID.Kind == cluster.TableTask {
			tables[it.task.ID.Table] = i
		}
	}

	root := func(i int) int {
		for parent[i] != i {
			parent[i] = parent[parent[i]]
			i = parent[i]
		}
		return i
	}

	type topic struct{ connector, name string }
	readers := map[topic]int{}
	reads := func(i int, name string) {
		t := topic{items[i].task.ID.Connector, name}
		if other, ok := readers[t]; ok {
			parent[root(i)] = root(other)
		}
		readers[t] = i
	}

	for i, it := range items {
		if it.task.ID.Kind == cluster.PartitionTask {
			reads(i, it.task.ID.Topic)
		}

		for _, name := range it.task.Topics {
			reads(i, name)
			if input, ok := tables[name]; ok && input != i {
				it.derived = true
				parent[root(i)] = root(input)
			}
		}
	}

	number := map[int]int{}
	for i, it := range items {
		n, ok := number[root(i)]
		if !ok {
			n = len(out)
			number[root(i)] = n
			out = append(out, nil)
		}
		out[n] = append(out[n], it)
	}

	return out
}

// addFamily adds one unit for the tasks of a family that stay together, and one for each of the others.
func (p *planner) addFamily(number int, family []*item) {
	for _, it := range family {
		if p.recomputes(it) {
			p.addUnit(number, it, []*item{it})
		}
	}

	family = slices.DeleteFunc(family, p.recomputes)
	if len(family) == 0 {
		return
	}

	isLight := p.isLight(family)
	var together, loose []*item
	for _, it := range family {
		needs := p.in.Needs[it.task.ID.Connector]
		savesRequests := needs.Billed && (needs.Together || isLight)
		if savesRequests || (needs.Together && !it.derived) {
			together = append(together, it)
		} else {
			loose = append(loose, it)
		}
	}

	if len(together) > 0 && p.fitOneNode(together) && p.mayShareANode(together) {
		p.addUnit(number, p.head(together), together)
	} else {
		loose = family
	}

	head := p.head(family)
	for i, it := range loose {
		u := p.addUnit(number, it, loose[i:i+1])
		if it == head && it.isSilver() { // partitions are cheaper to move, so they leave first
			u.pinned = u.pinned || slices.ContainsFunc(loose, func(other *item) bool { return other != it && other.node == it.node })
		}
	}
}

func (p *planner) addUnit(family int, head *item, items []*item) *unit {
	u := &unit{items: items, head: head, family: family, origin: head.node, node: nowhere}
	u.takers, _ = p.takersFor(items)
	u.serves = p.in.Needs[head.task.ID.Connector].Serves && len(head.task.Partitions) > 0
	if u.serves {
		p.serving[family]++
	}

	for _, it := range items {
		u.cpu += float64(it.load)
		u.memory += float64(max(p.in.Memory[it.task.ID]-smallIndex, 0))
		u.pinned = u.pinned || it.revoked
	}
	p.units = append(p.units, u)
	return u
}

// isLight reports whether the partitions of a family have too little traffic to gain from several nodes. Those that are spread stay so
// until they have been measured, since a new leader knows no loads.
func (p *planner) isLight(family []*item) bool {
	var load int64
	nodes := map[int]bool{}
	isMeasured := true
	for _, it := range family {
		if it.task.ID.Kind == cluster.PartitionTask && it.node != nowhere {
			own, ok := p.in.Loads[it.task.ID]
			load += own
			nodes[it.node] = true
			isMeasured = isMeasured && ok
		}
	}

	if len(nodes) > 1 {
		return isMeasured && float64(load) < gatherBelow*cluster.Core
	}
	return float64(load) <= spreadAbove*cluster.Core
}

// fitOneNode reports whether the node of these tasks has the CPU for all of them. Only measured loads count.
func (p *planner) fitOneNode(items []*item) bool {
	head := p.head(items)
	load, limit := int64(0), divideAbove
	for _, it := range items {
		load += p.in.Loads[it.task.ID]
		if it.node != head.node {
			limit = uniteBelow
		}
	}

	node := head.node
	if p.homeless(node) {
		node = p.takers[0]
	}
	cpu := p.nodes[node].CPU
	if cpu == 0 {
		cpu = cluster.Core
	}
	return float64(load) <= limit*float64(cpu)
}

// head returns the task of a family that is most expensive to move: a silver table, unless no node has anything of it.
func (p *planner) head(family []*item) *item {
	for _, is := range []func(*item) bool{
		func(it *item) bool {
			return it.isSilver() && (it.node != nowhere || p.warmest(it.task.ID, p.takers) != nowhere)
		},
		func(it *item) bool { return it.node != nowhere },
		(*item).isSilver,
	} {
		if i := slices.IndexFunc(family, is); i >= 0 {
			return family[i]
		}
	}

	return family[0]
}
