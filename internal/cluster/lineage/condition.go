package lineage

import (
	"cmp"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// KindSourceTableGone is the kind of a source's notice about a topic that it no longer writes. Ended relies on the notice to last, open or
// dismissed, until the source reads the table again. Behind Debezium the sink raises it, about a topic or one of a topic's many tables.
const KindSourceTableGone = "source-table-gone"

// Condition says whether a place can be trusted. The zero value is that of a healthy place.
//
// Its texts never contain the trace of a task, which may quote rows. Everybody who may read a status may see them.
type Condition struct {
	Health cluster.Health
	// Connector is the connector at which the problem begins.
	Connector string
	// Cause is a sentence about that connector. It stays the same for as long as the problem does.
	Cause string
	// Detail is the text of the notice if the cause is one, and names the command that tells more if something has stalled or failed.
	Detail string
}

// Reason returns the cause with its detail, or "" if the place is healthy.
func (c Condition) Reason() string {
	if c.Detail == "" {
		return c.Cause
	}
	return c.Cause + ": " + c.Detail
}

func (c Condition) healthy() bool { return c.Health == cluster.HealthOK }

// inherited returns the condition of a place whose input has c.
func (c Condition) inherited() Condition {
	c.Health = min(c.Health, cluster.HealthAttention)
	return c
}

// Condition returns the condition of a place, which is the worst of:
//
//  1. its connector, if that is paused, stopped or failed, and its own tasks, if they are overdue, stalled or failed;
//  2. the open notices of its connector that are about the place, about one of its inputs, or about the whole connector, unless they
//     say nothing about rows;
//  3. the conditions of its inputs, but at most attention.
//
// A path with variables has the worst condition of the tables that it stands for. A place that no connector writes is healthy as far as
// the graph knows, since another program may write it.
func (g *Graph) Condition(p Place) Condition {
	k := g.key(p)
	c, known := g.conditions[k]
	known = known && (len(g.feeds[k]) == 0 || len(g.byOutput[k]) > 0) // The feeds of one of many tables may be newer than its condition.
	if known && c.healthy() {
		return c
	}

	writers := g.feeders(k)
	if own := g.own(k, writers); !own.healthy() {
		return own.beside(g.inheritedBy(writers, own.Connector))
	}
	if known {
		return c
	}
	return g.inheritedBy(writers, "")
}

// beside adds an inherited cause to the detail of a place's own problem, since fixing only one of them would not make the place right.
func (c Condition) beside(inherited Condition) Condition {
	if inherited.healthy() {
		return c
	}
	if c.Detail != "" {
		c.Detail = strings.TrimSuffix(c.Detail, ".") + "; "
	}
	c.Detail += phrase.InputMayAlso + " " + inherited.Cause
	return c
}

// Ended returns the condition of a table whose connector still runs, but gets no more changes: the sources of all its topics no longer
// read their tables. ok is false for other places. The condition is not passed on, since dropping a table is no fault of its connectors.
// A connector that reads such a table gets a notice of its own.
func (g *Graph) Ended(p Place) (c Condition, ok bool) {
	for _, w := range g.Writers(p) {
		path, _ := g.pathOf(w, g.key(p)) // a writer's lake contains the place
		for _, topic := range w.Topics() {
			source := w
			if g.TopicEnded(topic) {
				source = g.Writer(Topic(topic))
			} else if w.faults.gone[topic] == nil && w.faults.gone[path] == nil {
				return Condition{}, false
			}

			c = Condition{
				Health:    cluster.HealthAttention,
				Connector: source.Connector,
				Cause:     "connector " + source.Connector + " no longer reads the source table of " + p.String(),
			}

			if source == w { // Behind Debezium, the table may also be a partition.
				c.Detail = cmp.Or(w.faults.gone[topic], w.faults.gone[path]).Text
			} else {
				c.Cause += ", which was dropped, renamed or excluded"
			}
		}
	}

	return c, !c.healthy()
}

// ConditionOrEnded returns the worse of Condition and Ended, which is what the readers of a table are told.
func (g *Graph) ConditionOrEnded(p Place) (c Condition, ended bool) {
	c = g.Condition(p)
	end, ended := g.Ended(p)
	if end.Health > c.Health {
		return end, true
	}
	return c, ended
}

// TopicEnded reports whether a topic belongs to a source that no longer reads its table.
func (g *Graph) TopicEnded(topic string) bool {
	source := g.Writer(Topic(topic))
	return source != nil && source.faults.gone[topic] != nil
}

// Inherited returns the condition that a connector inherits from another one through its inputs.
func (g *Graph) Inherited(connector string) Condition {
	return g.inheritedBy(g.byConnector[connector], connector)
}

// inheritedBy returns the first problem of the writers' inputs that does not begin at the connector except.
func (g *Graph) inheritedBy(writers []*Writer, except string) Condition {
	for _, w := range writers {
		for _, input := range w.inputs {
			if c := g.conditions[input]; !c.healthy() && c.Connector != except {
				return c.inherited()
			}
		}
	}
	return Condition{}
}

// Health returns the health of a connector, which is at least as bad as that of its outputs, and the reason unless it is healthy.
func (g *Graph) Health(st cluster.ConnectorStatus) (cluster.Health, string) {
	health, reason := st.Health()
	inherited := g.Inherited(st.Name)
	// The leader copies an inherited cause into the trace when it next plans, so the trace may be out of date.
	onlyTrace := health == inherited.Health && reason == st.Trace
	if inherited.Health > health || onlyTrace {
		return inherited.Health, inherited.Reason()
	}
	return health, reason
}

// assess computes the conditions of all outputs and inputs. It starts at the places that have a problem of their own and follows the
// flows from there, so each place reports its nearest cause, and cycles need no special care.
func (g *Graph) assess(all []*Writer) {
	g.conditions = make(map[key]Condition, 2*len(all))
	readers := make(map[key][]key, len(all))
	var queue []key
	visit := func(k key) {
		if _, seen := g.conditions[k]; seen {
			return
		}
		writers := g.feeders(k)
		own := g.own(k, writers)
		g.conditions[k] = own
		if !own.healthy() {
			queue = append(queue, k)
		}

		for _, w := range writers {
			for _, input := range w.inputs {
				readers[input] = append(readers[input], k)
			}
		}
	}

	for _, w := range all {
		visit(w.output)
		for _, input := range w.inputs {
			visit(input)
		}
	}

	for ; len(queue) > 0; queue = queue[1:] {
		for _, reader := range readers[queue[0]] {
			if g.conditions[reader].healthy() {
				g.conditions[reader] = g.conditions[queue[0]].inherited()
				queue = append(queue, reader)
			}
		}
	}
}

// own applies the first two parts of the rule to a place.
func (g *Graph) own(k key, writers []*Writer) (worst Condition) {
	for _, w := range writers {
		path, _ := g.pathOf(w, k) // a writer's lake contains the place
		if f := w.fault(path); f.health > worst.Health {
			cause := "connector " + w.Connector + ", " + phrase.WhichWrites + " " + Place{w.Output.Lake, path}.String() + ", " + f.predicate
			worst = Condition{Health: f.health, Connector: w.Connector, Cause: cause, Detail: f.detail}
		}
	}
	return worst
}

// fault is something that is wrong with a connector. The zero value means that nothing is.
type fault struct {
	health cluster.Health
	// predicate ends a sentence whose subject is the connector.
	predicate string
	detail    string
}

// faults are the parts of a connector's status that matter to its outputs.
type faults struct {
	connector fault
	tasks     map[cluster.TaskID]fault
	notices   map[string]fault          // by notice.Key.Table
	noticed   []string                  // the keys of notices, in the order of the status
	gone      map[string]*notice.Notice // the topics and tables whose source tables are gone
	times     map[cluster.TaskID]cluster.Completeness
	all       []notice.Notice // including dismissed ones
}

func faultsOf(st cluster.ConnectorStatus) *faults {
	out := &faults{tasks: map[cluster.TaskID]fault{}, notices: map[string]fault{}, gone: map[string]*notice.Notice{}}
	out.all = st.Notices
	next := func() string { return "`" + notice.Command("sluice", "connector", "status", st.Name) + "` shows why" }
	switch {
	case st.State == cluster.Failed:
		out.connector = fault{health: cluster.HealthFailed, predicate: "has failed", detail: next()}
	case st.CutOff:
		out.connector = fault{
			health:    cluster.HealthStalled,
			predicate: "may not be running: this node is still starting or has lost contact with its cluster",
		}
	case st.State == cluster.Paused, st.State == cluster.Stopped:
		out.connector = fault{health: cluster.HealthAttention, predicate: "is " + strings.ToLower(string(st.State))}
	case st.Leaderless:
		out.connector = fault{
			health:    cluster.HealthAttention,
			predicate: "may have unreported problems, since this node has no contact with a leader",
		}
	}

	out.times = make(map[cluster.TaskID]cluster.Completeness, len(st.Tasks))
	for _, t := range st.Tasks {
		out.times[t.ID] = t.Complete
		if health := t.Health(); health >= cluster.HealthStalled {
			out.tasks[t.ID] = fault{health: health, predicate: "has a " + health.String() + " task", detail: next()}
		} else if t.IsBehind() {
			out.tasks[t.ID] = fault{health: cluster.HealthAttention, predicate: "has a task that is behind", detail: next()}
		} else if t.Overdue {
			out.tasks[t.ID] = fault{health: cluster.HealthAttention, predicate: "has a task that is not known to advance", detail: next()}
		}
	}

	for i, n := range st.Notices {
		if n.Kind == KindSourceTableGone {
			out.gone[n.Table] = &st.Notices[i]
		}
		if _, taken := out.notices[n.Table]; taken || n.Dismissed || n.Effect() != notice.Rows {
			continue
		}
		out.notices[n.Table] = fault{health: cluster.HealthAttention, predicate: phrase.HasTheNotice + " " + n.Kind, detail: n.Text}
		out.noticed = append(out.noticed, n.Table)
	}

	return out
}

// Completeness returns that of the writer's output, which is as old as its oldest task. Of equally old ones the table's own task counts.
func (w *Writer) Completeness() (oldest cluster.Completeness) {
	isBehind := false
	for i, id := range w.Tasks {
		c := w.faults.times[id]
		isBehind = isBehind || c.Behind
		if i == 0 || c.AsOf.Before(oldest.AsOf) || (c.AsOf.Equal(oldest.AsOf) && id.Kind == cluster.TableTask) {
			oldest = c
		}
	}

	oldest.Behind = isBehind
	return oldest
}

// fault returns the worst fault of the writer's connector that concerns its output at a path.
func (w *Writer) fault(path string) fault {
	worst := w.faults.connector
	consider := func(f fault) {
		if f.health > worst.health {
			worst = f
		}
	}

	for _, id := range w.Tasks {
		consider(w.faults.tasks[id])
	}
	notices := w.faults.notices
	consider(notices[path])
	consider(notices[w.Output.Path])

	for _, input := range w.Inputs {
		consider(notices[input.Path])
	}
	consider(notices[""])

	if w.Matches != nil && path == w.Output.Path {
		for _, table := range w.faults.noticed {
			if worst.health == cluster.HealthOK && w.Matches(table) {
				worst = notices[table]
			}
		}
	}

	return worst
}
