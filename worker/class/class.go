// Package class says what a connector class is: which tables its connectors write, which tasks they have, and how those run. Each
// class is a package below this one, and has a line in worker/classes/classes.go.
package class

import (
	"context"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
)

// Class is a value of connector.class.
type Class struct {
	// Name is the class of its config.Plugin.
	Name string
	// Parse returns the connector that a configuration describes. c.Config has the key name.
	Parse func(c cluster.Connector, d config.Defaults) (Connector, error)
	// FencesWriters means that its tasks take over partitions of Kafka from any other writer, even from one in another cluster.
	FencesWriters bool
}

// Connector is a connector with a valid configuration.
type Connector interface {
	// Claims returns the tables that the connector writes. It does not ask the broker: topics are those of the last Plan.
	Claims(topics []string) []lineage.Claim
	// Flows returns the tables and topics that the connector writes, each with its inputs and those of the tasks that it depends on.
	// topics and tasks are those of the last Plan, which may have had another configuration. A stopped connector has no tasks.
	Flows(topics []string, tasks []cluster.TaskID) []lineage.Flow
	// Plan returns the topics and tasks of the connector. Only the leader calls it, again and again. With an error that wraps
	// cluster.ErrInvalid the connector fails; any other says what it waits for.
	Plan(ctx context.Context, n Node) ([]cluster.Topic, []cluster.Task, error)
	// Run runs one of these tasks until ctx ends. It is run again after an error, unless that is tableio.Permanent.
	Run(ctx context.Context, t *Task) error
}

// What only some classes can do. Without it a list is empty, and a change is refused with the name of the class.
type (
	// Checker checks what a new configuration refers to.
	Checker interface {
		Check(ctx context.Context, n Node) []config.Problem
	}
	// GraphChecker checks a new configuration against the flows of the existing connectors.
	GraphChecker interface {
		CheckGraph(g *lineage.Graph) []config.Problem
	}
	// Reuser reports whether a task that runs with an earlier configuration of the same class may go on. Without it all tasks restart.
	Reuser interface {
		Keeps(old Connector) func(cluster.Task) bool
	}
	// Finisher completes its work on a topic after that has left the configuration. PlanRemovals returns all tasks, and the removed topics
	// that are not finished yet, in the order of the removals.
	Finisher interface {
		Reads(topic string) bool
		PlanRemovals(ctx context.Context, n Node, in RemovalInput) (tasks []cluster.Task, unfinished []string)
	}
	// Merger returns the configuration with which a task merges silver tables, or nil, so that other nodes can follow them.
	Merger interface {
		Silver(t cluster.Task) (*config.Sink, error)
	}
	// Placer has tasks that belong beside each other, and tables that standbys follow.
	Placer interface {
		Lake() string
		Standbys(t cluster.Task) int
	}
	// Spreader may have partitions that are best placed on all nodes, because their records need not reach the task of a table.
	Spreader interface {
		Spreads() bool
	}
	// Recomputer has tasks that must compute their state again after a move.
	Recomputer interface {
		Recomputes()
	}
	// Selector may select its topics by a pattern. ExpectedFlows stands in for its flows until it has looked for them.
	Selector interface {
		Reads(topic string) bool
		ExpectedFlows() []lineage.Flow
	}
	// OffsetReader returns the progress, sorted.
	OffsetReader interface {
		Offsets(ctx context.Context, n Node) ([]Offset, error)
	}
	// OffsetMover sets the progress of all given partitions, or of none.
	OffsetMover interface {
		Move(ctx context.Context, n Node, to []Offset) error
	}
	// GapAccepter stores that an operator accepts the gaps that a notice is about.
	GapAccepter interface {
		AcceptGaps(ctx context.Context, n Node, key notice.Key) error
	}
	// PartitionLister compares the progress with the ends of partitions.
	PartitionLister interface {
		Partitions(ctx context.Context, n Node) ([]Partition, error)
	}
	// EpochRaiser begins a new epoch for a source in a table. Empty names stand for all.
	EpochRaiser interface {
		RaiseEpoch(ctx context.Context, n Node, table, source string) ([]RaisedEpoch, error)
	}
	// Rebuilder checks that an existing table of the connector can be computed again and, unless it is a dry run, orders that.
	Rebuilder interface {
		Rebuild(ctx context.Context, n Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error)
	}
	// RebuildCanceller ends the rebuild of a table and takes back its settings, and returns a sentence about the outcome.
	RebuildCanceller interface {
		CancelRebuild(ctx context.Context, n Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error)
	}
	// RebuildUndoer checks that the last rebuild of a table can be undone and, unless it is a dry run, orders that.
	RebuildUndoer interface {
		UndoRebuild(ctx context.Context, n Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error)
	}
	// Sweeper answers whether the rows that a snapshot lacks are deleted, and returns a sentence about the outcome.
	Sweeper interface {
		Sweep(ctx context.Context, n Node, path, snapshot string, confirm bool) (string, error)
	}
)

// RemovalInput is what the leader knows when it plans the removed topics of a connector.
type RemovalInput struct {
	// Tasks are those of Plan.
	Tasks []cluster.Task
	// Assigned and Writers cover all connectors.
	Assigned []cluster.Assignment
	Writers  []lineage.Claimant
}

// Node is what a connector may use outside of its tasks. Lakes and clients stay the node's, and must not be closed.
type Node struct {
	Cluster Cluster
	Lake    func(ctx context.Context, url string) (objstore.Bucket, error)
	// Kafka returns a client with the node's properties and the overrides.
	Kafka func(ctx context.Context, overrides map[string]string) (*kafka.Client, error)
	// Recent may be nil, and then each table is opened again whenever it is needed.
	Recent *RecentTables
}

// Cluster is the part of the coordinator that connectors need.
type Cluster interface {
	Connectors() []cluster.Connector
	Connector(name string) (cluster.Connector, error)
	Status(name string) (cluster.ConnectorStatus, error)
	Topics(name string) []cluster.Topic
	Tasks(name string) ([]cluster.Task, error)
	Restart(ctx context.Context, name string, o cluster.RestartOptions) (cluster.ConnectorStatus, error)
	RestartTask(ctx context.Context, name string, number int) error
	Reporter(connector string, version uint64) notice.Reporter
	Members() []cluster.Member
	UsedVersion() uint32
}

// Snapshot returns the newest version of a table, or an error that wraps delta.ErrNotTable.
func (n Node) Snapshot(ctx context.Context, lake, path string) (*delta.Snapshot, error) {
	b, err := n.Lake(ctx, lake)
	if err != nil {
		return nil, err
	}
	t, err := n.Recent.Open(ctx, b, path)
	if err != nil {
		return nil, err
	}
	return t.Snapshot(ctx)
}

// Invalidf returns an error for a request or a configuration that the user must change.
func Invalidf(format string, args ...any) error {
	return cluster.Errorf(cluster.ErrInvalid, format, args...)
}

// Costs reports whether a lake is in a store that charges for requests.
func Costs(url string) bool {
	return strings.HasPrefix(url, "s3://") || strings.HasPrefix(url, "gs://") || strings.HasPrefix(url, "azblob://")
}
