package health

import (
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnIntervalThatHasPassedIsNotBlamedForAStall(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		left        time.Duration
		trace, want string
	}{{-time.Minute, cluster.TraceStalled, "task"}, {time.Hour, cluster.TraceStalled, "cost-limit"}, {-time.Minute, "", "cost-limit"}} {
		waits := map[cluster.TaskID]*cluster.Wait{{}: {Cause: "cost-limit", UntilMs: time.Now().Add(c.left).UnixMilli()}}
		ob := &Observer{o: Options{StallAfter: time.Hour}, findings: &findings{at: time.Now(), waits: waits}}
		st := ob.CorrectStatus(cluster.ConnectorStatus{Tasks: []cluster.TaskStatus{{State: cluster.Running, Trace: c.trace}}})
		expect.Equal(t, st.Waits()[0].Cause, c.want, c)
	}
}

func TestNoRestartIsAdvisedIfTheLakeCannotBeRead(t *testing.T) {
	t.Parallel()

	w := &watch{running: true, status: cluster.TaskStatus{Node: "n1"}, stored: stored{err: errors.New("connection refused")}}
	expect.Contains(t, w.culprit(), "lake.url")
}
