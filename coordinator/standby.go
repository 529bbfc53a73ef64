package coordinator

import (
	"slices"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// Standbys returns the tasks of other nodes whose tables this node shall follow. The channel of Owned is closed when they change.
func (c *Coordinator) Standbys() []cluster.Standby {
	c.mu.Lock()
	list := c.mu.standbys
	c.mu.Unlock()
	if len(list) == 0 {
		return nil
	}

	return view(c.m, func(s *state.State) (out []cluster.Standby) {
		for _, standby := range list {
			if a, ok := s.Assignment(standby.Task.ID); ok {
				out = append(out, cluster.Standby{Task: a.Task, Next: standby.Next})
			}
		}
		return out
	})
}

// setStandbys takes what the leader has answered to a heartbeat.
func (c *Coordinator) setStandbys(answer []*peerv1.Standby) {
	var list []cluster.Standby
	for _, s := range answer {
		list = append(list, cluster.Standby{Task: cluster.Task{ID: state.TaskIDFromProto(s.GetTask())}, Next: s.GetNext()})
	}

	c.mu.Lock()
	same := slices.EqualFunc(list, c.mu.standbys, func(a, b cluster.Standby) bool { return a.Task.ID == b.Task.ID && a.Next == b.Next })
	c.mu.standbys = list
	c.mu.Unlock()
	if !same {
		c.m.changed.broadcast()
	}
}

// hurry makes the tasks of this node move without waiting for their next owners.
func (c *Coordinator) hurry() {
	c.log.Warn("half of shutdown.timeout has passed, so tasks move now although their next owners have not finished loading the key " +
		"indexes; to wait for them, run sluice cluster drain before you stop a node")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.hurries = true
}

func (c *Coordinator) hurries() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.hurries
}

func (c *Coordinator) indexes() []cluster.KeyIndex {
	if c.opts.Indexes == nil {
		return nil
	}
	return c.opts.Indexes()
}

func indexesToProto(list []cluster.KeyIndex) (out []*peerv1.KeyIndex) {
	for _, x := range list {
		out = append(out, &peerv1.KeyIndex{
			Task:      state.TaskIDToProto(x.Task),
			Following: x.Following,
			Ready:     x.Ready,
			Percent:   uint32(x.Percent),
			Problem:   x.Problem,
		})
	}

	return out
}

func indexesFromProto(list []*peerv1.KeyIndex) (out []cluster.KeyIndex) {
	for _, x := range list {
		out = append(out, cluster.KeyIndex{
			Task:      state.TaskIDFromProto(x.GetTask()),
			Following: x.GetFollowing(),
			Ready:     x.GetReady(),
			Percent:   int(x.GetPercent()),
			Problem:   x.GetProblem(),
		})
	}

	return out
}

// reportOf returns what a heartbeat means for placement.
func reportOf(req *peerv1.HeartbeatRequest) placement.Report {
	r := placement.Report{Follows: req.GetFollows(), Hurries: req.GetHurries(), Indexes: map[cluster.TaskID]cluster.KeyIndex{}}
	for _, x := range indexesFromProto(req.GetIndexes()) {
		x.Percent = 0 // no reason to plan again
		r.Indexes[x.Task] = x
	}
	return r
}

// reports returns the last reports of nodes, and whether all of them have sent one in this term.
func (p *pulses) reports(nodes []placement.Node) (out map[string]placement.Report, complete bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	out = map[string]placement.Report{}
	for _, n := range nodes {
		if b := p.byID[n.ID]; b != nil && b.request != nil {
			out[n.ID] = b.report
		}
	}
	return out, len(out) == len(nodes) || len(nodes) == 1
}

// standbysOf returns the tasks that a node shall follow.
func (l *leadership) standbysOf(node string) (out []*peerv1.Standby) {
	if all := l.standbys.Load(); all != nil {
		for _, s := range (*all)[node] {
			out = append(out, &peerv1.Standby{Task: state.TaskIDToProto(s.Task.ID), Next: s.Next})
		}
	}
	return out
}

// connectorNeeds is the result of Options.Placement for a version of a connector.
type connectorNeeds struct {
	version    uint64
	unloadable bool // the leader could not load it, so the needs are only a guess
	cluster.Needs
}

// connectorNeeds returns the needs of all connectors.
func (l *leadership) connectorNeeds() map[string]cluster.Needs {
	if l.c.opts.Placement == nil {
		return nil
	}

	known, out := l.needs, map[string]cluster.Needs{}
	l.needs = map[string]connectorNeeds{}
	own := l.pulses.configs(l.c.opts.NodeID)
	for _, c := range l.c.Connectors() {
		n, ok := known[c.Name]
		if !ok || n.version != c.Version || n.unloadable != own.Fails(c.Name) {
			n = connectorNeeds{c.Version, own.Fails(c.Name), l.c.opts.Placement(c)}
		}
		l.needs[c.Name], out[c.Name] = n, n.Needs
	}

	return out
}
