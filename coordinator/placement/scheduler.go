package placement

import (
	"cmp"
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// A node warms up a few tables at a time, so hundreds of small ones would use up the time in which their owner must stop. If more than
// manyFamilies are to move, those with less than smallIndex bytes of key indexes do not wait, up to coldMovesAtOnce tasks in each plan.
const (
	manyFamilies    = 32
	coldMovesAtOnce = 400
)

// Scheduler plans, and holds the move of a table back until its next owner has the key index. The other moves of its family wait with
// it. It also chooses standbys. Nothing of that is in the Raft log: a new leader starts with the zero value, and arrives at the same
// nodes because they report their indexes.
type Scheduler struct {
	held     [][]Move
	standbys map[cluster.TaskID][]string
	pace     pace
	// movesMany is set from a plan with more than manyFamilies until all of them have moved.
	movesMany bool
	// failedWarmUps has the number of balancing rounds for which each failure is still remembered.
	failedWarmUps map[Seat]int
}

// Plan returns the moves to execute now, and the tasks that each node shall follow as a standby.
//
// Suppose that the planner moves a large table and its partitions from n1 to n2. If n1 stopped at once, the table would pause while n2
// loads its key index. So Plan holds these moves back, and lets n2 follow the table. It returns them when n2 reports the index as ready.
func (s *Scheduler) Plan(in Input) (now []Move, standbys map[string][]cluster.Standby) {
	accepts := map[string]bool{}
	closed := map[string]bool{}
	for _, node := range in.Nodes {
		accepts[node.ID] = !node.Draining
		closed[node.ID] = node.Closed
	}

	in.Current = slices.Clone(in.Current)
	current := make(map[cluster.TaskID]*cluster.Assignment, len(in.Current))
	for i := range in.Current {
		current[in.Current[i].Task.ID] = &in.Current[i]
	}

	s.rememberFailedWarmUps(in.Reports)
	s.barFailedWarmUps(&in, current)

	// The moves that were held back stay valid unless something has happened to one of their group.
	isObsolete := func(move Move) bool {
		assignment := current[move.Task]
		runEnded := assignment == nil || assignment.Revoked || assignment.Epoch != move.Epoch
		targetRefuses := !accepts[move.To] || closed[move.To]
		drainWithdrawn := move.Why == "drain" && accepts[move.From]
		return runEnded || targetRefuses || drainWithdrawn || in.obstructs(move) || s.drainsToFailedNode(move)
	}
	groups := slices.DeleteFunc(s.held, func(group []Move) bool { return slices.ContainsFunc(group, isObsolete) })

	// The planner must see them as under way, or it would plan them again.
	for _, move := range slices.Concat(groups...) {
		current[move.Task].Revoked = true
		current[move.Task].Next = move.To
		in.Rebalance = false
	}

	now, newGroups := s.planMoves(in)
	s.held = nil
	groups = slices.Concat(groups, newGroups)
	s.movesMany = len(groups) > manyFamilies || (s.movesMany && len(groups) > 0)

	waits := func(move Move) bool { return in.waits(move) && !s.drainsToFailedNode(move) }
	for _, group := range groups {
		group = in.dropFailedWarmUp(group)
		skipsWarmUp := s.movesMany && len(now) < coldMovesAtOnce && !slices.ContainsFunc(group, in.mayHaveLargeIndex)
		if slices.ContainsFunc(group, waits) && !skipsWarmUp {
			s.held = append(s.held, group)
		} else {
			now = append(now, group...)
		}
	}

	s.chooseStandbys(&in, accepts)
	return now, s.standbysByNode(in.Current, current)
}

// planMoves runs the planner. It returns the assignments of tasks without an owner, which need not wait for anything, and the other moves
// grouped by family. A family is a table with the partitions that feed it.
func (s *Scheduler) planMoves(in Input) (unowned []Move, groups [][]Move) {
	planner := newPlanner(in)
	s.pace.balance(planner)

	families := map[int][]Move{}
	for _, move := range planner.moves() {
		if move.From == "" {
			unowned = append(unowned, move)
		} else {
			families[move.family] = append(families[move.family], move)
		}
	}

	for _, family := range slices.Sorted(maps.Keys(families)) {
		groups = append(groups, families[family])
	}
	return unowned, groups
}

// standbysByNode returns the tables that each node shall follow: those that it is about to own, and those whose standby it is.
func (s *Scheduler) standbysByNode(assignments []cluster.Assignment,
	byTask map[cluster.TaskID]*cluster.Assignment) map[string][]cluster.Standby {
	standbys := map[string][]cluster.Standby{}
	nextOwner := map[cluster.TaskID]string{}
	for _, move := range slices.Concat(s.held...) {
		if move.Task.Kind == cluster.TableTask {
			nextOwner[move.Task] = move.To
			standbys[move.To] = append(standbys[move.To], cluster.Standby{Task: byTask[move.Task].Task, Next: true})
		}
	}

	for _, assignment := range assignments {
		for _, node := range s.standbys[assignment.Task.ID] {
			if nextOwner[assignment.Task.ID] != node {
				standbys[node] = append(standbys[node], cluster.Standby{Task: assignment.Task})
			}
		}
	}
	return standbys
}

// waits reports whether a move must wait for the next owner. If that fails to follow the table, waiting would not help.
func (in *Input) waits(move Move) bool {
	to := in.Reports[move.To]
	index := to.Indexes[move.Task]
	hurries := in.Reports[move.From].Hurries || in.Bars[Seat{move.Task, move.From}] == Failing
	return move.Task.Kind == cluster.TableTask && to.Follows && !hurries && !index.Ready && index.Problem == ""
}

// mayHaveLargeIndex reports whether a move is that of a table whose key index is large, or has not been measured.
func (in *Input) mayHaveLargeIndex(move Move) bool {
	size, measured := in.Memory[move.Task]
	return move.Task.Kind == cluster.TableTask && (!measured || size >= smallIndex)
}

// chooseStandbys gives each table its standbys. It prefers zones that have no copy of the index yet, then the standbys that the table has,
// then nodes with its index, then nodes with few other tables to follow.
func (s *Scheduler) chooseStandbys(in *Input, accepts map[string]bool) {
	before := s.standbys
	count := map[string]int{} // of the tables that each node follows
	for _, nodes := range before {
		for _, node := range nodes {
			count[node]++
		}
	}

	zones := map[string]string{}
	for _, n := range in.Nodes {
		zones[n.ID] = n.Zone
	}

	s.standbys = map[cluster.TaskID][]string{}
	for _, a := range in.Current {
		id := a.Task.ID
		want := in.Needs[id.Connector].Standbys
		if want == nil || id.Kind != cluster.TableTask {
			continue
		}

		rank := func(node string) int {
			if slices.Contains(before[id], node) {
				return 4 // more than any result of warmth
			}
			return in.Reports[node].warmth(id)
		}

		copies := map[string]int{zones[a.Node]: 1} // by zone
		for range want(a.Task) {
			best := ""
			for _, n := range in.Nodes {
				if !accepts[n.ID] || n.ID == a.Node || !in.Reports[n.ID].Follows || slices.Contains(s.standbys[id], n.ID) {
					continue
				}
				if in.Bars[Seat{id, n.ID}] >= Blocked || (n.Closed && !slices.Contains(before[id], n.ID)) {
					continue
				}

				crowding := copies[n.Zone] - copies[zones[best]]
				if best == "" || cmp.Or(crowding, rank(best)-rank(n.ID), count[n.ID]-count[best], cmp.Compare(n.ID, best)) < 0 {
					best = n.ID
				}
			}

			if best == "" {
				break
			}
			copies[zones[best]]++
			s.standbys[id] = append(s.standbys[id], best)
			if !slices.Contains(before[id], best) {
				count[best]++
			}
		}
	}
}
