package worker

import (
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/notice"

	"github.com/prometheus/client_golang/prometheus"
)

// Ownership is the part of the cluster that the Runtime needs.
type Ownership interface {
	cluster.Coordinator
	// Report reports the statuses of tasks. It may wait for a leader.
	Report(ctx context.Context, statuses []cluster.TaskStatus) error
	// AddActiveTopics adds topics from which a connector has received records. It is called repeatedly; known topics
	// cost nothing.
	AddActiveTopics(ctx context.Context, connector string, topics ...string) error
}

// Options configure a Runtime.
type Options struct {
	// Node is this node's id.
	Node      string
	Ownership Ownership
	// Kafka are the worker's client properties; connectors override them by consumer.override.*.
	Kafka kafka.Properties
	// Direct is set on a node whose sources need no broker. Kafka then names none.
	Direct kafka.Direct
	// OpenLake opens a lake by URL. The Runtime opens each URL once and closes it at the end.
	OpenLake func(ctx context.Context, url string) (objstore.Bucket, error)
	// Formats are the change formats that this node can decode.
	Formats *cdc.Registry
	// Defaults are settings of the node that connectors inherit.
	Defaults config.Defaults
	// DataDir is a folder for caches of table tasks.
	DataDir string
	// Cache holds parts of the files of remote lakes; nil: none.
	Cache *cache.Cache
	// RowCacheLimit is the most bytes of DataDir's disk for copies of the files from which merges often read rows; 0: there are none.
	RowCacheLimit int64
	// MemoryLimit is the memory that the process may use, in bytes; 0: 1 GiB. The Runtime uses shares of it for fetched
	// records, for rows on their way to bronze, and for changes on their way to silver (D9).
	MemoryLimit int64
	// Grace is how long a stopped task may take to finish its batch; 0: 15 s.
	Grace time.Duration
	// StallAfter is the shortest time without progress after which a task is stalled; 0: 30 s. Tests shorten it.
	StallAfter time.Duration
	// CheckFilesEvery is how often the task of a silver table checks that its files exist; 0: that depends on the lake. Tests shorten it.
	CheckFilesEvery time.Duration
	// KeepVersionsFor is how long a replaced version stays readable, whatever versions.max is; 0: 30 minutes. Tests shorten it.
	KeepVersionsFor time.Duration
	// MissingFile is called when a task misses a file of a table, as described for rows.OnMissing; may be nil.
	MissingFile func(t *delta.Table, file string)
	Logger      *slog.Logger
	// Notices returns the notice.Reporter for the tasks of a version of a connector; nil: notices are discarded.
	Notices func(connector string, version uint64) notice.Reporter
	// ErasureDue is called when a task has left work for Erasures; may be nil.
	ErasureDue func()
	// ActiveTopics returns the topics from which a connector has received records since it was created; may be nil.
	ActiveTopics func(connector string) []string
	// AskSource sends a SourceRequest to the task of a source, on whichever node it runs; nil: gaps do not cause snapshots.
	AskSource func(ctx context.Context, source cluster.Connector, op string, tables []string) (json.RawMessage, error)
	// AskNode sends a RoundRequest as JSON to another node, and returns what AnswerRound has returned there; nil: there are no other nodes.
	AskNode func(ctx context.Context, node string, body []byte) ([]byte, error)
	// Published reports whether a table of a lake is published in an Iceberg catalog.
	// ownCatalog means that the table's sink names a catalog. It is called often; nil: no table is published.
	Published func(ctx context.Context, lake objstore.Bucket, ownCatalog bool) bool
	// BaseContext returns the context whose values all tasks get. Its end does not stop them; nil: context.Background.
	BaseContext func() context.Context
	// Registerer receives the Runtime's metrics; nil: there are none.
	Registerer prometheus.Registerer
	// Crash is called at the phases of commits, for the kill test; nil otherwise.
	Crash func(phase string)
}

func (o *Options) fill() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.BaseContext == nil {
		o.BaseContext = context.Background
	}
	if o.MemoryLimit <= 0 {
		o.MemoryLimit = 1 << 30
	}

	if o.Grace <= 0 {
		o.Grace = 15 * time.Second
	}
	if o.StallAfter <= 0 {
		o.StallAfter = 30 * time.Second
	}
	if o.Notices == nil {
		o.Notices = func(string, uint64) notice.Reporter { return notice.Discard }
	}
}
