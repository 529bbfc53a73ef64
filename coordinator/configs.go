package coordinator

import (
	"context"
	"slices"

	"sluice.io/sluice/coordinator/internal/trials"
	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
)

// This file has the leader's rules for nodes that cannot load a connector's configuration, beyond the bars that addBars gives them.

// configs returns what a node has last reported, or nil.
func (p *pulses) configs(node string) *cluster.Configs {
	p.mu.Lock()
	defer p.mu.Unlock()

	if b := p.byID[node]; b != nil {
		return configsOf(b.request.GetVitals())
	}
	return nil
}

// evictUnloaded moves the tasks at once that have failed on a node that cannot load them. Those that still run wait like any blocked task,
// since the other nodes may be about to lose the same file.
func (p *pulses) evictUnloaded(in *placement.Input, tasks []trials.Task) {
	for _, t := range tasks {
		seat := placement.Seat{Task: t.Task.ID, Node: t.Node}
		if t.Status.State == cluster.Failed && in.Bars[seat] >= placement.Blocked && p.configs(t.Node).Fails(t.Task.ID.Connector) {
			in.Bars[seat] = placement.Failing
		}
	}
}

// onlyOthersMayLoad reports whether the leader cannot load a connector, while some live node is not known to share that problem.
func (l *leadership) onlyOthersMayLoad(connector string) bool {
	mayLoad := func(m cluster.Member) bool {
		return m.Alive && m.ID != l.c.opts.NodeID && !l.pulses.configs(m.ID).Fails(connector)
	}
	return configsOf(l.c.vitals()).Fails(connector) && slices.ContainsFunc(l.c.Members(), mayLoad)
}

// yieldIfOthersLoadMore hands leadership to a voter that fails to load fewer running connectors, since the leader must load a connector to
// find its topics. It reports whether it has.
func (l *leadership) yieldIfOthersLoadMore(ctx context.Context, in placement.Input) bool {
	running := cluster.RunningOf(l.c.Connectors())
	own := l.pulses.configs(l.c.opts.NodeID).CountFailures(running)

	return own > 0 && l.yield(ctx, in, "can load more of the connectors", func(node string) bool {
		_, hasReported := in.Reports[node]
		configs := l.pulses.configs(node)
		return hasReported && !configs.IsBehind(running) && configs.CountFailures(running) < own
	})
}
