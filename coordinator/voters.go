package coordinator

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/coordinator/internal/votes"
	"sluice.io/sluice/coordinator/state"
)

// nearLog is how many entries a follower may lack when it gets a vote.
const nearLog = 256

// lostAfter is how long the last node to leave waits for a node that has gone silent (20 s).
func (t Timing) lostAfter() time.Duration { return 2 * t.DeadVoter }

// forgetAfter is how long a node that has left remains a member (10 min).
func (t Timing) forgetAfter() time.Duration { return 60 * t.DeadVoter }

func (c *Coordinator) member(id string) (state.Member, bool) {
	return view2(c.m, func(s *state.State) (state.Member, bool) { return s.Member(id) })
}

func (c *Coordinator) server(id string) (raftServer, bool) {
	servers := c.node.Servers()
	i := slices.IndexFunc(servers, func(s raftServer) bool { return s.ID == id })
	if i < 0 {
		return raftServer{}, false
	}
	return servers[i], true
}

// electorate returns Raft's servers with what the replicated state says about them.
func (c *Coordinator) electorate() []votes.Node {
	leader, _ := c.node.Leader()
	var nodes []votes.Node
	for _, s := range c.node.Servers() {
		m, _ := c.member(s.ID)
		n := votes.Node{ID: s.ID, Health: votes.Silent, Votes: s.Voter, Leads: s.ID == leader, Leaving: m.Leaving}
		if m.Alive || n.Leads {
			n.Health = votes.Alive
		}
		nodes = append(nodes, n)
	}

	return nodes
}

// electorate adds what the leader knows from heartbeats.
func (l *leadership) electorate(ctx context.Context) []votes.Node {
	timing := l.c.timing
	commit := l.c.node.CommitIndex()
	nodes := l.c.electorate()
	for i := range nodes {
		n := &nodes[i]
		m, registered := l.c.member(n.ID)
		// A server that has joined but never sent a heartbeat counts as silent since this term began.
		v := verdict{silent: time.Since(l.since)}
		if registered {
			v = l.pulses.judge(ctx, m)
		}
		n.Zone = v.zone()
		alive := m.Alive && v.alive

		// A voter that is far behind would delay every commit that needs it, so only a node near the end of the log is stable.
		current := v.request != nil && v.silent < timing.Lease/2 && v.request.GetAppliedIndex()+nearLog >= commit
		switch {
		case alive && current && time.Since(v.well) >= timing.Stable:
			n.Health = votes.Stable
		case alive || n.Leads:
			n.Health = votes.Alive
		case v.silent < timing.DeadVoter:
			n.Health = votes.Silent
		case v.silent < timing.lostAfter():
			n.Health = votes.Dead
		default:
			n.Health = votes.Lost
		}
	}

	return nodes
}

// voters takes one step towards the right set of voters in each round.
func (l *leadership) voters(ctx context.Context) error {
	l.entering.Lock()
	defer l.entering.Unlock()

	// Raft is safe only if its voters change by one server at a time, so the step is chosen and taken under the lock.
	step := votes.Next(l.electorate(ctx))
	s, _ := l.c.server(step.Node)
	switch step.Action {
	case votes.Promote:
		l.c.log.Info("promoting a member to voter", "member", s.ID)
		return l.c.node.AddVoter(ctx, s.ID, s.Address)
	case votes.Demote:
		l.c.log.Info("revoking the vote of a member", "member", s.ID)
		return l.c.node.Demote(ctx, s.ID)
	case votes.HandOver:
		// Writes wait during an attempt, so there is a pause after one that fails.
		if time.Since(l.handedOver) < l.c.timing.Heartbeat {
			return nil
		}
		if err := l.c.node.Transfer(ctx, s.ID, s.Address); err != nil {
			l.c.log.Debug("leadership was not handed over", "member", s.ID, "error", err)
		}
		l.handedOver = time.Now()
	case votes.None:
	}

	return nil
}
