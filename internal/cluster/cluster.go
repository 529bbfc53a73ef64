// Package cluster defines what coordinator, worker and api share: connectors, tasks, assignments and their states, the interface through
// which tasks reach the coordinator, the calls between nodes, and the versions of commands that decide upgrades and rollbacks.
package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// TargetState is the state that an operator has requested for a connector.
type TargetState string

// The target states of Kafka Connect.
const (
	TargetRunning TargetState = "RUNNING"
	TargetPaused  TargetState = "PAUSED"
	TargetStopped TargetState = "STOPPED"
)

// State is the state of a connector or task, with one of Kafka Connect's names.
type State string

// The states that the REST API shows. Tasks are never STOPPED.
const (
	Unassigned State = "UNASSIGNED"
	Running    State = "RUNNING"
	Paused     State = "PAUSED"
	Stopped    State = "STOPPED"
	Failed     State = "FAILED"
	Restarting State = "RESTARTING"
)

// Connector is a named configuration, as the cluster has agreed on it.
type Connector struct {
	Name string
	// Config is the map as submitted, with nothing resolved and nothing added but "name". It is shared and must not be
	// changed: a new configuration is a new map.
	Config map[string]string
	Target TargetState
	// Version is the Raft index of the last change of Config. Every change also gives the connector's tasks new epochs:
	// an epoch is one run of a task, with one configuration, in one process.
	Version uint64
	// Generation is the Raft index of the last restart of the connector and all its tasks. Tasks that must start again
	// get a new epoch, whatever the reason is, so a worker has to watch only epochs.
	Generation uint64
	// Origin is the zero value unless the connector comes from a file in connectors.dir.
	Origin Origin
	// Removals has the topics that earlier configurations read and that are not finished yet, the oldest first.
	Removals []Removal `json:"-"`
	// SplitTopics are the topics of a sink in which a task has found several source tables (config.Sink.Split). It is shared and must not be
	// changed. A further topic raises Version.
	SplitTopics []string `json:"-"`
}

// SplitVersion is the version of commands that a split topic requires. Older nodes would merge all its source tables into one.
const SplitVersion = NextVersion

// Origin says from which file in connectors.dir a connector comes.
type Origin struct {
	// File is the name of the file in that directory.
	File string `json:"file"`
	// State is the state that the file had when it was last applied, or "". It tells a changed file from an operator's pause.
	State TargetState `json:"state,omitempty"`
}

// Named returns the connector with a copy of its configuration that has the key name, as parsers need it.
func (c Connector) Named() Connector {
	props := make(map[string]string, len(c.Config)+1)
	maps.Copy(props, c.Config)
	props["name"], c.Config = c.Name, props
	return c
}

// Kind distinguishes the two kinds of tasks.
type Kind uint8

const (
	// PartitionTask appends a group of partitions of one topic to bronze.
	PartitionTask Kind = iota + 1
	// TableTask merges and maintains a silver table or, if a topic has many tables, the tables of that topic.
	TableTask
)

// TaskID names a task for as long as it exists. It is comparable.
type TaskID struct {
	Connector string
	Kind      Kind
	// Topic and Group belong to a PartitionTask: the group is the smallest partition in it.
	Topic string
	Group int32
	// Table is set for a TableTask. It is the path of the table in the lake. If the path depends on more than the
	// topic, the variables remain in it.
	Table string
}

// DebeziumTask returns the task in which a sink talks to Debezium and its database. It has no partitions, and its topic does not exist.
func DebeziumTask(sink string) TaskID {
	return TaskID{Connector: sink, Kind: PartitionTask, Topic: "_sluice.debezium"}
}

// IsDebeziumTask reports whether t is the DebeziumTask of its connector.
func (t TaskID) IsDebeziumTask() bool { return t == DebeziumTask(t.Connector) }

// String prints the task for logs and plans: orders/p/shop.orders/3, orders/t/silver/shop.orders.
func (t TaskID) String() string {
	if t.Kind == TableTask {
		return t.Connector + "/t/" + t.Table
	}
	return fmt.Sprintf("%s/p/%s/%d", t.Connector, t.Topic, t.Group)
}

// Compare orders tasks as REST numbers them: of a connector first the partition tasks by topic and group, then the
// table tasks by path.
func (t TaskID) Compare(o TaskID) int {
	return cmp.Or(
		strings.Compare(t.Connector, o.Connector),
		cmp.Compare(t.Kind, o.Kind),
		strings.Compare(t.Topic, o.Topic),
		cmp.Compare(t.Group, o.Group),
		strings.Compare(t.Table, o.Table),
	)
}

