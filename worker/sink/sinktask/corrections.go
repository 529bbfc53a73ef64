package sinktask

import "sync"

// correctionTurn lets the tasks of a node correct one table at a time. It is safe for concurrent use.
type correctionTurn struct {
	mu sync.Mutex
	// holders has several runs only if tasks have come from other nodes with corrections under way.
	holders map[*TaskRun]bool
}

// Keep notes that a run is correcting a table.
func (t *correctionTurn) Keep(run *TaskRun) { t.take(run, true) }

func (t *correctionTurn) take(run *TaskRun, mayShare bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.holders) == 0 {
		t.holders = map[*TaskRun]bool{run: true}
	} else if mayShare {
		t.holders[run] = true
	}
	return t.holders[run]
}

// Release ends a run's turn, if it has one.
func (t *correctionTurn) Release(run *TaskRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.holders, run)
}

// MayCorrect reports whether a run may begin to correct a table now, and then gives it the turn. Release 0.12 would misread a table whose
// key a correction has chosen.
func (r *Runner) MayCorrect(run *TaskRun, choosesKey bool) bool {
	if r.isUpgrading() || (choosesKey && !r.mayUseNewForms()) {
		return false
	}
	return r.Corrections.take(run, false)
}
