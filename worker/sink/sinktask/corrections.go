package sinktask

import (
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// correctionTurn lets the tasks of a node correct one table at a time. It is safe for concurrent use.
type correctionTurn struct {
	mu     sync.Mutex
	holder *TaskRun
	// keptUntil is zero while the holder runs. Until then, only the next run of its task gets the turn.
	keptUntil time.Time
}

// restartTimeout is how long a task that has ended during a correction keeps its turn, so that a restart does not cost it its work.
const restartTimeout = 30 * time.Second

// Take gives a run the turn unless another task has it, and reports whether it did.
func (t *correctionTurn) Take(run *TaskRun) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	hasExpired := !t.keptUntil.IsZero() && time.Now().After(t.keptUntil)
	if t.holder == nil || hasExpired || t.isHeldBy(run.Task.ID) {
		t.holder = run
		t.keptUntil = time.Time{}
	}
	return t.holder == run
}

func (t *correctionTurn) isHeldBy(task cluster.TaskID) bool {
	return t.holder != nil && t.holder.Task.ID == task
}

// Release ends the turn of a run's task, if that has it.
func (t *correctionTurn) Release(run *TaskRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isHeldBy(run.Task.ID) {
		t.holder = nil
	}
}

// Leave notes that a run has ended.
func (t *correctionTurn) Leave(run *TaskRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holder == run {
		t.keptUntil = time.Now().Add(restartTimeout)
	}
}

// MayCorrect reports whether a run may begin to correct a table now, and then gives it the turn. Release 0.12 would misread a table whose
// key a correction has chosen.
func (r *Runner) MayCorrect(run *TaskRun, choosesKey bool) bool {
	if r.isUpgrading() || (choosesKey && !r.mayUseNewForms()) {
		return false
	}
	return r.Corrections.Take(run)
}
