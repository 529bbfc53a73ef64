package activitylog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// pollPerConnector lengthens pollInterval in a large cluster, since each poll reads the status of every connector.
	pollInterval     = time.Second
	pollPerConnector = 10 * time.Millisecond
	// usualWait is how long a task may wait or have no node before that is worth a line.
	usualWait = 20 * time.Second
	// maxObservations limits those that wait for the lake. A further one replaces the last.
	maxObservations = 100
)

// subject is what like events or conditions have in common.
type subject struct {
	kind  activity.Kind
	level activity.Level
	text  string
}

var (
	failed  = subject{activity.Failed, activity.Error, "{tables} failed"}
	delayed = subject{activity.Delayed, activity.Warning, "{tables} stalled or fell behind"}
)

// conditionKey identifies a condition of a table, or of the whole connector if name is empty.
type conditionKey struct {
	subject
	name string
}

type condition struct {
	since time.Time
	cause string
	// onlyContinues marks a wait whose age a new leader does not know. It keeps a line open, but opens none.
	onlyContinues bool
}

// observation has all conditions that hold for a connector at one time.
type observation struct {
	at         time.Time
	conditions map[conditionKey]condition
	isHalted   bool
}

func (o observation) oldestFirst() []conditionKey {
	return slices.SortedFunc(maps.Keys(o.conditions), func(a, b conditionKey) int {
		return cmp.Or(o.conditions[a].since.Compare(o.conditions[b].since), cmp.Compare(a.text, b.text), cmp.Compare(a.name, b.name))
	})
}

// poll is an observation with what the next one needs to know.
type poll struct {
	observation
	waitingSince map[cluster.TaskID]time.Time
	letters      map[notice.Key]int64
}

func (l *Log) leads() bool { return l.Cluster.LeaderInfo().Self && l.Cluster.HoldsLease() }

// watch queues the changes of conditions while this node is the leader, until ctx ends.
func (l *Log) watch(ctx context.Context) {
	var last map[string]poll
	for delay.Sleep(ctx, max(pollInterval, time.Duration(len(last))*pollPerConnector)) {
		if !l.Cluster.LeaderInfo().Self {
			last = nil
		}
		if !l.leads() {
			continue
		}

		next := map[string]poll{}
		for _, c := range l.Cluster.Connectors() {
			before, isKnown := last[c.Name]
			next[c.Name] = l.poll(ctx, c, before)
			if !isKnown || !maps.Equal(before.conditions, next[c.Name].conditions) {
				l.enqueueObservation(c.Name, next[c.Name].observation)
			}
			delete(last, c.Name)
		}

		for deleted := range last {
			l.enqueueObservation(deleted, observation{at: time.Now().UTC(), isHalted: true})
		}
		last = next
	}
}

func (l *Log) enqueueObservation(connector string, o observation) {
	l.enqueue(connector, func(q *queue) {
		kept := min(len(q.waiting.observations), maxObservations-1)
		q.waiting.observations = append(q.waiting.observations[:kept], o)
	})
}

// poll finds the conditions of a connector in its status.
func (l *Log) poll(ctx context.Context, c cluster.Connector, before poll) poll {
	status, _ := l.Cluster.Status(c.Name) // It is empty if the connector was deleted meanwhile.
	p := poll{
		observation:  observation{time.Now().UTC(), map[conditionKey]condition{}, c.Target != cluster.TargetRunning},
		waitingSince: map[cluster.TaskID]time.Time{},
		letters:      map[notice.Key]int64{},
	}

	tableOf := l.tableNamer(c.Name)
	if status.State == cluster.Failed { // The trace of a running connector is a remark, for example about its input, and no delay.
		p.addTask(cluster.TaskStatus{State: status.State, Node: status.Node, Trace: status.Trace}, "", before)
	}
	for _, t := range status.Tasks {
		if t.Health() != cluster.HealthOK {
			p.addTask(t, tableOf(t.ID), before)
		}
	}

	for _, n := range status.Notices {
		p.addNotice(n, before)
		if n.Kind != "dead-letters" || n.Dismissed {
			continue
		}

		// This notice may stay open for weeks, which must not hide last night's records.
		p.letters[n.Key] = n.Count
		if count, wasOpen := before.letters[n.Key]; wasOpen && n.Count > count {
			e := activity.New(activity.Notice, "More records of {tables} became dead letters", n.Table)
			e.Level = activity.Warning
			l.Record(ctx, c.Name, e)
		}
	}

	return p
}

// add adds a condition. It keeps the beginning and the cause that were found first, so that it only changes when it ends.
func (p *poll) add(key conditionKey, c condition, before poll) {
	old := cmp.Or(p.conditions[key], before.conditions[key])
	c.since = cmp.Or(old.since, c.since.UTC())
	c.cause = cmp.Or(old.cause, c.cause)
	c.onlyContinues = c.onlyContinues && (old.since.IsZero() || old.onlyContinues)
	p.conditions[key] = c
}

func (p *poll) addTask(t cluster.TaskStatus, table string, before poll) {
	if t.State == cluster.Failed {
		p.add(conditionKey{failed, table}, condition{since: p.at, cause: t.FailureKind()}, before)
		return
	}
	if p.isHalted {
		return
	}

	c := condition{since: cmp.Or(before.waitingSince[t.ID], p.at)}
	p.waitingSince[t.ID] = c.since
	isLate := t.Health() == cluster.HealthStalled || t.IsBehind()
	if isLate && t.Wait != nil {
		c.since = earlier(c.since, time.UnixMilli(t.Wait.SinceMs))
		if t.Wait.Cause != "task" { // That would only repeat that the task has stalled.
			c.cause = "records waited for " + t.Wait.Reason
		}
	}

	key := conditionKey{delayed, table}
	c.onlyContinues = !isLate && p.at.Sub(c.since) < usualWait
	if !c.onlyContinues || before.at.IsZero() || before.conditions[key].onlyContinues {
		p.add(key, c, before)
	}
}

func (p *poll) addNotice(n notice.Notice, before poll) {
	s := subject{kind: activity.Notice, text: n.Kind} // A later release may have another title.
	if n.NeedsAttention() {
		s.level = activity.Warning
	} else if n.Dismissed || n.Kind == "schema-changed" { // The task has reported the columns themselves.
		return
	}
	p.add(conditionKey{s, n.Table}, condition{since: delay.Later(time.UnixMilli(n.FirstMs), before.at)}, before)
}

// tableNamer returns a function for the name under which a task is listed. That is the table which it writes or feeds, or else its topic.
// It is empty for a task that serves the whole connector.
func (l *Log) tableNamer(connector string) func(cluster.TaskID) string {
	byTopic := sync.OnceValue(func() map[string]string {
		tasks, _ := l.Cluster.Tasks(connector) // A deleted connector has none.
		names := map[string]string{}
		for _, t := range tasks { // Table tasks come last.
			if len(t.Partitions) > 0 && !strings.HasPrefix(t.ID.Topic, "_sluice") {
				names[t.ID.Topic] = t.ID.Topic
			}
			for _, topic := range t.Topics {
				names[topic] = t.ID.Table
			}
		}

		return names
	})

	return func(id cluster.TaskID) string { return cmp.Or(id.Table, byTopic()[id.Topic]) }
}
