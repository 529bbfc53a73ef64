package coordinator

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
)

// addVitals gives a plan the zones and limits of its nodes, and keeps tasks away from nodes that reach less than another one does. It
// reports whether there is an outage that is, or may turn out to be, common to all nodes. Loads mean nothing during such an outage.
func (p *pulses) addVitals(in *placement.Input, now time.Time) (outage bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var offers []cluster.Reached
	for _, n := range in.Nodes {
		if b := p.byID[n.ID]; b != nil && b.request != nil && !n.Draining && !b.seesDifferentLake() {
			offers = append(offers, reachOf(b.request))
		}
	}

	for i := range in.Nodes {
		n := &in.Nodes[i]
		b := p.byID[n.ID]
		if b == nil || b.request == nil {
			continue
		}

		n.Zone = b.request.GetVitals().GetZone()
		n.CPU = b.usage.CPULimit
		n.Memory = b.usage.MemoryLimit
		n.Closed = slices.ContainsFunc(offers, reachOf(b.request).LessThan)
		if !n.Closed {
			b.outdone = time.Time{}
		} else if b.outdone.IsZero() {
			b.outdone = now
		}

		if p.evicted(b, now) {
			evict(in, n)
		}
		outage = outage || (!n.Draining && reachOf(b.request) != cluster.Reached{Kafka: true, Lake: true})
	}

	stuck := p.addBars(in, now)
	return outage || stuck
}

// evict makes a node of a plan give its tasks away.
func evict(in *placement.Input, n *placement.Node) {
	n.Draining = true
	report := in.Reports[n.ID]
	report.Hurries = true // its tables are not being updated, so waiting for a warm successor gains nothing
	in.Reports[n.ID] = report
}

func (b *pulse) seesDifferentLake() bool {
	return fitnessOf(b.request.GetVitals()).Lake == cluster.DifferentLake
}

// evicted reports whether a node must give its tasks away. The caller holds p.mu.
func (p *pulses) evicted(b *pulse, now time.Time) bool {
	return b.seesDifferentLake() || (!b.outdone.IsZero() && now.Sub(b.outdone) >= p.c.timing.Unfit)
}

// yieldIfUnfit hands leadership to a fit voter once this node has given its tasks away, since the leader needs Kafka and the lake to
// validate connectors and to find their topics. Writes wait during an attempt, so there is at most one in each balancing round.
func (l *leadership) yieldIfUnfit(ctx context.Context, in placement.Input, now time.Time) {
	self := l.c.opts.NodeID
	l.pulses.mu.Lock()
	own := l.pulses.byID[self]
	evicted := own != nil && (l.pulses.evicted(own, now) || l.pulses.verdict.Evicted[self])
	l.pulses.mu.Unlock()
	if !evicted || slices.ContainsFunc(in.Current, func(a cluster.Assignment) bool { return a.Node == self }) {
		return
	}

	l.yield(ctx, in, "reaches Kafka and the lake", func(string) bool { return true })
}

// yield hands leadership to the first suitable voter that takes tasks, and reports whether that has worked.
func (l *leadership) yield(ctx context.Context, in placement.Input, advantage string, suits func(node string) bool) bool {
	for _, s := range l.c.node.Servers() {
		takes := slices.ContainsFunc(in.Nodes, func(n placement.Node) bool { return n.ID == s.ID && !n.Draining && !n.Closed })
		if s.Voter && takes && suits(s.ID) {
			l.c.log.Warn("handing leadership to a node that "+advantage, "member", s.ID)
			err := l.c.node.Transfer(ctx, s.ID, s.Address)
			if err != nil {
				l.c.log.Warn("leadership was not handed over; trying again later", "member", s.ID, "error", err)
			}
			return err == nil
		}
	}

	return false
}
