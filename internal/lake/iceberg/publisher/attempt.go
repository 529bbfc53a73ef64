package publisher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/sys/guard"
)

// parallelGroups is the number of groups that are published at once. With the latencies of S3, each takes about a second.
const parallelGroups = 16

// attempt is an attempt to publish a group. It runs in a goroutine of its own, so that a slow table delays no other.
type attempt struct {
	group   *group
	drafts  []*draft
	waiters []*waiter
	began   time.Time
	retryAt time.Time // that of the worker's outage when it began
	writes  atomic.Int64
}

// draft is the copy of a table on which an attempt works, while the worker goes on using the original.
type draft struct {
	table
	original *table
	isTried  bool
}

// waiter waits until each of some groups has had a new attempt.
type waiter struct {
	done   chan struct{}
	groups int
	// checksAll makes all their tables due.
	checksAll bool
}

func (waiting *waiter) await(groups ...*group) {
	waiting.groups = len(groups)
	for _, g := range groups {
		g.waiters = append(g.waiters, waiting)
	}
	if len(groups) == 0 {
		close(waiting.done)
	}
}

// release tells the waiters of a group that it is done.
func release(waiters *[]*waiter) {
	for _, waiting := range *waiters {
		waiting.groups--
		if waiting.groups == 0 {
			close(waiting.done)
		}
	}
	*waiters = nil
}

// startDue starts attempts for the groups that are due, as far as there is room.
func (w *worker) startDue(ctx context.Context) {
	now := time.Now()
	var due []*group
	ranks := map[*group]time.Time{}
	for _, g := range w.groups {
		if g.due(now, w.paidAt[g.target().Connector]) {
			due = append(due, g)
			ranks[g] = g.rank()
		}
	}

	slices.SortFunc(due, func(a, b *group) int { return ranks[a].Compare(ranks[b]) })
	for _, g := range due[:min(len(due), parallelGroups-w.attempts)] {
		a := g.begin(now)
		a.retryAt = w.outage.retryAt
		w.attempts++
		w.beside(func() error { return w.publish(ctx, a) }, func(err error) { w.record(ctx, a, err) })
	}
}

// beside runs work in a goroutine. The next round passes its result to then.
func (w *worker) beside(work func() error, then func(error)) {
	w.goroutines.Go(func() {
		err := guard.Do(work)

		w.mu.Lock()
		w.inbox.results = append(w.inbox.results, func() { then(err) })
		w.mu.Unlock()
		w.wakeUp()
	})
}

// begin returns a new attempt, which covers all that the group has been told so far.
func (g *group) begin(now time.Time) *attempt {
	a := &attempt{group: g, waiters: g.waiters, began: now}
	if g.hasCommit {
		g.coveredAt = g.commits[len(g.commits)-1]
	}
	g.hasCommit = false
	g.waiters = nil
	g.isBusy = true

	checksAll := slices.ContainsFunc(a.waiters, func(waiting *waiter) bool { return waiting.checksAll })
	for _, t := range g.tables {
		if checksAll {
			t.checkedAt = time.Time{}
		}
		a.drafts = append(a.drafts, t.begin())
	}
	return a
}

func (t *table) begin() *draft {
	t.isBusy = true
	t.urgent = false
	t.changedAgainAt = time.Time{}

	d := &draft{table: *t, original: t}
	t.purging.isDue = t.purging.isDue && t.isCopying() // Nothing can be purged during a copy.

	d.Committed = false
	d.Copies = t.target.Entries.Copies()
	d.FormatVersion = t.target.Entries.FormatVersion
	d.NeedsAdmission = t.target.HidesColumns || t.target.Connector == ""
	d.Inputs = t.target.Inputs
	d.Periods = t.target.Periods
	d.Abandoned = t.target.Connector == ""
	return d
}

// publish publishes the tables of a group that are due, and with them all that the newest state has moved. Its error concerns all tables.
func (w *worker) publish(ctx context.Context, a *attempt) error {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, meterKey{}, &a.writes), requestTimeout)
	defer cancel()

	states, err := a.group.newestStates(ctx)
	if err != nil {
		return err
	}

	var publications []*export.Publication
	for _, d := range a.drafts {
		var version *consistent.Table
		if state := states.Choose([]string{d.Path}); state != nil {
			version = new(state.Tables[d.Path])
		}
		if moved := version != d.State && (version == nil || d.State == nil || *version != *d.State); moved {
			d.noteChange(time.Now())
		}

		d.State = version
		d.Changed = !d.changedAt.IsZero()
		d.isTried = d.due(time.Now())
		if d.isTried {
			publications = append(publications, &d.Publication)
		}
	}

	to := *w.to
	to.Admit = func(ctx context.Context, p *export.Publication) error { return w.admit(ctx, a, p) }
	export.Publish(ctx, to, publications)

	for _, d := range a.drafts {
		if d.isTried && d.Err == nil && d.NeedsCompactionOff {
			w.disableCompaction(ctx, d)
		}
		if d.purging.isDue && d.purging.outcome.State != copied.Ended {
			d.purging.outcome = d.purge(ctx, to)
		}
		if d.isTried && d.Err == nil && d.Dropped && d.CopiesAt != "" {
			d.Err = d.forgetCopies(ctx, to)
		}
	}

	return nil
}

