package state

import (
	"cmp"
	"maps"
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// CommandVersion is the newest version of commands that this binary applies. It is raised with every new command or
// field that an older binary must not meet.
const CommandVersion = cluster.NextVersion

// SnapshotFormat is the newest snapshot format that this binary reads and the one that it writes.
const SnapshotFormat = 1

// requestsKept is the number of request results that are remembered. A request is repeated only within its time-out, so
// they must cover the writes of a few seconds.
const requestsKept = 1024

// State is the replicated state. It is not safe for concurrent use.
type State struct {
	index      uint64
	feature    uint32
	first      uint32
	clusterID  string
	members    map[string]*Member
	connectors map[string]*connector
	assigned   map[cluster.TaskID]*cluster.Assignment
	byNode     map[string]map[cluster.TaskID]*cluster.Assignment
	held       map[partition]cluster.TaskID
	requests   map[string]Outcome
	order      []string // request ids, oldest first
	dashboards map[string]cluster.Dashboard
	// deleted has the deleted connectors that are remembered, the oldest first.
	deleted []cluster.Connector
}

// Member is a node with everything that the coordinator needs to know of it.
type Member struct {
	cluster.Member
	// Incarnation is the life of the process, random at each start.
	Incarnation string
	// Leaving is a drain that ends with this life.
	Leaving  bool
	Versions *raftv1.Versions
}

// Left reports whether the node has stopped on purpose.
func (m Member) Left() bool { return m.Leaving && !m.Alive }

// Outcome is the remembered result of a request.
type Outcome struct {
	Index   uint64
	Code    string
	Message string
	Created bool
}

type connector struct {
	cluster.Connector
	run    uint64 // index of the last start of the connector itself
	state  cluster.State
	node   string
	trace  string
	topics map[string]cluster.Topic
	gone   map[string]string // ids of topics that the broker had once, by name
	tasks  map[cluster.TaskID]*task
	active map[string]struct{}

	notices map[notice.Key]notice.Notice
}

type task struct {
	cluster.Task
	status cluster.TaskStatus
	parked bool
}

// partition is what only one task may hold.
type partition struct {
	connector, topic string
	number           int32
}

// New returns the state before the first command.
func New() *State {
	return &State{
		members:    map[string]*Member{},
		connectors: map[string]*connector{},
		assigned:   map[cluster.TaskID]*cluster.Assignment{},
		byNode:     map[string]map[cluster.TaskID]*cluster.Assignment{},
		held:       map[partition]cluster.TaskID{},
		requests:   map[string]Outcome{},
		dashboards: map[string]cluster.Dashboard{},
	}
}

// Index is the Raft index of the last command applied.
func (s *State) Index() uint64 { return s.index }

// FirstVersion is the version of commands that the cluster was founded with, or 0 if that was before release 0.3.
func (s *State) FirstVersion() uint32 { return s.first }

// FeatureVersion is the version of commands that may be in the log.
func (s *State) FeatureVersion() uint32 { return s.feature }

// ClusterID returns the id of the cluster, or "" if it has none yet.
func (s *State) ClusterID() string { return s.clusterID }

// Connectors lists all connectors by name.
func (s *State) Connectors() []cluster.Connector {
	out := make([]cluster.Connector, 0, len(s.connectors))
	for _, c := range sorted(s.connectors) {
		out = append(out, c.Connector)
	}
	return out
}

// Connector returns one connector.
func (s *State) Connector(name string) (cluster.Connector, bool) {
	c, ok := s.connectors[name]
	if !ok {
		return cluster.Connector{}, false
	}
	return c.Connector, true
}

// Run returns the index of the last start of the connector itself and its state.
func (s *State) Run(name string) (run uint64, state cluster.State, node, trace string, ok bool) {
	c, ok := s.connectors[name]
	if !ok {
		return 0, "", "", "", false
	}
	return c.run, c.state, c.node, c.trace, true
}

// Tasks returns a connector's tasks in the order of their REST numbers.
func (s *State) Tasks(name string) ([]cluster.Task, bool) {
	c, ok := s.connectors[name]
	if !ok {
		return nil, false
	}
	out := make([]cluster.Task, 0, len(c.tasks))
	for _, t := range c.sortedTasks() {
		out = append(out, t.Task)
	}
	return out, true
}

// Status returns the state of a connector and of its tasks, in the order of their REST numbers.
func (s *State) Status(name string) (cluster.ConnectorStatus, bool) {
	c, ok := s.connectors[name]
	if !ok {
		return cluster.ConnectorStatus{}, false
	}

	out := cluster.ConnectorStatus{
		Name:    name,
		State:   c.state,
		Node:    c.node,
		Trace:   c.trace,
		Notices: c.sortedNotices(),
		Tasks:   make([]cluster.TaskStatus, 0, len(c.tasks)),
	}

	for _, t := range c.sortedTasks() {
		out.Tasks = append(out.Tasks, t.status)
	}
	if c.Target == cluster.TargetStopped {
		out.Tasks = s.ending(name)
	}
	return out, true
}

// ending returns the tasks of a stopped connector that nodes have not released yet: they may still write tables.
func (s *State) ending(name string) []cluster.TaskStatus {
	var held []cluster.Assignment
	for _, a := range s.assigned {
		if a.Task.ID.Connector == name {
			held = append(held, *a)
		}
	}

	cluster.SortAssignments(held)
	out := make([]cluster.TaskStatus, 0, len(held))
	for _, a := range held {
		out = append(out, cluster.TaskStatus{ID: a.Task.ID, Node: a.Node, Epoch: a.Epoch, State: cluster.Running})
	}
	return out
}

// Topics lists the topics that the connector reads, by name.
func (s *State) Topics(name string) []cluster.Topic {
	c, ok := s.connectors[name]
	if !ok {
		return nil
	}
	return sorted(c.topics)
}

// ActiveTopics returns the topics from which the connector has received records, sorted.
func (s *State) ActiveTopics(name string) []string {
	c, ok := s.connectors[name]
	if !ok {
		return nil
	}
	return slices.Sorted(maps.Keys(c.active))
}

// Members lists all nodes by id.
func (s *State) Members() []Member {
	out := make([]Member, 0, len(s.members))
	for _, m := range sorted(s.members) {
		out = append(out, *m)
	}
	return out
}

// Member returns one node.
func (s *State) Member(id string) (Member, bool) {
	m, ok := s.members[id]
	if !ok {
		return Member{}, false
	}
	return *m, true
}

// Owned lists the assignments of a node by task, revoked ones included.
func (s *State) Owned(node string) []cluster.Assignment {
	return sortedAssignments(s.byNode[node])
}

// Assignment returns a task's assignment.
func (s *State) Assignment(id cluster.TaskID) (cluster.Assignment, bool) {
	a, ok := s.assigned[id]
	if !ok {
		return cluster.Assignment{}, false
	}
	return *a, true
}

// Assignments lists all assignments by task.
func (s *State) Assignments() []cluster.Assignment {
	return sortedAssignments(s.assigned)
}

// sortedAssignments sorts the tasks of each connector separately. That takes far fewer comparisons, during which no entry can be applied.
func sortedAssignments(all map[cluster.TaskID]*cluster.Assignment) []cluster.Assignment {
	byConnector := map[string][]*cluster.Assignment{}
	for id, a := range all {
		byConnector[id.Connector] = append(byConnector[id.Connector], a)
	}

	out := make([]cluster.Assignment, 0, len(all))
	for _, group := range sorted(byConnector) {
		slices.SortFunc(group, func(a, b *cluster.Assignment) int { return a.Task.ID.Compare(b.Task.ID) })
		for _, a := range group {
			out = append(out, *a)
		}
	}
	return out
}

// Placeable returns the tasks that may have an owner, sorted. That excludes parked tasks, and tasks whose partitions
// another task still holds.
func (s *State) Placeable() []cluster.Task {
	var out []cluster.Task
	for _, c := range sorted(s.connectors) {
		for _, t := range c.sortedTasks() {
			if !t.parked && (s.assigned[t.ID] != nil || s.free(t.Task)) {
				out = append(out, t.Task)
			}
		}
	}
	return out
}

// Request returns the remembered outcome of a request.
func (s *State) Request(id string) (Outcome, bool) {
	o, ok := s.requests[id]
	return o, ok
}

func (c *connector) sortedTasks() []*task {
	out := slices.Collect(maps.Values(c.tasks))
	slices.SortFunc(out, func(a, b *task) int { return a.ID.Compare(b.ID) })
	return out
}

// sorted returns the values of m in the order of its keys. D10: no map order.
func sorted[K cmp.Ordered, V any](m map[K]V) []V {
	out := make([]V, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}

// TaskStatus returns the status of a task that its connector has.
func (s *State) TaskStatus(id cluster.TaskID) (cluster.TaskStatus, bool) {
	c, ok := s.connectors[id.Connector]
	if !ok {
		return cluster.TaskStatus{}, false
	}
	t, ok := c.tasks[id]
	if !ok {
		return cluster.TaskStatus{}, false
	}
	return t.status, true
}
