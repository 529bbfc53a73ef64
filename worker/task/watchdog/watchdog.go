// Package watchdog finds tasks that make no progress, whatever the cause.
//
// The burden of proof is on the task. It must keep showing that it has completed a step, that no input is waiting, or
// that long work is moving. A task that shows none of these is stalled, also if nobody has foreseen where it hangs.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// ErrStalled is the cause with which the contexts of a stalled run end.
var ErrStalled = errors.New("the task is stalled")

const (
	// paceFactor is how many of its usual steps a task may miss.
	paceFactor = 10
	// A task is started again after hangFactor limits without any sign of life, or after retryFactor limits of failed
	// attempts. The latter is longer, since such a task recovers by itself as soon as it can, and a new run must build its
	// index again.
	hangFactor, retryFactor = 2, 10
	// maxDoublings limits how often the time to a restart doubles. It doubles so that even work that cannot report its
	// progress comes to an end.
	maxDoublings = 6
	// maxSeen limits the requests that are remembered.
	maxSeen = 1 << 16
)

// Watch follows the progress of one task over all its runs. It is safe for concurrent use.
type Watch struct {
	least time.Duration

	mu    sync.Mutex
	done  time.Time     // when a step was last completed, or when the next one is due
	moved time.Time     // when long work last moved
	pace  time.Duration // usual time for a step
	began time.Time     // of the current run
	// hasStepped reports that Done has been called. Until then, done is when the Watch was made.
	hasStepped bool
	// failing and failed are the first and the last time that an attempt has failed since done, and failure is the last reason.
	failing, failed time.Time
	failure         string
	restarts        int // since done
	doing           string
	requests        map[*request]struct{} // that have no answer yet
	seen            map[uint64]struct{}   // requests that were answered since done
	// timedOut reports that a request has failed after a long wait since done, and hangsAgain that another one has hung after that.
	timedOut, hangsAgain bool
	// isPatient is set by WaitForStore. lateAnswer is then when an overdue request last ended.
	isPatient  bool
	lateAnswer time.Time

	reached  map[string]int64     // Progress.Reached
	due      time.Time            // as reported to Due
	held     map[string]time.Time // as reported to Hold
	interval time.Duration        // as reported to AwaitCommit

	coverage Coverage
	current  time.Time // as reported to CurrentAt

	cause     Cause // as reported to Explain
	causeEnds time.Time
	blocks    []*Cause // as reported to Block, the oldest first
}

type request struct {
	verb, key string
	sent      time.Time
}

// New returns a Watch for a task that is never stalled after less than least.
func New(least time.Duration) *Watch {
	now := time.Now()
	return &Watch{least: least, done: now, began: now, requests: map[*request]struct{}{}, seen: map[uint64]struct{}{}}
}

type contextKey struct{}

// With returns a context whose requests count as work of w.
func With(ctx context.Context, w *Watch) context.Context {
	return context.WithValue(ctx, contextKey{}, w)
}

// From returns the Watch of a context, or nil.
func From(ctx context.Context) *Watch {
	w, _ := ctx.Value(contextKey{}).(*Watch)
	return w
}

// Begin reports the start of a run.
func (w *Watch) Begin() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.began, w.doing = time.Now(), "starting"
	w.reached, w.held = nil, nil
	w.due = time.Time{}
	w.interval = 0
	w.coverage = Coverage{}
	w.current = time.Time{}
	w.cause = ""
	w.blocks = nil
	clear(w.requests)
	clear(w.seen)
}

// Doing sets what the task does, as in "merging".
func (w *Watch) Doing(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.doing = what
}

// Done reports that the task has completed a step or has seen that no input waits, and that it may now rest for a time.
func (w *Watch) Done(rest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := time.Now()
	if took := now.Sub(delay.Later(w.done, w.began)); took > 0 && took < w.limit() && w.failing.IsZero() {
		w.pace += (took - w.pace) / 8
	}

	w.done = now.Add(rest)
	w.hasStepped = true
	w.restarts = 0
	w.forgetFailures()
	if len(w.seen) > 0 {
		w.seen = map[uint64]struct{}{} // a cleared map would keep its memory, also for an idle task
	}
}

// Recover reports that an attempt which had failed has now succeeded, in the middle of a step.
func (w *Watch) Recover() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.moved = time.Now()
	w.forgetFailures()
}

func (w *Watch) forgetFailures() {
	w.failing = time.Time{}
	w.failed = time.Time{}
	w.failure = ""
	w.timedOut = false
	w.hangsAgain = false
}

