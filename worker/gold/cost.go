package gold

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

const (
	// defaultCeiling is the longest pause under the default limit. It leaves a second of the promised 15 for the step.
	defaultCeiling = 14 * time.Second
	// longestPoll is the longest time for which a limit lets an idle table go without reading the logs of its sources.
	longestPoll = 3 * time.Second
	// pollTimeout limits a check of the sources during a pause.
	pollTimeout = time.Minute
	// maxDebt is the number of longest pauses over which a burst of writes is paid off. The rest is forgiven.
	maxDebt = 4
)

// costLimit spaces the steps of a table so that its writes, including those of maintenance, stay within commit.cost.limit. Each write
// takes its share of a day, and the next step waits until all of them are paid for.
type costLimit struct {
	writesADay int64 // 0: no limit
	ceiling    time.Duration

	written int64     // the count of writes at the end of the last step
	paidAt  time.Time // zero until the first step has ended
	// lastPause is the time.Duration that the limit has imposed after the last commit. Other goroutines read it.
	lastPause atomic.Int64
}

func newCostLimit(g *config.Gold) *costLimit {
	if !class.Costs(g.LakeURL) {
		return &costLimit{}
	}

	l := &costLimit{writesADay: g.CommitCostLimit, ceiling: defaultCeiling}
	if g.CommitCostGiven { // Even if maintenance alone uses up the limit, the table must commit.
		l.ceiling = l.price(barrier.Grant)
	}
	return l
}

func (l *costLimit) price(writes int64) time.Duration {
	if l.writesADay == 0 {
		return 0
	}
	return barrier.CommitLoad{Writes: float64(writes)}.PaidIn(float64(l.writesADay))
}

// poll returns the least time between two checks for changes that no commit on this node has announced. These reads cost money too.
func (l *costLimit) poll() time.Duration { return min(l.price(1), longestPoll) }

// notes warns of a limit that delays the table for long, as when it was meant as dollars. A commit takes at least two writes.
func (l *costLimit) notes() []config.Problem {
	pause := min(l.price(2), l.ceiling).Round(time.Second)
	if pause < time.Minute {
		return nil
	}

	text := fmt.Sprintf("commit.cost.limit counts writes a day. With %d, the table waits at least %v between commits. "+
		"To update it at once, run `sluice table rebuild` on it.", l.writesADay, pause)
	return []config.Problem{{Reason: text, Note: true}}
}

// retryPause returns the least time between two computations of a query that fails. They write little, but read all rows.
func (l *costLimit) retryPause() time.Duration {
	if l.writesADay == 0 {
		return 0
	}
	return defaultCeiling
}

// charge takes the count of all writes after a step, and returns when the next step may begin. The start of a run is free.
func (l *costLimit) charge(began time.Time, written int64, r Result) time.Time {
	if l.paidAt.IsZero() {
		l.written = written
	}

	debt := max(l.paidAt.Sub(began), 0) + l.price(written-l.written)
	l.written = written
	l.paidAt = began.Add(min(debt, maxDebt*l.ceiling))

	pause := min(debt, l.ceiling)
	if r.Version >= 0 {
		l.lastPause.Store(int64(pause))
	}
	return began.Add(pause)
}

// awaitLimit waits until the cost limit allows the next step, or a source has been rebuilt, which may have hidden values. It returns false
// if ctx ends first.
func (r *run) awaitLimit(ctx context.Context) bool {
	for time.Until(r.limitedUntil) > longestPoll && delay.Sleep(ctx, longestPoll) {
		polling, cancel := context.WithTimeout(ctx, pollTimeout)
		isOwed := r.maintainer.OwesRebuild(polling)
		cancel()

		if isOwed {
			r.limitedUntil = time.Now()
			r.work.rest(r.limitedUntil, false)
			r.work.watch.Resume()
		}
	}

	return delay.Sleep(ctx, time.Until(r.limitedUntil))
}

// owesErasure reports whether a source has had an erasure that the table has not recorded. An erasure restarts the task, which ends the
// current pause, but the table may need further steps to reach it.
func owesErasure(k *Maintainer) bool {
	if k.Table() == nil {
		return false
	}

	for _, s := range k.Inputs() {
		erased := s.ErasedVersions().Successor
		if erased > 0 && Sources(k.Table())[s.Table().Path()] < erased {
			return true
		}
	}
	return false
}
