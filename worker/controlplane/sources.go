package controlplane

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
)

// CheckSource returns what a source lacks in its database and in Kafka. The zero Connectors checks only the database.
func (cs *Connectors) CheckSource(ctx context.Context, c cluster.Connector) ([]capture.Finding, error) {
	return cs.CheckSourceFor(ctx, c)
}

// CheckSourceFor is like CheckSource, and also checks the masks of sinks that are not created yet.
func (cs *Connectors) CheckSourceFor(ctx context.Context, c cluster.Connector, sinks ...cluster.Connector) ([]capture.Finding, error) {
	conn, err := able[class.DatabaseReader](cs, c, "checks of a database")
	if err != nil {
		return nil, err
	}
	return conn.Inspect(ctx, cs.Node, sinks...)
}

// DropSource removes what a source has created in its database, and returns a sentence for each thing. It works on the zero Connectors.
func (cs *Connectors) DropSource(ctx context.Context, c cluster.Connector) ([]string, error) {
	conn, err := able[class.DatabaseReader](cs, c, "changes of a database")
	if err != nil {
		return nil, err
	}
	return conn.Drop(ctx)
}

// SourceOffset returns the progress of a source. offset is nil if there is none.
func (cs *Connectors) SourceOffset(ctx context.Context, c cluster.Connector) (partition, offset map[string]any, err error) {
	conn, err := able[class.DatabaseReader](cs, c, "positions in a database")
	if err != nil {
		return nil, nil, err
	}
	return conn.Position(ctx, cs.Node)
}

// SetSourceOffset replaces the progress of a source, which must be stopped. A nil offset clears it.
func (cs *Connectors) SetSourceOffset(ctx context.Context, c cluster.Connector, partition, offset map[string]any) error {
	conn, err := able[class.DatabaseReader](cs, c, "positions in a database")
	if err != nil {
		return err
	}
	return conn.SetPosition(ctx, cs.Node, partition, offset)
}

const (
	// idleEvery is the interval in which the databases of sources that do not run are asked, and idleTimeout limits each question.
	idleEvery   = 15 * time.Second
	idleTimeout = 10 * time.Second
)

// IdleSources measures how much log databases keep for sources that are paused, stopped or failed: that is when their disks fill.
// It is a prometheus.Collector.
type IdleSources struct {
	Connectors *Connectors
	// Leads reports whether this node is the leader, which alone asks.
	Leads  func() bool
	Logger *slog.Logger

	mu      sync.Mutex
	metrics []prometheus.Metric
}

// Run measures until ctx ends.
func (w *IdleSources) Run(ctx context.Context) error {
	for delay.Sleep(ctx, idleEvery) {
		var all []prometheus.Metric
		for _, c := range w.Connectors.Cluster.Connectors() {
			if !w.Leads() {
				break
			}

			err := guard.Do(func() error {
				metrics, err := w.measure(ctx, c)
				all = append(all, metrics...)
				return err
			})
			if err != nil && ctx.Err() == nil {
				w.Logger.Debug("cannot measure the log that a source holds back", "connector", c.Name, "error", err)
			}
		}

		w.mu.Lock()
		w.metrics = all
		w.mu.Unlock()
	}

	return nil
}

func (w *IdleSources) measure(ctx context.Context, c cluster.Connector) ([]prometheus.Metric, error) {
	cs := w.Connectors
	st, err := cs.Cluster.Status(c.Name)
	if err != nil || slices.ContainsFunc(st.Tasks, func(t cluster.TaskStatus) bool { return t.State == cluster.Running }) {
		return nil, nil // it was deleted meanwhile, or measures itself
	}

	conn, err := able[class.DatabaseReader](cs, c, "logs")
	if err != nil {
		return nil, unlessCannot(err)
	}
	ctx, cancel := context.WithTimeout(ctx, idleTimeout)
	defer cancel()

	metrics, err := conn.Idle(ctx, cs.Node, cs.Cluster.Reporter(c.Name, c.Version))
	if err != nil {
		return nil, fmt.Errorf("ask the database: %w", err)
	}
	return metrics, nil
}

// Describe implements prometheus.Collector. It describes nothing, since the metrics are those of the classes.
func (*IdleSources) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (w *IdleSources) Collect(out chan<- prometheus.Metric) {
	w.mu.Lock()
	metrics := w.metrics
	w.mu.Unlock()
	for _, m := range metrics {
		out <- m
	}
}
