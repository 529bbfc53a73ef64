package sim

import (
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
)

// follower is a node's index of a table that another node merges.
type follower struct {
	readyAt int64
	fails   bool
}

// exchange is the part of a heartbeat that is about indexes: the node reports what it has, and learns what it shall follow. Some
// nodes are of a release that does neither.
func (w *World) exchange(n *node, p *pulse) {
	p.report = placement.Report{Follows: n.follows, Indexes: map[cluster.TaskID]cluster.KeyIndex{}}
	if !n.follows {
		return
	}

	for id, f := range n.followers {
		x := cluster.KeyIndex{Task: id, Following: true, Ready: w.now >= f.readyAt && !f.fails}
		if w.now >= f.readyAt && f.fails {
			x.Problem = "it fails"
		}
		p.report.Indexes[id] = x
	}

	had := n.followers
	n.followers = map[cluster.TaskID]*follower{}
	for _, s := range w.standbys[n.id] {
		f := had[s.Task.ID]
		if f == nil {
			f = &follower{readyAt: w.now + w.rnd.Int64N(3000), fails: w.rnd.IntN(10) == 0}
			w.faults["warm-up"]++
		}
		n.followers[s.Task.ID] = f
	}
}

// schedule plans like the leader, and checks that no running table is taken from its owner for a node that is still warming up.
func (w *World) schedule(in placement.Input) (moves []placement.Move) {
	in.Reports, in.Needs = map[string]placement.Report{}, map[string]cluster.Needs{"c": w.needs}
	for id, p := range w.pulses {
		in.Reports[id] = p.report
	}

	moves, w.standbys = w.scheduler.Plan(in)
	for _, mv := range moves {
		to := in.Reports[mv.To]
		if x := to.Indexes[mv.Task]; mv.Task.Kind == cluster.TableTask && mv.From != "" && to.Follows && !x.Ready && x.Problem == "" {
			w.violated = fmt.Errorf("%s moves from %s to %s, which is not warm", mv.Task, mv.From, mv.To)
		}
	}

	return moves
}

// interrupted counts a fault that meets a move which waits for its next owner, by the step of the warm-up.
func (w *World) interrupted(fault string) {
	for _, n := range w.nodes {
		for _, s := range w.standbys[n.id] {
			switch f := n.followers[s.Task.ID]; {
			case !s.Next:
			case f == nil:
				w.faults[fault+" before a warm-up"]++
			case w.now < f.readyAt:
				w.faults[fault+" during a warm-up"]++
			default:
				w.faults[fault+" after a warm-up"]++
			}
		}
	}
}

// waiting reports whether a move waits for its next owner.
func (w *World) waiting() bool {
	return slices.ContainsFunc(slices.Concat(slices.Collect(maps.Values(w.standbys))...), func(s cluster.Standby) bool { return s.Next })
}
