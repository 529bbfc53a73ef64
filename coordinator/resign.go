package coordinator

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/sys/delay"
)

// resignAgainAfter is how long a node goes on leading if it was elected again after it had resigned, since no other node was (30 s).
func (t Timing) resignAgainAfter() time.Duration { return 30 * t.Lease }

// diskProblem returns what is wrong with this node's disk and how to fix it, or "".
func (c *Coordinator) diskProblem() string {
	err := c.node.DiskFault()
	if err == nil {
		return ""
	}
	return clip("cannot write to its disk, so free some space in data.dir or repair its volume: "+err.Error(), maxNoticeText)
}

// watchDisk logs the faults of this node's disk, and resigns if the node leads meanwhile. It runs beside the leader's loop, which may be
// waiting for that disk.
func (c *Coordinator) watchDisk(ctx context.Context) {
	faulty := false
	for delay.Sleep(ctx, c.timing.Heartbeat) {
		err := c.node.DiskFault()
		if err != nil && !faulty {
			c.log.Error("the disk of data.dir is full or does not work", "error", err)
		} else if err == nil && faulty {
			c.log.Info("the disk of data.dir works again")
		}

		faulty = err != nil
		if leader, _ := c.node.Leader(); leader != "" && leader != c.opts.NodeID {
			c.resigned.Store(nil)
		}
		if faulty && c.node.IsLeader() {
			c.resign("its disk does not work")
		}
	}
}

// resign gives up leadership if the other voters can elect a leader and work without this node. It reports whether it did.
func (c *Coordinator) resign(reason string) bool {
	if last := c.resigned.Load(); last != nil && time.Since(*last) < c.timing.resignAgainAfter() {
		return false
	}
	if !c.canDoWithout(c.opts.NodeID) {
		return false
	}

	c.log.Warn("this node resigns as the leader", "reason", reason)
	c.resigned.Store(new(time.Now()))
	c.node.Resign()
	return true
}

// canDoWithout reports whether a majority of the voters answers this leader, has working disks and stays, apart from one node.
func (c *Coordinator) canDoWithout(node string) bool {
	l := c.leading()
	return c.isMajority(func(id string) bool {
		m, _ := c.member(id)
		if id == node || m.Leaving {
			return false
		}
		if id == c.opts.NodeID {
			return c.node.DiskFault() == nil
		}
		return c.node.Answers(id) && (l == nil || !l.pulses.hasDiskProblem(id))
	})
}

func (c *Coordinator) isMajority(counts func(id string) bool) bool {
	voters := slices.DeleteFunc(c.node.Servers(), func(s raftServer) bool { return !s.Voter })
	count := 0
	for _, s := range voters {
		if counts(s.ID) {
			count++
		}
	}
	return count > len(voters)/2
}

// resignIfUnreachable resigns if most voters send no heartbeats although they answer Raft's requests. Then they are not dead, but cannot
// connect to this node. It is called when the first of them is overdue, so the others count as silent after half of that time.
func (l *leadership) resignIfUnreachable() bool {
	c := l.c
	if c.isMajority(func(id string) bool { return id == c.opts.NodeID || l.pulses.heardWithin(id, c.timing.Dead/2) }) {
		return false
	}
	return c.resign("the other nodes cannot connect to it at " + c.opts.PeerAdvertised)
}

func (p *pulses) heardWithin(id string, d time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.byID[id]
	return b != nil && time.Since(b.last) < d
}

func (p *pulses) hasDiskProblem(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.byID[id]
	return b != nil && b.request.GetDiskProblem() != ""
}

// closeFaultyDisks keeps new tasks away from nodes whose disks do not work, unless no other node could take them.
func (p *pulses) closeFaultyDisks(nodes []placement.Node) { closeUnlessLast(nodes, p.hasDiskProblem) }
