package source

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/source/pipe"
)

// RunSinks runs the real tasks of a node's sinks until ctx ends. directworker_test.go sets it.
var RunSinks func(ctx context.Context, t *testing.T, n *DirectNode)

// directRig is a simulated database with a table that has a key and one that has none, and the processes that mirror it into one lake.
type directRig struct {
	*rig
	test *testing.T
	lake objstore.Bucket
	node *DirectNode

	sinksMu sync.Mutex
	sinks   map[string]cluster.TargetState
	changed chan struct{}
	// noSilver keeps the table tasks from running.
	noSilver bool
	// more has properties that all sinks get.
	more map[string]string
	// maxRecord is Config.MaxRecord.
	maxRecord int64
}

var directTables = []string{"a", "bag"}

// DirectNode is a process with a direct source, its sinks, and an empty data directory. It implements worker.Ownership.
type DirectNode struct {
	cluster.Standalone
	Hub  *pipe.Hub
	Lake objstore.Bucket
	Dir  string

	rig   *directRig
	owner *owner
	stop  func()
}

// mortalLake is the lake of a process, which writes nothing once it is killed.
type mortalLake struct {
	objstore.Bucket
	process *process
}

func (mortalLake) Close() error { return nil }

func (l mortalLake) Put(ctx context.Context, key string, data []byte) error {
	if l.process.killed.Load() {
		return errKilled
	}
	return l.Bucket.Put(ctx, key, data)
}

func (l mortalLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if l.process.killed.Load() {
		return errKilled
	}
	return l.Bucket.PutIfAbsent(ctx, key, data)
}

// simulateDirect runs a test of a directRig in simulated time.
func simulateDirect(t *testing.T, seed uint64, test func(*testing.T, *directRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newDirectRig(t, seed)) })
}

func newDirectRig(t *testing.T, seed uint64) *directRig {
	const ms = time.Millisecond
	r := &directRig{
		rig:     newRig(t, seed),
		test:    t,
		lake:    mem.New("lake"),
		changed: make(chan struct{}),
		sinks:   map[string]cluster.TargetState{"lake": cluster.TargetRunning},
	}

	r.limit = 2 * time.Minute // Simulated minutes are expensive at this pace.
	r.pace = pace{checkpoint: 5 * ms, idle: 40 * ms, catalogue: 100 * ms, cut: 20 * ms, retry: ms}
	r.latency = 0
	r.db.idle = 5 * ms
	r.db.onConfirm = func(capture.Position) {}
	r.db.onPublish = func() {}
	r.options.KeySchemas = true
	r.options.ValueSchemas = true
	r.options.Hold = 0
	r.db.create("a", true, 20)
	r.db.create("bag", false, 5)
	return r
}

func (r *directRig) sinkProperties(name string) map[string]string {
	props := map[string]string{
		"name":                              name,
		"connector.class":                   "LakehouseSink",
		"topics.regex":                      `db\..+`,
		"lake.url":                          "mem://lake",
		"commit.interval.ms":                "60",
		"cdc.format":                        "debezium",
		"silver.snapshot.sweep.max.percent": "100",
		"bronze.path":                       name + "/bronze/${topic}",
		"silver.path":                       name + "/silver/${topic}",
	}

	maps.Copy(props, r.more)
	return props
}

func (r *directRig) sink(name string) *config.Sink {
	s, err := config.Parse(r.sinkProperties(name), config.Defaults{})
	if err != nil {
		panic(err)
	}
	return s
}

// Owned implements worker.Ownership.
func (n *DirectNode) Owned() (connectors []cluster.Connector, tasks []cluster.Assignment, changed <-chan struct{}) {
	r := n.rig
	r.sinksMu.Lock()
	defer r.sinksMu.Unlock()

	for name := range r.sinks {
		for _, table := range directTables {
			topic := "db.public." + table
			silver := r.sink(name).SilverTable(topic)
			for _, task := range []cluster.Task{
				{ID: cluster.TaskID{Connector: name, Kind: cluster.PartitionTask, Topic: topic}, Partitions: []int32{0}},
				{ID: cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: silver}, Topics: []string{topic}},
			} {
				if !r.noSilver || task.ID.Kind != cluster.TableTask {
					tasks = append(tasks, cluster.Assignment{Task: task, Node: "n", Epoch: 1})
				}
			}
		}
	}

	return r.sinkConnectors(), tasks, r.changed
}

// sinkConnectors must be cheap, because the source asks for the sinks every few milliseconds. The caller holds sinksMu.
func (r *directRig) sinkConnectors() (connectors []cluster.Connector) {
	for name, target := range r.sinks {
		connectors = append(connectors, cluster.Connector{Name: name, Config: r.sinkProperties(name), Target: target, Version: 1})
	}
	return connectors
}

func (n *DirectNode) Connectors() []cluster.Connector {
	all, _, _ := n.Owned()
	return all
}

