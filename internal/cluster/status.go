package cluster

import "sluice.io/sluice/internal/notice"

// ConnectorStatus is the agreed state of a connector and of its tasks, in the order of their REST numbers (a task's id
// is its index in Tasks).
type ConnectorStatus struct {
	Name  string
	State State
	// Node runs the connector itself (finds its topics and tasks): the leader, empty before it has.
	Node string
	// Trace is the reason why the connector has FAILED, or what it waits for.
	Trace string
	Tasks []TaskStatus
	// Notices are in the order of their keys, and include those that were dismissed.
	Notices []notice.Notice
	// CutOff reports that the node that was asked has no contact with a leader, so that the rest may be out of date.
	CutOff bool
	// Leaderless replaces CutOff on a node that examines the progress of the tables itself, and so knows which tasks are stalled.
	Leaderless bool
}

// RestartOptions are the two flags of POST /connectors/{c}/restart.
type RestartOptions struct {
	// IncludeTasks restarts the connector's tasks as well.
	IncludeTasks bool
	// OnlyFailed restarts only what has FAILED.
	OnlyFailed bool
}

// LeaderInfo is the leader as far as this node knows it.
type LeaderInfo struct {
	// ID and the addresses are empty while no leader is known.
	ID, PeerAddress, RESTAddress string
	Term                         uint64
	// Self is true on the leader.
	Self bool
}
