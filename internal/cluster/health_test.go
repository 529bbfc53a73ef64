package cluster

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestHealth(t *testing.T) {
	running := TaskStatus{State: Running}
	with := func(tasks ...TaskStatus) ConnectorStatus { return ConnectorStatus{State: Running, Tasks: tasks} }
	noticed := func(dismissed bool) ConnectorStatus {
		s := with(running)
		s.Notices = []notice.Notice{{Text: "a mask matches nothing", Dismissed: dismissed}}
		return s
	}

	for _, c := range []struct {
		status ConnectorStatus
		want   string
	}{
		{with(running), "ok: "},
		{with(TaskStatus{State: Running, Trace: TraceNoInput + "bronze/t yet"}), "ok: "},
		{noticed(true), "ok: "},
		{noticed(false), "attention: a mask"},
		{with(), "attention: the connector has no tasks"},
		{with(running, TaskStatus{}), "attention: task 1: it is unassigned"},
		{with(TaskStatus{State: Running, Trace: "waiting to retry: 503"}), "attention: task 0: waiting"},
		{ConnectorStatus{State: Paused, Tasks: []TaskStatus{{State: Paused}}}, "attention: the connector is paused"},
		{with(TaskStatus{State: Running, Trace: "503"}, TaskStatus{State: Running, Trace: TraceStalled + "x"}), "stalled: task 1: "},
		{ConnectorStatus{State: Running, Tasks: []TaskStatus{running}, CutOff: true}, "stalled: this node is still starting"},
		{with(TaskStatus{State: Running, Trace: TraceStalled}, TaskStatus{State: Failed, Trace: "denied"}), "failed: task 1: denied"},
		{ConnectorStatus{State: Failed, Trace: "invalid"}, "failed: invalid"},
	} {
		if h, why := c.status.Health(); !strings.HasPrefix(h.String()+": "+why, c.want) {
			t.Errorf("%+v: %s: %s; want %s", c.status, h, why, c.want)
		}
	}
}

func TestATaskKeepsFailingOnlyWhileItIsTried(t *testing.T) {
	for status, want := range map[TaskStatus]bool{
		{State: Running, Trace: TraceStalled}:                                              true,
		{State: Running, Trace: "waiting"}:                                                 false,
		{State: Failed, Trace: "for good"}:                                                 false,
		{State: Failed, Trace: TraceRetried, Deaths: Deaths{Count: DeathsBeforeDelay - 1}}: true,
		{State: Failed, Trace: TraceRetried, Deaths: Deaths{Count: DeathsBeforeDelay}}:     false,
	} {
		status.Node = "n1"
		expect.Equal(t, status.KeepsFailing(), want, status)
	}
}

func TestAConnectorNeedsAttentionOnANodeWithoutALeader(t *testing.T) {
	health, reason := ConnectorStatus{State: Running, Tasks: []TaskStatus{{State: Running}}, Leaderless: true}.Health()
	expect.Equal(t, health, HealthAttention)
	expect.Contains(t, reason, "no contact with a leader")
}

func TestEachFaultMakesANodeUnfit(t *testing.T) {
	expect.Equal(t, Fitness{}.Fit(), true)
	for _, f := range []Fitness{{Kafka: Partial}, {Lake: DifferentLake}, {TasksFail: true}} {
		expect.Equal(t, f.Fit(), false, f)
	}
}

func TestAFailingQueryIsNoReasonToTryAnotherNode(t *testing.T) {
	t.Parallel()
	for cause, want := range map[string]bool{"no answer": true, "division by zero" + TraceQueryFails: false} {
		status := TaskStatus{Node: "n1", State: Running, Trace: TraceStalled + cause}
		if status.KeepsFailing() != want || status.Health() != HealthStalled {
			t.Errorf("%s: KeepsFailing is %t, and the health is %v", cause, status.KeepsFailing(), status.Health())
		}
	}
}
