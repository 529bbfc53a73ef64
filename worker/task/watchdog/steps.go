package watchdog

import "time"

// Steps reports whether the current run has completed a step, and for how long its next one has been due.
func (w *Watch) Steps() (completed bool, overdue time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.done.After(w.began), time.Since(w.done)
}
