// Package autorestart restarts the failed connectors and tasks that have errors.restart.enable. Only the leader does that, and it counts
// the restarts in memory, so a new leader starts again with the shortest delay.
package autorestart

import (
	"context"
	"log/slog"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	interval   = time.Second
	firstDelay = 5 * time.Second
	maxDelay   = time.Hour
	// forgetAfter is how long a connector must run without a failure before its restarts are forgotten.
	forgetAfter = 10 * time.Minute
	// restartTimeout limits the wait for the cluster.
	restartTimeout = 30 * time.Second
)

// Cluster is what Run needs of the coordinator.
type Cluster interface {
	LeaderInfo() cluster.LeaderInfo
	Connectors() []cluster.Connector
	Status(name string) (cluster.ConnectorStatus, error)
	Restart(ctx context.Context, name string, o cluster.RestartOptions) (cluster.ConnectorStatus, error)
}

// series is the record of a connector that keeps failing with one configuration.
type series struct {
	version  uint64
	restarts int
	delay    time.Duration
	// failedSince is when the present failure was first seen, or zero. lastFailed is when any failure was last seen.
	failedSince, lastFailed time.Time
}

// Run restarts what has failed until ctx ends.
func Run(ctx context.Context, cluster Cluster, log *slog.Logger) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()

	var all map[string]*series
	for {
		select {
		case <-tick.C:
			all = round(ctx, cluster, log, all)
		case <-ctx.Done():
			return nil
		}
	}
}

// round makes the restarts that are due, and returns the records that are still needed.
func round(ctx context.Context, coord Cluster, log *slog.Logger, before map[string]*series) map[string]*series {
	if !coord.LeaderInfo().Self {
		return nil
	}

	after := map[string]*series{}
	for _, c := range coord.Connectors() {
		limit := config.MaxRestarts(c.Config)
		if limit == 0 || c.Target != cluster.TargetRunning {
			continue
		}
		s := before[c.Name]
		if s == nil || s.version != c.Version || time.Since(s.lastFailed) > forgetAfter {
			s = &series{version: c.Version, delay: firstDelay}
		}

		after[c.Name] = s
		status, _ := coord.Status(c.Name) // it is empty if the connector was deleted meanwhile
		s.observe(mayRestart(status))
		if !s.failedSince.IsZero() && time.Since(s.failedSince) >= s.delay && s.restarts < limit {
			s.restart(ctx, coord, log, c.Name)
		}
	}

	return after
}

func (s *series) observe(failed bool) {
	if !failed {
		s.failedSince = time.Time{}
		return
	}
	s.lastFailed = time.Now()
	if s.failedSince.IsZero() {
		s.failedSince = s.lastFailed
	}
}

func (s *series) restart(ctx context.Context, coord Cluster, log *slog.Logger, name string) {
	ctx, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()

	s.failedSince = time.Time{}
	if _, err := coord.Restart(ctx, name, cluster.RestartOptions{IncludeTasks: true, OnlyFailed: true}); err != nil {
		log.Warn("cannot restart a failed connector; trying again later", "connector", name, "error", err)
		return
	}
	s.restarts++
	s.delay = delay.Double(s.delay, maxDelay)
	log.Info("restarted a failed connector automatically", "connector", name, "restarts", s.restarts)
	activity.Report(ctx, name, activity.New(activity.Restarted, "The failed tasks were restarted automatically"))
}

// mayRestart reports whether something has failed, and nothing of it needs an operator's decision. That is needed for a task that the
// cluster has taken from its owner because its topic was recreated. A task that kills its nodes never fails: it is delayed instead.
func mayRestart(status cluster.ConnectorStatus) bool {
	failed := status.State == cluster.Failed
	for _, t := range status.Tasks {
		if t.State != cluster.Failed {
			continue
		}
		if t.Node == "" {
			return false
		}
		failed = true
	}

	return failed
}