// newestStates returns an empty object if the group has no states that can be read. Its tables are then published at their newest versions.
func (g *group) newestStates(ctx context.Context) (*consistent.Object, error) {
	if g.states == nil {
		return &consistent.Object{}, nil
	}
	states, err := g.states.Newest(ctx)
	if errors.Is(err, consistent.ErrNone) || errors.Is(err, consistent.ErrUnreadable) {
		return &consistent.Object{}, nil
	}
	return states, err
}

// record notes the outcome of an attempt. err is the result of publish.
func (w *worker) record(ctx context.Context, a *attempt, err error) {
	defer release(&a.waiters)
	w.attempts--
	a.group.isBusy = false

	var outageErr error
	writes := a.writes.Load()
	for _, d := range a.drafts {
		t := d.original
		t.isBusy = false
		if !d.isTried && err == nil {
			continue
		}

		d.Err = cmp.Or(err, d.Err)
		if d.ExpiryErr != nil && t.ExpiryErr == nil {
			w.Log.Warn("the catalog refuses to remove old snapshots", "table", t.Path, "error", d.ExpiryErr)
		}

		d.writeBack()
		w.startCopying(ctx, t)
		if d.purging.request != t.purging.request { // A purge has arrived during the attempt, and comes first.
			t.stopCopying()
		}

		if t.Committed {
			writes++ // for the metadata file
		}

		if catalog.AffectsAll(t.Err) {
			outageErr = t.Err
			if writes == 0 { // The worker retries when the outage is over.
				continue
			}
		}

		if t.Changed || t.Committed || t.Err != nil {
			a.group.triedAt = a.began
		}
		w.recordTable(t, a.began)
	}

	w.pay(a.drafts[0].target, writes)
	w.recordOutage(a, outageErr)
}

// writeBack gives the original what the attempt has found out.
func (d *draft) writeBack() {
	t := d.original
	t.Publication = d.Publication
	t.changedAt = cmp.Or(d.changedAt, t.changedAt)
	t.isWithheld = errors.Is(d.Err, errWithheld) && d.target.Connector == t.target.Connector &&
		d.target.HidesColumns == t.target.HidesColumns
	if d.purging.request == t.purging.request {
		t.purging.outcome = d.purging.outcome
	}
}

// recordOutage counts the failures of concurrent attempts as one. An outage does not end while the group that has failed tries again.
func (w *worker) recordOutage(a *attempt, err error) {
	switch {
	case !a.retryAt.Equal(w.outage.retryAt):
	case err != nil:
		w.noteOutage(err)
		w.outage.group = a.group
	case w.outage.group == nil || !w.outage.group.isBusy:
		w.noteOutage(nil)
	}
}

func (w *worker) recordFailure(t *table, err error) {
	t.failures++
	t.problem = err
	if t.failures == 2 {
		w.Log.Warn("the catalog is not up to date", "table", t.Path, "error", err)
	}
}

func (w *worker) recordTable(t *table, began time.Time) {
	if t.isWithheld {
		return
	}
	if t.Vanished && (t.Err == nil || errors.Is(t.Err, export.ErrCopying)) {
		t.Vanished = false
		w.Log.Warn("the entry of a table has vanished from the catalog, and was created again", "table", t.Name.String())
		w.Raise(t.target, vanished(t.Path, t.Name))
	}

	if errors.Is(t.Err, export.ErrCopying) {
		t.changedAt = cmp.Or(t.changedAt, began) // A check may have found the change.
		return
	}
	if t.Err != nil {
		w.recordFailure(t, t.Err)
		return
	}

	t.checkEvery = max(t.target.firstCheck(), min(2*t.checkEvery, maxCheckEvery))
	if t.Changed || t.Committed {
		t.checkEvery = t.target.firstCheck()
	}
	if t.Changed && t.Committed {
		t.publishedAt = time.Now()
		t.delay = t.publishedAt.Sub(t.changedAt)
	}

	t.checkedAt = began
	t.changedAt = t.changedAgainAt
	t.failures = 0
	w.reportRecopies(t)
	if t.Overwrote {
		w.Overwrote(t.Path, t.target)
	}
	if len(t.RemovedTags) > 0 {
		w.RemovedTags(t.Path, t.target, t.RemovedTags)
	}
	if t.Dropped && t.changedAt.IsZero() {
		delete(w.names, t.Path)
		w.routedAt = time.Time{}
	}
}
