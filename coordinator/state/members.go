package state

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// registerMember adds a node, or a new process of it. A restarted process does not continue the old one: its tasks get
// new epochs, and tasks that it was asked to release count as released.
func (a *applier) registerMember(r *raftv1.RegisterMember) Result {
	m, known := a.members[r.GetId()]
	if !known {
		m = &Member{ID: r.GetId()}
		a.members[m.ID] = m
	}

	newLife := known && m.Incarnation != r.GetIncarnation()
	m.PeerAddress, m.RESTAddress = r.GetPeerAddress(), r.GetRestAddress()
	m.Incarnation = r.GetIncarnation()
	m.Versions = proto.CloneOf(r.GetVersions())
	if m.Versions == nil {
		m.Versions = &raftv1.Versions{}
	}

	m.Version = m.Versions.GetBinary()
	m.Alive = true
	if newLife {
		a.countDeath(m)
		m.Leaving = false
		a.reincarnate(m.ID)
	}

	a.emit(Event{Kind: MemberChanged, Node: m.ID})
	return Result{}
}

func (a *applier) reincarnate(node string) {
	for _, held := range a.Owned(node) {
		as := a.assigned[held.Task.ID]
		t, ok := a.wanted(as.Task.ID)
		switch {
		case !ok || as.Revoked:
			a.handOn(as)
		default:
			a.renew(t, cluster.Unassigned)
		}
	}
}

func (a *applier) markMember(r *raftv1.MarkMember) Result {
	m, ok := a.members[r.GetId()]
	if !ok || m.Incarnation != r.GetIncarnation() || m.Alive == r.GetAlive() {
		return Result{}
	}
	m.Alive = r.GetAlive()

	if !m.Alive {
		a.countDeath(m)
		a.bereave(m.ID)
	}

	a.emit(Event{Kind: MemberChanged, Node: m.ID})
	return Result{}
}

// countDeath records the death of a node for each of its tasks, unless the node was being stopped.
func (a *applier) countDeath(m *Member) {
	if m.Leaving {
		return
	}
	for _, held := range a.Owned(m.ID) {
		if t, ok := a.wanted(held.Task.ID); ok {
			t.status.Deaths = t.status.Deaths.AfterDeath()
		}
	}
}

// bereave takes all tasks away from a node that is gone.
func (a *applier) bereave(node string) {
	for _, held := range a.Owned(node) {
		a.handOn(a.assigned[held.Task.ID])
	}

	for _, c := range sorted(a.connectors) {
		if c.node == node {
			c.node = ""
			if c.state == cluster.Running {
				c.state = cluster.Unassigned
			}
		}
	}
}

func (a *applier) drainMember(r *raftv1.DrainMember) Result {
	m, ok := a.members[r.GetId()]
	if !ok {
		return Result{Err: fmt.Errorf("member %s: %w", r.GetId(), cluster.ErrNotFound)}
	}

	if r.GetLeaving() {
		m.Leaving = r.GetDraining()
	} else {
		m.Draining = r.GetDraining()
		if !m.Draining {
			m.Leaving = false
		}
	}

	a.emit(Event{Kind: MemberChanged, Node: m.ID})
	return Result{}
}

func (a *applier) removeMember(r *raftv1.RemoveMember) Result {
	m, ok := a.members[r.GetId()]
	if !ok {
		return Result{Err: fmt.Errorf("member %s: %w", r.GetId(), cluster.ErrNotFound)}
	}
	m.Alive = false
	a.bereave(m.ID)
	delete(a.members, m.ID)
	a.emit(Event{Kind: MemberChanged, Node: m.ID})
	return Result{}
}
