package publisher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/lakestate"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/iceberg/catalog"
	"sluice.io/sluice/internal/iceberg/export"
)

const (
	// maxWait limits how long the cost of publications delays a table, and how long any interval delays one whose versions expire. The
	// files of the published version would otherwise be deleted.
	maxWait = 20 * time.Minute
	// An idle table is compared with its entry at intervals that double up to maxCheckEvery. That finds changes by other programs.
	maxCheckEvery = 15 * time.Minute
	// parallelGroups is the number of groups that are published at once.
	parallelGroups = 4
	day            = 24 * time.Hour
	// savedBudget is how much of a connector's unused budget is saved for a burst of publications.
	savedBudget = day / 100
)

// table is a table that a worker publishes.
type table struct {
	export.Publication
	target Target
	// leftAt is when a sink with its own catalog stopped writing the table, or zero.
	leftAt time.Time

	changedAt  time.Time // when the oldest unpublished change was reported; zero: there is none
	urgent     bool
	checkedAt  time.Time
	checkEvery time.Duration
	failures   int // in a row
	problem    error
}

// A table is published in its sink's catalog for lastCommitsWait after the sink has left it, every lastCommitsEvery if it changes.
const lastCommitsWait, lastCommitsEvery = 10 * time.Minute, 5 * time.Second

// nextTarget returns the target that the table has from now on, given the Router's. The Router forgets the table of a removed topic at
// once, although its task still commits the last records, and earlier commits may wait for their interval.
func (t *table) nextTarget(routed Target) Target {
	if routed.Connector != "" || !t.target.OfSink {
		t.leftAt = time.Time{}
		return routed
	}

	t.leftAt = cmp.Or(t.leftAt, time.Now())
	awaitsCatalog := !t.changedAt.IsZero() && t.failures == 0
	if time.Since(t.leftAt) > lastCommitsWait && !awaitsCatalog {
		return routed
	}

	last := t.target
	last.Connector = ""
	last.InStates = false
	last.CostLimit = 0
	last.Interval = min(last.Interval, lastCommitsEvery)
	return last
}

// due reports whether the table needs an attempt once its group may make one.
func (t *table) due(now time.Time) bool {
	if t.target.OfSink && t.Abandoned { // A check would undo the commits of a writer that has taken the entry over.
		return !t.changedAt.IsZero()
	}

	tidy := !t.TidyAt.IsZero() && !now.Before(t.TidyAt)
	return !t.changedAt.IsZero() || t.failures > 0 || tidy || now.Sub(t.checkedAt) >= t.checkEvery
}

// group has tables that are published together: those in the states of one sink, or else a single one. They have the same connector.
type group struct {
	tables      []*table
	states      *lakestate.Reader // nil: the group has no states
	hasNewState bool
	triedAt     time.Time
}

// due reports whether the group should be published. paidAt is when its connector can afford that.
func (g *group) due(now, paidAt time.Time) bool {
	wait := max(g.tables[0].target.Interval, min(paidAt.Sub(g.triedAt), maxWait))
	wanted := g.hasNewState
	for _, t := range g.tables {
		if t.urgent || t.failures == 1 {
			return true
		}
		if t.Expires {
			wait = min(wait, maxWait)
		}
		wanted = wanted || t.due(now)
	}

	return wanted && now.Sub(g.triedAt) >= wait
}

// outcome is the result of an attempt to publish a group.
type outcome struct {
	tables []*table
	writes atomic.Int64
}

// publishDue publishes the groups that are due, and reports whether there were any. It returns an error that affects all of them.
func (w *worker) publishDue(ctx context.Context) (tried bool, _ error) {
	now := time.Now()
	var due []*group
	for _, g := range w.groups {
		if g.due(now, w.paidAt[g.tables[0].target.Connector]) {
			due = append(due, g)
		}
	}

	// An erasure may be waiting for an urgent table.
	slices.SortFunc(due, func(a, b *group) int {
		return cmp.Or(cmp.Compare(b.urgency(), a.urgency()), a.triedAt.Compare(b.triedAt))
	})
	outcomes := make([]outcome, len(due))
	running, _ := guard.WithContext(ctx)
	running.SetLimit(parallelGroups)

	var stopped atomic.Bool
	for i, g := range due {
		running.Go(func() error {
			if stopped.Load() {
				return nil
			}
			w.publish(ctx, g, &outcomes[i])

			for _, t := range outcomes[i].tables {
				if catalog.AffectsAll(t.Err) {
					stopped.Store(true)
					return t.Err
				}
			}

			return nil
		})
	}

	err := running.Wait()
	if ctx.Err() == nil {
		for i, g := range due {
			w.record(g, &outcomes[i], now)
		}
	}
	return len(due) > 0, err
}

