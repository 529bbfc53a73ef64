package coordinator

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Connectors returns all connectors, sorted by name, as this node knows them.
func (c *Coordinator) Connectors() []cluster.Connector {
	return slices.Clone(cachedView(c.m, viewKey{what: "connectors"}, (*state.State).Connectors))
}

// Connector returns one connector, or ErrNotFound.
func (c *Coordinator) Connector(name string) (cluster.Connector, error) {
	out, ok := view2(c.m, func(s *state.State) (cluster.Connector, bool) { return s.Connector(name) })
	if !ok {
		return out, fmt.Errorf("connector %s: %w", name, cluster.ErrNotFound)
	}
	return out, nil
}

// Status returns the state of a connector and of its tasks in REST's order, or ErrNotFound.
func (c *Coordinator) Status(name string) (cluster.ConnectorStatus, error) {
	out, ok := view2(c.m, func(s *state.State) (cluster.ConnectorStatus, bool) { return statusOf(s, name) })
	if !ok {
		return out, fmt.Errorf("connector %s: %w", name, cluster.ErrNotFound)
	}

	if out.Node == anyLeader {
		out.Node, _ = c.node.Leader()
	}
	out.CutOff = !c.HoldsLease()
	return out, nil
}

// Tasks lists a connector's tasks: a task's id in REST is its place in this list. ErrNotFound without the connector.
func (c *Coordinator) Tasks(name string) ([]cluster.Task, error) {
	out, ok := view2(c.m, func(s *state.State) ([]cluster.Task, bool) { return s.Tasks(name) })
	if !ok {
		return nil, fmt.Errorf("connector %s: %w", name, cluster.ErrNotFound)
	}
	return out, nil
}

// Topics returns the topics that a connector reads, as described by the broker. It returns none for an unknown
// connector.
func (c *Coordinator) Topics(name string) []cluster.Topic {
	return slices.Clone(cachedView(c.m, viewKey{"topics", name}, func(s *state.State) []cluster.Topic { return s.Topics(name) }))
}

// ActiveTopics returns the topics from which a connector has received records since the last reset. It returns none for
// an unknown connector.
func (c *Coordinator) ActiveTopics(name string) []string {
	return view(c.m, func(s *state.State) []string { return s.ActiveTopics(name) })
}

// Assignments lists all assignments by task.
func (c *Coordinator) Assignments() []cluster.Assignment {
	return slices.Clone(c.sharedAssignments())
}

// sharedAssignments is Assignments for callers that do not change the result.
func (c *Coordinator) sharedAssignments() []cluster.Assignment {
	return cachedView(c.m, viewKey{what: "assignments"}, (*state.State).Assignments)
}

// Idle reports whether no node holds a task of the connector any more, so that it really has stopped.
func (c *Coordinator) Idle(name string) bool {
	return !slices.ContainsFunc(c.sharedAssignments(), func(a cluster.Assignment) bool { return a.Task.ID.Connector == name })
}

// Sync waits until this node has applied everything that the cluster had agreed on when Sync was called.
func (c *Coordinator) Sync(ctx context.Context) error {
	_, err := c.write(ctx, &peerv1.ForwardRequest{Op: &peerv1.ForwardRequest_Read{Read: &peerv1.ReadConnector{}}})
	return err
}

// Create creates a connector. The error is ErrExists if the name is taken, which the log decides.
func (c *Coordinator) Create(ctx context.Context, name string, config map[string]string,
	initial cluster.TargetState) (cluster.Connector, error) {
	resp, err := c.command(ctx, &raftv1.Command{
		RequestId: randomID(),
		Body: &raftv1.Command_PutConnector{PutConnector: &raftv1.PutConnector{
			Name:    name,
			Config:  state.ConfigToProto(config),
			Mode:    raftv1.PutConnector_MODE_CREATE,
			Initial: state.TargetToProto(initial),
		}},
	})
	if err != nil {
		return cluster.Connector{}, err
	}
	return c.written(name, resp, config), nil
}