// WaitForStore is for a task whose restart is expensive. It then gets as much time for a request without an answer as for failed attempts.
func (w *Watch) WaitForStore() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isPatient = true
}

// Resume reports that the task has ended the rest that it announced to Done, perhaps early.
func (w *Watch) Resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now := time.Now(); w.done.After(now) {
		w.done = now
	}
}

// Moved reports that long work has come a little further.
func (w *Watch) Moved() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moved = time.Now()
}

// Fail reports that an attempt has failed, and that the task will try again.
func (w *Watch) Fail(reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failed, w.failure = time.Now(), reason
	if w.failing.IsZero() {
		w.failing = w.failed
	}
}

// Failure returns why the last attempt has failed, or "" if a step was completed since.
func (w *Watch) Failure() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failure
}

var seed = maphash.MakeSeed()

// Request reports a request to a store, for the part of an object that begins at offset. The caller passes its outcome
// to the result. This is how long work reports progress: building an index or computing a view keeps reading and writing
// what it has not before, and a loop that gets nowhere does not. w may be nil.
func (w *Watch) Request(verb, key string, offset int64) (answered func(error)) {
	if w == nil {
		return func(error) {}
	}
	r := &request{verb, key, time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()

	w.requests[r] = struct{}{}
	return func(err error) {
		id := maphash.String(seed, key) + uint64(offset) //nolint:gosec // any bits will do
		w.mu.Lock()
		defer w.mu.Unlock()

		delete(w.requests, r)
		if err != nil && w.isOverdue(r) {
			w.timedOut = true
		}
		if w.isPatient && w.isOverdue(r) {
			w.lateAnswer = time.Now()
		}

		if _, again := w.seen[id]; err == nil && !again {
			if len(w.seen) >= maxSeen {
				clear(w.seen)
			}
			w.seen[id], w.moved = struct{}{}, time.Now()
		}
	}
}

// Unanswered describes the oldest request that has had no answer for a while, or returns "".
func (w *Watch) Unanswered() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.unanswered()
}

func (w *Watch) unanswered() string {
	var oldest *request
	for r := range w.requests {
		if oldest == nil || r.sent.Before(oldest.sent) {
			oldest = r
		}
	}

	if oldest == nil || !w.isOverdue(oldest) {
		return ""
	}
	return fmt.Sprintf("the lake does not answer the request to %s %s", oldest.verb, oldest.key)
}

func (w *Watch) isOverdue(r *request) bool { return time.Since(r.sent) >= w.least/3 }

// Verdict is what Check has found.
type Verdict struct {
	Stalled bool
	// Since is when a stalled task last made progress.
	Since time.Time
	// Doing is what the task does, and Unanswered the request that it waits for, if any.
	Doing, Unanswered string
	// Restart asks the caller to end the run and to start another one.
	Restart bool
}

// Check judges the task. A task that was restarted stays stalled until it has completed a step.
func (w *Watch) Check() Verdict {
	w.mu.Lock()
	defer w.mu.Unlock()

	now, limit := time.Now(), w.limit()
	v := Verdict{Since: delay.Later(w.done, w.moved), Doing: w.doing, Unanswered: w.unanswered()}
	if w.failing.IsZero() {
		v.Since = delay.Later(v.Since, w.began) // it may have been paused
	}

	// Each new attempt makes requests that count as progress, so those say nothing if the attempts keep hanging.
	if w.timedOut && v.Unanswered != "" && now.Sub(w.done) > limit {
		w.hangsAgain = true
	}

	v.Stalled = w.restarts > 0 || w.hangsAgain || now.Sub(v.Since) > limit || w.failed.Sub(w.failing) > limit
	if !v.Stalled {
		return v
	}
	if !w.failing.IsZero() || w.restarts > 0 || w.hangsAgain {
		v.Since = w.done
	}

	limit <<= min(w.restarts, maxDoublings)
	patience := hangFactor * limit
	if w.isPatient && (v.Unanswered != "" || now.Sub(w.lateAnswer) < limit) {
		patience = retryFactor * limit
	}

	hangs := now.Sub(delay.Later(delay.Later(w.done, w.moved), delay.Later(w.failed, w.began))) > patience
	v.Restart = hangs || w.failed.Sub(delay.Later(w.failing, w.began)) > retryFactor*limit
	if v.Restart {
		w.restarts++
		w.began = now
	}
	return v
}

func (w *Watch) limit() time.Duration { return max(w.least, paceFactor*w.pace) }
