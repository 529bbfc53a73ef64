package observer

import (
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
