package coordinator

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// rejoin looks for the cluster whenever this member has no leader, until ctx ends. Usually the leader finds it first, but not if the node
// was removed, or if addresses have changed.
func (c *Coordinator) rejoin(ctx context.Context) error {
	for {
		if !c.isReady() || !c.hasLeader() {
			if err := c.rejoinStep(ctx); err != nil {
				return err
			}
		} else {
			c.awaited.Store(nil)
		}

		if !delay.Sleep(ctx, 5*c.timing.Heartbeat) {
			return nil
		}
	}
}

func (c *Coordinator) rejoinStep(ctx context.Context) error {
	answers := c.askAround(ctx)
	peers, err := c.peersAmong(answers)
	if err != nil {
		return err
	}

	for _, s := range peers {
		if c.skewed(s.status.GetUnixMs()) {
			c.log.Warn("the clocks of two nodes differ", "peer", s.address, "by", c.skew(s.status.GetUnixMs()).Round(time.Second))
		}
		if c.hasLeader() {
			return nil
		}
		if _, member := c.server(c.opts.NodeID); !member && c.isReady() {
			return removedError(c.opts.NodeID)
		}

		// Even a node without a leader learns from the request where this one is.
		if joined, _, err := c.join(ctx, s.address, false); joined || err != nil {
			return err
		}
	}

	if !c.hasLeader() {
		missing := c.missingVotes(peers, answers)
		c.awaited.Store(&missing)
		c.waitFor(missing)
	}
	return nil
}

// peersAmong returns the other nodes of this cluster that have answered, and notes their addresses. It is an error if a node that is
// starting has a seed in another cluster, or finds another process with its own identity.
func (c *Coordinator) peersAmong(answers []seed) (peers []seed, err error) {
	for _, s := range answers {
		switch {
		case s.err != nil:
		case s.status.GetNodeId() == c.opts.NodeID:
			if !s.self && !c.isReady() && s.status.GetClusterId() == c.ClusterID() {
				return nil, cluster.Errorf(cluster.ErrConflict, "node.id %s is in use by the node at %s, so this data.dir is probably a copy "+
					"of that node's: stop that node first, or delete only the directory %s and give this node another node.id", c.opts.NodeID,
					s.address, filepath.Join(c.opts.DataDir, "raft"))
			}
		case !c.isForeign(s.status.GetClusterId()):
			c.addresses.note(s.status.GetNodeId(), s.address)
			peers = append(peers, s)
		case !c.isReady() && slices.Contains(c.opts.Join, s.address):
			return nil, cluster.Errorf(cluster.ErrConflict,
				"data.dir of this node belongs to cluster %s, but the seed %s belongs to cluster %s: correct cluster.join. If that cluster has "+
					"replaced this one, keep this data.dir, which may be the only copy: run `sluice cluster restore --from-lake` there, and "+
					"give this node a second directory as data.dir", c.ClusterID(), s.address, s.status.GetClusterId())
		}
	}

	return peers, nil
}

// askAround asks the seeds, the servers that this node knows, any further addresses, and the nodes that all these have found.
func (c *Coordinator) askAround(ctx context.Context, further ...string) []seed {
	known := slices.Concat(c.opts.Join, further)
	for _, s := range c.node.Servers() {
		known = append(known, s.Address)
	}

	answers := c.askSeeds(ctx, known)
	var more []string
	for _, s := range answers {
		for _, found := range s.status.GetAddresses() {
			if !c.isForeign(s.status.GetClusterId()) && !slices.Contains(known, found.GetValue()) {
				more = append(more, found.GetValue())
			}
		}
	}

	return append(answers, c.askSeeds(ctx, more)...)
}

// Awaited says what this node is waiting for if it has searched for a leader in vain. Otherwise it returns "".
func (c *Coordinator) Awaited() string {
	if awaited := c.awaited.Load(); awaited != nil && !c.hasLeader() {
		return *awaited
	}
	return ""
}

// missingVotes says what keeps the cluster from electing a leader. peers are the nodes of this cluster among the answers.
func (c *Coordinator) missingVotes(peers, answers []seed) string {
	var absent, absentVoters []string
	voters := 0
	for _, s := range c.node.Servers() {
		if s.Voter {
			voters++
		}
		why := absence(s, peers, answers)
		if s.ID == c.opts.NodeID || why == "" {
			continue
		}

		absent = append(absent, why)
		if s.Voter {
			absentVoters = append(absentVoters, why)
		}
	}

	switch {
	case len(absent) == 0:
		return "the cluster's leader"
	case 2*len(absentVoters) < voters: // Votes may have moved since this node stopped.
		return "the cluster's leader, which may need the node that stopped last: " + strings.Join(absent, ", ")
	}
	return fmt.Sprintf("a majority of the voters to elect a leader: %s. If they are running, fix the connection. Otherwise start them with "+
		"their data. Only if that is lost for good, keep this data.dir, stop the node with the newest data and run `sluice cluster recover` "+
		"on it", strings.Join(absentVoters, ", "))
}

// absence returns why a server cannot take part in an election, or "".
func absence(s raftServer, peers, answers []seed) string {
	if i := slices.IndexFunc(peers, func(p seed) bool { return p.status.GetNodeId() == s.ID }); i >= 0 {
		if peers[i].status.GetFormed() {
			return ""
		}
		return s.ID + " has lost its data"
	}

	if i := slices.IndexFunc(answers, func(a seed) bool { return a.address == s.Address && a.err != nil }); i >= 0 {
		return fmt.Sprintf("%s does not answer (%v)", s.ID, rootCause(answers[i].err))
	}
	return s.ID + " does not answer"
}

// waitFor shows and logs what a node that is not ready waits for.
func (c *Coordinator) waitFor(what string) {
	stage := "waiting for " + what
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.stage != stage && !c.isReady() {
		c.mu.stage = stage
		c.log.Info("waiting to join a cluster", "for", what)
	}
}
