package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// Codes of answers that only nodes see. Names are never changed.
const (
	codeNotLeader    = "not_leader"
	codeStarting     = "starting"
	codeNoLeader     = "no_leader"
	codeUnknown      = "unknown_outcome"
	codeRemoved      = "removed"
	codeDuplicate    = "duplicate_node"
	codeWrongCluster = "wrong_cluster"
	codeClock        = "clock"
	codeBusy         = "busy"
)

func refuse(code string, err error) *peerv1.Response {
	return &peerv1.Response{Code: code, Message: err.Error()}
}

func (c *Coordinator) notLeader() *peerv1.Response {
	_, addr := c.node.Leader()
	r := refuse(codeNotLeader, fmt.Errorf("node %s is not the leader", c.opts.NodeID))
	if addr != c.opts.PeerAdvertised {
		r.LeaderAddress = addr
	}
	return r
}

// serve answers requests of peers.
func (c *Coordinator) serve(ctx context.Context, req *peerv1.Request) *peerv1.Response {
	if st := req.GetStatus(); st != nil {
		return c.serveStatus()
	}
	mine := c.ClusterID()
	if theirs := req.GetClusterId(); mine != "" && theirs != "" && mine != theirs {
		return refuse(codeWrongCluster, fmt.Errorf("node %s belongs to cluster %s, but the calling node belongs to cluster %s; check "+
			"cluster.join and data.dir on both nodes",
			c.opts.NodeID, mine, theirs))
	}

	switch b := req.GetBody().(type) {
	case *peerv1.Request_Join:
		return c.serveJoin(ctx, b.Join)
	case *peerv1.Request_Heartbeat:
		return c.serveHeartbeat(b.Heartbeat)
	case *peerv1.Request_Forward:
		return c.serveForward(ctx, b.Forward)
	case *peerv1.Request_Vote:
		return c.serveVote(b.Vote)
	case *peerv1.Request_Admin:
		return c.serveAdmin(ctx, b.Admin)
	case *peerv1.Request_Level:
		if c.opts.SetLevel != nil {
			c.opts.SetLevel(b.Level.GetLogger(), slog.Level(b.Level.GetLevel()))
		}
		return &peerv1.Response{Body: &peerv1.Response_Level{Level: &peerv1.LevelResponse{}}}
	case *peerv1.Request_Figures:
		return c.serveMetrics(b.Figures)
	case *peerv1.Request_Work:
		return c.serveWork(ctx, b.Work)
	default:
		return refuse("unimplemented", fmt.Errorf("node %s does not support this request; it is older than the caller", c.opts.NodeID))
	}
}

func (c *Coordinator) serveStatus() *peerv1.Response {
	formed, err := c.node.Formed()
	if err != nil {
		return refuse("internal", err)
	}

	id, addr := c.node.Leader()
	own := c.Condition()
	_, lastEntryTerm := c.node.LastEntry()
	return &peerv1.Response{Body: &peerv1.Response_Status{Status: &peerv1.StatusResponse{
		HoldsLease:      own.HoldsLease,
		LeasesLost:      own.LeasesLost,
		LeaseLostUnixMs: own.LeaseLostMs,
		RefusedCommits:  own.RefusedCommits,
		NodeId:          c.opts.NodeID,
		Incarnation:     c.incarnation,
		ClusterId:       c.ClusterID(),
		Formed:          formed,
		LeaderId:        id,
		LeaderAddress:   addr,
		UnixMs:          c.opts.Now().UnixMilli(),
		Versions:        c.versions(),
		AppliedIndex:    c.node.AppliedIndex(),
		RestAddress:     c.opts.RESTAdvertised,
		Term:            c.node.Term(),
		State:           c.Stage(),
		Indexes:         indexesToProto(own.Indexes),
		Vitals:          c.vitals(),
		Usage:           c.usage(),
		Addresses:       state.ConfigToProto(c.addresses.all()),
		DiskProblem:     own.DiskProblem,
		LastEntryTerm:   lastEntryTerm,
	}}}
}

