package autorestart

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// failing is a cluster with one connector whose task fails again some time after each restart.
type failing struct {
	connector cluster.Connector
	task      cluster.TaskStatus
	follower  bool
	runsFor   time.Duration
	failsAt   time.Time
	// delays has the time from each failure to its restart.
	delays []time.Duration
}

func (f *failing) LeaderInfo() cluster.LeaderInfo  { return cluster.LeaderInfo{Self: !f.follower} }
func (f *failing) Connectors() []cluster.Connector { return []cluster.Connector{f.connector} }

func (f *failing) Status(string) (cluster.ConnectorStatus, error) {
	if time.Now().Before(f.failsAt) {
		return cluster.ConnectorStatus{}, nil
	}
	return cluster.ConnectorStatus{Tasks: []cluster.TaskStatus{f.task}}, nil
}

func (f *failing) Restart(context.Context, string, cluster.RestartOptions) (cluster.ConnectorStatus, error) {
	f.delays = append(f.delays, time.Since(f.failsAt))
	f.failsAt = time.Now().Add(f.runsFor)
	return cluster.ConnectorStatus{}, nil
}

func isSeconds(d time.Duration, seconds int) bool { return d == time.Duration(seconds)*time.Second }

func TestRestarts(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*failing)
		want   []int // in seconds
	}{
		"the delay grows to an hour": {func(*failing) {}, []int{5, 10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600}},
		"a limit":                    {func(f *failing) { f.connector.Config["errors.restart.max"] = "2" }, []int{5, 10}},
		"a long run resets it":       {func(f *failing) { f.runsFor = time.Hour }, []int{5, 5, 5}},
		"not enabled":                {func(f *failing) { clear(f.connector.Config) }, nil},
		"paused":                     {func(f *failing) { f.connector.Target = cluster.TargetPaused }, nil},
		"not the leader":             {func(f *failing) { f.follower = true }, nil},
		"a node has died before":     {func(f *failing) { f.task.Deaths.Count, f.runsFor = 1, time.Hour }, []int{5, 5, 5}},
		"it is delayed after deaths": {func(f *failing) { f.task.Deaths.Count, f.task.State = 3, cluster.Running }, nil},
		"its topic was recreated":    {func(f *failing) { f.task.Node = "" }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &failing{runsFor: interval, failsAt: time.Now().Add(interval)}
				f.task = cluster.TaskStatus{State: cluster.Failed, Node: "n1"}
				f.connector = cluster.Connector{Name: "a", Target: cluster.TargetRunning}
				f.connector.Config = map[string]string{"errors.restart.enable": "true"}
				c.change(f)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Hour)
				defer cancel()

				_ = Run(ctx, f, slog.New(slog.DiscardHandler))
				if !slices.EqualFunc(f.delays, c.want, isSeconds) {
					t.Errorf("the delays are %v", f.delays)
				}
			})
		})
	}
}
