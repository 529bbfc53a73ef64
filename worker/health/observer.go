// Package health examines the progress of all tables from outside their tasks. See DESIGN.md.
package health

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
)

// Options configure an Observer.
type Options struct {
	// Node has the agreed state, which must not include the corrections of the Observer.
	class.Node
	Defaults config.Defaults
	// Ask returns the Report of a node.
	Ask func(ctx context.Context, node string) (Report, error)
	// Members returns the nodes of the cluster. It may be nil.
	Members func() []cluster.Member
	// StallAfter is that of worker.Options.
	StallAfter time.Duration
	Logger     *slog.Logger
}

const (
	// roundsPerStall is the number of rounds in Options.StallAfter. Large clusters have half as many, since a round costs time for each task.
	roundsPerStall = 6
	manyTasks      = 1000
	// surveysPerRound is how often the times are updated in a round, while somebody waits for them.
	surveysPerRound = 10
	// askTimeout limits the wait for nodes and brokers in a round, and lakeTimeout that for the lake.
	askTimeout  = 3 * time.Second
	lakeTimeout = 25 * time.Second
	// examineFor is how long a round begins further examinations. Each of them then has most of lakeTimeout, even on slow storage.
	examineFor = 5 * time.Second
	// blindAfter is the time without a complete round after which the results are no longer trusted.
	blindAfter = 40 * time.Second
	// parseEvery is how often the stages of a connector are computed again, since its secrets may change.
	parseEvery = time.Minute
)

// Observer follows the progress of all tasks of a cluster. It is safe for concurrent use.
type Observer struct {
	o Options

	// These belong to Run.
	watches map[cluster.TaskID]*watch
	plans   map[string]*plan // by connector
	logged  map[loggedWait]time.Time
	judged  time.Time // the time of the last round
	began   time.Time
	// unloaded has the connectors whose tables this node does not know, because it cannot load them.
	unloaded []cluster.ConnectorStatus

	times     atomic.Pointer[map[cluster.TaskID]shownTime] // nil before the first round
	hurriedAt atomic.Pointer[time.Time]
	hurried   chan struct{}

	mu       sync.Mutex
	findings *findings // nil before the first round
}

// plan has the stages of a version of a connector.
type plan struct {
	version uint64
	topics  []cluster.Topic
	made    time.Time
	stages  map[cluster.TaskID]*class.Stage
	final   bool // the configuration is valid, and refers to no secret
	// hasUnknownTables reports that the configuration is invalid on this node, although others may write tables with it.
	hasUnknownTables bool

	sink    *config.Sink // nil unless it has tasks that read topics
	planned map[string]bool
	// writesTopic is nil unless the connector reads a database.
	writesTopic func(topic string) bool
}

func (p *plan) hasExpired() bool { return !p.final && time.Since(p.made) >= parseEvery }

// New returns an Observer, which finds nothing until Run is called.
func New(o Options) *Observer {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Observer{o: o, logged: map[loggedWait]time.Time{}, hurried: make(chan struct{}, 1)}
}

// Run examines the tasks in rounds until ctx ends.
func (ob *Observer) Run(ctx context.Context) error {
	ob.began = time.Now()
	for ctx.Err() == nil {
		ob.try(ctx, ob.round)
		pause := ob.o.StallAfter / roundsPerStall
		if len(ob.watches) > manyTasks {
			pause *= 2
		}
		ob.rest(ctx, pause)
	}

	return nil
}

func (ob *Observer) try(ctx context.Context, step func(context.Context) error) {
	if err := guard.Do(func() error { return step(ctx) }); err != nil && ctx.Err() == nil {
		ob.o.Logger.Error("cannot examine the progress of tables", "error", err)
	}
}

// rest waits for the next round. Meanwhile it updates the times if somebody waits for them, or if the node has just started and lacks some.
func (ob *Observer) rest(ctx context.Context, pause time.Duration) {
	resting, cancel := context.WithTimeout(ctx, pause)
	defer cancel()

	for delay.Sleep(resting, pause/surveysPerRound) {
		if !ob.isAwaited() && !ob.isStarting() {
			select {
			case <-ob.hurried:
			case <-resting.Done():
				return
			}
		}

		ob.try(ctx, func(ctx context.Context) error {
			_, err := ob.updateTimes(ctx)
			return err
		})
	}
}

// Hurry reports that somebody is waiting for the time of a table. It has an effect for the length of a round.
func (ob *Observer) Hurry() {
	ob.hurriedAt.Store(new(time.Now()))
	delay.Wake(ob.hurried)
}

func (ob *Observer) isAwaited() bool {
	at := ob.hurriedAt.Load()
	return at != nil && time.Since(*at) < ob.o.StallAfter/roundsPerStall
}

func (ob *Observer) isYoung() bool { return time.Since(ob.began) < ob.o.StallAfter }

// isStarting reports whether a young Observer has yet to find the tasks, or the time of one that should have it.
func (ob *Observer) isStarting() bool {
	hasTables := false
	for _, w := range ob.watches {
		if w.stage != nil && !w.resting && w.complete.asOf.IsZero() {
			return ob.isYoung()
		}
		hasTables = hasTables || w.stage != nil
	}
	return !hasTables && ob.isYoung()
}

