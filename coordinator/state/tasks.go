package state

import (
	"fmt"
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// free reports whether no other task holds a partition of t. Tables are held by name alone.
func (s *State) free(t cluster.Task) bool {
	for _, p := range t.Partitions {
		if by, ok := s.held[partition{t.ID.Connector, t.ID.Topic, p}]; ok && by != t.ID {
			return false
		}
	}
	return true
}

func (a *applier) wanted(id cluster.TaskID) (*task, bool) {
	c, ok := a.connectors[id.Connector]
	if !ok {
		return nil, false
	}
	t, ok := c.tasks[id]
	return t, ok
}

// assign assigns a task without owner to a node.
func (a *applier) assign(t *task, node string) {
	as := &cluster.Assignment{Task: t.Task, Node: node, Epoch: a.index}
	a.enter(as)
	t.status = cluster.TaskStatus{ID: t.ID, Node: node, Epoch: a.index, State: cluster.Unassigned, Deaths: t.status.Deaths.AfterRun()}
	a.emit(Event{Kind: TasksChanged})
}

func (s *State) enter(as *cluster.Assignment) {
	id := as.Task.ID
	s.assigned[id] = as
	if s.byNode[as.Node] == nil {
		s.byNode[as.Node] = map[cluster.TaskID]*cluster.Assignment{}
	}
	s.byNode[as.Node][id] = as
	for _, p := range as.Task.Partitions {
		s.held[partition{id.Connector, id.Topic, p}] = id
	}
}

// drop ends an assignment: released, or its owner is gone.
func (a *applier) drop(as *cluster.Assignment) {
	id := as.Task.ID
	delete(a.assigned, id)
	delete(a.byNode[as.Node], id)
	if len(a.byNode[as.Node]) == 0 {
		delete(a.byNode, as.Node)
	}

	for _, p := range as.Task.Partitions {
		key := partition{id.Connector, id.Topic, p}
		if a.held[key] == id {
			delete(a.held, key)
		}
	}

	if t, ok := a.wanted(id); ok && t.status.Epoch == as.Epoch && !t.parked {
		t.status = cluster.TaskStatus{ID: id, State: cluster.Unassigned, Deaths: t.status.Deaths.AfterRun()}
	}
	a.emit(Event{Kind: TasksChanged})
}

// revoke asks the owner to release the task, which then goes to next.
func (a *applier) revoke(id cluster.TaskID, next string) {
	as, ok := a.assigned[id]
	if !ok || (as.Revoked && as.Next == next) {
		return
	}
	as.Revoked, as.Next = true, next
	a.emit(Event{Kind: TasksChanged})
}

// renew restarts a task on the same node, with a new epoch. A task that is moving to another node starts there.
func (a *applier) renew(t *task, state cluster.State) {
	if t.parked {
		t.parked = false
		a.emit(Event{Kind: TasksChanged}) // so that the planner gives it an owner
	}

	t.status.State, t.status.Trace = state, ""
	as, ok := a.assigned[t.ID]
	if !ok {
		t.status.Node, t.status.Epoch = "", 0
		return
	}
	if as.Revoked {
		return
	}

	as.Epoch = a.index
	t.status.Node, t.status.Epoch = as.Node, a.index
	a.emit(Event{Kind: TasksChanged})
}

// setTasks sets what the connector consists of. What the broker says enters the state only through this command (D10).
func (a *applier) setTasks(st *raftv1.SetTasks) Result {
	c, ok := a.connectors[st.GetConnector()]
	if !ok {
		return Result{Err: notFound(st.GetConnector())}
	}
	if c.Version != st.GetVersion() || c.Target == cluster.TargetStopped {
		return Result{Err: fmt.Errorf("tasks of an older configuration of connector %s: %w", c.Name, cluster.ErrConflict)}
	}

	recreated := a.setTopics(c, st.GetTopics())
	want := make(map[cluster.TaskID]cluster.Task, len(st.GetTasks()))
	for _, p := range st.GetTasks() {
		t := TaskFromProto(p)
		t.ID.Connector = c.Name
		want[t.ID] = t
	}

	c.endNoticesOfFormerTables(want)
	changed := false
	for _, t := range c.sortedTasks() {
		if _, ok := want[t.ID]; !ok {
			a.revoke(t.ID, "")
			delete(c.tasks, t.ID)
			changed = true
		}
	}

	ids := make([]cluster.TaskID, 0, len(want))
	for id := range want {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, cluster.TaskID.Compare)

	for _, id := range ids {
		if a.setTask(c, want[id]) {
			changed = true
		}
		if topic, ok := recreated[id.Topic]; ok && id.Kind == cluster.PartitionTask {
			a.park(c.tasks[id], topic)
		}
	}

	c.endRemovals(func(topic string) bool { return !slices.Contains(st.GetUnfinishedTopics(), topic) })
	c.markFinishing()

	if changed || len(recreated) > 0 {
		a.emit(Event{Kind: TasksChanged})
	}
	return Result{}
}

// setTopics sets the topics and returns messages about those that were deleted and created again, even if the broker
// was seen without them in between.
func (a *applier) setTopics(c *connector, topics []*raftv1.Topic) map[string]string {
	recreated := map[string]string{}
	next := make(map[string]cluster.Topic, len(topics))
	for _, p := range topics {
		t := TopicFromProto(p)
		was := c.topics[t.Name].ID
		if was == "" {
			was = c.gone[t.Name]
		}

		switch {
		case was == "":
		case t.ID == "":
			t.ID = was
		case t.ID != was:
			recreated[t.Name] = fmt.Sprintf("topic %s "+phrase.Recreated+" (its id was %s and is %s), so its offsets start over and no "+
				"longer match the tables; an event store needs `sluice events restore`. For a sink to keep its tables and continue at the start of "+
				"the new topic, run: %s", t.Name, was, t.ID, notice.ContinueAdvice(c.Name))
			a.emit(Event{Kind: TasksChanged})
		}

		next[t.Name] = t
		delete(c.gone, t.Name)
	}

	for name, t := range c.topics { // the order does not matter, since the entries are independent
		if _, ok := next[name]; !ok && t.ID != "" {
			c.gone[name] = t.ID
		}
	}
	c.topics = next
	return recreated
}

// setTask sets one task and reports whether that changed anything.
func (a *applier) setTask(c *connector, def cluster.Task) bool {
	t, ok := c.tasks[def.ID]
	if !ok {
		c.tasks[def.ID] = &task{Task: def, status: cluster.TaskStatus{ID: def.ID, State: cluster.Unassigned}}
		// If its former owner has not released it yet, the task waits for that like any other.
		return true
	}

	if slices.Equal(t.Partitions, def.Partitions) && slices.Equal(t.Topics, def.Topics) {
		return false
	}

	lost := slices.ContainsFunc(t.Partitions, func(p int32) bool { return !slices.Contains(def.Partitions, p) })
	t.Task = def
	as, owned := a.assigned[def.ID]
	switch {
	case !owned || as.Revoked:
		// The next assignment has the new definition.
	case lost || !a.free(def):
		// A partition changes hands: the old owner lets go first.
		a.revoke(def.ID, "")
	default:
		as.Task = def
		a.enter(as)
		a.renew(t, cluster.Unassigned)
	}

	return true
}

// park takes a task away from its owner and stops it until somebody restarts it.
func (a *applier) park(t *task, why string) {
	a.revoke(t.ID, "")
	t.parked = true
	t.status = cluster.TaskStatus{ID: t.ID, State: cluster.Failed, Trace: why}
	a.emit(Event{Kind: StatusChanged})
}

// place executes moves. It skips moves that are no longer valid, and the planner will plan again.
func (a *applier) place(p *raftv1.Place) Result {
	for _, mv := range p.GetMoves() {
		id := TaskIDFromProto(mv.GetTask())
		as := a.assigned[id]
		if as == nil {
			t, ok := a.wanted(id)
			if ok && mv.GetEpoch() == 0 && a.takes(mv.GetNode()) && !t.parked && a.free(t.Task) {
				a.assign(t, mv.GetNode())
			}
			continue
		}

		if as.Epoch != mv.GetEpoch() || as.Node == mv.GetNode() || (mv.GetNode() != "" && !a.takes(mv.GetNode())) {
			continue
		}
		if _, ok := a.wanted(id); !ok {
			continue // it is already moving
		}
		a.revoke(id, mv.GetNode())
	}

	return Result{}
}

// takes reports whether a node may get tasks.
func (a *applier) takes(node string) bool {
	m, ok := a.members[node]
	return ok && m.Alive && !m.Draining && !m.Leaving
}

// release ends assignments that their owner gives up, and assigns revoked tasks to their next owner.
func (a *applier) release(r *raftv1.Release) Result {
	for _, it := range r.GetItems() {
		as, ok := a.assigned[TaskIDFromProto(it.GetTask())]
		if !ok || as.Epoch != it.GetEpoch() || (r.GetNode() != "" && as.Node != r.GetNode()) {
			continue
		}
		a.handOn(as)
	}
	return Result{}
}

// handOn drops an assignment and returns the task to Next, if it still may have it.
func (a *applier) handOn(as *cluster.Assignment) {
	next := as.Next
	a.drop(as)
	t, ok := a.wanted(as.Task.ID)
	if ok && as.Revoked && next != "" && a.takes(next) && !t.parked && a.free(t.Task) {
		a.assign(t, next)
	}
}

// reportTasks sets the statuses and notices that owners report. It ignores statuses of former epochs.
func (a *applier) reportTasks(r *raftv1.ReportTasks) Result {
	for _, change := range r.GetNotices() {
		a.changeNotice(change)
	}

	for _, p := range r.GetStatuses() {
		st := StatusFromProto(p)
		as, ok := a.assigned[st.ID]
		if !ok || as.Epoch != st.Epoch || as.Node != st.Node {
			continue
		}

		t, ok := a.wanted(st.ID)
		if !ok || t.parked || t.status.Epoch != st.Epoch {
			continue
		}
		if st.State == cluster.Stopped {
			st.State = cluster.Unassigned // tasks are never STOPPED
		}
		if t.status.State == cluster.Failed && st.State == cluster.Paused {
			continue // FAILED stays, with its trace
		}
		if t.status == st {
			continue
		}

		t.status = st
		a.emit(Event{Kind: StatusChanged})
	}

	return Result{}
}
