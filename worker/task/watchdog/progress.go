package watchdog

import (
	"maps"
	"math"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// Progress is what a run shows to those who examine it from outside. They do not believe that it has no input. They compare Reached with
// the ends of its inputs instead.
type Progress struct {
	// Reached has the next offset of each partition by its number, and the last version of each table by its path, that the run has
	// completely processed.
	Reached map[string]int64 `json:"reached,omitempty"`
	// Due is the time from now until which the run has a reason to let input wait. It is negative if that time has passed.
	Due time.Duration `json:"due,omitempty"`
	// Held is like Due for single inputs. It omits those whose time has long passed.
	Held map[string]time.Duration `json:"held,omitempty"`
	// Interval is the promised time between commits while the run's batch waits for one, or 0. A new run begins a new wait, so Held
	// alone would excuse a table that is moved again and again, and never commits.
	Interval time.Duration `json:"turn,omitempty"`
	// Slack is how much longer than the usual limit the run may take for a step, because its steps are slow.
	Slack time.Duration `json:"slack,omitempty"`
	// SinceStep is the time since the task has completed a step or ended its rest. It is Never if the task has not done so since it was
	// moved or restarted.
	SinceStep time.Duration `json:"since_step,omitempty"`
	// Stuck reports that the run has shown no sign of progress within its limit.
	Stuck bool `json:"stuck,omitempty"`
	// Wait says why input waits, if any does.
	Wait Wait `json:"wait,omitzero"`
	// Coverage is nil in the zero Progress, which stands for a task without a run.
	Coverage *Coverage `json:"coverage,omitempty"`
}

// Never is the Progress.SinceStep of a task without a completed step.
const Never = time.Duration(math.MaxInt64)

// longWorkFraction is the part of the least limit from which a step counts as long work. The requests of shorter steps prove nothing, since
// a run that only polls makes them too.
const longWorkFraction = 6

// Reach reports how far the run has completely processed an input, as described for Progress.Reached. w may be nil.
func (w *Watch) Reach(input string, position int64) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reached == nil {
		w.reached = map[string]int64{}
	}
	w.reached[input] = position
}

// ExcuseUntil reports that the run lets input wait until some time on purpose, or that it was then working on input without reaching a
// new position. w may be nil.
func (w *Watch) ExcuseUntil(at time.Time) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = at
}

// Hold is like ExcuseUntil for one input.
func (w *Watch) Hold(input string, until time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.held == nil {
		w.held = map[string]time.Time{}
	}
	w.held[input] = until
}

// AwaitCommit sets Progress.Interval.
func (w *Watch) AwaitCommit(wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.interval = wait
}

// Progress returns the progress of the current run. Unlike Check it changes nothing.
func (w *Watch) Progress() Progress {
	w.mu.Lock()
	defer w.mu.Unlock()

	stepBegan := delay.Later(w.done, w.began)
	due := w.due
	if w.failing.IsZero() && w.moved.Sub(stepBegan) > w.least/longWorkFraction {
		due = delay.Later(due, w.moved)
	}

	limit := w.limit()
	p := Progress{
		Reached:  maps.Clone(w.reached),
		Due:      max(time.Until(due), -limit),
		Interval: w.interval,
		Slack:    limit - w.least,
		Stuck:    time.Since(delay.Later(stepBegan, w.moved)) > limit,
		Wait:     w.wait(),
	}

	p.Coverage = new(w.coverage)
	p.Coverage.Current = AgeOf(w.current)
	p.Coverage.Began = AgeOf(w.began)

	p.SinceStep = Never
	if w.hasStepped {
		p.SinceStep = max(time.Since(w.done), 0)
	}

	for input, until := range w.held {
		if time.Since(until) >= limit {
			continue
		}
		if p.Held == nil {
			p.Held = map[string]time.Duration{}
		}
		p.Held[input] = time.Until(until)
	}

	return p
}

// DueFor returns the time from now until which the run has a reason to let an input wait.
func (p Progress) DueFor(input string) time.Duration {
	if held, ok := p.Held[input]; ok {
		return max(p.Due, held)
	}
	return p.Due
}
