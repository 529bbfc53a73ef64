package placement

import "slices"

// Thresholds, as multiples of a node's fair share.
const (
	// A node is in balance between cpuLow and cpuHigh, and up to memoryHigh.
	cpuLow, cpuHigh, memoryHigh = 0.8, 1.1, 1.25
	// A node is overloaded above cpuOverload or memoryOverload. The gap to the values above absorbs noise.
	cpuOverload, memoryOverload = 1.25, 1.5
)

const (
	// leastMemory is the smallest share of memory in bytes, so that small tables are placed by CPU alone.
	leastMemory = 2 << 20
	// negligibleLoad is an excess or a shift of load that is no reason to balance, so that a nearly idle cluster stays as it is.
	negligibleLoad = 5000
	// memoryWeight makes excess memory matter more than uneven CPU.
	memoryWeight = 4
)

// host is a node and what the draft gives it. All amounts are in shares of an average node.
type host struct {
	Node
	units []*unit
	kin   map[int]int // number of units, by family
	// serving is like kin, but counts only the units that serve.
	serving map[int]int

	cpu, cpuShare       float64
	memory, memoryShare float64
}

// share gives each node a share in proportion to its limits, and expresses the units in shares of an average node.
func (p *planner) share() {
	var cpu, memory float64
	for _, u := range p.units {
		cpu += u.cpu
		memory += u.memory
	}

	cpu = max(cpu/float64(len(p.takers)), 1)
	p.negligible = negligibleLoad / cpu
	memory = max(memory/float64(len(p.takers)), leastMemory)
	for _, u := range p.units {
		u.cpu /= cpu
		u.memory = min(u.memory/memory, 1) // a huge table must be somewhere, and its node can still take small ones
	}

	for _, n := range p.takers {
		h := &p.nodes[n]
		h.cpuShare = p.size(h, func(h *host) int64 { return h.CPU })
		h.memoryShare = p.size(h, func(h *host) int64 { return h.Memory })
	}
}

// size returns a node's limit relative to the mean of the known limits, or 1 if its own is unknown.
func (p *planner) size(h *host, limit func(*host) int64) float64 {
	if limit(h) <= 0 {
		return 1
	}

	var sum, count float64
	for _, n := range p.takers {
		if l := limit(&p.nodes[n]); l > 0 {
			sum += float64(l)
			count++
		}
	}

	return float64(limit(h)) * count / sum
}

func (h *host) add(u *unit) {
	h.units = append(h.units, u)
	h.kin[u.family]++
	h.cpu += u.cpu
	h.memory += u.memory
	if u.serves {
		h.serving[u.family]++
	}
}

func (h *host) remove(u *unit) {
	h.units = slices.DeleteFunc(h.units, func(other *unit) bool { return other == u })
	h.kin[u.family]--
	h.cpu -= u.cpu
	h.memory -= u.memory
	if u.serves {
		h.serving[u.family]--
	}
}

func (h *host) busy() float64 { return h.cpu / h.cpuShare }

func (h *host) hasRoom(u *unit) bool {
	return h.cpu+u.cpu <= h.cpuShare*cpuHigh && h.memory+u.memory <= h.memoryShare*memoryHigh
}

func (h *host) balanced() bool {
	return h.busy() >= cpuLow && h.busy() <= cpuHigh && h.memory <= h.memoryShare*memoryHigh
}

func (h *host) overloaded(negligible float64) bool {
	return h.cpu > max(h.cpuShare*cpuOverload, h.cpuShare+negligible) || h.memory > h.memoryShare*memoryOverload
}

// strain rates the node as if it had this much more. The sum over all nodes is lowest when each has its share of the CPU and none has
// excess memory. Every move that balances lowers that sum, so moves cannot go in circles.
func (h *host) strain(cpu, memory float64) float64 {
	cpu += h.cpu
	excess := max(h.memory+memory-h.memoryShare*memoryHigh, 0)
	return cpu*cpu/h.cpuShare + memoryWeight*excess*excess/h.memoryShare
}

// burden returns the strain that a unit would add.
func (h *host) burden(u *unit) float64 { return h.strain(u.cpu, u.memory) - h.strain(0, 0) }

// relief returns the strain that would leave with a unit.
func (h *host) relief(u *unit) float64 { return h.strain(0, 0) - h.strain(-u.cpu, -u.memory) }
