package coordinator

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// beat sends heartbeats to the leader and renews the lease with the answers.
func (c *Coordinator) beat(ctx context.Context) {
	var usage usageSent
	for {
		began := time.Now()
		refused := c.beatOnce(ctx, &usage)
		pause := c.timing.Heartbeat
		if refused {
			pause /= 4
		}
		if !c.isReady() || !c.HoldsLease() {
			pause = min(pause, 20*time.Millisecond)
		}

		// The pause includes the attempt, so that one slow heartbeat leaves the next enough of the lease.
		timer := time.NewTimer(pause - time.Since(began))
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

func (c *Coordinator) isReady() bool {
	select {
	case <-c.ready:
		return true
	default:
		return false
	}
}

// beatOnce sends a heartbeat and reports whether the leader's port refused it.
func (c *Coordinator) beatOnce(ctx context.Context, usage *usageSent) (refused bool) {
	c.mu.Lock()
	leaving := c.mu.leaving
	c.mu.Unlock()
	if leaving || c.node.Abstains() { // a node that abstains must not be given a vote
		return false
	}

	sent := time.Now()
	req := c.heartbeat()
	if measured := c.measured.Load(); usage.term != c.node.Term() || usage.measured != measured {
		req.Usage = measured
		req.Writes = c.writes()
	}
	var resp *peerv1.Response

	if c.node.IsLeader() {
		resp = c.serveHeartbeat(req)
	} else {
		_, addr := c.node.Leader()
		if addr == "" {
			return false
		}
		callCtx, cancel := context.WithTimeout(ctx, c.timing.Lease/2)
		defer cancel()

		var err error
		resp, err = c.call(callCtx, addr, &peerv1.Request{Body: &peerv1.Request_Heartbeat{Heartbeat: req}})
		if err != nil {
			return c.leaderSilent(addr, err) // the lease limits how long this may last
		}
	}

	c.refusals = 0
	switch resp.GetCode() {
	case "":
		if req.GetUsage() != nil {
			*usage = usageSent{term: resp.GetHeartbeat().GetTerm(), measured: req.GetUsage()}
		}
		alone := false
		if c.node.IsLeader() {
			alone = len(c.node.Servers()) == 1
		}
		lease := time.Duration(resp.GetHeartbeat().GetLeaseMs()) * time.Millisecond

		// The leader may have given this node's tasks away while it did not hear from it. To avoid a lease on tasks
		// that already run elsewhere, the node first applies what the leader had applied.
		wctx, cancel := context.WithTimeout(ctx, c.timing.Lease/2)
		defer cancel()

		if c.m.waitIndex(wctx, resp.GetHeartbeat().GetIndex()) != nil {
			return false
		}

		c.renewLease(sent, lease, alone)
		c.setStandbys(resp.GetHeartbeat().GetStandbys())
		c.setFaults(resp.GetHeartbeat().GetFaults())
		if c.opts.OthersReach != nil {
			answer := resp.GetHeartbeat()
			c.opts.OthersReach(cluster.Reached{Kafka: !answer.GetOthersLackKafka(), Lake: !answer.GetOthersLackLake()})
		}
		c.checkReady()
	case codeRemoved:
		// A node that is still starting was removed while it was away, and has heard from the leader before it could join again.
		if c.isReady() {
			c.stop(removedError(c.opts.NodeID))
		}
	case codeDuplicate, codeWrongCluster:
		c.stop(state.FromCode("conflict", resp.GetMessage()))
	}

	return false
}

// leaderSilent finds out why a heartbeat was not answered. If the leader's port refuses connections, its process is
// gone. Then the first of the other voters stands for election without waiting for the time-out; the others follow in
// turn, in case that one is gone as well.
func (c *Coordinator) leaderSilent(addr string, err error) (refused bool) {
	if !errors.Is(err, syscall.ECONNREFUSED) {
		c.refusals = 0
		return false
	}
	if addr != c.refusedBy {
		c.refusedBy, c.refusals = addr, 0
	}

	c.refusals++
	turn := 2
	for _, s := range c.node.Servers() {
		if !s.Voter || s.Address == addr {
			continue
		}

		if s.ID == c.opts.NodeID {
			if c.refusals == turn {
				c.log.Debug("the leader's process has disappeared: starting an election", "leader", addr)
				c.node.Elect()
			}
			break
		}

		turn += 4
	}

	return true
}

func (c *Coordinator) heartbeat() *peerv1.HeartbeatRequest {
	return &peerv1.HeartbeatRequest{
		NodeId:       c.opts.NodeID,
		Incarnation:  c.incarnation,
		AppliedIndex: c.node.AppliedIndex(),
		UnixMs:       c.opts.Now().UnixMilli(),
		PeerAddress:  c.opts.PeerAdvertised,
		RestAddress:  c.opts.RESTAdvertised,
		Versions:     c.versions(),
		Follows:      c.opts.Indexes != nil,
		Indexes:      indexesToProto(c.indexes()),
		Hurries:      c.hurries(),
		Vitals:       c.vitals(),
		DiskProblem:  c.diskProblem(),
	}
}

// checkReady closes Ready once the replicated state has this node's current process. A node that abstains is not ready,
// since the cluster may count on its vote.
func (c *Coordinator) checkReady() {
	if c.isReady() || c.node.Abstains() {
		return
	}

	m, ok := view2(c.m, func(s *state.State) (state.Member, bool) { return s.Member(c.opts.NodeID) })
	if ok && m.Incarnation == c.incarnation && m.Alive && c.ClusterID() != "" {
		if err := c.cluster.set(c.ClusterID()); err != nil {
			c.stop(err)
			return
		}

		c.readyOnce.Do(func() {
			c.setStage("ready")
			c.log.Info("member of the cluster", "cluster", c.ClusterID(), "peer", c.opts.PeerAdvertised)
			close(c.ready)
			c.m.changed.broadcast()
		})
	}
}

func view2[A, B any](m *machine, f func(*state.State) (A, B)) (A, B) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return f(m.st)
}

// serveHeartbeat is the leader's side.
func (c *Coordinator) serveHeartbeat(req *peerv1.HeartbeatRequest) *peerv1.Response {
	l := c.leading()
	if l == nil || !c.node.IsLeader() {
		return c.notLeader()
	}

	known := false
	for _, s := range c.node.Servers() {
		known = known || s.ID == req.GetNodeId()
	}
	if !known {
		return refuse(codeRemoved, fmt.Errorf("node %s is not a member of this cluster", req.GetNodeId()))
	}

	ok, err := l.pulses.heard(req)
	if err != nil {
		return refuse(codeDuplicate, err)
	}
	if !ok {
		return refuse(codeBusy, fmt.Errorf("node %s is being declared dead; it must try again", req.GetNodeId()))
	}

	others := l.pulses.othersReach(req.GetNodeId())
	return &peerv1.Response{Body: &peerv1.Response_Heartbeat{Heartbeat: &peerv1.HeartbeatResponse{
		Term:            l.term,
		LeaseMs:         uint32(c.timing.Lease.Milliseconds()),
		Index:           c.StateIndex(),
		Standbys:        l.standbysOf(req.GetNodeId()),
		OthersLackKafka: !others.Kafka,
		OthersLackLake:  !others.Lake,
		Faults:          l.pulses.faults(),
	}}}
}
