package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// silentPeersWait is how long a node with the only vote waits for silent peers if the lake cannot say whether it is up to date (10 s).
func (t Timing) silentPeersWait() time.Duration { return 50 * t.Heartbeat }

// confirmSoleVote returns once a node that has started with the only vote may take part in elections. Its data.dir may have been restored
// from a backup, while the cluster has gone on. It would then elect itself beside the real leader, possibly in the same term.
//
// If the cluster has gone on, the node has forgotten votes and entries like one that has lost its data, and it joins in the same way.
func (c *Coordinator) confirmSoleVote(ctx context.Context) error {
	began := time.Now()
	outdated := false
	var record RecordedCluster
	for ctx.Err() == nil {
		if read, ok := c.ownRecord(ctx); ok { // A lake that has shown a higher term once must not be overruled by a failed read.
			record = read
		}
		answers := c.askAround(ctx, record.addresses()...)
		peers, err := c.peersAmong(answers)
		if err != nil {
			return err
		}

		if !outdated && (!c.node.IsSoleVoter() || slices.ContainsFunc(peers, func(s seed) bool { return c.isBehind(s.status) })) {
			outdated = true
			c.log.Warn("the cluster has gone on since the state in data.dir was written, so this node joins it again without a vote")
			if err := c.joining.begin(); err != nil {
				return err
			}
		}

		var wait string
		if outdated {
			joined, _, err := c.joinAny(ctx, append(peers, c.askSeed(ctx, c.opts.PeerAdvertised)))
			if joined || err != nil {
				return err
			}
			wait = "a leader, since other nodes have newer data than this data.dir. Start all nodes. If they find no leader, stop them and run " +
				"`sluice cluster recover` on the one with the newest data"
		} else {
			wait = c.doubtSoleVote(record, peers, answers, time.Since(began))
		}

		if wait == "" && ctx.Err() == nil {
			return c.node.SkipTo(record.Term)
		}
		c.awaited.Store(&wait)
		c.waitFor(wait)
		delay.Sleep(ctx, 5*c.timing.Heartbeat)
	}

	return nil
}

// ownRecord returns what the lake knows of this node's cluster. ok is false if it knows nothing or does not answer.
func (c *Coordinator) ownRecord(ctx context.Context) (record RecordedCluster, ok bool) {
	records, _ := c.recorded(ctx)
	for _, r := range records {
		if r.ID == c.ClusterID() {
			return r, true
		}
	}
	return RecordedCluster{}, false
}

// isBehind reports whether a peer has entries that cannot exist unless this node has given up the only vote, or has written them itself.
// A higher term alone proves nothing, since a candidate may have raised it in vain.
func (c *Coordinator) isBehind(peer *peerv1.StatusResponse) bool {
	index, _ := c.node.LastEntry()
	term := c.node.Term()
	return peer.GetLastEntryTerm() > term || (peer.GetTerm() >= term && peer.GetAppliedIndex() > index)
}

// doubtSoleVote returns what this node must wait for although none of the answers shows newer data, or "" if it may lead.
func (c *Coordinator) doubtSoleVote(record RecordedCluster, peers, answers []seed, waited time.Duration) string {
	if term := c.node.Term(); record.Term > term {
		var absent []string
		for id := range record.Nodes {
			if id != c.opts.NodeID && !slices.ContainsFunc(peers, func(s seed) bool { return s.status.GetNodeId() == id }) {
				absent = append(absent, id)
			}
		}

		if len(absent) == 0 {
			return ""
		}
		slices.Sort(absent)
		return fmt.Sprintf("%s, since the lake shows that the cluster has reached term %d, and this data.dir ends in term %d. Start them, or "+
			"fix the connection. Only if their data is lost for good, stop this node and run `sluice cluster recover` on it",
			strings.Join(absent, ", "), record.Term, term)
	}

	var silent []string
	for _, s := range answers {
		if s.err != nil && !c.wasOwnAddress(s.address) {
			silent = append(silent, s.address)
		}
	}

	if record.Term != 0 || len(silent) == 0 || waited >= c.timing.silentPeersWait() {
		return ""
	}
	return fmt.Sprintf("up to %s for %s, in case the cluster has gone on without this node", c.timing.silentPeersWait(),
		strings.Join(silent, ", "))
}

// wasOwnAddress reports whether Raft's configuration has this node at an address. It may have moved since.
func (c *Coordinator) wasOwnAddress(address string) bool {
	s, _ := c.server(c.opts.NodeID)
	return s.Address == address
}
