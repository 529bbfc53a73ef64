package observer

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
)

func TestABlockedTableHasTimeToFindItsConflictAgainAfterAMove(t *testing.T) {
	const limit = time.Minute
	now := time.Now()
	w := &watch{since: now.Add(-time.Hour), running: true, stored: stored{confirmed: true}}
	w.status.State = ownership.Running
	w.status.Node = "n1"
	w.status.Trace = rebuild.Waiting + "silver/t"
	w.judge(now, limit)

	w.status.Node = "n2"
	w.status.Trace = ""
	w.judge(now.Add(time.Second), limit)
	if w.verdict.Stalled {
		t.Errorf("right after the move, the task is stalled: %s", w.verdict.Reason)
	}

	w.judge(now.Add(limit), limit)
	if !w.verdict.Stalled {
		t.Error("a task that no longer explains its wait is not stalled")
	}
}

func TestAFailureStaysVisibleAfterAMoveUntilTheTaskAdvances(t *testing.T) {
	now := time.Now()
	w := &watch{since: now, running: true}
	w.status = ownership.TaskStatus{State: ownership.Failed, Node: "n1", Trace: "denied"}
	w.judge(now, time.Minute)

	for _, step := range []struct {
		node              string
		advances, visible bool
	}{{node: "n1"}, {node: "n2", visible: true}, {node: "n3", visible: true}, {node: "n3", advances: true}} {
		now = now.Add(time.Second)
		if step.advances {
			w.since = now
		}

		w.status = ownership.TaskStatus{State: ownership.Running, Node: step.node}
		w.judge(now, time.Minute)
		if strings.Contains(w.verdict.Reason, "n1: denied") != step.visible {
			t.Errorf("%+v: the verdict is %+v", step, w.verdict)
		}
	}
}
