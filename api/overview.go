package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"sluice.io/sluice/internal/cluster"
)

// ownTask is one task of GET /sluice/v1/connectors/{connector}/tasks.
type ownTask struct {
	ID         int      `json:"id"`
	Name       string   `json:"name"`
	Kind       string   `json:"kind"`
	Topic      string   `json:"topic,omitempty"`
	Partitions []int32  `json:"partitions,omitempty"`
	Table      string   `json:"table,omitempty"`
	Topics     []string `json:"topics,omitempty"`
	Node       string   `json:"node"`
	Epoch      uint64   `json:"epoch"`
	State      string   `json:"state"`
	Trace      string   `json:"trace,omitempty"`
	Health     string   `json:"health"`
	// Figures are set if the task's node has reported them.
	Figures *taskFigures `json:"figures,omitempty"`
}

// taskFigures has the fields of cluster.TaskFigures; unknown values are null.
type taskFigures struct {
	Records      int64  `json:"records"`
	Lag          *int64 `json:"lag"`
	Rows         *int64 `json:"rows"`
	DeadLetters  int64  `json:"dead_letters"`
	Reason       string `json:"dead_letter_reason,omitempty"`
	P50Ms        int64  `json:"p50_ms"`
	P99Ms        int64  `json:"p99_ms"`
	LastCommitMs int64  `json:"last_commit_ms"`
	Expired      int64  `json:"expired_events,omitempty"`
	Filtered     int64  `json:"filtered_events,omitempty"`
	// Of all tasks of the connector on the node, with the first of them.
	WritesADay  int64   `json:"store_writes_a_day"`
	DollarsADay float64 `json:"store_dollars_a_day"`
	BurstADay   int64   `json:"store_burst_writes_a_day,omitempty"`
	CostLimit   int64   `json:"store_writes_limit,omitempty"`
	// These describe the whole connector.
	Pace           string `json:"pace,omitempty"`
	CatalogDelayMs int64  `json:"catalog_delay_ms,omitempty"`

	unmeasured bool // its lag is cluster.LagUnmeasured
}

func known(n int64) *int64 {
	if n < 0 {
		return nil
	}
	return &n
}

// figures is measured with the open dead letters, which the lake has.
func (s *Server) figures(ctx context.Context, connector string) map[cluster.TaskID]*taskFigures {
	out := s.measured(ctx, connector)
	s.countLetters(ctx, out)
	return out
}

// measured asks the nodes about the tasks of a connector, or of all.
func (s *Server) measured(ctx context.Context, connector string) map[cluster.TaskID]*taskFigures {
	out := map[cluster.TaskID]*taskFigures{}
	if s.Figures == nil {
		return out
	}
	doing(ctx, "collecting task activity from the nodes")

	for _, f := range s.Figures(ctx, connector) {
		out[f.ID] = &taskFigures{f.Records, known(f.Lag), known(f.Rows), f.DeadLetters, f.Reason, f.P50Ms, f.P99Ms, f.LastCommitMs,
			f.Expired, f.Filtered, f.WritesADay, f.DollarsADay, f.BurstADay, f.CostLimit, f.Pace, f.CatalogDelayMs,
			f.Lag == cluster.LagUnmeasured}
	}
	return out
}

func (s *Server) ownTasks(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	return ok(s.tasksFor(r.Context(), c, s.figures(r.Context(), c.Name)))
}

func (s *Server) describe(c cluster.Connector, figures map[cluster.TaskID]*taskFigures) []ownTask {
	statuses := map[cluster.TaskID]cluster.TaskStatus{}
	agreed, _ := s.Cluster.Status(c.Name) // it is empty if the connector was deleted in the meantime
	for _, t := range agreed.Tasks {
		statuses[t.ID] = t
	}
	least := cluster.HealthOK
	if agreed.CutOff {
		least = cluster.HealthStalled
	}

	out := []ownTask{}
	for i, t := range s.tasksOf(c) {
		st := statuses[t.ID]
		o := ownTask{
			ID:         i,
			Name:       t.ID.String(),
			Kind:       "partitions",
			Topic:      t.ID.Topic,
			Partitions: t.Partitions,
			Table:      t.ID.Table,
			Topics:     t.Topics,
			Node:       st.Node,
			Epoch:      st.Epoch,
			State:      cmp.Or(string(st.State), string(cluster.Unassigned)),
			Trace:      st.Trace,
			Figures:    figures[t.ID],
			Health:     max(st.Health(), least).String(),
		}

		if t.ID.Kind == cluster.TableTask {
			o.Kind = "table"
		} else if s.isSource(c) {
			o.Kind, o.Topic, o.Partitions = "source", "", nil
		} else if t.ID.IsDebeziumTask() {
			o.Kind = "debezium"
			o.Topic = ""
		}

		out = append(out, o)
	}

	return out
}