func (g *group) urgency() int {
	if slices.ContainsFunc(g.tables, func(t *table) bool { return t.urgent }) {
		return 1
	}
	return 0
}

// publish publishes the tables of a group that are due, and with them all that the newest state has moved.
func (w *worker) publish(ctx context.Context, g *group, out *outcome) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, meterKey{}, &out.writes), requestTimeout)
	defer cancel()

	states, err := g.newestStates(ctx)
	if err != nil {
		out.tables = g.tables
		for _, t := range g.tables {
			t.Err = err
			t.Committed = false
		}
		return
	}

	g.hasNewState = false
	var publications []*export.Publication
	for _, t := range g.tables {
		var version *lakestate.Table
		if state := states.Choose([]string{t.Path}); state != nil {
			version = new(state.Tables[t.Path])
		}
		if moved := version != t.State && (version == nil || t.State == nil || *version != *t.State); moved {
			t.changedAt = cmp.Or(t.changedAt, time.Now())
		}

		t.State = version
		t.Changed = !t.changedAt.IsZero()
		if t.due(time.Now()) {
			out.tables = append(out.tables, t)
			publications = append(publications, &t.Publication)
		}
	}

	export.Publish(ctx, *w.to, publications)
}

// newestStates returns an empty object if the group has no states that can be read. Its tables are then published at their newest versions.
func (g *group) newestStates(ctx context.Context) (*lakestate.Object, error) {
	if g.states == nil {
		return &lakestate.Object{}, nil
	}
	states, err := g.states.Newest(ctx)
	if errors.Is(err, lakestate.ErrNone) || errors.Is(err, lakestate.ErrUnreadable) {
		return &lakestate.Object{}, nil
	}
	return states, err
}

// record notes the outcome of an attempt that began at some time.
func (w *worker) record(g *group, out *outcome, began time.Time) {
	writes := out.writes.Load()
	for _, t := range out.tables {
		t.urgent = false
		if t.Committed {
			writes++ // for the metadata file
		}
		if catalog.AffectsAll(t.Err) && writes == 0 { // The worker retries when the outage is over.
			continue
		}
		if t.Changed || t.Committed || t.Err != nil {
			g.triedAt = began
		}
		w.recordTable(t, began)
	}

	w.pay(g.tables[0].target, writes)
}

func (w *worker) recordTable(t *table, began time.Time) {
	if t.Err != nil {
		t.failures++
		t.problem = t.Err
		if t.failures == 2 {
			w.Log.Warn("the catalog is not up to date", "table", t.Path, "error", t.Err)
		}
		return
	}

	t.checkEvery = max(t.target.Interval, min(2*t.checkEvery, maxCheckEvery))
	if t.Changed || t.Committed {
		t.checkEvery = t.target.Interval
	}

	t.checkedAt = began
	t.changedAt = time.Time{}
	t.failures = 0
	if t.Overwrote {
		w.Overwrote(t.Path, t.target)
	}
	if len(t.RemovedTags) > 0 {
		w.RemovedTags(t.Path, t.target, t.RemovedTags)
	}
	if t.Dropped {
		delete(w.names, t.Path)
		w.routedAt = time.Time{}
	}
}

// pay charges writes to the budget of a connector.
func (w *worker) pay(t Target, writes int64) {
	if writes == 0 {
		return
	}
	w.Spent(t.Connector, writes)
	if t.CostLimit == 0 {
		delete(w.paidAt, t.Connector)
		return
	}

	now := time.Now()
	balance := max(w.paidAt[t.Connector].Sub(now), -savedBudget)
	price := float64(writes) / float64(t.CostLimit) * float64(day)
	w.paidAt[t.Connector] = now.Add(time.Duration(min(float64(balance)+price, float64(maxWait))))
}
