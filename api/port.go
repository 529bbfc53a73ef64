package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"sluice.io/sluice/api/loggers"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
)

// Cluster is what the cluster has agreed on. Reads answer at once from this node's copy. Writes return when they are in
// force, and from then on this node's reads show them. Errors are those of package cluster: ErrNotFound, ErrExists,
// ErrConflict, ErrInvalid, ErrNoLeader, ErrTimeout, ErrStopped. All methods are safe for concurrent use.
type Cluster interface {
	// ClusterID names the cluster of these nodes.
	ClusterID() string
	// Connectors returns all connectors, sorted by name.
	Connectors() []cluster.Connector
	Connector(name string) (cluster.Connector, error)
	// Sync ensures that later reads show everything that was agreed on before, anywhere in the cluster. Without a
	// leader it returns ErrNoLeader after a limited time.
	Sync(ctx context.Context) error
	// Status returns the states of a connector and its tasks. The task ids of REST are indexes in Status.Tasks.
	Status(name string) (cluster.ConnectorStatus, error)
	// Tasks returns the tasks in the same order.
	Tasks(name string) ([]cluster.Task, error)
	// Idle reports whether no node holds a task of the connector any more.
	Idle(name string) bool
	// ActiveTopics returns the topics from which records were received since the last reset, sorted.
	ActiveTopics(name string) []string
	Members() []cluster.Member

	// Create enters a connector under a free name, or fails with ErrExists.
	Create(ctx context.Context, name string, config map[string]string, initial cluster.TargetState) (cluster.Connector, error)
	// Put creates a connector or replaces its configuration. An unchanged configuration restarts nothing.
	Put(ctx context.Context, name string, config map[string]string) (c cluster.Connector, created bool, err error)
	// Patch merges changes into the newest configuration, so that concurrent patches are not lost. A nil value removes
	// its key.
	Patch(ctx context.Context, name string, patch map[string]*string) (cluster.Connector, error)
	Delete(ctx context.Context, name string) error
	SetTarget(ctx context.Context, name string, target cluster.TargetState) error
	// Restart restarts the connector, its tasks, or those that have failed. The answer shows everything selected as
	// RESTARTING.
	Restart(ctx context.Context, name string, o cluster.RestartOptions) (cluster.ConnectorStatus, error)
	// RestartTask restarts the task with this index in Tasks.
	RestartTask(ctx context.Context, name string, number int) error
	ResetActiveTopics(ctx context.Context, name string) error
}

// Offset is the progress of one topic partition: the next offset to be read. A negative Next asks that the progress
// be forgotten.
type Offset struct {
	Topic     string
	Partition int32
	Next      int64
	// Table, if not empty, is the table that a connector reads, and Next the version of it that is reflected.
	Table string
	// Time, if not zero, asks Lake.Move for the offset of the first record from that time on, instead of Next.
	Time time.Time
}

