package live

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/worker/sink/sinktask"
)

// TablesOf returns a line for each topic that a node reads, and for each other table that it merges.
func TablesOf(s sinktask.Stats, rates *Rates, now time.Time) []Table {
	readers := map[string]int{} // connectors by topic
	for _, t := range s.Topics {
		readers[t.Topic]++
	}

	name := func(connector, topic string) string {
		if readers[topic] > 1 {
			return connector + ": " + topic
		}
		return topic
	}

	lines := map[string]*Table{}
	for _, t := range s.Topics {
		n := name(t.Connector, t.Topic)
		lines[n] = &Table{
			Name:        n,
			PerSecond:   rates.Of(n, t.Appended, now),
			Bronze:      t.Rows,
			Silver:      -1,
			Lag:         t.Lag,
			DeadLetters: t.Undecodable,
			Trouble:     t.Trouble,
		}
	}

	line := func(connector, table string, topics []string) *Table {
		n := table
		if len(topics) == 1 {
			n = name(connector, topics[0])
		}
		if lines[n] == nil {
			lines[n] = &Table{Name: n, Bronze: -1, Silver: -1, Lag: -1}
		}
		return lines[n]
	}

	feeds := map[string][]string{}
	for _, t := range s.Tables {
		feeds[t.Connector+" "+t.Table] = t.Topics
		l := line(t.Connector, t.Table, t.Topics)
		l.Silver = t.Rows
		l.P50 = t.P50
		l.P99 = t.P99
		l.LastCommit = t.LastCommit
		l.DeadLetters += t.DeadLetters
		l.Lag = max(l.Lag, t.Lag)
	}

	for _, t := range s.Tasks {
		if t.Trace == "" {
			continue
		}

		topics := feeds[t.Task.Connector+" "+t.Task.Table]
		if t.Task.Topic != "" {
			topics = []string{t.Task.Topic}
		}
		if l := line(t.Task.Connector, t.Task.Table, topics); l.Trouble == "" || t.State == "FAILED" {
			l.Trouble, _, _ = strings.Cut(t.Trace, "\n")
		}
	}

	out := make([]Table, 0, len(lines))
	for _, l := range lines {
		out = append(out, *l)
	}
	slices.SortFunc(out, func(a, b Table) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