// serveJoin enters a node in Raft's configuration, without a vote at first: votes are given once it has proved itself.
func (c *Coordinator) serveJoin(ctx context.Context, req *peerv1.JoinRequest) *peerv1.Response {
	l := c.leading()
	if l == nil {
		if !req.GetEmpty() && !c.hasLeader() {
			c.addresses.note(req.GetNodeId(), req.GetPeerAddress())
		}
		return c.notLeader()
	}

	if req.GetClusterId() != "" && req.GetClusterId() != c.ClusterID() {
		return refuse(codeWrongCluster, fmt.Errorf("this is cluster %s, and the data.dir of node %s belongs to cluster %s: "+
			"start it with another data.dir, or with the seeds of its own cluster", c.ClusterID(), req.GetNodeId(), req.GetClusterId()))
	}
	if skew := c.skew(req.GetUnixMs()); skew > c.timing.ClockSkew && !c.mostMembersAgree(ctx, req) {
		return refuse(codeClock, fmt.Errorf(
			"the clock of node %s differs by %s from that of node %s (at most %s is allowed): synchronize it, with NTP if possible",
			req.GetNodeId(), skew.Round(time.Second), c.opts.NodeID, c.timing.ClockSkew))
	}

	if feature := view(c.m, (*state.State).FeatureVersion); req.GetVersions().GetCommand() < feature {
		return refuse("too_new", fmt.Errorf("the cluster uses command version %d and node %s (%s) supports up to %d: start it with a newer "+
			"binary: %w",
			feature, req.GetNodeId(), req.GetVersions().GetBinary(), req.GetVersions().GetCommand(), cluster.ErrTooNew))
	}
	if err := l.pulses.collides(ctx, req); err != nil {
		return refuse(codeDuplicate, err)
	}
	if err := l.enter(ctx, req); err != nil {
		return c.failure(err)
	}
	return &peerv1.Response{Body: &peerv1.Response_Join{Join: &peerv1.JoinResponse{ClusterId: c.ClusterID(), Index: c.node.CommitIndex()}}}
}

func removedError(id string) error {
	return cluster.Errorf(cluster.ErrConflict, "node %s was removed from its cluster; it joins again if you start it again", id)
}

func (l *leadership) enter(ctx context.Context, req *peerv1.JoinRequest) error {
	c := l.c
	id := req.GetNodeId()
	if id == c.opts.NodeID {
		return errors.New("a node cannot join itself")
	}
	l.entering.Lock()
	defer l.entering.Unlock()

	c.addresses.note(id, req.GetPeerAddress())
	l.pulses.supersede(req)
	if s, _ := c.server(id); s.Voter && req.GetEmpty() {
		// It has lost its votes and its log, so it must not vote before it has the log again.
		if err := c.node.Demote(ctx, id); err != nil {
			return err
		}
	}

	if err := c.setAddress(ctx, id, req.GetPeerAddress()); err != nil {
		return err
	}
	return c.node.Barrier(ctx) // a leader that has been replaced admits nobody
}

// supersede drops the last heartbeat of a node's former process, which says nothing about the log and the address of the one that joins.
func (p *pulses) supersede(req *peerv1.JoinRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.byID[req.GetNodeId()]; b != nil && b.life != req.GetIncarnation() {
		b.request = nil
	}
}

// collides returns an error if another live process has the name of a node that wants to join.
func (p *pulses) collides(ctx context.Context, req *peerv1.JoinRequest) error {
	m, ok := view2(p.c.m, func(s *state.State) (state.Member, bool) { return s.Member(req.GetNodeId()) })
	if !ok || m.Incarnation == req.GetIncarnation() || m.PeerAddress == req.GetPeerAddress() {
		return nil
	}

	if v := p.judge(ctx, m); v.alive || v.stuck {
		pctx, cancel := context.WithTimeout(ctx, 2*p.c.timing.Heartbeat)
		defer cancel()
		resp, err := p.c.call(pctx, m.PeerAddress, &peerv1.Request{Body: &peerv1.Request_Status{Status: &peerv1.StatusRequest{}}})
		if err == nil && resp.GetStatus().GetNodeId() == m.ID && resp.GetStatus().GetIncarnation() == m.Incarnation {
			return fmt.Errorf("node.id %s is in use by the node at %s; give the one at %s another node.id", m.ID, m.PeerAddress,
				req.GetPeerAddress())
		}
	}

	return nil
}
