package watchdog

import (
	"slices"
	"time"
)

// Cause is what the input of a run waits for. Nodes exchange these words, and the REST API shows them.
type Cause string

// The causes of waits.
const (
	Interval  Cause = "interval"   // the configured time between commits
	CostLimit Cause = "cost-limit" // a commit interval under commit.cost.limit
	Source    Cause = "source"     // a source or a barrier coordinator, which times the commits
	Kafka     Cause = "kafka"
	CPU       Cause = "cpu"
	Memory    Cause = "memory"
	Store     Cause = "store"
	Registry  Cause = "registry"
	Rebuild   Cause = "rebuild"
	Reset     Cause = "reset" // of the offsets, which fetches old records first
	Task      Cause = "task"  // the task is not at work, and its status says why
)

// Wait says why the input of a run waits. The zero value means that the run knows of no waiting input.
type Wait struct {
	Cause Cause `json:"cause"`
	// Left is the time from now to the expected end, or 0 if that is unknown.
	Left time.Duration `json:"left,omitempty"`
}

// Explain reports what the run's input waits for from now on. until is zero if the end is unknown. An empty cause withdraws the
// explanation. w may be nil.
func (w *Watch) Explain(cause Cause, until time.Time) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	w.cause = cause
	w.causeEnds = until
}

// Block reports that a goroutine of the run is blocked until it calls unblock, which it may do more than once. w may be nil.
func (w *Watch) Block(cause Cause) (unblock func()) {
	if w == nil {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	entry := &cause
	w.blocks = append(w.blocks, entry)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.blocks = slices.DeleteFunc(w.blocks, func(other *Cause) bool { return other == entry })
	}
}

// Blocker returns what a goroutine of the run is blocked by, which may be a request to the store, or "".
func (w *Watch) Blocker() Cause {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.blocker()
}

func (w *Watch) blocker() Cause {
	switch {
	case len(w.blocks) > 0:
		return *w.blocks[0]
	case len(w.requests) > 0:
		return Store
	}
	return ""
}

// wait returns Progress.Wait. The caller holds w.mu.
func (w *Watch) wait() Wait {
	switch {
	case w.cause == Rebuild: // It is why new records wait, whatever its current step waits for.
		return Wait{Cause: Rebuild}
	case len(w.blocks) > 0:
		return Wait{Cause: w.blocker()}
	case w.cause != "":
		return Wait{Cause: w.cause, Left: max(time.Until(w.causeEnds), 0)}
	case w.done.After(time.Now()): // it rests
		return Wait{}
	case len(w.requests) > 0:
		return Wait{Cause: Store}
	case !w.failing.IsZero():
		return Wait{Cause: Task}
	}

	return Wait{Cause: CPU}
}
