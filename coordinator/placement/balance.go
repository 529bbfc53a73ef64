package placement

import (
	"cmp"
	"slices"
)

// leastRelief is the part of a node's CPU that must be able to leave it for moves to be worth their pauses.
const leastRelief = 0.2

// step is a move of a unit in the draft.
type step struct {
	unit *unit
	to   int
}

// balance evens out the nodes as far as that is worth the moves, unless they are in balance already. trade permits exchanges.
func (p *planner) balance(trade bool) {
	if slices.ContainsFunc(p.takers, func(n int) bool { return !p.nodes[n].balanced() }) {
		for steps := p.improvement(trade); steps != nil && p.left > 0; steps = p.improvement(trade) {
			for _, s := range steps {
				p.left -= len(s.unit.items)
				p.put(s.unit, s.to)
			}
		}
	}
	p.gather()
}

// improvement returns the steps for the busiest node that can be relieved, or nil.
func (p *planner) improvement(trade bool) []step {
	nodes := slices.Clone(p.takers)
	slices.SortStableFunc(nodes, func(a, b int) int { return cmp.Compare(p.nodes[b].busy(), p.nodes[a].busy()) })
	ways := []func(int) []step{p.shed}
	if trade {
		ways = append(ways, p.exchange)
	}

	for _, relieve := range ways {
		for _, n := range nodes {
			if steps := relieve(n); steps != nil {
				return steps
			}
		}
	}

	return nil
}

// gather moves single tasks to nodes that have more of their family, where that does not worsen the balance.
func (p *planner) gather() {
	const rounding = 1e-9
	for _, u := range p.units {
		if u.pinned || p.recomputes(u.head) || len(u.items) > 1 || p.left <= 0 || !p.nodes[u.node].takes() {
			continue
		}

		for _, n := range p.candidates(u) {
			from, to := &p.nodes[u.node], &p.nodes[n]
			if n != u.node && to.kin[u.family] >= from.kin[u.family] && to.burden(u) <= from.relief(u)+rounding {
				p.left--
				p.put(u, n)
			}
		}
	}
}

// gain returns how much a move lowers the strain, less a price for the pause. The price is such that the two nodes must differ by
// 1.5 times the unit's load, plus 5 %. Noise in the measurements then cannot make the way back look like a gain.
func (p *planner) gain(u *unit, to int) float64 {
	from := &p.nodes[u.node]
	price := u.cpu*u.cpu + u.cpu*from.busy()/10 + u.memory*u.memory/10
	return from.relief(u) - p.nodes[to].burden(u) - price
}

// shed returns a step that takes a unit away from a node, or nil if none is a gain.
func (p *planner) shed(node int) []step {
	type option struct {
		step
		gain float64
	}

	var options []option
	most, movable := 0.0, 0.0
	for _, u := range p.nodes[node].units {
		if u.pinned {
			continue
		}
		to := p.home(u)
		if p.gain(u, to) <= 0 {
			to = p.lightest(u)
		}

		if gain := p.gain(u, to); gain > 0 {
			options = append(options, option{step{u, to}, gain})
			most = max(most, gain)
			movable += u.cpu
		}
	}

	// Beside a busy table that cannot move, each idle one is a tiny gain. Restarting them all would not relieve the node.
	h := &p.nodes[node]
	pointless := movable < leastRelief*h.cpu && h.memory <= h.memoryShare*memoryHigh
	if len(options) == 0 || pointless {
		return nil
	}

	options = slices.DeleteFunc(options, func(o option) bool { return o.gain < most/2 })
	best := slices.MaxFunc(options, func(a, b option) int {
		return cmp.Or(
			cmp.Compare(p.warmth(a.to, a.unit.head.task.ID), p.warmth(b.to, b.unit.head.task.ID)),
			cmp.Compare(p.nodes[a.to].kin[a.unit.family], p.nodes[b.to].kin[b.unit.family]),
			// The unit that has stayed longest goes first. So one that costs more than it seems is not passed on from node to node.
			cmp.Compare(b.unit.head.epoch, a.unit.head.epoch),
			cmp.Compare(a.gain, b.gain),
		)
	})
	return []step{best.step}
}

// exchange is for a node whose units are all too large to give away. It returns the steps that trade one for smaller ones, or nil.
func (p *planner) exchange(node int) []step {
	if p.nodes[node].busy() <= cpuHigh {
		return nil
	}
	units := p.movable(node)
	slices.SortStableFunc(units, func(a, b *unit) int { return cmp.Compare(a.head.epoch, b.head.epoch) })

	for _, u := range units {
		for _, other := range u.takers {
			if back := p.trade(u, other); back != nil {
				return append(back, step{u, other})
			}
		}
	}

	return nil
}

// trade returns what another node would give back for u, or nil if the trade would not be a clear gain.
func (p *planner) trade(u *unit, other int) (back []step) {
	here, there := &p.nodes[u.node], &p.nodes[other]
	strain := func(cpu, memory float64) float64 { return here.strain(-cpu, -memory) + there.strain(cpu, memory) }
	cpu, memory := u.cpu, u.memory // what changes hands on balance
	for _, small := range p.movable(other) {
		if slices.Contains(small.takers, u.node) && strain(cpu-small.cpu, memory-small.memory) < strain(cpu, memory) {
			back = append(back, step{small, u.node})
			cpu -= small.cpu
			memory -= small.memory
		}
	}

	busiest := max((here.cpu-cpu)/here.cpuShare, (there.cpu+cpu)/there.cpuShare)
	if busiest+u.cpu/4 > here.busy() || strain(cpu, memory) >= strain(0, 0) {
		return nil
	}
	return back
}

// movable returns the units that a node may trade, the heaviest first.
func (p *planner) movable(node int) []*unit {
	units := slices.DeleteFunc(slices.Clone(p.nodes[node].units), func(u *unit) bool { return u.pinned || u.serves })
	slices.SortStableFunc(units, func(a, b *unit) int { return cmp.Compare(b.cpu, a.cpu) })
	return units
}
