package gold

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/timeshare"
	"sluice.io/sluice/worker/task/watchdog"
)

const (
	// longStep is the time after which an incremental step must share the processors for long computations.
	longStep = time.Second
	// rowTime is a rough estimate of the work for a row of a source. It only decides which table goes first.
	rowTime = time.Microsecond
	// behindAfter is the delay from which a table needs attention, and reportEvery is how often its trace is then updated.
	behindAfter, reportEvery = time.Minute, 5 * time.Second
	// queueReportEvery is how often a step that waits for a processor tells the watchdog that it does not hang.
	queueReportEvery = 500 * time.Millisecond
)

// activity is what keeps a table from being current.
type activity int

const (
	idle       activity = iota
	applying            // the changes of the sources
	computing           // all rows
	backingOff          // after it has computed all rows twice in a row
)

// work follows the steps of a run as their effort.Observer and outage.Caller. It makes long ones take turns with those of other tables,
// and reports their progress to the watchdog and in the status.
type work struct {
	status     class.Status
	watch      *watchdog.Watch
	processors *timeshare.Pool
	log        *slog.Logger

	mu          sync.Mutex
	activity    activity
	due         time.Time // when the current or next step should have begun
	began       time.Time
	job         *timeshare.Job // nil until the step must take turns
	queued      time.Duration  // for which the step has waited for its turns
	read, total int64          // rows of the sources
	isFailing   bool           // A request is being repeated.
}

// beginStep must be followed by endStep.
func (w *work) beginStep() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.activity = applying
	w.began = time.Now()
	w.queued, w.read = 0, 0
	w.isFailing = false
	w.reportIfBehind()
}

func (w *work) endStep() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.activity = idle
	w.replaceJob(nil)
}

// busyTime returns how long the step has taken, without its waits for other tables.
func (w *work) busyTime() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.began) - w.queued
}

// rest reports when the properties call for the next step, and whether that will begin later to spare the node.
func (w *work) rest(due time.Time, backsOff bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.due = due
	if backsOff {
		w.activity = backingOff
		w.reportIfBehind()
	}
}

// replaceJob ends the current job. The caller holds w.mu.
func (w *work) replaceJob(next *timeshare.Job) {
	if w.job != nil {
		w.job.End()
	}
	w.job = next
}

// Begin implements effort.Observer.
func (w *work) Begin(ctx context.Context, rows int64) {
	w.mu.Lock()
	w.activity = computing
	w.read, w.total = 0, rows
	w.replaceJob(w.processors.NewJob(time.Duration(rows) * rowTime))
	w.mu.Unlock()

	w.Advance(ctx, 0)
}

// Advance implements effort.Observer.
func (w *work) Advance(ctx context.Context, rows int64) {
	w.mu.Lock()
	w.read += rows
	if w.job == nil && time.Since(w.began) > longStep {
		w.job = w.processors.NewJob(longStep)
	}
	job := w.job
	w.mu.Unlock()

	if job == nil {
		return
	}

	w.watch.Moved()
	turn := job.Turn()
	for ctx.Err() == nil && !w.await(ctx, turn) {
		w.watch.Moved()
	}
}

// await waits briefly for a turn, and reports whether it has begun.
func (w *work) await(ctx context.Context, turn <-chan struct{}) (hasBegun bool) {
	select {
	case <-turn: // This usual case needs no timer.
		return true
	default:
	}

	since := time.Now()
	select {
	case <-turn:
		hasBegun = true
	case <-time.After(queueReportEvery):
	case <-ctx.Done():
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.queued += time.Since(since)
	return hasBegun
}

// AwaitsNetwork implements outage.Caller.
func (w *work) AwaitsNetwork() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.job != nil {
		w.job.Yield()
	}
}

// Failed implements outage.Caller.
func (w *work) Failed(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if !w.isFailing {
		w.log.Warn("a request to the lake failed; the gold table keeps its state and retries", "error", err)
	}
	w.isFailing = true
	w.status.Fail(redact.Text(err))
}

// Recovered implements outage.Caller.
func (w *work) Recovered() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.isFailing = false
	w.watch.Recover()
	w.status.Waiting("")
	w.reportIfBehind()
}

// keepReporting updates the trace of a table that is behind, until ctx ends.
func (w *work) keepReporting(ctx context.Context) error {
	for delay.Sleep(ctx, reportEvery) {
		w.mu.Lock()
		w.reportIfBehind()
		w.mu.Unlock()
	}
	return nil
}

// reportIfBehind leaves the trace alone while that has an error of the store. The caller holds w.mu.
func (w *work) reportIfBehind() {
	if w.activity != idle && !w.isFailing && time.Since(w.due) >= behindAfter {
		w.status.Waiting(cluster.TraceBehind + "it " + w.describe())
	}
}

// progress returns a sentence about a long step, or nothing.
func (w *work) progress() []string {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.job == nil {
		return nil
	}
	return []string{"The table " + w.describe() + "."}
}

// describe says what the table is doing, without any value of a row. The caller holds w.mu.
func (w *work) describe() string {
	if w.activity == backingOff {
		return "has to be computed from all rows again and again, so it pauses in between; the node's log has the reason"
	}

	text := fmt.Sprintf("is applying the changes of its sources, and has read %d rows", w.read)
	if w.activity == computing { // A query may skip files, or read a table twice.
		text = fmt.Sprintf("is being computed from all rows, and has read %d of about %d", w.read, max(w.total, w.read))
	}
	if w.queued > time.Since(w.began)/2 {
		text += "; it mostly waits for other gold tables, which share half of the node's cores"
	}
	return text
}
