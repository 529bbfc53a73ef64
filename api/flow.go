package api

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/api/console"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
)

// shownTable is a table on the board, with what feeds it. A topic that only goes to bronze has no Path.
type shownTable struct {
	Connector string `json:"connector"`
	// Path has variables if the task writes many tables.
	Path string `json:"path,omitempty"`
	// Lake is set if the connector names one. It may be a reference.
	Lake   string   `json:"lake,omitempty"`
	Topics []string `json:"topics,omitempty"`
	// Reads has the tables that a gold table is made of.
	Reads []string `json:"reads,omitempty"`
	// Source is the connector that writes the topics, if it runs in this cluster.
	Source string `json:"source,omitempty"`
	// State and Trouble are those of the worst of its own task and the tasks that read its topics.
	State   string `json:"state"`
	Trouble string `json:"trouble,omitempty"`
	// Health and HealthReason are its condition in the graph. A task that is left from an earlier configuration has its own health.
	Health       string `json:"health"`
	HealthReason string `json:"health_reason,omitempty"`
	// Abandoned reports that its source table was dropped, renamed or excluded.
	Abandoned bool `json:"abandoned,omitempty"`
	// Behind is set if the cause is in another connector, and names it in a sentence. Upstream is that connector.
	Upstream string `json:"upstream,omitempty"`
	Behind   string `json:"behind,omitempty"`
	Notices  int    `json:"notices,omitempty"`
	Letters  int64  `json:"dead_letters,omitempty"`
	Rows     *int64 `json:"rows,omitempty"`
	// NoBronze reports that the table is written straight from its topics.
	NoBronze bool `json:"no_bronze,omitempty"`
	// Events is the number of rows in bronze.
	Events int64   `json:"events,omitempty"`
	Rate   float64 `json:"rate,omitempty"`
	Lag    *int64  `json:"lag,omitempty"`
	// DelayMs is the time from Kafka to the table: the recent median, or how long input has waited in vain.
	DelayMs      int64 `json:"delay_ms,omitempty"`
	LastCommitMs int64 `json:"last_commit_ms,omitempty"`
	// Wait is set while records are waiting.
	Wait *cluster.Wait `json:"wait,omitempty"`
}

// totals are the figures of all connectors at a time.
type totals struct {
	Ms int64 `json:"ms,omitempty"`
	// Rate is the number of records that are read from Kafka in a second.
	Rate float64 `json:"rate"`
	Lag  int64   `json:"lag"`
	// LagUnknown means that Lag omits a stalled connector which cannot measure its own, as in an outage of the lake.
	LagUnknown bool `json:"lag_unknown,omitempty"`
	// DelayMs is that of the slowest table.
	DelayMs     int64   `json:"delay_ms"`
	WritesADay  int64   `json:"store_writes_a_day"`
	DollarsADay float64 `json:"store_dollars_a_day"`
	BurstADay   int64   `json:"store_burst_writes_a_day,omitempty"`
}

// The history has a point for each historyStep of the last historySpan.
const historyStep, historySpan = 10 * time.Second, time.Hour

// flow is what a Server remembers of the movement of data.
type flow struct {
	meter console.Meter
	disk  console.DiskMeter

	mu      sync.Mutex
	history []point
}

// Record keeps the history of the cluster's rate, lag, freshness and retained log for the console, until ctx ends.
func (s *Server) Record(ctx context.Context) error {
	tick := time.NewTicker(historyStep)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case now := <-tick.C:
			s.record(ctx, now)
		}
	}
}

func (s *Server) record(ctx context.Context, now time.Time) {
	ctx, cancel := context.WithTimeout(ctx, historyStep)
	defer cancel()

	figures, sum := s.measured(ctx, ""), totals{Ms: now.UnixMilli()}
	connectors := s.Cluster.Connectors()
	for _, c := range connectors {
		s.tablesOf(c, s.describe(c, figures), now, &sum)
	}
	newest := point{totals: sum, Logs: s.retainedLogs(ctx, connectors)}
	s.flow.meter.Forget(now.Add(-3 * historyStep))
	s.flow.mu.Lock()
	defer s.flow.mu.Unlock()

	s.flow.history = slices.DeleteFunc(append(s.flow.history, newest), func(p point) bool { return p.expired(now) })
}

func (s *Server) history(request) (answer, error) {
	s.flow.mu.Lock()
	defer s.flow.mu.Unlock()
	return ok(append([]point{}, s.flow.history...))
}

