package placement

import (
	"cmp"
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// A task that recomputes, such as a gold table, loses its state when it moves. Its measured load is that of cheap steps, and says little
// about what its start costs. So such tasks are spread by their number when they need an owner, and then stay.

// leastRecomputingLoad is the part of its node's CPU that such a task must use for its move to be any relief.
const leastRecomputingLoad = 0.05

func (p *planner) recomputes(it *item) bool { return p.in.Needs[it.task.ID.Connector].Recomputes }

// pinRecomputing keeps the tasks that recompute on their nodes, except for the busy ones on a node that is short of CPU.
func (p *planner) pinRecomputing() {
	for _, n := range p.takers {
		h := &p.nodes[n]
		isShort := p.usage(h, h.units...) > divideAbove
		for _, u := range h.units {
			if p.recomputes(u.head) && (!isShort || p.usage(h, u) < leastRecomputingLoad) {
				u.pinned = true
			}
		}
	}
}

// usage returns the part of a node's CPU that some units were measured to use.
func (p *planner) usage(h *host, units ...*unit) float64 {
	var load int64
	for _, u := range units {
		for _, it := range u.items {
			load += p.in.Loads[it.task.ID]
		}
	}
	return float64(load) / float64(cmp.Or(h.CPU, cluster.Core))
}

// leastRecomputing returns the node with the fewest tasks that recompute, in proportion to its size. Among equals, it prefers the node of
// the unit's family, whose commits wake the task at once.
func (p *planner) leastRecomputing(u *unit) int {
	crowding := map[int]float64{}
	for _, n := range u.takers {
		h := &p.nodes[n]
		count := 1
		for _, other := range h.units {
			if p.recomputes(other.head) {
				count++
			}
		}
		crowding[n] = float64(count) / h.cpuShare
	}

	return slices.MinFunc(u.takers, func(a, b int) int {
		x, y := &p.nodes[a], &p.nodes[b]
		return cmp.Or(cmp.Compare(crowding[a], crowding[b]), y.kin[u.family]-x.kin[u.family], cmp.Compare(x.burden(u), y.burden(u)))
	})
}