// Task is a unit of ownership.
type Task struct {
	ID TaskID
	// Partitions of ID.Topic, ascending; of a PartitionTask.
	Partitions []int32
	// Topics that feed the table, sorted; of a TableTask. A table that is made of others has the path of the first of them here.
	Topics []string
}

// Assignment means that Raft has assigned a task to a node.
type Assignment struct {
	Task Task
	Node string
	// Epoch is the Raft index of the assignment. It only grows.
	Epoch uint64
	// Revoked tells the owner to finish or drop its batch and release the task. Next is the node that gets it then.
	Revoked bool
	Next    string
	// Deaths is the Count of the task's Deaths. It is set only in the assignments that a node gives to its worker.
	Deaths uint32
}

// TaskStatus is what an owner reports about a task.
type TaskStatus struct {
	ID    TaskID
	Node  string
	Epoch uint64
	State State
	// Trace is the reason why a task has FAILED, or what a running one waits for.
	Trace string
	// Deaths is carried over from one owner to the next.
	Deaths Deaths
	// Overdue reports that the task may not be stalled, but that its table has not been seen to advance for too long. The node that is asked
	// sets it. It is neither reported nor agreed.
	Overdue bool
	// Wait is set like Overdue, on one task of each table for which records are waiting.
	Wait *Wait
	// Complete is set like Overdue, on each task that moves records into a table.
	Complete Completeness
}

// Topic describes a topic that a connector reads.
type Topic struct {
	Name string
	// ID is Kafka's topic id, or "" if the broker does not have ids. A topic with the same name and another id is
	// another topic.
	ID         string
	Partitions int32
}

// Member is a node of the cluster.
type Member struct {
	ID          string
	PeerAddress string // host:port of Raft and peer RPC
	RESTAddress string // advertised host:port
	Voter       bool
	Alive       bool
	Draining    bool
	Leader      bool
	Version     string
}

// Condition is what a node reports about itself on request, in addition to what the cluster has agreed on.
type Condition struct {
	Node string `json:"node"`
	// Problem is the reason why the other fields are unknown, or "".
	Problem      string `json:"problem,omitempty"`
	AppliedIndex uint64 `json:"applied_index"`
	Term         uint64 `json:"term"`
	// HoldsLease reports whether the node may start tasks now. LeasesLost is how often it has lost its lease since it
	// started, because it had no contact with the leader. LeaseLostMs is the last time, in milliseconds since 1970; 0:
	// never.
	HoldsLease  bool   `json:"holds_lease"`
	LeasesLost  uint64 `json:"leases_lost"`
	LeaseLostMs int64  `json:"lease_lost_ms"`
	// RefusedCommits is the number of commits that tables have refused because another writer had moved the progress
	// (D2).
	RefusedCommits uint64 `json:"refused_commits"`
	// ClockAheadMs is how far its clock is before that of the node that was asked, in milliseconds.
	ClockAheadMs int64 `json:"clock_ahead_ms"`
	// Versions of the binary, and of the formats that it knows.
	Binary         string `json:"binary"`
	CommandVersion uint32 `json:"command_version"`
	PeerVersion    uint32 `json:"peer_version"`
	SnapshotFormat uint32 `json:"snapshot_format"`
	// Indexes are the key indexes that it has for tasks of other nodes.
	Indexes []KeyIndex `json:"indexes,omitempty"`
	Zone    string     `json:"zone,omitempty"`
	Fitness Fitness    `json:"fitness,omitzero"`
	Usage   Usage      `json:"usage,omitzero"`
	// DiskProblem says that the disk of its data.dir is full or hangs, or is "".
	DiskProblem string `json:"disk_problem,omitempty"`
	// Empty reports that the node has no data of a cluster, so it cannot vote.
	Empty bool `json:"empty,omitempty"`
}

// LostMajorityRunbook is the page about a cluster that can no longer elect a leader.
const LostMajorityRunbook = "deploy/runbooks/lost-majority.md"

// SortAssignments orders assignments by task.
func SortAssignments(as []Assignment) {
	slices.SortFunc(as, func(a, b Assignment) int { return a.Task.ID.Compare(b.Task.ID) })
}