// updateTimes asks the nodes and brokers, and publishes the times that follow from their answers.
func (ob *Observer) updateTimes(ctx context.Context) (*survey, error) {
	began := time.Now()
	ob.updateWatches()
	s, err := ob.ask(ctx, began)
	if err != nil {
		return nil, err
	}

	ob.noteCompleteness(s)
	ob.publishTimes()
	return s, nil
}

// round examines all tasks once, and publishes the findings.
func (ob *Observer) round(ctx context.Context) error {
	s, err := ob.updateTimes(ctx)
	if err != nil {
		return err
	}

	now := time.Now()
	for id, w := range ob.watches {
		w.noteEnds(s.ends[id.Connector])
		w.noteReport(now, s.reports, s.versions, ob.o.StallAfter)
	}

	if err := ob.examineDue(ctx, now); err != nil {
		return err
	}
	if ctx.Err() != nil { // the failures of this round say nothing about the tasks
		return nil
	}

	gap := now.Sub(ob.judged)
	ob.judged = now
	isDown := ob.lakesDown(now)
	for _, w := range ob.watches {
		was := w.verdict
		w.noteGrace(now, gap, ob.o.StallAfter, w.stage != nil && isDown[w.stage.Lake])
		w.judge(now, ob.o.StallAfter)
		if w.verdict.Stalled && !was.Stalled && w.status.Health() < cluster.HealthStalled {
			ob.o.Logger.Error("a task is stalled", "task", w.status.ID.String(), "reason", w.verdict.Reason)
		}
	}

	ob.noteWaits(now, s.versions)
	ob.publish()
	return nil
}

// updateWatches gives each task a watch with its current status and stage.
func (ob *Observer) updateWatches() {
	watches := make(map[cluster.TaskID]*watch, len(ob.watches))
	plans := make(map[string]*plan, len(ob.plans))
	ob.unloaded = nil
	for _, c := range ob.o.Cluster.Connectors() {
		st, err := ob.o.Cluster.Status(c.Name)
		if err != nil {
			continue // it was deleted meanwhile
		}
		p := ob.planOf(c)
		plans[c.Name] = p
		if p.hasUnknownTables {
			ob.unloaded = append(ob.unloaded, st)
		}

		tasks := st.Tasks
		if c.Target == cluster.TargetStopped { // it has no tasks, but its tables have a lag
			tasks = nil
			for id := range p.stages {
				tasks = append(tasks, cluster.TaskStatus{ID: id})
			}
		}

		if len(tasks) == 0 && p.writesTopic != nil { // the readers of its topics must still wait for it
			tasks = []cluster.TaskStatus{{ID: cluster.TaskID{Connector: c.Name}}}
		}

		for _, t := range tasks {
			w := ob.watches[t.ID]
			if w == nil {
				w = &watch{since: time.Now(), isNew: true, backlog: backlog{}}
				w.complete.isNew = ob.watches != nil
				w.complete.watchedSince = w.since
			}

			w.isStopped = c.Target == cluster.TargetStopped
			resting := c.Target != cluster.TargetRunning || st.State == cluster.Failed || t.State == cluster.Failed
			w.update(t, p.stages[t.ID], c.Version, resting)
			watches[t.ID] = w
		}
	}

	ob.watches, ob.plans = watches, plans
}

// planOf returns the stages of a connector. It has none if its configuration is invalid on this node.
func (ob *Observer) planOf(c cluster.Connector) *plan {
	topics := ob.o.Cluster.Topics(c.Name)
	if p := ob.plans[c.Name]; p != nil && p.version == c.Version && slices.Equal(p.topics, topics) && !p.hasExpired() {
		return p
	}

	p := &plan{version: c.Version, topics: topics, made: time.Now(), stages: map[cluster.TaskID]*class.Stage{}, planned: map[string]bool{}}
	for _, topic := range topics {
		p.planned[topic.Name] = true
	}

	conn, _, err := classes.Parse(c, ob.o.Defaults)
	if stager, ok := conn.(class.Stager); ok && err == nil {
		for _, stage := range stager.Stages(topics) {
			p.stages[stage.Task] = &stage
			if stage.Kind == lineage.BronzeClaim {
				p.sink = stage.Sink
			}
		}
	} else if err == nil {
		for _, flow := range conn.Flows(nil, nil) {
			if flow.Output.IsTopic() {
				p.writesTopic = flow.Matches
			}
		}
	}

	// Other nodes may be able to load it, so the readers of its output must not take that for complete.
	if prefix := c.Config["topic.prefix"]; err != nil && prefix != "" {
		p.writesTopic = func(topic string) bool { return strings.HasPrefix(topic, prefix+".") }
	}
	p.hasUnknownTables = err != nil && p.writesTopic == nil

	p.final = err == nil && !slices.ContainsFunc(slices.Collect(maps.Values(c.Config)), config.HasReference)
	return p
}
