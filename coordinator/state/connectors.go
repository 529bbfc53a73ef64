package state

import (
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// GenerationVersion is the version of commands from which the tables of a stopped connector may be moved on to recreated topics.
const GenerationVersion = cluster.VersionGenerations

// OriginVersion is the version of commands from which a connector can be marked as coming from a file.
const OriginVersion = cluster.VersionAppends

// forgetTopicIDs leaves it to the tasks to find out whether their topics are those of their tables, as for a new connector.
func (c *connector) forgetTopicIDs() {
	for name, t := range c.topics { // the order does not matter, since the entries are independent
		t.ID = ""
		c.topics[name] = t
	}
	clear(c.gone)
}

func notFound(name string) error {
	return fmt.Errorf("connector %s: %w", name, cluster.ErrNotFound)
}

func (a *applier) putConnector(p *raftv1.PutConnector) Result {
	name := p.GetName()
	old, exists := a.connectors[name]
	switch p.GetMode() {
	case raftv1.PutConnector_MODE_CREATE:
		if exists {
			return Result{Err: fmt.Errorf("connector %s: %w", name, cluster.ErrExists)}
		}
	case raftv1.PutConnector_MODE_REPLACE:
		if !exists {
			return Result{Err: notFound(name)}
		}
		if old.Version != p.GetIfVersion() {
			return Result{Err: fmt.Errorf("connector %s was changed concurrently: %w", name, cluster.ErrConflict)}
		}
	}

	config := ConfigFromProto(p.GetConfig())
	if !exists {
		c := &connector{
			Name:       name,
			Config:     config,
			Target:     TargetFromProto(p.GetInitial()),
			Version:    a.index,
			Generation: a.index,
			Origin:     originFromProto(p.GetOrigin()),
			run:        a.index,
			topics:     map[string]cluster.Topic{},
			gone:       map[string]string{},
			tasks:      map[cluster.TaskID]*task{},
			active:     map[string]struct{}{},
		}

		c.state = idle(c.Target)
		a.connectors[name] = c
		a.forgetDeleted(name)
		a.emit(Event{Kind: ConnectorChanged})
		out := c.Connector
		return Result{Created: true, Connector: &out}
	}

	changed := !maps.Equal(old.Config, config)
	if changed {
		old.addRemoval(p.GetRemovedTopics())
		a.configure(old, config, p.GetKeep())
	}
	if changed || p.GetOrigin() != nil {
		old.Origin = originFromProto(p.GetOrigin())
	}
	if p.GetOrigin() != nil && p.GetInitial() != raftv1.TargetState_TARGET_STATE_UNSPECIFIED {
		a.setTarget(&raftv1.SetTarget{Name: name, Target: p.GetInitial()})
	}

	out := old.Connector
	return Result{Connector: &out}
}

// configure replaces a connector's configuration, and restarts its tasks except for the unaffected ones.
func (a *applier) configure(old *connector, config map[string]string, unaffected []*raftv1.Task) {
	old.Config = config
	old.Version = a.index
	old.endNoticesOfConfig()
	old.start(a.index)
	keep := map[cluster.TaskID][]string{}
	for _, k := range unaffected {
		t := TaskFromProto(k)
		keep[t.ID] = t.Topics
	}

	for _, t := range old.sortedTasks() {
		if topics, kept := keep[t.ID]; !kept || !slices.Equal(topics, t.Topics) || t.status.State == cluster.Failed {
			a.renew(t, cluster.Unassigned)
		}
	}

	a.emit(Event{Kind: ConnectorChanged})
}

// splitTopic acts like a new configuration, since the connector's properties now mean other tables.
func (a *applier) splitTopic(r *raftv1.SplitTopic) Result {
	c, ok := a.connectors[r.GetConnector()]
	if !ok {
		return Result{Err: notFound(r.GetConnector())}
	}
	if slices.Contains(c.SplitTopics, r.GetTopic()) {
		return Result{}
	}

	var unaffected []*raftv1.Task
	for _, t := range c.sortedTasks() {
		if t.ID.Topic != r.GetTopic() && !slices.Contains(t.Topics, r.GetTopic()) {
			unaffected = append(unaffected, TaskToProto(t.Task))
		}
	}

	c.SplitTopics = append(slices.Clip(c.SplitTopics), r.GetTopic())
	a.configure(c, c.Config, unaffected)
	return Result{}
}

// FailedTasks returns how many tasks of the connector have failed.
func (s *State) FailedTasks(name string) int {
	n := 0
	if c := s.connectors[name]; c != nil {
		for _, t := range c.tasks {
			if t.status.State == cluster.Failed {
				n++
			}
		}
	}
	return n
}

// idle returns the initial state of a connector.
func idle(t cluster.TargetState) cluster.State {
	switch t {
	case cluster.TargetPaused:
		return cluster.Paused
	case cluster.TargetStopped:
		return cluster.Stopped
	default:
		return cluster.Unassigned
	}
}

// start begins a new run of the connector, which the leader then examines again.
func (c *connector) start(index uint64) {
	c.run = index
	c.state, c.trace = idle(c.Target), ""
}

func (a *applier) deleteConnector(d *raftv1.DeleteConnector) Result {
	c, ok := a.connectors[d.GetName()]
	if !ok {
		return Result{Err: notFound(d.GetName())}
	}
	for _, t := range c.sortedTasks() {
		a.revoke(t.ID, "")
	}

	delete(a.connectors, c.Name)
	if len(d.GetRemember()) > 0 {
		a.rememberDeleted(c.Name, ConfigFromProto(d.GetRemember()))
	}
	a.emit(Event{Kind: ConnectorChanged})
	return Result{}
}

func (a *applier) setTarget(st *raftv1.SetTarget) Result {
	c, ok := a.connectors[st.GetName()]
	if !ok {
		return Result{Err: notFound(st.GetName())}
	}
	target := TargetFromProto(st.GetTarget())
	if c.Target == target {
		return Result{}
	}

	was := c.Target
	c.Target = target
	if was == cluster.TargetStopped && a.feature >= GenerationVersion {
		c.forgetTopicIDs()
	}

	switch {
	case target == cluster.TargetStopped:
		for _, t := range c.sortedTasks() {
			a.revoke(t.ID, "")
		}
		clear(c.tasks)
		c.markFinishing()
		// Stopped, even from FAILED.
		c.start(a.index)
	case c.state == cluster.Failed:
		// A restart or a new configuration ends FAILED, but pausing and resuming does not.
	case was == cluster.TargetStopped, target == cluster.TargetPaused:
		c.start(a.index)
	default:
		c.start(a.index)
		if c.node != "" {
			c.state = cluster.Running
		}
	}

	a.emit(Event{Kind: ConnectorChanged})
	return Result{}
}

func (a *applier) restart(r *raftv1.Restart) Result {
	c, ok := a.connectors[r.GetName()]
	if !ok {
		return Result{Err: notFound(r.GetName())}
	}
	var res Result

	if !r.GetOnlyFailed() || c.state == cluster.Failed {
		c.start(a.index)
		if c.Target == cluster.TargetRunning {
			c.state = cluster.Restarting
		}
		res.RestartedConnector = true
	}

	if r.GetIncludeTasks() {
		if !r.GetOnlyFailed() {
			c.Generation = a.index
		}

		for _, t := range c.sortedTasks() {
			if r.GetOnlyFailed() && t.status.State != cluster.Failed {
				continue
			}
			a.renew(t, cluster.Restarting)
			res.RestartedTasks = append(res.RestartedTasks, t.ID)
		}
	}

	if res.RestartedConnector || len(res.RestartedTasks) > 0 {
		a.emit(Event{Kind: ConnectorChanged})
	}
	return res
}

func (a *applier) restartTask(r *raftv1.RestartTask) Result {
	id := TaskIDFromProto(r.GetTask())
	c, ok := a.connectors[id.Connector]
	if !ok {
		return Result{Err: notFound(id.Connector)}
	}

	t, ok := c.tasks[id]
	if !ok {
		return Result{Err: fmt.Errorf("task %s: %w", id, cluster.ErrNotFound)}
	}
	a.renew(t, cluster.Restarting)
	return Result{RestartedTasks: []cluster.TaskID{id}}
}

// setConnectorStatus sets the status of the connector itself, if it concerns the current run.
func (a *applier) setConnectorStatus(r *raftv1.SetConnectorStatus) Result {
	c, ok := a.connectors[r.GetConnector()]
	if !ok || c.Version != r.GetVersion() || (r.GetRun() != 0 && c.run != r.GetRun()) || c.Target == cluster.TargetStopped {
		return Result{}
	}

	state := StateFromProto(r.GetState())
	if c.Target == cluster.TargetPaused && state != cluster.Failed {
		state = cluster.Paused
	}
	if c.state == state && c.node == r.GetNode() && c.trace == r.GetTrace() {
		return Result{}
	}

	c.state, c.node, c.trace = state, r.GetNode(), r.GetTrace()
	a.emit(Event{Kind: StatusChanged})
	return Result{}
}

func (a *applier) addActiveTopics(r *raftv1.AddActiveTopics) Result {
	c, ok := a.connectors[r.GetConnector()]
	if !ok {
		return Result{Err: notFound(r.GetConnector())}
	}
	for _, t := range r.GetTopics() {
		c.active[t] = struct{}{}
	}
	return Result{}
}

func (a *applier) resetActiveTopics(r *raftv1.ResetActiveTopics) Result {
	if c, ok := a.connectors[r.GetConnector()]; ok {
		clear(c.active)
	}
	return Result{}
}