// written returns the connector as a write has left it, whatever happened to it since then. If the leader was lost and
// the answer is that to a repeated request, it returns the current connector, or what was requested if that is gone
// already. It never returns "not found", since the write did take effect.
func (c *Coordinator) written(name string, resp *peerv1.ForwardResponse, asked map[string]string) cluster.Connector {
	if k := resp.GetConnector(); k != nil {
		return cluster.Connector{
			Name:       k.GetName(),
			Config:     state.ConfigFromProto(k.GetConfig()),
			Target:     state.TargetFromProto(k.GetTarget()),
			Version:    k.GetVersion(),
			Generation: k.GetGeneration(),
		}
	}

	if k, err := c.Connector(name); err == nil {
		return k
	}

	return cluster.Connector{
		Name:       name,
		Config:     maps.Clone(asked),
		Target:     cluster.TargetRunning,
		Version:    resp.GetIndex(),
		Generation: resp.GetIndex(),
	}
}

// Put creates a connector or replaces its configuration, and reports which. An unchanged configuration restarts
// nothing.
func (c *Coordinator) Put(ctx context.Context, name string, config map[string]string) (conn cluster.Connector, created bool, err error) {
	resp, err := c.command(ctx, &raftv1.Command{
		RequestId: randomID(),
		Body: &raftv1.Command_PutConnector{PutConnector: &raftv1.PutConnector{
			Name:   name,
			Config: state.ConfigToProto(config),
			Mode:   raftv1.PutConnector_MODE_UPSERT,
		}},
	})
	if err != nil {
		return cluster.Connector{}, false, err
	}
	return c.written(name, resp, config), resp.GetCreated(), nil
}

// PutFromFile writes a connector together with its origin. It creates the connector if k.Version is 0, and otherwise replaces that
// version. An empty k.Target leaves the target as it is. The error is ErrExists, ErrNotFound or ErrConflict if the connector has changed.
func (c *Coordinator) PutFromFile(ctx context.Context, k cluster.Connector) error {
	put := &raftv1.PutConnector{
		Name:      k.Name,
		Config:    state.ConfigToProto(k.Config),
		Mode:      raftv1.PutConnector_MODE_REPLACE,
		IfVersion: k.Version,
		Initial:   state.TargetToProto(k.Target),
		Origin:    state.OriginToProto(k.Origin),
	}
	if k.Version == 0 {
		put.Mode = raftv1.PutConnector_MODE_CREATE
	}

	_, err := c.command(ctx, &raftv1.Command{
		RequestId:  randomID(),
		MinVersion: state.OriginVersion,
		Body:       &raftv1.Command_PutConnector{PutConnector: put},
	})
	return err
}

// Patch merges patch into a configuration, on the leader. A nil value removes the key. The error is ErrNotFound if
// there is no such connector.
func (c *Coordinator) Patch(ctx context.Context, name string, patch map[string]*string) (cluster.Connector, error) {
	p := &peerv1.PatchConnector{Name: name, RequestId: randomID()}
	for _, k := range slices.Sorted(maps.Keys(patch)) {
		if v := patch[k]; v != nil {
			p.Set = append(p.Set, &raftv1.KeyValue{Key: k, Value: *v})
		} else {
			p.Remove = append(p.Remove, k)
		}
	}

	resp, err := c.write(ctx, &peerv1.ForwardRequest{Op: &peerv1.ForwardRequest_Patch{Patch: p}})
	if err != nil {
		return cluster.Connector{}, err
	}
	asked := map[string]string{"name": name}
	for _, kv := range p.GetSet() {
		asked[kv.GetKey()] = kv.GetValue()
	}
	return c.written(name, resp, asked), nil
}

// Delete removes a connector; its tables and their progress stay.
func (c *Coordinator) Delete(ctx context.Context, name string) error {
	_, err := c.command(ctx, &raftv1.Command{
		RequestId: randomID(),
		Body: &raftv1.Command_DeleteConnector{
			DeleteConnector: &raftv1.DeleteConnector{Name: name},
		},
	})
	return err
}

// DeleteFromFile is Delete for a connector from a file. Unless remember is empty, DeletedConnectors then returns it as the configuration.
func (c *Coordinator) DeleteFromFile(ctx context.Context, name string, remember map[string]string) error {
	deletion := &raftv1.DeleteConnector{Name: name, Remember: state.ConfigToProto(remember)}
	_, err := c.command(ctx, &raftv1.Command{
		RequestId:  randomID(),
		MinVersion: state.OriginVersion,
		Body:       &raftv1.Command_DeleteConnector{DeleteConnector: deletion},
	})
	return err
}

// DeletedConnectors returns what DeleteFromFile has most recently asked to remember, except for names that were used again.
func (c *Coordinator) DeletedConnectors() []cluster.Connector {
	return view(c.m, (*state.State).DeletedConnectors)
}

