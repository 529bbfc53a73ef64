package gold

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/effort"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/tableio/outage"
	"sluice.io/sluice/worker/task/watchdog"
)

// restFactor is how many times as long as it has worked a table waits if it has to compute all rows again and again.
const restFactor = 4

// Run implements class.Connector.
func (g connector) Run(ctx context.Context, t *class.Task) error {
	lake, err := t.Host.Lake(ctx, g.LakeURL)
	if err != nil {
		return err
	}

	o := Options{
		Connector:      g.Name,
		Lake:           lake,
		Path:           g.Path,
		Query:          g.Query,
		MaxRows:        g.MaxGroups,
		ChangeDataFeed: g.ChangeDataFeed,
		IsDismissed:    isDismissed(t, g.Name),
		Logger:         t.Log,
		Crash:          t.Crash,
		Memory:         t.Host.GoldMemory().Size,
		Budget:         t.Host.GoldMemory(),
		Dialect:        g.Dialect,
		NewDialect:     g.NodeDialect,
		States:         g.states(t, lake),
		Properties:     g.TableProperties(),
		Published:      func(ctx context.Context) bool { return t.Published != nil && t.Published(ctx, lake, false) },
	}
	if t.DataDir != "" {
		o.Spill = filepath.Join(t.DataDir, "gold")
	}

	k, err := New(o)
	if err != nil {
		return tableio.Permanent(err)
	}
	defer k.Stop(ctx)

	reads, err := sql.Reads(g.Query)
	if err != nil {
		return tableio.Permanent(err)
	}
	news, stop := t.Host.Watch(lake, reads)
	defer stop()

	m := &metrics{labels: []string{g.Name, g.Path}, current: time.Now()}
	defer t.Host.Serve(m)()

	r := &run{
		connector:  g,
		task:       t,
		maintainer: k,
		metrics:    m,
		work:       &work{status: t.Status, watch: watchdog.From(ctx), processors: t.Host.GoldProcessors(), log: t.Log, due: time.Now()},
		bill:       t.Host.Meter(g.LakeURL),
		limit:      newCostLimit(g.Gold),
		every:      max(g.Interval, 50*time.Millisecond),
	}

	r.work.watch.WaitForStore()
	t.Status.Measure(r.measure)

	steps := func(ctx context.Context) error { return r.steps(ctx, news) }
	return class.Beside(ctx,
		func(ctx context.Context) error { return class.Beside(ctx, steps, r.work.keepReporting) },
		func(ctx context.Context) error {
			return t.Host.Vacuum(ctx, lake, g.Path, g.Vacuum, r.oldVersions.expireBefore.Load)
		})
}

// run is one run of the task.
type run struct {
	connector
	task       *class.Task
	maintainer *Maintainer
	metrics    *metrics
	work       *work
	bill       func() class.Bill
	limit      *costLimit
	every      time.Duration
	shown      atomic.Pointer[delta.Snapshot]

	currency    currency
	shownLost   notice.Synced
	oldVersions oldVersions

	// The next step begins neither before due, which follows from the interval, nor before restUntil.
	due, restUntil time.Time
	limitedUntil   time.Time // the end of the pause for the cost limit
	wasAnew        bool      // The last step that did anything has computed all rows.
	why            string    // as it was last logged
}

// measure sets the figures of the task. Other goroutines call it.
func (r *run) measure(f *cluster.TaskFigures) {
	if s := r.shown.Load(); s != nil {
		f.Rows, _ = s.NumRecords()
		f.LastCommitMs = s.Timestamp.UnixMilli()
	}

	cost := class.GoldPaceText(r.Gold, r.bill(), time.Duration(r.limit.lastPause.Load()))
	f.Pace = strings.Join(append(r.work.progress(), cost...), "\n")
}

// step runs one step, and decides how soon the next one may follow.
func (r *run) step(ctx context.Context, began time.Time) (Result, error) {
	watch := r.work.watch
	watch.Explain("", time.Time{})
	r.work.beginStep()
	defer r.work.endStep()

	result, err := r.maintainer.Step(outage.With(effort.With(ctx, r.work), r.work))
	r.shown.Store(r.maintainer.Table())
	r.metrics.note(r.maintainer, began, result, err)
	isNew := errors.Is(err, ErrWaiting) && r.maintainer.Table() == nil
	watch.Cover(func(c *watchdog.Coverage) { c.Excused = isNew })

	if result.Version >= 0 || result.Anew { // computing all rows costs as much if none of them differs
		r.due = began.Add(r.every)
		if result.Anew && r.wasAnew {
			r.restUntil = time.Now().Add(restFactor * r.work.busyTime())
		}
		r.wasAnew = result.Anew
	}

	if err != nil && result.Anew {
		r.due = delay.Later(r.due, began.Add(r.limit.retryPause()))
	}

	if err == nil {
		watch.CurrentAt(r.currency.note(r.maintainer, began))
		paid := r.limit.charge(began, r.bill().Writes, result)
		if paid.After(delay.Later(r.due, time.Now())) && !owesErasure(r.maintainer) {
			r.limitedUntil = paid
			watch.Explain(watchdog.CostLimit, paid)
		}
		watch.Promise("", time.Duration(r.limit.lastPause.Load()))
	}

	if result.Anew && err == nil && result.Why != r.why {
		r.why = result.Why
		r.task.Log.Info("the gold table was computed from all rows", "reason", r.why, "rows", result.Rows)
	}
	return result, err
}

