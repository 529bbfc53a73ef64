package live

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Task is a task in the answer of GET /sluice/v1/connectors/{connector}/tasks.
type Task struct {
	ID         int      `json:"id"`
	Name       string   `json:"name"`
	Kind       string   `json:"kind"`
	Topic      string   `json:"topic"`
	Partitions []int32  `json:"partitions"`
	Table      string   `json:"table"`
	Topics     []string `json:"topics"`
	Node       string   `json:"node"`
	State      string   `json:"state"`
	Trace      string   `json:"trace"`
	Figures    *Figures `json:"figures"`
}

// Figures are the measurements that a task's node reports; unknown ones are nil.
type Figures struct {
	Records      int64  `json:"records"`
	Lag          *int64 `json:"lag"`
	Rows         *int64 `json:"rows"`
	DeadLetters  int64  `json:"dead_letters"`
	Reason       string `json:"dead_letter_reason"`
	P50Ms        int64  `json:"p50_ms"`
	P99Ms        int64  `json:"p99_ms"`
	LastCommitMs int64  `json:"last_commit_ms"`
	Expired      int64  `json:"expired_events,omitempty"`
	Filtered     int64  `json:"filtered_events,omitempty"`
	// What the connector's tasks on the node ask of the store, reported with the first of them.
	WritesADay  int64   `json:"store_writes_a_day"`
	DollarsADay float64 `json:"store_dollars_a_day"`
	BurstADay   int64   `json:"store_burst_writes_a_day,omitempty"`
	CostLimit   int64   `json:"store_writes_limit,omitempty"`
	// These describe the whole connector.
	Pace           string `json:"pace,omitempty"`
	CatalogDelayMs int64  `json:"catalog_delay_ms,omitempty"`
}

// Rates remembers counters and computes how fast they grow.
type Rates struct{ seen map[string]*rate }

// rate is how fast a counter grows, over the last second or two.
type rate struct {
	at    time.Time
	count int64
	value float64
}

// Of returns the growth of a counter per second.
func (r *Rates) Of(name string, count int64, now time.Time) float64 {
	if r.seen == nil {
		r.seen = map[string]*rate{}
	}

	x := r.seen[name]
	if x == nil {
		x = &rate{at: now, count: count}
		r.seen[name] = x
	}
	if d := now.Sub(x.at); d >= time.Second {
		x.value = max(0, float64(count-x.count)/d.Seconds())
		x.at, x.count = now, count
	}
	return x.value
}

// Tables returns a line for each topic of a connector, and for each table that several topics feed.
func Tables(tasks []Task, rates *Rates, now time.Time) []Table {
	lines := map[string]*Table{}
	line := func(name string) *Table {
		t := lines[name]
		if t == nil {
			t = &Table{Name: name, Bronze: -1, Silver: -1, Lag: -1}
			lines[name] = t
		}
		return t
	}

	records := map[string]int64{}
	behind := map[string]int64{} // what bronze lacks, by topic
	for _, t := range tasks {
		if t.Kind == "debezium" { // It has no table.
			continue
		}

		name := t.Topic
		if t.Kind == "table" {
			name = t.Table
			if len(t.Topics) == 1 && !strings.Contains(t.Topics[0], "/") { // otherwise it is derived from another table
				name = t.Topics[0]
			}
		}

		l := line(name)
		if t.Trace != "" && (l.Trouble == "" || t.State == "FAILED") {
			l.Trouble, _, _ = strings.Cut(t.Trace, "\n")
		}
		f := t.Figures
		if f == nil {
			continue
		}
		l.DeadLetters += f.DeadLetters

		if t.Kind != "table" {
			records[name] = max(records[name], f.Records) // of the topic, on the task's node
			if f.Rows != nil {
				l.Bronze = max(l.Bronze, *f.Rows)
			}
			if f.Lag != nil {
				behind[name] += *f.Lag
				l.Lag = max(l.Lag, behind[name])
			}
			continue
		}

		if f.Rows != nil {
			l.Silver = *f.Rows
		}
		if f.Lag != nil {
			l.Lag = max(l.Lag, *f.Lag)
		}

		l.P50, l.P99 = time.Duration(f.P50Ms)*time.Millisecond, time.Duration(f.P99Ms)*time.Millisecond
		if f.LastCommitMs > 0 {
			l.LastCommit = time.UnixMilli(f.LastCommitMs)
		}
	}

	out := make([]Table, 0, len(lines))
	for name, l := range lines {
		l.PerSecond = rates.Of(name, records[name], now)
		out = append(out, *l)
	}
	slices.SortFunc(out, func(a, b Table) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