// overview is one connector of GET /sluice/v1/connectors.
type overview struct {
	Name    string `json:"name"`
	State   string `json:"state"`
	Tasks   int    `json:"tasks"`
	Running int    `json:"running"`
	Failed  int    `json:"failed"`
	// Lag is the number of offsets in Kafka that at least one of the connector's tables lacks, or null if it is
	// unknown.
	Lag         *int64 `json:"lag"`
	DeadLetters int64  `json:"dead_letters"`
	Reason      string `json:"dead_letter_reason,omitempty"`
	// Trouble is what the connector or one of its tasks waits for, or why it has failed. Troubled is the number of
	// tasks with such a text.
	Trouble  string `json:"trouble,omitempty"`
	Troubled int    `json:"troubled"`
	// Harmless reports that Trouble is that of a healthy task, which only waits for its first input.
	Harmless bool `json:"trouble_harmless,omitempty"`
	health
}

func (s *Server) ownConnectors(r request) (answer, error) {
	if err := s.current(r.Context()); err != nil {
		return answer{}, err
	}

	figures := s.figures(r.Context(), "")
	g := s.graph()
	lags := connectorLags(figures)
	out := []overview{}
	for _, c := range s.Cluster.Connectors() {
		st, err := s.statusFor(r.Context(), c)
		if err != nil {
			continue // it was deleted meanwhile
		}
		out = append(out, s.summaryFor(r.Context(), g, c, st, s.tasksFor(r.Context(), c, figures), lags[c.Name]))
	}

	return answer{status: http.StatusOK, body: out}, nil
}

// summary combines the tasks of a connector. A failure has priority over a task that is only waiting, and that over one without input.
func summary(c cluster.Connector, st cluster.ConnectorStatus, tasks []ownTask) overview {
	out := overview{Name: c.Name, State: string(st.State), Trouble: st.Trace, Tasks: len(tasks)}
	var worst ownTask
	for _, t := range tasks {
		switch cluster.State(t.State) {
		case cluster.Running:
			out.Running++
		case cluster.Failed:
			out.Failed++
		}

		if t.Trace != "" {
			out.Troubled++
			isFailed := t.State == string(cluster.Failed)
			isHarmless := t.Health == cluster.HealthOK.String()
			if out.Trouble == "" || (isFailed && worst.State != t.State) || (out.Harmless && !isHarmless) {
				worst = t
				out.Trouble = t.Trace
				out.Harmless = isHarmless
			}
		}
	}

	if worst.Health == cluster.HealthAttention.String() { // Clients match the beginning of a failure or a stall.
		out.Trouble = scopeOf(worst, tasks) + out.Trouble
	}
	return out
}

// scopeOf returns a prefix that names the topics or tables which have the trace of a task, or "" if all of them do.
func scopeOf(troubled ownTask, tasks []ownTask) string {
	all, affected := map[string]bool{}, map[string]bool{}
	for _, t := range tasks {
		if t.Kind != troubled.Kind {
			continue
		}

		all[cmp.Or(t.Topic, t.Table)] = true
		if t.Trace == troubled.Trace {
			affected[cmp.Or(t.Topic, t.Table)] = true
		}
	}

	name := cmp.Or(troubled.Topic, troubled.Table)
	switch len(affected) {
	case len(all):
		return ""
	case 1:
		return name + ": "
	}
	return fmt.Sprintf("%s and %d more: ", name, len(affected)-1)
}

// lagSum adds up the lags of a connector's tasks. The zero value is unknown.
type lagSum struct {
	read, merged    int64
	known, hasHoles bool
}

// with returns the sum with the figures of another task, which may be nil.
func (s lagSum) with(f *taskFigures, isTable bool) lagSum {
	switch {
	case f == nil:
	case f.Lag == nil:
		s.hasHoles = s.hasHoles || f.unmeasured
	case isTable:
		s.known, s.merged = true, s.merged+*f.Lag
	default:
		s.known, s.read = true, s.read+*f.Lag
	}

	return s
}

// lag returns overview.Lag.
func (s lagSum) lag() *int64 {
	if !s.known || s.hasHoles {
		return nil
	}
	return known(max(s.read, s.merged))
}

// connectorLags returns the sums by connector. It uses the figures and not the tasks, since a stopped connector has only the former.
func connectorLags(figures map[cluster.TaskID]*taskFigures) map[string]lagSum {
	out := map[string]lagSum{}
	for id, f := range figures {
		out[id.Connector] = out[id.Connector].with(f, id.Kind == cluster.TableTask)
	}
	return out
}