// Lake answers questions about tables, which have the progress (D1). Its methods honour ctx. Errors that wrap cluster.ErrInvalid or
// cluster.ErrNotFound are the caller's.
type Lake interface {
	// Offsets returns the progress of a connector, sorted by topic and partition, or none if nothing is committed.
	Offsets(ctx context.Context, c cluster.Connector) ([]Offset, error)
	// Move sets the progress of all given partitions, or of none. A negative Next removes the offset. The error is a
	// *BackwardError if the records cannot be read again, and wraps cluster.ErrInvalid for offsets that Kafka does not have.
	Move(ctx context.Context, c cluster.Connector, to []Offset) error
	// SelectTables lists those tables of the connectors' lakes that pass a filter.
	SelectTables(ctx context.Context, filter apitypes.TableFilter) ([]Table, error)
	// Partitions reports how far a connector is with each partition that it reads, and how far Kafka is, sorted.
	Partitions(ctx context.Context, c cluster.Connector) ([]Partition, error)
	// Page describes the table with this path. lake is one of those in SelectTables, or empty for the lake of the node. The
	// error wraps cluster.ErrNotFound if there is no such table.
	Page(ctx context.Context, lake, path string) (TablePage, error)
	// Rebuild makes a connector rebuild one of its tables from its sources, with the current configuration. It returns
	// once that is ordered, with a sentence about what will happen. The error wraps cluster.ErrInvalid if the table
	// cannot be rebuilt.
	Rebuild(ctx context.Context, c cluster.Connector, path string) (string, error)
	// RebuildTable finds the writer of a table, makes all checks, stores the settings, and returns once the rebuild is requested. It
	// refuses what Rebuild refuses.
	RebuildTable(ctx context.Context, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error)
	// CancelRebuild ends the rebuild of a table and takes back its settings.
	CancelRebuild(ctx context.Context, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error)

	// ListColumns returns the columns of a sink, or those of a source in each of its sinks. For other connectors, the error wraps
	// cluster.ErrInvalid.
	ListColumns(ctx context.Context, c cluster.Connector) ([]apitypes.Column, error)
	// CatalogName returns the name of a table in catalogs, or "".
	CatalogName(ctx context.Context, path string) string
	// ContinueOffsets begins a generation in each bronze table of a stopped sink whose topic is another one now. It returns these topics,
	// and those that the broker does not have.
	ContinueOffsets(ctx context.Context, c cluster.Connector) (continued, missing []string, err error)
	// DropTable deletes a table with all its versions. The error wraps cluster.ErrConflict if a connector writes or reads it.
	DropTable(ctx context.Context, r DropRequest) (Dropped, error)
	// Sweep confirms or rejects the waiting sweep of a table, and returns a sentence about the outcome. snapshot identifies the sweep; it may
	// be empty if only one waits. The error wraps cluster.ErrInvalid if there is no such sweep.
	Sweep(ctx context.Context, c cluster.Connector, table, snapshot string, confirm bool) (string, error)
	// ReportMissing raises a notice if a data file of a silver table's newest version, or its deletion vector, really is missing.
	// Readers in other processes report such files.
	ReportMissing(ctx context.Context, lake, table, file string) error

	// PlanRestore returns what Restore would do. The results of both become JSON.
	PlanRestore(ctx context.Context, c cluster.Connector) (any, error)
	// Restore fills the topic of an event store for some seconds, and returns the progress. It deletes a topic that has events only if
	// replace is set.
	Restore(ctx context.Context, c cluster.Connector, replace bool) (any, error)

	// ListLetters describes the selected letters, with the places of up to limit records for each reason.
	ListLetters(ctx context.Context, c cluster.Connector, s apitypes.DeadLetterSelection, limit int) (apitypes.DeadLetterReport, error)
	// CountLetters returns the open letters of a connector, and those of each of its tasks. It waits only briefly.
	CountLetters(ctx context.Context, c cluster.Connector) (apitypes.DeadLetterCount, map[cluster.TaskID]apitypes.DeadLetterCount)
	// DismissLetters dismisses the selected letters, and returns how many of them were open.
	DismissLetters(ctx context.Context, c cluster.Connector, s apitypes.DeadLetterSelection) (int64, error)
	// RetryLetters starts a retry of the selected letters, and returns its id.
	RetryLetters(ctx context.Context, c cluster.Connector, s apitypes.DeadLetterSelection) (string, error)
	// AwaitRetry waits until a retry has ended, or for some seconds.
	AwaitRetry(ctx context.Context, c cluster.Connector, id string) (apitypes.DeadLetterRetry, error)
	// AdviseOnLetters returns the next step for the open letters, by topic.
	AdviseOnLetters(ctx context.Context, c cluster.Connector) map[string]apitypes.DeadLetterAdvice
}

