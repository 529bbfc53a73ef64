package publisher

import (
	"cmp"
	"maps"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// recentDelay is how long the delay of a publication counts for Delays.
const recentDelay = 10 * time.Minute

// timing says how promptly a table is published.
type timing struct {
	connector string
	isBronze  bool
	isUnknown bool          // all attempts of this worker have failed, so the entry may be missing or much older than lag
	changedAt time.Time     // as in table
	delay     time.Duration // of its last publication, if that is recent
	turn      time.Duration // how long a change may wait by design
	lag       time.Duration // the age of its oldest unpublished change
}

// timingOf returns the timing of a table, without its lag.
func (w *worker) timingOf(t *table, now time.Time) timing {
	out := timing{connector: t.target.Connector, isBronze: t.target.Bronze, changedAt: t.changedAt, turn: t.target.Interval}
	out.isUnknown = t.checkedAt.IsZero() && w.problemOf(t) != nil
	if w.paidAt[t.target.Connector].After(now) {
		out.turn = max(out.turn, t.target.maxCostWait())
	}
	if now.Sub(t.publishedAt) < recentDelay {
		out.delay = t.delay
	}
	return out
}

// timings returns the timing of each table. It includes the inbox, since a round may hang.
func (w *worker) timings() map[Change]timing {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := time.Now()
	all := map[Change]timing{}
	for path, t := range w.status.tables {
		c := Change{w.status.lake, path}
		t.lag = now.Sub(cmp.Or(t.changedAt, w.inbox.changes[c], now))
		all[c] = t
	}
	return all
}

func (p *Publisher) timings() map[Change]timing {
	all := map[Change]timing{} // A table that moves to another catalog has two workers for a moment.
	for _, w := range p.workers() {
		maps.Copy(all, w.timings())
	}
	return all
}

// Delays returns, for each connector, the longest time that a commit has recently waited for its publication, or is still waiting.
// Bronze does not count, nor does a table whose delay is unknown.
func (p *Publisher) Delays() map[string]time.Duration {
	delays := map[string]time.Duration{}
	for _, t := range p.timings() {
		if t.connector != "" && !t.isBronze && !t.isUnknown {
			delays[t.connector] = max(delays[t.connector], t.delay, t.lag)
		}
	}
	return delays
}

var (
	lagDescription = prometheus.NewDesc("sluice_catalog_lag_seconds",
		"Age of the oldest change of a table that is not yet published in the Iceberg catalog.", []string{"lake", "table"}, nil)
	turnDescription = prometheus.NewDesc("sluice_catalog_turn_seconds",
		"Time that a change may wait for its publication, because of catalog.interval or the cost limit.", []string{"lake", "table"}, nil)
)

var _ prometheus.Collector = (*Publisher)(nil)

// Describe implements prometheus.Collector.
func (*Publisher) Describe(out chan<- *prometheus.Desc) {
	out <- lagDescription
	out <- turnDescription
}

// Collect implements prometheus.Collector.
func (p *Publisher) Collect(out chan<- prometheus.Metric) {
	for table, t := range p.timings() {
		out <- prometheus.MustNewConstMetric(lagDescription, prometheus.GaugeValue, t.lag.Seconds(), table.Lake, table.Path)
		out <- prometheus.MustNewConstMetric(turnDescription, prometheus.GaugeValue, t.turn.Seconds(), table.Lake, table.Path)
	}
}
