package class

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// DatabaseReader is a connector that reads the log of a database. These methods need no running task.
type DatabaseReader interface {
	// Inspect returns what is missing in the database and in Kafka. It changes nothing. If n.Kafka is nil it leaves Kafka out.
	// It also checks the masks of the cluster's sinks, and of those that are planned.
	Inspect(ctx context.Context, n Node, planned ...cluster.Connector) ([]capture.Finding, error)
	// Position returns the progress as Kafka Connect shows that of a source. offset is nil if there is none.
	Position(ctx context.Context, n Node) (partition, offset map[string]any, err error)
	// LeftOut returns the columns that the connector excludes or holds.
	LeftOut(ctx context.Context, n Node) ([]apitypes.Column, error)
	// SetPosition replaces the progress by what Position or Debezium has returned. A nil offset clears it.
	SetPosition(ctx context.Context, n Node, partition, offset map[string]any) error
	// Drop removes what the connector has created in the database, and returns a sentence for each thing.
	Drop(ctx context.Context) ([]string, error)
	// Idle returns the metrics of a connector whose task does not run, and keeps its notice about the log that it holds back.
	Idle(ctx context.Context, n Node, notices notice.Reporter) ([]prometheus.Metric, error)
}

// Service is what a run offers to callers. Its methods are safe for concurrent use.
type Service interface {
	// Answer returns a value that becomes JSON. connectors are all that the cluster has.
	Answer(ctx context.Context, q Request, connectors []cluster.Connector) (any, error)
	Metrics() []prometheus.Metric
	// Topics returns the topics that the run writes.
	Topics() []string
}

// Request is a request to the running task of a source. Nodes send it to each other.
type Request struct {
	Connector string `json:"source"`
	// Op is "status", "snapshot", "verify", which starts a comparison, or "verified", which asks for the result of the one with the ID.
	Op     string   `json:"op"`
	Tables []string `json:"tables,omitempty"`
	ID     string   `json:"id,omitempty"`
}