// SetTarget pauses, resumes (TargetRunning) or stops a connector. Repeating it has no effect.
func (c *Coordinator) SetTarget(ctx context.Context, name string, target cluster.TargetState) error {
	_, err := c.command(ctx, &raftv1.Command{
		RequestId: randomID(),
		Body: &raftv1.Command_SetTarget{
			SetTarget: &raftv1.SetTarget{Name: name, Target: state.TargetToProto(target)},
		},
	})
	return err
}

// Restart restarts a connector, and with IncludeTasks its tasks. The returned status shows everything selected as
// RESTARTING, whatever its state is by now.
func (c *Coordinator) Restart(ctx context.Context, name string, o cluster.RestartOptions) (cluster.ConnectorStatus, error) {
	resp, err := c.command(ctx, &raftv1.Command{
		RequestId: randomID(),
		Body: &raftv1.Command_Restart{
			Restart: &raftv1.Restart{Name: name, IncludeTasks: o.IncludeTasks, OnlyFailed: o.OnlyFailed},
		},
	})
	if err != nil {
		return cluster.ConnectorStatus{}, err
	}

	st, err := c.Status(name)
	if err != nil {
		return st, err
	}
	if resp.GetRestartedConnector() {
		st.State, st.Trace = cluster.Restarting, ""
	}

	selected := map[cluster.TaskID]bool{}
	for _, id := range resp.GetRestartedTasks() {
		selected[state.TaskIDFromProto(id)] = true
	}
	for i := range st.Tasks {
		if selected[st.Tasks[i].ID] {
			st.Tasks[i].State, st.Tasks[i].Trace = cluster.Restarting, ""
		}
	}

	return st, nil
}

// RestartTask restarts the task with this index in Tasks. The error is ErrNotFound if there is none.
func (c *Coordinator) RestartTask(ctx context.Context, name string, number int) error {
	tasks, err := c.Tasks(name)
	if err != nil {
		return err
	}
	if number < 0 || number >= len(tasks) {
		return fmt.Errorf("task %d of connector %s: %w", number, name, cluster.ErrNotFound)
	}

	_, err = c.command(ctx, &raftv1.Command{
		RequestId: randomID(),
		Body: &raftv1.Command_RestartTask{
			RestartTask: &raftv1.RestartTask{Task: state.TaskIDToProto(tasks[number].ID)},
		},
	})
	return err
}

// SplitTopic adds a topic to the SplitTopics of a connector, and restarts its tasks. It requires cluster.SplitVersion.
func (c *Coordinator) SplitTopic(ctx context.Context, name, topic string) error {
	_, err := c.command(ctx, &raftv1.Command{
		MinVersion: cluster.SplitVersion,
		Body:       &raftv1.Command_SplitTopic{SplitTopic: &raftv1.SplitTopic{Connector: name, Topic: topic}},
	})
	return err
}

// AddActiveTopics records that a connector has received records from topics. Known topics cost nothing.
func (c *Coordinator) AddActiveTopics(ctx context.Context, name string, topics ...string) error {
	have := c.ActiveTopics(name)
	topics = slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return slices.Contains(have, t) })
	if len(topics) == 0 {
		return nil
	}

	slices.Sort(topics)
	_, err := c.command(ctx, &raftv1.Command{Body: &raftv1.Command_AddActiveTopics{
		AddActiveTopics: &raftv1.AddActiveTopics{Connector: name, Topics: topics},
	}})
	return err
}

// ResetActiveTopics empties the list; of an unknown connector, too.
func (c *Coordinator) ResetActiveTopics(ctx context.Context, name string) error {
	_, err := c.command(ctx, &raftv1.Command{Body: &raftv1.Command_ResetActiveTopics{
		ResetActiveTopics: &raftv1.ResetActiveTopics{Connector: name},
	}})
	return err
}

// LeaderInfo returns the leader as far as this node knows it.
func (c *Coordinator) LeaderInfo() cluster.LeaderInfo {
	id, addr := c.node.Leader()
	info := cluster.LeaderInfo{ID: id, PeerAddress: addr, Term: c.node.Term(), Self: c.leading() != nil}
	if m, ok := view2(c.m, func(s *state.State) (state.Member, bool) { return s.Member(id) }); ok {
		info.RESTAddress = m.RESTAddress
	}
	return info
}
