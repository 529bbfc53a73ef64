package sinktask

import (
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
)

// This file connects the cost balance of a sink to the Appenders of this node, and to the other nodes.

// PromisedInterval returns the time between two commits of a topic that the manual promises: the interval under commit.cost.limit, or
// commit.interval.ms if that is longer. It does not apply while a barrier coordinator or a direct source times the commits.
func (r *Runner) PromisedInterval(cfg *config.Sink, topic string) time.Duration {
	cfg = cfg.For(topic)
	bill := r.Bills.Of(cfg.Name)
	if !class.Costs(cfg.LakeURL) || !bill.limited(cfg, nil) {
		return cfg.CommitInterval
	}

	interval, _ := bill.pace(barrier.LimitOf(cfg))
	return max(interval, cfg.CommitInterval)
}

// HasGrownLimit reports whether a sink on object storage has so many busy tables that their grants set its commit interval.
func (r *Runner) HasGrownLimit(cfg *config.Sink) bool {
	if !cfg.CommitCostPerTable || !class.Costs(cfg.LakeURL) {
		return false
	}

	bill := r.Bills.Of(cfg.Name)
	bill.mu.Lock()
	defer bill.mu.Unlock()
	return bill.limit().HasGrown(bill.load(time.Now()))
}

// limited reports whether commit.cost.limit spaces the commits of a topic on object storage. A connector that was created by a release
// without this feature keeps its pace until its configuration sets a limit. table is the topic's bronze table, or nil if it is not known.
func (a *account) limited(cfg *config.Sink, table *delta.Table) bool {
	a.Billed.Store(true)
	if cfg.CommitCostLimit <= 0 {
		return false
	}

	if table != nil && !a.early.Load() {
		if s := table.Cached(); s != nil {
			_, isPaced := s.Property(bronze.PropPace)
			a.early.Store(!isPaced)
		}
	}

	keepsOldPace := a.early.Load() && !cfg.CommitCostGiven
	a.keepsOldPace.Store(keepsOldPace)
	return !keepsOldPace
}

// pace returns the sink's commit interval, and the pause that an Appender must make now.
func (a *account) pace(limit barrier.CommitLimit) (interval, pause time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return limit.Interval(a.costBalance.load()), a.costBalance.pause(limit)
}

// SetSink takes the current configuration of the sink.
func (a *account) SetSink(cfg *config.Sink) { a.sink.Store(cfg.For("")) }

// limit returns the limit of the sink's commits, or the zero value if it has none.
func (a *account) limit() barrier.CommitLimit {
	if sink := a.sink.Load(); sink != nil {
		return barrier.LimitOf(sink)
	}
	return barrier.CommitLimit{}
}

// NoteRound takes the load of a round. The Appenders of such a sink follow no commit interval, so the cost balance does not know it.
func (a *account) NoteRound(load barrier.CommitLoad, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.roundLoad = load
	a.roundAt = now
}

// load returns what the sink commits in a commit interval, or the zero value if no limit spaces its commits. The caller holds a.mu.
func (a *account) load(now time.Time) barrier.CommitLoad {
	limit := a.limit()
	switch {
	case limit.WritesADay == 0, a.keepsOldPace.Load():
		return barrier.CommitLoad{}
	case now.Sub(a.roundAt) < 2*limit.Interval(a.roundLoad):
		return a.roundLoad
	}
	return a.costBalance.load()
}

// describePace returns cluster.TaskFigures.Pace.
func (a *account) describePace(now time.Time) string {
	sink := a.sink.Load()
	if sink == nil || !class.Costs(sink.LakeURL) {
		return ""
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(class.SinkPaceText(sink, a.load(now)), "\n")
}

// expectPrice sets the price of a commit until one has been measured.
func (a *account) expectPrice(writes float64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.costBalance.expected = writes
}

// demand describes how often an Appender has something to commit.
type demand struct {
	gap    time.Duration // from a commit to the next record, the last time that one arrived
	seenAt time.Time     // when records were last waiting
}

// busy returns the share of the intervals in which the Appender commits. With an interval of 20 s and a record every 200 s, that is a
// tenth.
func (d demand) busy(interval time.Duration, now time.Time) float64 {
	quiet := max(d.gap, now.Sub(d.seenAt))
	if quiet <= interval {
		return 1
	}
	return float64(interval) / float64(quiet)
}

func (a *account) setDemand(of *schedule, d demand) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.demands == nil {
		a.demands = map[*schedule]demand{}
	}
	a.demands[of] = d
}

func (a *account) removeDemand(of *schedule) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.demands, of)
}

// spend counts something that this node has done under the limit.
func (a *account) spend(done barrier.Counters) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spent = a.spent.Plus(done)
}

// spending returns the report of this node.
func (a *account) spending(now time.Time) barrier.Spending {
	a.mu.Lock()
	defer a.mu.Unlock()

	report := barrier.Spending{
		Counters:    a.spent,
		Price:       a.costBalance.commitPrice(),
		Tables:      a.costBalance.price.Tables,
		VectorPrice: a.costBalance.price.VectorWrites,
		Balance:     a.costBalance.balance,
	}
	if !a.costBalance.began.IsZero() {
		report.SinceMs = a.costBalance.began.UnixMilli()
	}

	interval := a.limit().Interval(a.costBalance.load())
	for _, d := range a.demands {
		report.Busy += d.busy(interval, now)
	}
	return report
}

// Observe updates the cost balance. others are the other nodes that have tasks of the sink. answers has the reports of those that have
// answered, and Observe takes over that map.
func (a *account) Observe(others []string, answers map[string]barrier.Spending, now time.Time) {
	answers[thisNode] = a.spending(now)

	a.mu.Lock()
	defer a.mu.Unlock()
	a.costBalance.update(others, answers, a.limit(), now)
}

// Written returns the writes on all nodes that the sink's rounds must pay for, since this node began to observe them.
func (a *account) Written() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return int64(a.costBalance.written)
}

// Spent returns what all nodes have done under the limit, since this node began to observe them.
func (a *account) Spent() barrier.Counters {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.costBalance.total
}

// OwnWrites returns all writes of the connector on this node.
func (a *account) OwnWrites() int64 { return a.writes.Load() }

// Spending returns the reports of this node about some sinks.
func (as *accounts) Spending(sinks []string) map[string]barrier.Spending {
	reports := map[string]barrier.Spending{}
	for _, sink := range sinks {
		reports[sink] = as.Of(sink).spending(time.Now())
	}
	return reports
}

// Limited returns the sinks on object storage that have a commit.cost.limit.
func (as *accounts) Limited() (sinks []string) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for name, a := range as.m {
		if a.Billed.Load() && a.limit().WritesADay > 0 {
			sinks = append(sinks, name)
		}
	}
	return sinks
}
