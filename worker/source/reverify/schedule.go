// Package reverify compares the tables of a source with silver in the background, and repairs those that differ.
// It finds changes that the database's log never shows. DESIGN.md has its rules.
package reverify

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
)

const (
	// The schedule looks for a table that is due ten times in an interval, within these limits. That costs no request.
	minTick = 100 * time.Millisecond
	maxTick = 10 * time.Second
	// firstRetry is the pause after a failed attempt. It doubles with each further one, up to the interval.
	firstRetry = 10 * time.Minute
	// requestTimeout limits a request to the lake, and the wait for the source to accept an order to copy.
	requestTimeout = time.Minute
)

// ErrTooSlow is wrapped by the error of a comparison that has reached its time limit. It is not tried again before the next interval.
var ErrTooSlow = errors.New("reading the table takes longer than verify.timeout.ms")

// Source is the running source whose tables are verified.
type Source interface {
	Status() capture.Status
	// Sinks returns the sinks of the cluster, including those that read other sources.
	Sinks() []*config.Sink
	Lake(ctx context.Context, url string) (objstore.Bucket, error)
	// Compare compares a table with its silver table in a sink. busy is how long it has used the database, even if it fails.
	Compare(ctx context.Context, t capture.TableStatus, sink *config.Sink) (v capture.Verdict, busy time.Duration, err error)
	// RepairRows sends the rows in which the silver tables of a table differ. The result has Busy even if it fails.
	RepairRows(ctx context.Context, t capture.TableStatus) (capture.Repair, error)
	// Repair orders that a table is copied again, and returns once that is stored.
	Repair(ctx context.Context, table string) error
	// Requested reports whether a user's comparison waits or runs. It takes precedence.
	Requested() bool
}

// Schedule decides when each table is verified, and remembers the outcomes. Its methods are safe for concurrent use.
type Schedule struct {
	Source  Source
	Options *capture.Options
	Config  config.Verification
	Notices notice.Reporter
	Log     *slog.Logger

	// Only Run uses these. repairedLast means that a pending repair had the last turn.
	pending      map[string]pendingState
	repairedLast bool

	// storing is held while a history is read from its lake or written to it.
	storing sync.Mutex

	mu        sync.Mutex
	histories map[string]*history // by the name of the sink
}

// target is a table with one of its silver tables.
type target struct {
	table   capture.TableStatus
	sink    *config.Sink
	history *history
}

func (t target) copied() bool { return t.table.State == "streaming" || t.table.State == "stale" }

// Merges reports whether a sink merges the changes of a table into silver.
func Merges(sink *config.Sink, t capture.TableStatus) bool {
	return t.Topic != "" && sink.Reads(t.Topic) && sink.SilverTable(t.Topic) != ""
}

// Run verifies the tables that are due, one at a time, until ctx ends. Without an interval it only loads the outcomes of earlier runs.
func (s *Schedule) Run(ctx context.Context) error {
	tick := maxTick
	if s.Config.Interval > 0 {
		tick = min(max(s.Config.Interval/10, minTick), maxTick)
	}

	for pause := minTick; delay.Sleep(ctx, pause); {
		st := s.Source.Status()
		if st.Phase == "starting" { // its list of tables may be incomplete
			continue
		}
		pause = delay.Double(pause, tick) // sinks are often created, and copies complete, soon after the last event
		targets, complete := s.targets(ctx, st)
		if complete {
			s.report(targets)
		}

		s.saveAll(ctx)
		if complete && s.Config.Interval == 0 {
			return nil
		}
		s.reviewPending(targets)
		if s.Config.Interval > 0 && st.Phase != "finished" && !s.Source.Requested() && s.takeTurn(ctx, targets) {
			s.saveAll(ctx)
			pause = minTick
		}
	}

	return nil
}

// targets returns each table with each sink that merges it, and brings the histories in line with them. complete is false if a history
// could not be loaded.
func (s *Schedule) targets(ctx context.Context, st capture.Status) (targets []target, complete bool) {
	complete = true
	used := map[*history]bool{}
	for _, sink := range s.Source.Sinks() {
		var tables []capture.TableStatus
		for _, t := range st.Tables {
			if t.State != "gone" && Merges(sink, t) {
				tables = append(tables, t)
			}
		}

		if len(tables) == 0 {
			continue
		}
		h, err := s.load(ctx, sink)
		if err != nil {
			s.warn(ctx, "the times of the last verifications cannot be read", "sink", sink.Name, "error", err)
			complete = false
			continue
		}

		used[h] = true
		s.update(func() { h.keepOnly(tables, s.Config.Interval > 0) })
		if s.Config.IsDefault {
			s.update(h.beginSchedule)
		}

		for _, t := range tables {
			targets = append(targets, target{table: t, sink: sink, history: h})
		}
	}

	s.update(func() {
		for name, h := range s.histories {
			if !used[h] {
				delete(s.histories, name)
			}
		}
	})
	return targets, complete
}

// update calls a function that uses the histories.
func (s *Schedule) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *Schedule) warn(ctx context.Context, message string, args ...any) {
	if ctx.Err() == nil {
		s.Log.Warn(message, args...)
	}
}

