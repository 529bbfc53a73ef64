package observer

import (
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestATurnThatHasPassedIsNotBlamedForAStall(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		left        time.Duration
		trace, want string
	}{{-time.Minute, ownership.TraceStalled, "task"}, {time.Hour, ownership.TraceStalled, "cost-limit"}, {-time.Minute, "", "cost-limit"}} {
		waits := map[ownership.TaskID]*ownership.Wait{{}: {Cause: "cost-limit", UntilMs: time.Now().Add(c.left).UnixMilli()}}
		ob := &Observer{o: Options{StallAfter: time.Hour}, findings: &findings{at: time.Now(), waits: waits}}
		st := ob.CorrectStatus(ownership.ConnectorStatus{Tasks: []ownership.TaskStatus{{State: ownership.Running, Trace: c.trace}}})
		expect.Equal(t, st.Waits()[0].Cause, c.want, c)
	}
}

func TestNoRestartIsAdvisedIfTheLakeCannotBeRead(t *testing.T) {
	t.Parallel()

	w := &watch{running: true, status: ownership.TaskStatus{Node: "n1"}, stored: stored{err: errors.New("connection refused")}}
	expect.Contains(t, w.culprit(), "lake.url")
}