// tablesOf returns the tables of a connector, and adds its figures to sum.
func (s *Server) tablesOf(c cluster.Connector, tasks []ownTask, now time.Time, sum *totals) []shownTable {
	topics, names := s.topicsOf(c, tasks, now)
	var out []shownTable
	merged := map[string]bool{}

	var lags lagSum
	for _, t := range tasks {
		lags = lags.with(t.Figures, t.Kind == "table")
		if f := t.Figures; f != nil {
			sum.WritesADay += f.WritesADay
			sum.DollarsADay += f.DollarsADay
			sum.BurstADay += f.BurstADay
		}
		if t.Kind != "table" {
			continue
		}

		x := shownTable{Connector: c.Name, Path: t.Table, Topics: t.Topics}
		x.worsen(t.State, t.Health, t.Trace)

		for _, name := range t.Topics {
			if in := topics[name]; in != nil {
				merged[name] = true
				x.worsen(in.State, in.Health, in.Trouble)
				x.Events += in.Events
				x.Letters += in.Letters
				x.Lag = plus(x.Lag, in.Lag)
			}
		}

		if f := t.Figures; f != nil {
			if x.Lag == nil || (f.Lag != nil && *f.Lag > *x.Lag) {
				x.Lag = f.Lag
			}

			r := s.flow.meter.Read(console.Key(c.Name, t.Name, t.Node), now, f.Records, x.Lag != nil && *x.Lag > 0)
			x.Rows = f.Rows
			x.Letters += f.DeadLetters
			x.LastCommitMs = f.LastCommitMs
			x.Rate = rounded(r.Rate)
			x.DelayMs = r.Stuck.Milliseconds()
			if now.UnixMilli()-f.LastCommitMs < time.Minute.Milliseconds() {
				x.DelayMs = max(x.DelayMs, f.P50Ms)
			}
		}

		out = append(out, x)
	}

	for _, name := range names {
		sum.Rate = rounded(sum.Rate + topics[name].Rate)
		if !merged[name] {
			out = append(out, *topics[name])
		}
	}

	for _, x := range out {
		sum.DelayMs = max(sum.DelayMs, x.DelayMs)
	}

	isStalled := func(x shownTable) bool { return cluster.ParseHealth(x.Health) == cluster.HealthStalled }
	if lag := lags.lag(); lag != nil {
		sum.Lag += *lag
	} else if len(names) > 0 && slices.ContainsFunc(out, isStalled) {
		sum.LagUnknown = true
	}

	return out
}

// topicsOf combines the tasks that read each topic of a connector. names has the topics in the order of their tasks.
func (s *Server) topicsOf(c cluster.Connector, tasks []ownTask, now time.Time) (topics map[string]*shownTable, names []string) {
	topics = map[string]*shownTable{}
	counted := map[string]bool{}
	for _, t := range tasks {
		if t.Kind != "partitions" {
			continue
		}
		x := topics[t.Topic]
		if x == nil {
			x = &shownTable{Connector: c.Name, Topics: []string{t.Topic}}
			topics[t.Topic], names = x, append(names, t.Topic)
		}

		x.worsen(t.State, t.Health, t.Trace)
		f := t.Figures
		if f == nil {
			continue
		}

		x.Lag = plus(x.Lag, f.Lag)
		x.Letters += f.DeadLetters
		x.LastCommitMs = max(x.LastCommitMs, f.LastCommitMs)
		counter := console.Key(c.Name, t.Name, t.Node)
		if f.Rows != nil { // it appends to bronze, and shares its count with the topic's other tasks on the node
			x.Events = max(x.Events, *f.Rows)
			counter = console.Key(c.Name, "topic", t.Topic, t.Node)
		}
		if !counted[counter] {
			counted[counter] = true
			x.Rate = rounded(x.Rate + s.flow.meter.Read(counter, now, f.Records, false).Rate)
		}
	}

	return topics, names
}

// worsen sets the table's condition to that of a task, unless its own is at least as bad.
func (x *shownTable) worsen(state, health, trace string) {
	if x.Health == "" || cluster.ParseHealth(health) > cluster.ParseHealth(x.Health) {
		x.State, x.Health, x.Trouble = state, health, sentence(trace)
	}
}

// plus adds numbers that may be unknown.
func plus(a, b *int64) *int64 {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return new(*a + *b)
}

func rounded(rate float64) float64 { return math.Round(rate*10) / 10 }

// tableEntries returns the board's entries for the tables of a connector. sources has the connectors that read databases.
func (s *Server) tableEntries(g *lineage.Graph, c cluster.Connector, st cluster.ConnectorStatus, tables []shownTable,
	sources map[string]bool) (out []console.Entry) {
	byPath, byTopic := outputsOf(g, c.Name)
	open := map[string]int{}
	for _, n := range st.Notices {
		if n.NeedsAttention() && n.Kind != "dead-letters" { // letters have their own count
			open[n.Table]++
		}
	}

	waits := map[string]*cluster.Wait{}
	for _, w := range st.Waits() {
		waits[w.Table] = &w
	}

	reads, _ := s.Registry.Reads(c.Config) // the task reports a query that cannot be read
	lake := config.Hide("lake.url", config.OwnLake(c.Config))
	if !config.HasReference(lake) {
		lake = lakeName(lake)
	}

	for _, x := range tables {
		x.Reads = reads
		x.Lake = lake
		if x.Path != "" {
			x.Notices = open[x.Path]
		}

		for _, topic := range x.Topics {
			x.Notices += open[topic]
			if w := g.Writer(lineage.Topic(topic)); w != nil && sources[w.Connector] {
				x.Source = w.Connector
			}
		}

		key := console.Key(c.Name, x.Path)
		place, written := byPath[x.Path]
		if x.Path == "" {
			key = console.Key(c.Name, "", x.Topics[0])
			place, written = byTopic[x.Topics[0]]
		}

		if written {
			condition, abandoned := g.ConditionOrEnded(place)
			x.setCondition(condition)
			x.Abandoned = abandoned
			x.Wait = waits[place.Path]
			x.NoBronze = x.Path != "" && readsOnlyTopics(g, c.Name, x.Path)
		}

		out = append(out, console.Entry{Kind: "table", Key: key, Source: console.Key(x.Source), Value: &x})
	}

	return out
}

// readsOnlyTopics reports whether a connector makes a table without reading another one.
func readsOnlyTopics(g *lineage.Graph, connector, path string) bool {
	isTable := func(input lineage.Place) bool { return !input.IsTopic() }
	return slices.ContainsFunc(g.Flows(connector), func(w *lineage.Writer) bool {
		return w.Output.Path == path && len(w.Inputs) > 0 && !slices.ContainsFunc(w.Inputs, isTable)
	})
}
