package publisher

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/iceberg/export"
)

const (
	// maxWait limits how long the cost of publications delays a table, and how long any interval delays one whose versions expire. The
	// files of the published version would otherwise be deleted.
	maxWait = 20 * time.Minute
	// An idle table is compared with its entry at intervals that double up to maxCheckEvery. That finds changes by other programs.
	maxCheckEvery = 15 * time.Minute
	// maxBronzeWait takes the place of maxWait for a prompt bronze table.
	maxBronzeWait = 10 * time.Minute
	// A prompt table is published after each commit while it has at most promptCommits in promptIntervals, for each of up to maxFeeds. That
	// leaves room for a compaction or a restart between its regular commits.
	promptCommits, promptIntervals, maxFeeds = 5, 3, 8

	day = 24 * time.Hour
	// savedBudget is how much of a connector's unused budget is saved for a burst of publications.
	savedBudget = day / 100
)

// table is a table that a worker publishes.
type table struct {
	export.Publication
	target Target
	group  *group
	// leftAt is when a sink with its own catalog stopped writing the table, or zero.
	leftAt time.Time

	changedAt  time.Time // when the oldest unpublished change was reported; zero: there is none
	urgent     bool
	checkedAt  time.Time
	checkEvery time.Duration
	failures   int // in a row
	problem    error

	isBusy         bool      // an attempt is running
	changedAgainAt time.Time // like changedAt, for the changes since the last attempt began
	publishedAt    time.Time
	delay          time.Duration // from changedAt to publishedAt

	vending              vending
	copying              copying
	purging              purging
	isWithheld           bool // see errWithheld
	hasUndoneMaintenance bool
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
	if t.target.OfSink && t.target.Connector == "" { // A check would undo the commits of a writer that has taken the entry over.
		return !t.changedAt.IsZero()
	}

	tidy := !t.TidyAt.IsZero() && !now.Before(t.TidyAt)
	return !t.changedAt.IsZero() || t.failures > 0 || tidy || now.Sub(t.checkedAt) >= t.checkEvery
}

// noteChange records that the table has changed at some time.
func (t *table) noteChange(at time.Time) {
	t.changedAt = cmp.Or(t.changedAt, at)
	t.changedAgainAt = cmp.Or(t.changedAgainAt, at)
}

// maxCostWait returns how long the cost of publications may delay a table.
func (t *Target) maxCostWait() time.Duration {
	switch {
	case !t.Prompt:
		return maxWait
	case t.Bronze:
		return maxBronzeWait
	}
	return 0
}

// firstCheck returns how long a table must be idle before it is checked. A prompt one would be checked just before each of its commits.
func (t *Target) firstCheck() time.Duration {
	if t.Prompt {
		return 2 * t.Interval
	}
	return t.Interval
}

// group has tables that are published together: those in the states of one sink, or else a single one. They have the same connector.
// A *commit* of a group is a new state, or else a commit of its table.
type group struct {
	tables  []*table
	states  *consistent.Reader // nil: the group has no states
	triedAt time.Time
	isBusy  bool // an attempt is running
	waiters []*waiter

	commits   []time.Time // when the last ones were reported
	hasCommit bool        // since the last attempt began
	coveredAt time.Time   // when the last commit before that attempt was reported
}

func (g *group) target() *Target { return &g.tables[0].target }

// promptLimit returns the most commits in promptIntervals that are each published.
func (g *group) promptLimit() int { return promptCommits * min(max(g.target().Feeds, 1), maxFeeds) }

func (g *group) noteCommit(at time.Time) {
	g.commits = append(g.commits[max(0, len(g.commits)-g.promptLimit()):], at)
	g.hasCommit = true
}

// followsCommit reports whether the last commit of a prompt group is published now. A group that commits often waits for an interval
// from the last commit that readers have, since its oldest unpublished change may have arrived right after that.
func (g *group) followsCommit(now time.Time) bool {
	interval := g.target().Interval
	isRare := len(g.commits) <= g.promptLimit() || now.Sub(g.commits[0]) > promptIntervals*interval
	return isRare || now.Sub(g.coveredAt) >= interval
}

// due reports whether the group should be published. paidAt is when its connector can afford that.
func (g *group) due(now, paidAt time.Time) bool {
	if g.isBusy || slices.ContainsFunc(g.tables, func(t *table) bool { return t.isBusy }) {
		return false
	}
	if len(g.waiters) > 0 {
		return true
	}

	if g.tables[0].isWithheld { // Such a table is alone in its group.
		return false
	}

	target, waited := g.target(), now.Sub(g.triedAt)
	costWait := min(paidAt.Sub(g.triedAt), target.maxCostWait())
	if target.Prompt && g.hasCommit && waited >= costWait && g.followsCommit(now) {
		return true
	}

	wait := max(target.Interval, costWait)
	wanted := g.hasCommit
	isCopying := slices.ContainsFunc(g.tables, (*table).isCopying)
	for _, t := range g.tables {
		if isCopying && !t.urgent && errors.Is(t.Err, export.ErrCopying) {
			continue
		}
		if t.urgent || t.failures == 1 {
			return true
		}
		if t.Expires {
			wait = min(wait, maxWait)
		}

		// An attempt just before the next state would publish nothing, and delay that state.
		awaitsState := target.Prompt && t.State != nil && waited < target.firstCheck()
		wanted = wanted || (t.due(now) && !awaitsState)
	}

	return wanted && waited >= wait
}

// rank orders the groups that are due; the earliest comes first. An erasure may be waiting for an urgent table. Bronze and the checks of
// idle tables let others pass, but not for ever.
func (g *group) rank() time.Time {
	var first time.Time
	for i, t := range g.tables {
		if t.urgent {
			return time.Time{}
		}

		at := cmp.Or(t.changedAt, t.checkedAt.Add(t.checkEvery+maxWait))
		if t.target.Bronze {
			at = at.Add(maxWait)
		}
		if t.failures > 0 {
			at = g.triedAt.Add(t.target.Interval)
		}
		if i == 0 || at.Before(first) {
			first = at
		}
	}

	return first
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