// Partition is one partition of a topic that a connector reads.
type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Next is the offset that is read next; null: nothing was read yet.
	Next *int64 `json:"next"`
	// Start and End are the limits of the partition in Kafka, and Lag is the number of offsets that are not in bronze
	// yet. Problem says why they are unknown.
	Start   int64  `json:"start"`
	End     int64  `json:"end"`
	Lag     int64  `json:"lag"`
	Problem string `json:"problem,omitempty"`
}

// TablePage describes a table.
type TablePage struct {
	Path      string   `json:"path"`
	Lake      string   `json:"lake"`
	Kind      string   `json:"kind"`
	Connector string   `json:"connector"`
	Topics    []string `json:"topics,omitempty"`
	// Query is the table's name in SQL. It is empty for a table in a lake other than the node's, which SQL cannot read.
	Query string `json:"query,omitempty"`
	// CatalogName is the table's name in catalogs, such as silver.shop_public_orders. It is empty likewise.
	CatalogName string `json:"catalog_name,omitempty"`
	delta.Description
	History []delta.CommitLine `json:"history"`
	// Anew is the number of rows in the new table if this one is being rebuilt, and null otherwise.
	Anew *int64 `json:"rows_made_anew"`
	// RebuildPending reports whether a rebuild is requested, and no task has started it yet.
	RebuildPending bool `json:"rebuild_pending,omitempty"`
	// RebuildBlocker says what keeps a rebuild from going on.
	RebuildBlocker string `json:"rebuild_blocker,omitempty"`
	// Report has the health and the inputs of the table. It may be nil.
	*lineage.Report
}

// Table describes one table for GET /sluice/v1/tables.
type Table struct {
	Path      string `json:"path"`
	Lake      string `json:"lake"`
	Kind      string `json:"kind"` // bronze, silver, gold, events, dead-letters
	Connector string `json:"connector"`
	Version   int64  `json:"version"`
	Files     int64  `json:"files"`
	Rows      int64  `json:"rows"`
	Bytes     int64  `json:"bytes"`
	// StoredBytes is the size of all files, including old versions and the log, at the last measurement. It is 0 before the first.
	StoredBytes int64 `json:"stored_bytes,omitempty"`
	// CommittedMs is the time of the newest commit in milliseconds since 1970, or 0 if there is none.
	CommittedMs int64 `json:"committed_ms"`
	// Report has the health and the inputs of the table. It may be nil.
	*lineage.Report
}

// RaisedEpoch is the result of POST /sluice/v1/connectors/{connector}/epoch for a table.
type RaisedEpoch struct {
	Table string `json:"table"`
	// Epochs are the new epochs by source.
	Epochs map[string]uint32 `json:"epochs"`
}

// BackwardError refuses to move back in a topic that keeps no records, such as that of a direct source.
type BackwardError struct {
	Connector, Topic string
	Partition        int32
	From, To         int64 // To < 0: forget
}

// Error implements error. It names the ways that there are.
func (e *BackwardError) Error() string {
	to := fmt.Sprintf("back to %d", e.To)
	if e.To < 0 {
		to = "back to the beginning"
	}
	return fmt.Sprintf("The offset of topic %s, partition %d, is %d and cannot go %s, because its source passes records to the sink "+
		"without storing them in Kafka. Nothing was changed. To rebuild silver from bronze, use `sluice table rebuild`. To copy a table "+
		"from the database again, use `sluice source snapshot`.", e.Topic, e.Partition, e.From, to)
}

// ErrStarting means that the node has not joined its cluster yet.
var ErrStarting = errors.New("starting")