// steps runs steps until ctx ends: whenever a source has changed, and from time to time, since other nodes may
// have changed one. While a state is due, it checks more often.
func (r *run) steps(ctx context.Context, news <-chan struct{}) error {
	t, k, m := r.task, r.maintainer, r.metrics
	t.Status.Doing("computing the query")
	var files fileCheck

	every := max(r.every, r.limit.poll())
	poll := newStatePoll(k.Lake)
	for pause := every; ; {
		began := time.Now()
		result, err := r.step(ctx, began)
		earliest := delay.Later(r.due, r.restUntil)
		due := delay.Later(earliest, r.limitedUntil)
		r.noteFailure(t, k, err)
		r.watchOldVersions(ctx)
		reportPositions(watchdog.From(ctx), k, err, delay.Later(due, m.currentAt()))

		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrQuery):
			t.Status.Fail(redact.Text(err) + cluster.TraceQueryFails)
		case errors.Is(err, ErrRows):
			return tableio.Permanent(fmt.Errorf("%w; to continue, restart the connector or change gold.query", err))
		case errors.Is(err, ErrForeign):
			return tableio.Permanent(err)
		case errors.Is(err, ErrColumnLost):
			r.noteLostColumns()
			pause = delay.Double(pause, 5*time.Second)
			t.Status.Alive(max(pause, every))
			t.Status.Waiting(err.Error())
		case errors.Is(err, ErrWaiting):
			pause = delay.Double(pause, 5*time.Second)
			t.Status.Alive(max(pause, every))
			t.Status.Waiting(r.waitReason(err))
		case errors.Is(err, ErrAhead):
			reportProgress(t.Status, k.Choice(), m.currentAt(), every)
			pause = poll.next(k.Choice(), every)
		case errors.Is(err, delta.ErrMetadataChanged): // a property was set during the step, and the next one begins from the table
			continue
		case errors.Is(err, delta.ErrConflict):
			return tableio.Retry(fmt.Errorf("%w; restarting from the table's current state", err))
		case err != nil:
			return err // the next run begins from the table, after a pause that grows
		default:
			r.noteLostColumns()
			noteLostState(t.Notices, k.Connector, k.Path, k.Choice())
			files.step(ctx, t, k.Connector, k.Table())
			reportProgress(t.Status, k.Choice(), m.currentAt(), max(every, time.Until(due)))
			t.Status.Worked(result.Added + result.Deleted)
			pause = poll.next(k.Choice(), every)
		}

		r.work.rest(delay.Later(delay.Later(r.due, r.limitedUntil), began.Add(pause)), err == nil && time.Now().Before(r.restUntil))
		if !delay.Sleep(ctx, time.Until(earliest)) || !r.awaitLimit(ctx) {
			return nil
		}

		wait := time.NewTimer(time.Until(began.Add(pause)))
		select {
		case <-news:
		case <-wait.C:
		case <-ctx.Done():
		}

		wait.Stop()
	}
}

// reportPositions tells the observers which versions of its sources the table reflects after a step, and until when they may wait.
func reportPositions(w *watchdog.Watch, k *Maintainer, err error, due time.Time) {
	w.ExcuseUntil(due)
	if err != nil {
		return
	}
	if !k.Choice().BehindSince.IsZero() {
		return
	}

	for _, s := range k.Inputs() {
		w.Reach(s.Table().Path(), s.Version)
	}
}

// currency finds when the table last had all rows of its sources. One that reads consistent states may never have the newest versions, so
// it waits until it has those that were the newest at some time.
type currency struct {
	at     time.Time
	seenAt time.Time
	seen   map[string]int64 // the newest versions at seenAt, by path
}

// note takes a step without an error, and returns the time.
func (c *currency) note(k *Maintainer, began time.Time) time.Time {
	isOlder := func(s *delta.Snapshot) bool { return s.Version < c.seen[s.Table().Path()] }
	switch choice := k.Choice(); {
	case choice.BehindSince.IsZero():
		*c = currency{at: began}
	case !slices.ContainsFunc(choice.Tables, isOlder):
		*c = currency{at: delay.Later(c.at, c.seenAt), seenAt: began, seen: map[string]int64{}}
		for _, s := range k.Inputs() {
			c.seen[s.Table().Path()] = s.Version
		}
	}

	return c.at
}
