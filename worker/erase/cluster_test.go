package erase

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schemaregistry"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
)

// testCluster simulates the coordinator and the runtime of a node. Its tasks run the real writers of bronze, silver and gold, and keep them
// in memory until they are restarted.
type testCluster struct {
	class.Cluster
	lakes   []objstore.Bucket
	notices notice.List
	// turn is held while tasks work. It is a channel, because the simulated clock stops while a goroutine waits for a mutex.
	turn chan struct{}

	mu         sync.Mutex
	connectors []cluster.Connector
	sinks      map[string]*config.Sink
	tasks      []*task
	restartErr error
}

var _ Node = (*testCluster)(nil)

// run is one run of a task.
type run interface {
	// step processes all input that is waiting.
	step(ctx context.Context) error
	close(ctx context.Context)
}

// task is a task and its current run. The fields are guarded by cluster.mu, except run, which belongs to the holder of the turn.
type task struct {
	cluster.TaskStatus
	start func(ctx context.Context) (run, error)
	run   run
	// restarts counts the requests to restart, and restarting is set until the old run has ended.
	restarts   int
	restarting bool
	// stuck keeps the task from doing anything, even from restarting. idle only keeps it from processing its input.
	stuck, idle bool
	// ending is what the current run still does after it was told to restart.
	ending func(run)
}

// tickEvery is the interval in which tasks work. It is longer than pollEvery, so that an erasure sees every phase of a restart.
const tickEvery = 100 * time.Millisecond

func (c *testCluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// tick lets each task work once.
func (c *testCluster) tick(ctx context.Context) (err error) {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	var tasks []*task
	c.locked(func() { tasks = slices.Clone(c.tasks) })
	for _, t := range tasks {
		err = errors.Join(err, c.advance(ctx, t))
	}
	return err
}

// advance lets a task work once. A restart takes two ticks: the task gets a new epoch in the first, and its old run ends in the second.
func (c *testCluster) advance(ctx context.Context, t *task) error {
	var now task
	c.locked(func() { now = *t })

	switch {
	case now.stuck, now.State == cluster.Paused, now.State == cluster.Failed:
		return nil
	case now.restarting && now.State == cluster.Running:
		c.locked(func() {
			t.Epoch++
			t.State = cluster.Restarting
		})
		return nil
	case now.restarting:
		if now.ending != nil {
			now.ending(t.run)
		}
		t.stop(ctx)
		defer c.locked(func() {
			t.restarting = false
			t.State = cluster.Running
		})
	}

	if t.run == nil {
		started, err := t.start(ctx)
		if err != nil {
			return err
		}
		t.run = started
	}

	if now.idle {
		return nil
	}
	err := t.run.step(ctx)
	if err != nil {
		t.stop(ctx)
	}
	return err
}

func (t *task) stop(ctx context.Context) {
	if t.run != nil {
		t.run.close(ctx)
		t.run = nil
	}
}

func (c *testCluster) Lakes(context.Context) []objstore.Bucket { return c.lakes }

func (c *testCluster) Writers(context.Context, objstore.Bucket) (all []cluster.Connector, err error) {
	c.locked(func() { all = slices.Clone(c.connectors) })
	return all, nil
}

func (c *testCluster) Reading(s *delta.Snapshot) (*config.Sink, connectors.Decoder, error) {
	name, _, err := silver.MergedVersions(s)
	if err != nil {
		return nil, nil, err
	}
	var cfg *config.Sink
	c.locked(func() { cfg = c.sinks[name].ForTable(s.Table().Path()) })
	dec, err := decoderOf(cfg)
	return cfg, dec, err
}

// testFormats are those of a node, with the converters of schema registries.
var testFormats = func() *cdc.Registry {
	all := formats.Default()
	if err := schemaregistry.New().Register(all); err != nil {
		panic(err)
	}
	return all
}()

func decoderOf(cfg *config.Sink) (connectors.Decoder, error) {
	chain, err := cfg.Chain()
	if err != nil {
		return nil, err
	}
	dec, err := testFormats.New(cfg.Format, cdc.OptionsOf(cfg))
	if err != nil {
		return nil, err
	}

	err = chain.ReadEnvelopesWith(func(format string) (connectors.Decoder, error) { return testFormats.New(format, cdc.OptionsOf(cfg)) })
	return smt.Wrap(dec, chain), err
}

func (c *testCluster) Connector(name string) (cluster.Connector, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.connectors {
		if x.Name == name {
			return x, nil
		}
	}
	return cluster.Connector{}, cluster.ErrNotFound
}

// tasksOf returns the tasks of a connector. The caller holds mu.
func (c *testCluster) tasksOf(name string) []*task {
	return slices.DeleteFunc(slices.Clone(c.tasks), func(t *task) bool { return t.ID.Connector != name })
}

func (c *testCluster) Tasks(name string) (all []cluster.Task, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.tasksOf(name) {
		all = append(all, cluster.Task{ID: t.ID})
	}
	return all, nil
}

func (c *testCluster) Status(name string) (status cluster.ConnectorStatus, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.tasksOf(name) {
		status.Tasks = append(status.Tasks, t.TaskStatus)
	}
	return status, nil
}

func (c *testCluster) RestartTask(_ context.Context, name string, number int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.restartErr != nil {
		return c.restartErr
	}
	t := c.tasksOf(name)[number]
	t.restarts++
	t.restarting = true
	return nil
}

func (c *testCluster) Reporter(string, uint64) notice.Reporter { return &c.notices }