// restsUntil returns the end of the pause that keeps verification within its share of the time. The caller holds s.mu.
func (s *Schedule) restsUntil() (ms int64) {
	for _, h := range s.histories {
		ms = max(ms, h.RestUntilMs)
	}
	return ms
}

// takeTurn repairs or verifies one table, and reports whether it did. Pending repairs and scheduled comparisons take turns, so that
// neither can use up all of the time.
func (s *Schedule) takeTurn(ctx context.Context, targets []target) bool {
	scheduled, due, ready := s.next(targets)
	if t, ok := s.nextPending(targets); ok && (!due || !s.repairedLast) {
		s.repairedLast = true
		s.repairPending(ctx, t)
		return true
	}

	if ready {
		s.repairedLast = false
		s.verify(ctx, scheduled)
	}
	return ready
}

// next returns the table that has been due for longest, and whether it is ready to be compared. A table that was just repaired does not
// wait for the pause, since it could differ again by then. The pause after it is that much longer.
func (s *Schedule) next(targets []target) (next target, due, ready bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now().UnixMilli()
	earliest := now + 1
	for _, t := range targets {
		r := t.history.Tables[t.table.Name]
		if at := r.due(s.Config.Interval); t.copied() && t.table.PendingRepair == "" && at < earliest {
			next = t
			earliest = at
			ready = now >= s.restsUntil() || (r.Outcome == capture.OutcomeRepairing && r.Failures == 0)
		}
	}

	return next, earliest <= now, ready
}

// verify compares a table, acts on the verdict, and starts the pause.
func (s *Schedule) verify(ctx context.Context, t target) {
	var verdict capture.Verdict
	var busy time.Duration
	err := s.unlessRequested(ctx, func(ctx context.Context) (err error) {
		verdict, busy, err = s.Source.Compare(ctx, t.table, t.sink)
		return err
	})

	s.charge(t, busy)
	if err == nil {
		err = s.judge(ctx, t, verdict)
	}
	if isFailure(ctx, err) {
		s.Log.Warn("a table could not be verified", "table", t.table.Name, "sink", t.sink.Name, "error", err)
		s.update(func() { t.history.change(t.table.Name, func(r *record) { r.fail(err) }) })
	}
}

var errPreempted = errors.New("a user's comparison takes precedence")

func isFailure(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !errors.Is(err, errPreempted)
}

// unlessRequested calls work, and cancels it if a user asks for a comparison.
func (s *Schedule) unlessRequested(ctx context.Context, work func(context.Context) error) error {
	return class.Beside(ctx, work, func(ctx context.Context) error {
		for delay.Sleep(ctx, minTick) {
			if s.Source.Requested() {
				return errPreempted
			}
		}
		return nil
	})
}

// charge starts or extends the pause, after the database has been busy for some time.
func (s *Schedule) charge(t target, busy time.Duration) {
	if busy == 0 {
		return
	}
	s.update(func() {
		t.history.RestUntilMs = RestUntil(s.restsUntil(), busy, s.Config.Percent)
		t.history.unsaved = true
	})
}

// RestUntil returns the new end of the pause that keeps the database's use within a percentage, after it has been busy for some time.
func RestUntil(formerMs int64, busy time.Duration, percent int64) int64 {
	pause := busy.Milliseconds() * (100 - percent) / percent
	return max(formerMs+busy.Milliseconds(), time.Now().UnixMilli()) + pause
}

// Record remembers the verdict of a comparison that a user has asked for. Only an equal table counts as verified for the schedule.
func (s *Schedule) Record(ctx context.Context, sink *config.Sink, t capture.TableStatus, v capture.Verdict) {
	h, err := s.load(ctx, sink)
	if err != nil {
		s.warn(ctx, "the times of the last verifications cannot be read", "sink", sink.Name, "error", err)
		return
	}

	pending := IsPending(s.Source.Status(), t.Name)
	s.update(func() {
		h.change(t.Name, func(r *record) {
			if v.Equal() {
				r.setEqual()
			} else if r.Outcome != capture.OutcomeRepairing && !pending {
				r.setOutcome(capture.OutcomeDiffers, Describe(v))
				r.Unrepaired = cmp.Or(r.Unrepaired, "The difference was found by `sluice source verify`, which does not repair it")
			}
		})
	})

	if v.Equal() {
		s.Notices.Clear(noticeKey(t, sink))
	}
	s.saveAll(ctx)
}

// Of returns what is known about a table, or nil. If several sinks merge it, that is about the one with the most doubtful outcome.
func (s *Schedule) Of(table string) *capture.Verification {
	s.mu.Lock()
	defer s.mu.Unlock()
	var worst *record
	for _, h := range s.histories {
		if r, ok := h.Tables[table]; ok && (worst == nil || r.worseThan(worst)) {
			worst = &r
		}
	}

	if worst == nil || (worst.VerifiedMs == 0 && s.Config.Interval == 0) {
		return nil
	}
	v := &capture.Verification{VerifiedMs: worst.VerifiedMs, Outcome: worst.Outcome, Detail: worst.Detail}
	if s.Config.Interval > 0 {
		v.Error = worst.Error
		v.NextMs = max(worst.due(s.Config.Interval), s.restsUntil())
	}
	return v
}
