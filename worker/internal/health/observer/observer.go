// Package observer examines the progress of all tables from outside their tasks. See DESIGN.md.
package observer

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/delay"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/classes"
)

// Options configure an Observer.
type Options struct {
	// Node has the agreed state, which must not include the corrections of the Observer.
	class.Node
	Defaults config.Defaults
	// Ask returns the Report of a node. The error is ErrUnsupported if the node has an earlier release.
	Ask func(ctx context.Context, node string) (Report, error)
	// StallAfter is that of worker.Options.
	StallAfter time.Duration
	Logger     *slog.Logger
}

const (
	// roundsPerStall is the number of rounds in Options.StallAfter. Large clusters have half as many, since a round costs time for each task.
	roundsPerStall = 6
	manyTasks      = 1000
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
	watches map[ownership.TaskID]*watch
	plans   map[string]*plan // by connector
	logged  map[loggedWait]time.Time
	judged  time.Time // the time of the last round

	mu       sync.Mutex
	findings *findings // nil before the first round
}

// plan has the stages of a version of a connector.
type plan struct {
	version uint64
	topics  []ownership.Topic
	made    time.Time
	stages  map[ownership.TaskID]*class.Stage
	final   bool // the configuration is valid, and refers to no secret
}

func (p *plan) hasExpired() bool { return !p.final && time.Since(p.made) >= parseEvery }

// New returns an Observer, which finds nothing until Run is called.
func New(o Options) *Observer {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Observer{o: o, logged: map[loggedWait]time.Time{}}
}

// Run examines the tasks in rounds until ctx ends.
func (ob *Observer) Run(ctx context.Context) error {
	for {
		if err := guard.Do(func() error { return ob.round(ctx) }); err != nil && ctx.Err() == nil {
			ob.o.Logger.Error("cannot examine the progress of tables", "error", err)
		}

		pause := ob.o.StallAfter / roundsPerStall
		if len(ob.watches) > manyTasks {
			pause *= 2
		}
		if !delay.Sleep(ctx, pause) {
			return nil
		}
	}
}

// round examines all tasks once, and publishes the findings.
func (ob *Observer) round(ctx context.Context) error {
	ob.updateWatches()
	var reports reports
	var ends map[string]topicEnds
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	g := guard.New()
	g.Go(func() (err error) {
		reports, err = ob.askOwners(asking)
		return err
	})
	g.Go(func() (err error) {
		ends, err = ob.askBrokers(asking)
		return err
	})

	if err := g.Wait(); err != nil {
		return err
	}
	versions := ob.versionsByLake(ctx, reports)
	now := time.Now()
	for id, w := range ob.watches {
		w.noteEnds(ends[id.Connector])
		w.noteReport(now, reports, versions, ob.o.StallAfter)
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
		if w.verdict.Stalled && !was.Stalled && w.status.Health() < ownership.HealthStalled {
			ob.o.Logger.Error("a task is stalled", "task", w.status.ID.String(), "reason", w.verdict.Reason)
		}
	}

	ob.noteWaits(now, versions)
	ob.publish()
	return nil
}

// updateWatches gives each task a watch with its current status and stage.
func (ob *Observer) updateWatches() {
	watches := make(map[ownership.TaskID]*watch, len(ob.watches))
	plans := make(map[string]*plan, len(ob.plans))
	for _, c := range ob.o.Cluster.Connectors() {
		st, err := ob.o.Cluster.Status(c.Name)
		if err != nil {
			continue // it was deleted meanwhile
		}
		p := ob.planOf(c)
		plans[c.Name] = p
		tasks := st.Tasks

		if c.Target == ownership.TargetStopped { // it has no tasks, but its tables have a lag
			tasks = nil
			for id := range p.stages {
				tasks = append(tasks, ownership.TaskStatus{ID: id})
			}
		}

		for _, t := range tasks {
			w := ob.watches[t.ID]
			if w == nil {
				w = &watch{since: time.Now(), isNew: true, backlog: backlog{}}
			}
			resting := c.Target != ownership.TargetRunning || st.State == ownership.Failed || t.State == ownership.Failed
			w.update(t, p.stages[t.ID], c.Version, resting)
			watches[t.ID] = w
		}
	}

	ob.watches, ob.plans = watches, plans
}

// planOf returns the stages of a connector. It has none if its configuration is invalid on this node.
func (ob *Observer) planOf(c ownership.Connector) *plan {
	topics := ob.o.Cluster.Topics(c.Name)
	if p := ob.plans[c.Name]; p != nil && p.version == c.Version && slices.Equal(p.topics, topics) && !p.hasExpired() {
		return p
	}

	p := &plan{version: c.Version, topics: topics, made: time.Now(), stages: map[ownership.TaskID]*class.Stage{}}
	conn, _, err := classes.Parse(c, ob.o.Defaults)
	if stager, ok := conn.(class.Stager); ok && err == nil {
		for _, stage := range stager.Stages(topics) {
			p.stages[stage.Task] = &stage
		}
	}

	p.final = err == nil && !slices.ContainsFunc(slices.Collect(maps.Values(c.Config)), config.HasReference)
	return p
}
