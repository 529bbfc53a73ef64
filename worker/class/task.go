package class

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/timeshare"
	"sluice.io/sluice/worker/task/watchdog"
)

// Task is one run of a task, and what the node lends it.
type Task struct {
	cluster.Task
	Status  Status
	Host    Host
	Notices notice.Reporter // for what an operator must know although the run makes progress
	Log     *slog.Logger

	// Connectors returns all connectors that the cluster has now.
	Connectors func() []cluster.Connector
	// Cluster is nil if the worker runs without a coordinator.
	Cluster Cluster
	Formats *cdc.Registry
	// Port is the whole interface to the cluster. Without a coordinator, its methods have fallbacks.
	Port cluster.Coordinator
	// Published is that of the worker's options, and may be nil.
	Published func(ctx context.Context, lake objstore.Bucket, ownCatalog bool) bool

	MemoryLimit int64              // of the node
	DataDir     string             // for caches; it may be empty
	Crash       func(phase string) // for the kill test; nil otherwise
}

// Status takes the reports of a run. One that calls neither Done, Alive nor Moved, and makes no requests to its lake, is stalled.
type Status interface {
	// Doing names the part of the work that begins.
	Doing(what string)
	// Done reports that a step is complete or that no input waits, and that the run may rest for a time. It ends Waiting and Fail.
	Done(rest time.Duration)
	// Alive is Done for a run that goes on waiting.
	Alive(rest time.Duration)
	// Moved reports that long work has come a little further.
	Moved()
	// Fail reports that an attempt has failed, and that the run will try again.
	Fail(reason string)
	// Waiting sets what the run waits for, or clears it.
	Waiting(reason string)
	// Worked adds to the load by which tasks are placed.
	Worked(bytes int64)
	// Measure sets the function that provides the metrics of the task. Other goroutines call it.
	Measure(func(*cluster.TaskFigures))
}

// Host is what the runs on a node share.
type Host interface {
	// Lake returns a lake, which must not be closed.
	Lake(ctx context.Context, url string) (objstore.Bucket, error)
	// Kafka returns a client with the node's properties and the overrides.
	Kafka(ctx context.Context, overrides map[string]string) (c *kafka.Client, release func(), err error)
	// AwaitTopic waits until a topic exists with some partitions, or the run ends.
	AwaitTopic(c *kafka.Client, name string, partitions []int32) (kafka.Topic, error)
	// Ends returns the ends of the partitions of a topic that the connector appends on this node.
	Ends(topic string) map[int32]int64
	// Decoder returns a decoder for the format and transforms of a sink.
	Decoder(*config.Sink) (connectors.Decoder, error)

	// Append appends partitions of the task's topic to bronze, until the run ends.
	Append(s *config.Sink, partitions []int32) error
	// Merge merges the task's silver tables, until the run ends.
	Merge(s *config.Sink, policy lifecycle.Policy) error
	// Tables returns the tables that are appended to.
	Tables() *tableio.Tables
	// Watch signals each commit of this node's tasks to some tables, until stop is called. It is a hint, since other nodes commit, too.
	Watch(lake objstore.Bucket, paths []string) (news <-chan struct{}, stop func())

	// Vacuum vacuums a table in intervals (0: never) and applies the connector's settings versions.* to it, until ctx ends.
	// It is a helper for Beside. expireBefore returns the version before which all others expire early, or 0.
	Vacuum(ctx context.Context, lake objstore.Bucket, path string, every time.Duration, expireBefore func() int64) error
	// TryCompact calls compact, unless another table of the node has its turn.
	TryCompact(compact func())
	// GoldMemory returns the memory that the gold tables of the node share.
	GoldMemory() *spill.Budget
	// GoldProcessors returns the processors on which their long computations take turns.
	GoldProcessors() *timeshare.Pool
	// Meter makes the status show what the connector's requests to a lake cost, and returns a function that counts them.
	Meter(lakeURL string) func() Bill

	// Serve offers a service in the name of the connector, until stop is called. s must be comparable.
	Serve(s Service) (stop func())

	// AskRound sends a request to all nodes that have tasks of a sink, and returns the reports of those that answer before ctx ends.
	AskRound(ctx context.Context, q barrier.Request) []barrier.Report
	// VectorWrites returns what keeping deletion vectors costs, as a number of writes, for the last merge of each table of a sink that this
	// node has merged since some time.
	VectorWrites(sink string, since time.Time) int
	// Written counts the writes of a sink on object storage on all nodes, together with the states that this task's connector writes.
	// Only the difference between two calls has a meaning.
	Written(sink *config.Sink) int64
	barrier.Accounts
	// Reporter returns the notice.Reporter for the notices of another connector.
	Reporter(c cluster.Connector) notice.Reporter

	// Keys returns the keys of personal data.
	Keys(*config.EventKeys) *eventkeys.Ring
}

// Bill has the requests of a connector on a node.
type Bill struct {
	// Writes counts uploads and listings, except for those of publications. Only the difference between two values has a meaning.
	Writes int64
	// WritesADay and ReadsADay are all requests of a day at the recent rate.
	WritesADay, ReadsADay int64
}

// ErrKind is the error of a run whose task is of an unknown kind.
var ErrKind = tableio.Permanent(errors.New("a task of this kind requires a newer release: upgrade this node"))

// NoInput returns the trace of a task whose bronze table has no rows yet.
func NoInput(bronze string) string { return cluster.TraceNoInput + bronze + " yet; waiting for it" }

// Beside runs main, and a helper beside it, until either has failed or main has returned. It waits for both. The requests
// of the helper do not count as progress of the task.
func Beside(ctx context.Context, main, helper func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	g, ctx := guard.WithContext(ctx)
	g.Go(func() error { return helper(watchdog.With(ctx, nil)) })
	err := guard.Do(func() error { return main(ctx) })
	stop()
	if failed := g.Wait(); failed != nil && !errors.Is(failed, context.Canceled) {
		return failed
	}
	return err
}

// BrokerError marks the errors of a broker that waiting cannot solve.
func BrokerError(err error) error {
	var bad *kafka.ConfigError
	var large *memshare.RecordError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &bad), errors.As(err, &large), errors.Is(err, kafka.ErrAuthorization), errors.Is(err, kafka.ErrRetentionLoss),
		errors.Is(err, kafka.ErrEndBelow), errors.Is(err, kafka.ErrTruncated), errors.Is(err, kafka.ErrNoOffset),
		errors.Is(err, kafka.ErrTopicRecreated), errors.Is(err, bronze.ErrTopicChanged):
		return tableio.Permanent(err)
	}

	return err
}

// TableExists reports whether there is a table at a path.
func TableExists(ctx context.Context, lake objstore.Bucket, path string) (bool, error) {
	_, err := delta.Open(ctx, lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return false, nil
	}
	return err == nil, err
}
