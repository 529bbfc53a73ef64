package placement

import (
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// warmUpRetryRounds is the number of balancing rounds after which a table is offered again to a node that has failed to warm it up.
const warmUpRetryRounds = 24

// rememberFailedWarmUps notes the tables that nodes cannot follow, because a node stops reporting its failure when it stops following.
func (s *Scheduler) rememberFailedWarmUps(reports map[string]Report) {
	if s.failedWarmUps == nil {
		s.failedWarmUps = map[Seat]int{}
	}

	for node, report := range reports {
		for task, index := range report.Indexes {
			if index.Problem != "" {
				s.failedWarmUps[Seat{task, node}] = warmUpRetryRounds
			}
		}
	}
}

// drainsToFailedNode reports whether a drain gives a table to a node that has failed to warm it up. If such a move was held back, it is
// planned again. If the planner finds no better node, the move does not wait.
func (s *Scheduler) drainsToFailedNode(move Move) bool {
	return move.Why == "drain" && s.failedWarmUps[Seat{move.Task, move.To}] > 0
}

// dropFailedWarmUp calls off a family's moves if balancing would give its table to a node that cannot follow it. The moves of a drain
// remain.
func (in *Input) dropFailedWarmUp(group []Move) []Move {
	isOptional := func(move Move) bool { return move.Why != "drain" }
	for _, move := range group {
		if isOptional(move) && in.Reports[move.To].Indexes[move.Task].Problem != "" {
			return slices.DeleteFunc(group, isOptional)
		}
	}

	return group
}

// barFailedWarmUps gives each remembered failure the weakest bar, so that the node gets the table only if no other one can.
func (s *Scheduler) barFailedWarmUps(in *Input, current map[cluster.TaskID]*cluster.Assignment) {
	bars := map[Seat]Bar{}
	for seat, rounds := range s.failedWarmUps {
		owner := current[seat.Task]
		if rounds == 0 || in.Reports[seat.Node].Indexes[seat.Task].Ready || (owner != nil && owner.Node == seat.Node) {
			delete(s.failedWarmUps, seat)
			continue
		}

		bars[seat] = Recovering
		if in.Rebalance && len(s.held) == 0 { // A drain must not alternate between nodes that fail slowly.
			s.failedWarmUps[seat]--
		}
	}

	maps.Copy(bars, in.Bars)
	in.Bars = bars
}
