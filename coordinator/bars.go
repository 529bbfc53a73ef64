package coordinator

import (
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
)

// barLingers is how long a task stays away from a node that has recovered, as a multiple of Timing.Unfit. A route that comes and goes
// must not send the task back and forth.
const barLingers = 4

// blockage is what the leader remembers of a task that one node cannot run, while another can.
type blockage struct {
	since     time.Time // zero once it has ended
	evictedAt time.Time // when it was last seen to have lasted for Timing.Unfit; zero if it never has
}

// addBars keeps each task away from the nodes that cannot reach a broker that it needs or cannot load its connector, provided that another
// node can. It reports whether an owner has listed one of its own tasks as blocked. The caller holds p.mu, and has marked the nodes that
// are closed or draining.
func (p *pulses) addBars(in *placement.Input, now time.Time) (stuck bool) {
	blocked := map[string]map[cluster.TaskID]bool{}
	var takers []string
	for _, n := range in.Nodes {
		b := p.byID[n.ID]
		if b == nil || b.request == nil {
			continue
		}
		blocked[n.ID] = map[cluster.TaskID]bool{}

		for _, id := range b.request.GetVitals().GetBlocked() {
			blocked[n.ID][state.TaskIDFromProto(id)] = true
		}
		if !n.Draining && !n.Closed && reachOf(b.request).Kafka {
			takers = append(takers, n.ID)
		}
	}

	// This comes first, since a connector that no node can load must not keep the others from being balanced.
	stuck = slices.ContainsFunc(in.Current, func(a cluster.Assignment) bool { return blocked[a.Node][a.Task.ID] })
	for node, tasks := range blocked {
		configs := configsOf(p.byID[node].request.GetVitals())
		for _, t := range in.Tasks {
			if configs.Fails(t.ID.Connector) {
				tasks[t.ID] = true
			}
		}
	}

	for node, tasks := range blocked {
		outdone := maps.Clone(tasks)
		maps.DeleteFunc(outdone, func(id cluster.TaskID, _ bool) bool {
			return !slices.ContainsFunc(takers, func(other string) bool { return !blocked[other][id] })
		})
		p.byID[node].noteBlocked(outdone, now, p.c.timing.Unfit)
	}

	in.Bars = map[placement.Seat]placement.Bar{}
	for node := range blocked {
		for id, b := range p.byID[node].blockages {
			bar := placement.Recovering
			if !b.since.IsZero() {
				bar = placement.Blocked
			}
			if bar == placement.Blocked && now.Sub(b.since) >= p.c.timing.Unfit {
				bar = placement.Evicted
			}
			in.Bars[placement.Seat{Task: id, Node: node}] = bar
		}
	}

	return stuck
}

// noteBlocked records the tasks that the node cannot run now, while another node can.
func (b *pulse) noteBlocked(tasks map[cluster.TaskID]bool, now time.Time, evictAfter time.Duration) {
	before := b.blockages
	b.blockages = map[cluster.TaskID]blockage{}
	for id, was := range before {
		if !was.evictedAt.IsZero() && now.Sub(was.evictedAt) < barLingers*evictAfter {
			b.blockages[id] = blockage{evictedAt: was.evictedAt}
		}
	}

	for id := range tasks {
		current := before[id]
		if current.since.IsZero() {
			current.since = now
		}
		if now.Sub(current.since) >= evictAfter {
			current.evictedAt = now
		}
		b.blockages[id] = current
	}
}
