package coordinator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// members updates the members in the replicated state by what is known from heartbeats.
func (l *leadership) members(ctx context.Context) error {
	// There are two lists of members. Joining enters a node in Raft's configuration, and its first heartbeat enters it in the replicated
	// state, by which tasks are placed.
	for _, r := range l.pulses.strangers(view(l.c.m, (*state.State).Members)) {
		if err := l.register(ctx, r); err != nil {
			return err
		}
	}

	for _, m := range view(l.c.m, (*state.State).Members) {
		v := l.pulses.judge(ctx, m)
		if v.request != nil && v.alive && differs(m, v.request) {
			if err := l.register(ctx, v.request); err != nil {
				return err
			}
			continue
		}

		// A new leader presumes every node alive until it has been silent for long enough. So only a heartbeat of this term revives a node.
		if m.Alive != v.alive && (!v.alive || v.request != nil) && !l.hasDeparted(m) {
			if v.alive {
				l.c.log.Info("a node is back", "member", m.ID)
			} else {
				// The silence may be the leader's own fault, and then the others' tasks must not move.
				if l.resignIfUnreachable() {
					return raftnode.ErrNotLeader
				}
				// From here on the node gets no lease, or it could keep its tasks after they have been given to others.
				if !l.pulses.condemn(m.ID) {
					continue
				}
			}

			leaving := view(l.c.m, func(s *state.State) departures { return departuresOfDead(s, m.ID) })
			err := l.propose(ctx, &raftv1.Command{Body: &raftv1.Command_MarkMember{MarkMember: &raftv1.MarkMember{
				Id:          m.ID,
				Incarnation: m.Incarnation,
				Alive:       v.alive,
			}}})
			if errors.Is(err, raftnode.ErrUnknown) {
				// The entry may still be committed, so this term grants the node no more leases. If it is not, the next
				// term judges again.
				return err
			}

			l.pulses.acquit(m.ID)
			if err != nil {
				return err
			}

			// Only now is it a fact. A leader that was frozen finds every node silent, and cannot commit that.
			if v.alive {
				l.absent[m.ID].reportReturn(ctx, m.ID)
				delete(l.absent, m.ID)
			} else {
				l.logDeath(m, v)
				leaving.report(ctx)
				l.absent[m.ID] = leaving
				l.pulses.noteLapse(m.ID, time.Now())
			}
		}
	}

	return nil
}

func (l *leadership) logDeath(m state.Member, v verdict) {
	if v.stuck {
		cause := cmp.Or(v.request.GetDiskProblem(), "it does not apply the Raft log")
		l.c.log.Warn("a node is stuck; reassigning its tasks", "member", m.ID, "cause", cause)
		return
	}
	l.c.log.Warn("a node is gone; reassigning its tasks", "member", m.ID, "silent", v.silent.Round(time.Millisecond))
}

func differs(m state.Member, r *peerv1.HeartbeatRequest) bool {
	return m.Incarnation != r.GetIncarnation() || m.PeerAddress != r.GetPeerAddress() || m.RESTAddress != r.GetRestAddress() ||
		m.Versions.GetCommand() != r.GetVersions().GetCommand() || m.Versions.GetBinary() != r.GetVersions().GetBinary()
}

// register adds a node, or its new process, to the replicated state. A node that Raft no longer has was removed,
// however recent its last heartbeat is.
func (l *leadership) register(ctx context.Context, r *peerv1.HeartbeatRequest) error {
	if !l.entering.TryLock() {
		return nil // the members are changing: the next round sees the result
	}
	defer l.entering.Unlock()

	if !slices.ContainsFunc(l.c.node.Servers(), func(s raftServer) bool { return s.ID == r.GetNodeId() }) {
		return nil
	}

	return l.propose(ctx, &raftv1.Command{Body: &raftv1.Command_RegisterMember{RegisterMember: &raftv1.RegisterMember{
		Id:          r.GetNodeId(),
		Incarnation: r.GetIncarnation(),
		PeerAddress: r.GetPeerAddress(),
		RestAddress: r.GetRestAddress(),
		Versions:    r.GetVersions(),
	}}})
}

// Members lists the nodes by id, without those that have left.
func (c *Coordinator) Members() []cluster.Member {
	voters := map[string]bool{}
	for _, s := range c.node.Servers() {
		voters[s.ID] = s.Voter
	}

	leader, _ := c.node.Leader()
	var out []cluster.Member
	for _, m := range view(c.m, (*state.State).Members) {
		if m.Left() && m.ID != c.opts.NodeID {
			continue
		}
		m.Voter, m.Leader = voters[m.ID], m.ID == leader
		m.Draining = m.Draining || m.Leaving
		out = append(out, m.Member)
	}

	return out
}