func (*DirectNode) Report(context.Context, []cluster.TaskStatus) error       { return nil }
func (*DirectNode) AddActiveTopics(context.Context, string, ...string) error { return nil }

func (r *directRig) setSink(name string, target cluster.TargetState) {
	r.assign(func() { r.sinks[name] = target })
}

// assign changes what the nodes own.
func (r *directRig) assign(change func()) {
	r.sinksMu.Lock()
	defer r.sinksMu.Unlock()
	change()
	close(r.changed)
	r.changed = make(chan struct{})
}

// startNode starts a new process, and leaves the former one as it is.
func (r *directRig) startNode() {
	ctx, cancel := context.WithCancel(context.Background())
	o := &owner{process: &process{world: r.world}, cancel: cancel, ended: make(chan struct{})}
	n := &DirectNode{Lake: mortalLake{r.lake, o.process}, Dir: r.test.TempDir(), rig: r, owner: o}
	n.Hub = pipe.New(pipe.Options{
		Lake: func(context.Context) (objstore.Bucket, error) { return n.Lake, nil },
		Connectors: func() []cluster.Connector {
			r.sinksMu.Lock()
			defer r.sinksMu.Unlock()

			return append(r.sinkConnectors(), cluster.Connector{
				Name: "shop",
				Config: map[string]string{
					"connector.class":   "PostgresSource",
					"topic.prefix":      "db",
					"database.hostname": "simulated",
					"database.user":     "app",
					"database.dbname":   "db",
				},
			})
		},
		Broker: func(start bool) (string, error) {
			if start {
				r.test.Error("a broker was started")
			}
			return "", nil
		},
	})
	if !n.Hub.Expects("db.public.a") { // the tasks of the sinks start before the source has opened its topics
		r.test.Fatal("the hub does not know the source")
	}

	c := r.configOf(o.process)
	c.Kafka = nil
	c.Direct = n.Hub
	c.MaxRecord = r.maxRecord
	o.Source = New(c)
	o.pace = r.pace
	var running sync.WaitGroup
	running.Go(func() { RunSinks(ctx, r.test, n) })
	running.Go(func() {
		defer close(o.ended)
		o.err = o.Run(ctx)
	})

	n.stop = func() {
		o.stop()
		running.Wait()
	}
	r.test.Cleanup(n.stop)
	r.node = n
	r.owner = o
}

func (n *DirectNode) kill() {
	n.owner.process.killed.Store(true)
	n.stop()
}

// write commits some transactions, with pauses in which the mirror gets part of the way.
func (r *directRig) write(transactions int) {
	for range transactions {
		r.db.transact()
		time.Sleep(2 * time.Millisecond)
	}
}

// expectMirrored compares each table with its silver table in each sink.
func (r *directRig) expectMirrored() {
	r.test.Helper()
	r.settle()

	for _, name := range slices.Sorted(maps.Keys(r.sinks)) {
		sink := r.sink(name)
		for _, table := range directTables {
			decoder, err := formats.Default().New(sink.Format, cdc.OptionsOf(sink))
			r.must(err)
			verdict, err := r.owner.Verify(r.ctx(), "public."+table, Silver{Sink: sink, Lake: r.lake, Decoder: decoder})
			r.must(err)
			if !verdict.Equal() {
				r.test.Fatalf("table %s in sink %s: %+v", table, name, verdict)
			}
		}
	}
}

// moveBronze moves the progress of the table a as another writer would, so that the next commit of its task is refused.
func (r *directRig) moveBronze() {
	const topic = "db.public.a"
	r.await("a commit of another writer", func() bool {
		table, err := delta.Open(r.ctx(), r.lake, "lake/bronze/"+topic)
		r.must(err)
		s := table.Cached()
		p, err := bronze.ProgressOf(s, "lake", topic, "", 0)
		r.must(err)
		commit := table.NewCommit(s)
		for _, step := range p.Steps(p.Next + 1) {
			commit.Progress(step.App, step.From, step.To)
		}
		return commit.Do(r.ctx()).Kind == delta.Committed
	})
}

// objects returns the objects of the lake under a prefix.
func (r *directRig) objects(prefix string) map[string][]byte {
	all := map[string][]byte{}
	for info, err := range r.lake.List(r.ctx(), prefix, "") {
		r.must(err)
		data, err := r.lake.Get(r.ctx(), info.Key)
		if !errors.Is(err, objstore.ErrNotFound) {
			r.must(err)
			all[info.Key] = data
		}
	}

	return all
}

// replaceObjects replaces all objects of the lake under a prefix.
func (r *directRig) replaceObjects(prefix string, with map[string][]byte) {
	for key := range r.objects(prefix) {
		r.must(r.lake.Delete(r.ctx(), key))
	}
	for key, data := range with {
		r.must(r.lake.Put(r.ctx(), key, data))
	}
}
