package api

import (
	"cmp"
	"context"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/api/console"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/debeziumprops"
	"sluice.io/sluice/internal/cluster"
)

// shownConnector is a connector on the board.
type shownConnector struct {
	overview
	Class string `json:"class"`
	// Source reports whether it reads a database.
	Source bool `json:"source,omitempty"`
	// Signals reports whether it can ask Debezium for snapshots.
	Signals bool `json:"signals,omitempty"`
	// MirrorSource is set for the sink of a mirror. The page of that source also receives the entry.
	MirrorSource string `json:"mirror_source,omitempty"`
	// NewestMs is the time of the newest row in its tables; 0: not known.
	NewestMs int64 `json:"newest_ms"`
	// Log is set for a running source. It is as old as the newest point of the history.
	Log *retainedLog `json:"log,omitempty"`

	Pace           string  `json:"pace,omitempty"`
	DollarsADay    float64 `json:"store_dollars_a_day,omitempty"`
	CatalogDelayMs int64   `json:"catalog_delay_ms,omitempty"`
}

// setPace takes the pace and its price from the figures of the connector's tasks.
func (c *shownConnector) setPace(tasks []ownTask) {
	for _, t := range tasks {
		if f := t.Figures; f != nil {
			c.Pace = cmp.Or(c.Pace, f.Pace)
			c.DollarsADay += f.DollarsADay
			c.CatalogDelayMs = max(c.CatalogDelayMs, f.CatalogDelayMs)
		}
	}
	c.DollarsADay = math.Round(c.DollarsADay*100) / 100 // Each change of an entry is sent to the browser.
}

// shownTask is a task on the board.
type shownTask struct {
	Connector string `json:"connector"`
	ownTask
}

// entries returns the entries of the board: connectors, their tables and tasks, the node of each task, which changes rarely,
// nodes, and the totals.
func (s *Server) entries(ctx context.Context) []console.Entry {
	var out []console.Entry
	figures := s.figures(ctx, "")
	connectors, now := s.Cluster.Connectors(), time.Now()
	sources := s.databaseReaders(connectors)
	g := s.graph()
	lags := connectorLags(figures)

	var sum totals
	for _, c := range connectors {
		st, err := s.statusFor(ctx, c)
		if err != nil {
			continue // it was deleted meanwhile
		}

		tasks := s.tasksFor(ctx, c, figures)
		all := shownConnector{
			overview: s.summaryFor(ctx, g, c, st, tasks, lags[c.Name]),
			NewestMs: newest(tasks),
			Class:    c.Config["connector.class"],
			Signals:  c.Config[debeziumprops.Prefix+"signal.kafka.topic"] != "",
		}
		if p := s.plugin(c); p != nil {
			all.Class, all.Source = p.Class, p.ReadsDatabase()
		}
		if c.Target == cluster.TargetStopped {
			all.State = string(cluster.Stopped)
		}

		all.setPace(tasks)
		all.MirrorSource = s.mirrorSource(c.Name)
		all.Log = s.flow.retainedLog(c.Name)
		all.Trouble, all.Reason = sentence(all.Trouble), sentence(all.Reason)
		out = append(out, console.Entry{
			Kind:     "connector",
			Key:      console.Key(c.Name),
			Source:   console.Key(all.MirrorSource),
			Value:    all,
			NewestMs: all.NewestMs,
		})

		out = append(out, s.tableEntries(g, c, st, s.tablesOf(c, tasks, now, &sum), sources)...)
		for _, t := range tasks {
			key := console.Key(c.Name, strconv.Itoa(t.ID))
			out = append(out, console.Entry{Kind: "task", Key: key, Value: shownTask{c.Name, t}})
			t.Figures, t.Trace = nil, sentence(t.Trace)
			out = append(out, console.Entry{Kind: "place", Key: key, Value: shownTask{c.Name, t}})
		}
	}

	for _, m := range s.shownNodes(ctx) {
		out = append(out, console.Entry{Kind: "node", Key: console.Key(m.ID), Value: m})
	}
	for i, text := range s.problems(ctx) {
		out = append(out, console.Entry{Kind: "problem", Key: strconv.Itoa(i), Value: map[string]string{"text": text}})
	}
	return append(out, console.Entry{Kind: "total", Key: "all", Value: sum})
}

// sentence returns the first line of a text and truncates a very long one: pages show the whole text beside the task.
func sentence(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	if r := []rune(text); len(r) > 500 {
		return string(r[:500]) + "…"
	}
	return text
}

// newest returns the time of the newest row in a connector's tables, or in bronze if there are none. While a table has
// a backlog, its rows are as old as they were at their commit.
func newest(tasks []ownTask) int64 {
	var table, bronze int64
	for _, t := range tasks {
		f := t.Figures
		switch {
		case f == nil || f.LastCommitMs == 0:
		case t.Kind != "table":
			bronze = max(bronze, f.LastCommitMs)
		case f.Lag != nil && *f.Lag > 0:
			table = max(table, f.LastCommitMs-f.P50Ms)
		default:
			table = max(table, f.LastCommitMs)
		}
	}

	if table == 0 && !hasTables(tasks) {
		return bronze
	}
	return table
}

func hasTables(tasks []ownTask) bool {
	for _, t := range tasks {
		if t.Kind == "table" {
			return true
		}
	}
	return false
}

// documents parses connectors in all forms in which people store them.
func (s *Server) documents(r request) (answer, error) {
	in, err := readObject(r.Request)
	if err != nil {
		return answer{}, err
	}
	var text string
	if err := member(in["text"], "text", &text); err != nil {
		return answer{}, err
	}

	out, err := config.Documents(text)
	if err != nil {
		return answer{}, fail(400, "%v", err)
	}
	return ok(out)
}
