package placement

import (
	"math"
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// settleRounds is a number of balancing rounds that lasts longer than the window over which nodes measure. After it, neither a single
// burst nor the cost of a move is still in the measurements.
const settleRounds = 5

// largeShift is the part of the load that must have gone to other tasks for the traffic to count as changed.
const largeShift = 0.2

// pace decides when running tasks move: at once when the nodes have changed, and otherwise only for a reason that lasts. Either is
// followed by one review, when the moved tasks have been measured on their new nodes.
type pace struct {
	nodes   []string // those that were not draining in the last plan
	changed bool     // the nodes have changed since the last complete balancing
	review  int      // rounds until the review; 0: none is due
	// trade permits exchanges. They need a cause from outside, or else a misjudged table would be traded forever.
	trade bool

	usual      map[cluster.TaskID]float64 // the load of each unit after the last review, by its head
	unsettled  int                        // rounds in which loads still change because of the moves of that review
	shifted    int                        // consecutive rounds with other traffic than that
	overloaded map[string]int             // consecutive rounds with an overload that moves would relieve, by node
}

// balance balances the draft if that is due.
func (s *pace) balance(p *planner) {
	var nodes []string
	for i := range p.nodes {
		if !p.nodes[i].Draining {
			nodes = append(nodes, p.nodes[i].ID)
		}
	}

	s.changed = s.changed || !slices.Equal(nodes, s.nodes)
	s.nodes = nodes
	if !p.in.Rebalance || len(p.takers) < 2 {
		return
	}

	if s.review > 0 && !s.changed {
		s.review--
		if s.review == 0 {
			s.finish(p)
		}
		return
	}

	shifted, overloaded := s.lastingShift(p), s.lastingOverload(p)
	if s.changed || shifted || overloaded {
		*s = pace{nodes: nodes, review: settleRounds, trade: s.changed || shifted}
		p.balance(s.trade)
		s.changed = p.left <= 0
	}
}

// finish makes the review.
func (s *pace) finish(p *planner) {
	p.balance(s.trade)
	if slices.ContainsFunc(p.units, func(u *unit) bool { return u.node != u.origin }) {
		s.unsettled = settleRounds
	}
	s.remember(p)
}

func (s *pace) remember(p *planner) {
	s.usual = map[cluster.TaskID]float64{}
	for _, u := range p.units {
		s.usual[u.head.task.ID] = u.cpu
	}
}

// lastingShift counts a round, and reports whether the traffic has been unusual for settleRounds: in the whole cluster, or on a node
// that it overloads.
func (s *pace) lastingShift(p *planner) bool {
	if s.unsettled > 0 {
		s.unsettled--
		s.remember(p)
	}

	gained := func(units []*unit) (sum float64) {
		for _, u := range units {
			sum += math.Dim(u.cpu, s.usual[u.head.task.ID])
		}
		return sum
	}

	unusual := gained(p.units) > max(largeShift*float64(len(p.takers)), p.negligible)
	for _, n := range p.takers {
		h := &p.nodes[n]
		unusual = unusual || (h.overloaded(p.negligible) && gained(h.units) > largeShift*h.cpu)
	}

	s.shifted++
	if !unusual {
		s.shifted = 0
	}
	return s.shifted >= settleRounds
}

// lastingOverload counts a round, and reports whether a node has had an overload that a move would relieve for settleRounds.
func (s *pace) lastingOverload(p *planner) (lasting bool) {
	before := s.overloaded
	s.overloaded = map[string]int{}
	for _, n := range p.takers {
		if h := &p.nodes[n]; h.overloaded(p.negligible) && p.shed(n) != nil {
			s.overloaded[h.ID] = before[h.ID] + 1
			lasting = lasting || s.overloaded[h.ID] >= settleRounds
		}
	}
	return lasting
}