// Options configure a Server.
type Options struct {
	Cluster  Cluster
	Lake     Lake
	Registry *config.Registry
	// Graph returns the current lineage of all tables; nil: connectors inherit no health from their inputs.
	Graph func() *lineage.Graph
	// Activity keeps what has happened to connectors; nil: nothing is kept.
	Activity activityLog
	// Defaults are settings of the node that connectors inherit.
	Defaults config.Defaults
	// Reach is asked by validate, and by writes that create a connector or point it elsewhere; nil: not.
	Reach config.Reach
	// Reveals returns a phrase for everything that storing a configuration would reveal, after some connectors are deleted. If it is nil,
	// no request is refused for that.
	Reveals func(ctx context.Context, config map[string]string, deletes []string) []string
	// SnapshotReveals is Reveals for restoring a snapshot. It must be set if Reveals is.
	SnapshotReveals func(ctx context.Context, snapshot []byte) []string
	// UnmatchedNames is the part of Reveals that needs Kafka, with the error that Reveals ignores. It may be nil.
	UnmatchedNames func(ctx context.Context, stored, next cluster.Connector) ([]string, error)
	// ConfirmsReveals makes every such request need the parameter reveal=true.
	ConfirmsReveals bool
	// KafkaClusterID returns the id of the Kafka cluster for GET /, or "" if it is not known; nil: never known.
	KafkaClusterID func() string
	// Health returns nil if the node's control loop answers, and ErrStarting before it is up; nil: always healthy.
	Health func(context.Context) error
	// AdmitChange returns an error while connectors and tables must not be changed. Members can be changed in any case. It may be nil.
	AdmitChange func(context.Context) error
	// Problems returns what is wrong with the cluster as a whole, each with its fix; nil: nothing.
	Problems func(context.Context) []string
	// Loggers are the levels for /admin/loggers; nil: a new registry.
	Loggers *loggers.Registry
	// BroadcastLevel sets a logger's level on the other nodes; nil: there are none.
	BroadcastLevel func(ctx context.Context, logger string, level slog.Level) error
	// Logger receives the request log (as logger "rest"); nil: none.
	Logger *slog.Logger

	// Node names this node; Version is the version of the binary.
	Node, Version, Commit string
	// EverybodyReads exempts the requests that read rows from the check of the local user.
	EverybodyReads bool
	// Metrics serves /metrics; nil: 404.
	Metrics http.Handler
	// Conditions asks all nodes for their condition; nil: there are none.
	Conditions func(ctx context.Context) []cluster.Condition
	// Figures asks the nodes for the measurements of a connector's tasks, or of all tasks if connector is empty; nil:
	// there are none.
	Figures func(ctx context.Context, connector string) []cluster.TaskFigures
	// Stats returns the value of GET /sluice/v1/stats; nil: 404.
	Stats func() any
	// Drain moves the tasks of a member to others, or allows it to have tasks again; nil: 404.
	Drain func(ctx context.Context, member string, on bool) error
	// Leave is like Drain, until the member starts again; nil: use Drain.
	Leave func(ctx context.Context, member string) error
	// RaiseEpoch begins a new epoch for the sources (or one) of the silver tables (or one) of a connector; nil: 404. Errors that wrap
	// cluster.ErrInvalid or cluster.ErrNotFound are the caller's.
	RaiseEpoch func(ctx context.Context, c cluster.Connector, table, source string) ([]RaisedEpoch, error)
	// Dismiss dismisses notices of a connector; nil: 404.
	Dismiss func(ctx context.Context, connector string, keys []notice.Key) error
	// MirrorSinks has the name of the sink for each source of a mirror. Pages and commands show the two as one.
	MirrorSinks map[string]string
	// Files is the node's connectors.dir; nil: it has none, and all connectors can be changed.
	Files Files
	// Admin has the verbs of operators on the cluster; nil: 404.
	Admin Admin

	// Timeout limits a request (default 90 s), and HealthTimeout a GET /health (default 10 s).
	Timeout, HealthTimeout time.Duration
	// AllowOrigin and AllowMethods are access.control.allow.origin and .methods: CORS is off while empty.
	AllowOrigin, AllowMethods string
	// Hosts are the names, besides localhost, by which browsers on this machine may reach a node that does not identify callers.
	Hosts []string
}
