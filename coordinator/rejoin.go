package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/ownership"
)

// rejoin looks for the cluster whenever this member has no leader, until ctx ends. Usually the leader finds it first, but not if the node
// was removed, or if addresses have changed.
func (c *Coordinator) rejoin(ctx context.Context) error {
	for {
		if !c.isReady() || !c.hasLeader() {
			if err := c.rejoinStep(ctx); err != nil {
				return err
			}
		}
		if !sleep(ctx, 5*c.timing.Heartbeat) {
			return nil
		}
	}
}

func (c *Coordinator) rejoinStep(ctx context.Context) error {
	var peers []seed
	for _, s := range c.askAround(ctx) {
		switch {
		case s.err != nil || s.status.GetNodeId() == c.opts.NodeID:
		case !c.isForeign(s.status.GetClusterId()):
			c.addresses.note(s.status.GetNodeId(), s.address)
			peers = append(peers, s)
		case !c.isReady() && slices.Contains(c.opts.Join, s.address):
			return ownership.Errorf(ownership.ErrConflict,
				"data.dir of this node belongs to cluster %s, but the seed %s belongs to cluster %s: correct cluster.join. If that cluster has "+
					"replaced this one, keep this data.dir, which may be the only copy: run `sluice cluster restore --from-lake` there, and "+
					"give this node a second directory as data.dir", c.ClusterID(), s.address, s.status.GetClusterId())
		}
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
	if !c.isReady() && !c.hasLeader() {
		c.waitFor(c.missingVotes(peers))
	}
	return nil
}

// askAround asks the seeds, the servers that this node knows, and those that they have found.
func (c *Coordinator) askAround(ctx context.Context) []seed {
	known := slices.Clone(c.opts.Join)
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

// missingVotes says what keeps the cluster from electing a leader, given the other nodes that answer.
func (c *Coordinator) missingVotes(peers []seed) string {
	var missing []string
	voters := 0
	for _, s := range c.node.Servers() {
		if !s.Voter {
			continue
		}
		voters++
		i := slices.IndexFunc(peers, func(p seed) bool { return p.status.GetNodeId() == s.ID })
		switch {
		case s.ID == c.opts.NodeID:
		case i < 0:
			missing = append(missing, s.ID+" does not answer")
		case !peers[i].status.GetFormed():
			missing = append(missing, s.ID+" has lost its data")
		}
	}
	if len(missing) == 0 || 2*len(missing) < voters {
		return "the cluster's leader"
	}
	return fmt.Sprintf("a majority of the voters to elect a leader: %s. Start them with their data. If that is lost for good, keep this "+
		"data.dir, stop the node with the newest data and run `sluice cluster recover` on it", strings.Join(missing, ", "))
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
