package sourceclass

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/source/barriercoordinator"
	"sluice.io/sluice/worker/task/watchdog"
)

const (
	// sinksPoll is how often a run looks for sinks that name its source in transactions.source.
	sinksPoll = 250 * time.Millisecond
	// lastRoundWithin limits the round of a source that is stopping, and the removal of the states of a sink that no longer wants any.
	lastRoundWithin = 10 * time.Second
)

var descStateAge = prometheus.NewDesc("sluice_state_age_seconds", "Age of the newest consistent state of a sink with transactions.source.",
	[]string{"connector"}, nil)

// barrierCoordinators runs a Coordinator for each running sink that names the source in transactions.source.
type barrierCoordinators struct {
	run     *run
	watch   *watchdog.Watch
	checked map[string]uint64 // the versions of the connectors whose configuration has been examined

	mu     sync.Mutex
	active map[string]*activeCoordinator
}

type activeCoordinator struct {
	*barriercoordinator.Coordinator
	ctx  context.Context // ends when the Coordinator has ended
	stop context.CancelFunc
	done *guard.Group
}

// Run follows the configurations of the sinks until ctx ends.
func (cs *barrierCoordinators) Run(ctx context.Context) error {
	defer func() {
		for name := range cs.all() {
			_ = cs.stop(name) // the run is ending in any case
		}
	}()

	for {
		if err := cs.reconcile(ctx); err != nil {
			return err
		}
		if !delay.Sleep(ctx, sinksPoll) {
			return nil
		}
	}
}

func (cs *barrierCoordinators) all() map[string]*activeCoordinator {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return maps.Clone(cs.active)
}

func (cs *barrierCoordinators) reconcile(ctx context.Context) error {
	wanted := map[string]cluster.Connector{}
	withoutStates := map[string]bool{}
	for _, c := range cs.run.task.Connectors() {
		withoutStates[c.Name] = c.Config[config.TransactionsSourceKey] == ""
		if !withoutStates[c.Name] && c.Target == cluster.TargetRunning {
			wanted[c.Name] = c
		}
	}

	maps.DeleteFunc(cs.checked, func(name string, version uint64) bool {
		c, ok := wanted[name]
		return !ok || c.Version != version
	})

	for name, a := range cs.all() {
		if _, current := cs.checked[name]; current && a.ctx.Err() == nil {
			continue
		}
		if err := cs.stop(name); err != nil {
			return err
		}
		if withoutStates[name] {
			cs.removeStates(ctx, a)
		}
	}

	for name, c := range wanted {
		if _, current := cs.checked[name]; current {
			continue
		}
		sink, err := config.Parse(c.Named().Config, cs.run.defaults)
		if err != nil {
			continue // It is examined again, since a secret may be unreadable only for a moment. Its own tasks report the error.
		}

		cs.checked[name] = c.Version
		if sink.TransactionsSource == cs.run.Options.Name {
			cs.start(ctx, c, sink)
		}
	}

	return nil
}

// start starts the Coordinator of a sink.
func (cs *barrierCoordinators) start(ctx context.Context, c cluster.Connector, sink *config.Sink) {
	r := cs.run
	a := &activeCoordinator{done: guard.New()}
	a.Coordinator = barriercoordinator.New(barriercoordinator.Options{
		Sink:     sink,
		Source:   r.loop,
		Ask:      r.task.Host.AskRound,
		Written:  r.task.Host.Written,
		Accounts: r.task.Host,
		Notices:  r.task.Host.Reporter(c),
		Log:      r.task.Log,
		Watch:    cs.watch,
		Lake:     func(ctx context.Context) (objstore.Bucket, error) { return r.task.Host.Lake(ctx, sink.LakeURL) },
	})

	a.ctx, a.stop = context.WithCancel(ctx)
	a.done.Go(func() error {
		defer a.stop()
		return a.Run(a.ctx)
	})
	cs.mu.Lock()
	defer cs.mu.Unlock()

	cs.active[c.Name] = a
}

func (cs *barrierCoordinators) stop(name string) error {
	cs.mu.Lock()
	a := cs.active[name]
	delete(cs.active, name)
	cs.mu.Unlock()
	a.stop()
	return a.done.Wait()
}

// removeStates deletes the states of a sink whose property was removed. The sink's tasks do that, too, but perhaps before the last one was
// written.
func (cs *barrierCoordinators) removeStates(ctx context.Context, a *activeCoordinator) {
	removing, cancel := context.WithTimeout(ctx, lastRoundWithin)
	defer cancel()
	if err := a.Remove(removing); err != nil && ctx.Err() == nil {
		a.Log.Warn("cannot delete the states of a sink", "sink", a.Sink.Name, "error", err)
	}
}

// lastRound returns when each Coordinator has made one more round, or when ctx ends.
func (cs *barrierCoordinators) lastRound(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastRoundWithin)
	defer cancel()
	for _, a := range cs.all() {
		finishing, stop := context.WithCancel(ctx)
		unhook := context.AfterFunc(a.ctx, stop)
		a.Finish(finishing)
		unhook()
		stop()
	}
}

func (cs *barrierCoordinators) metrics() (out []prometheus.Metric) {
	for name, a := range cs.all() {
		out = append(out, gauge(descStateAge, a.Age().Seconds(), name))
	}
	return out
}
