package erase

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/tableio"
)

// partitions is the number of partitions of every topic.
const partitions = 2

// world is a source database, Kafka, a lake and a cluster that writes it. It runs on the simulated clock of testing/synctest, so waiting
// costs nothing.
type world struct {
	*testCluster
	t *testing.T
	// lake is the lake as tasks and tests see it, and watched as erasers do.
	lake    objstore.Bucket
	watched *watchedBucket
	logs    logBuffer
	// position is that of the last change in the source's log, and epochs counts the runs of silver tasks.
	position, epochs atomic.Uint64

	// The fields below are guarded by cluster.mu.
	topics map[string]*[partitions][]connectors.Record
	phases map[string]func()

	eraser     *Eraser
	stopEraser func()
	// manyRuns gives each merge a run of the key index.
	manyRuns bool
	// maintenance is that of all Mergers.
	maintenance compact.Options
}

// inWorld runs a test in a world with an empty lake in memory.
func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	t.Parallel()
	lake := mem.New("lake")
	lake.SetListing(objstore.DirectoryOrder, 20) // The worlds that tests make themselves list in byte order.
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t, lake)) })
}

func newWorld(t *testing.T, lake objstore.Bucket) *world {
	w := &world{
		t:       t,
		lake:    lake,
		watched: &watchedBucket{Bucket: lake},
		topics:  map[string]*[partitions][]connectors.Record{},
		phases:  map[string]func(){},
	}

	w.testCluster = &testCluster{lakes: []objstore.Bucket{w.watched}, turn: make(chan struct{}, 1), sinks: map[string]*config.Sink{}}
	w.eraser = w.newEraser("n1")
	var running sync.WaitGroup
	running.Go(func() {
		for delay.Sleep(t.Context(), tickEvery) {
			_ = w.tick(t.Context()) // a task that has failed starts again, and settle reports lasting errors
		}
	})

	t.Cleanup(func() {
		running.Wait()
		for _, task := range w.tasks {
			task.stop(t.Context())
		}
	})
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// check is like must, for goroutines other than the test's.
func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Error(err)
	}
}

// settle lets all tasks process their input.
func (w *world) settle() {
	w.t.Helper()
	if w.tick(w.t.Context()) != nil {
		w.check(w.tick(w.t.Context()))
	}
}

// eventually waits for a condition, for at most an hour of simulated time.
func (w *world) eventually(what string, done func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Hour); !done(); time.Sleep(tickEvery) {
		if time.Now().After(deadline) {
			w.t.Fatalf("gave up waiting until %s; the log:\n%s", what, w.logs.String())
		}
	}
}

// configure returns the configuration of a sink. Settings have the form name=value, and the default topic is db.
func (w *world) configure(name string, settings ...string) *config.Sink {
	w.t.Helper()
	props := map[string]string{"name": name, "connector.class": config.LakehouseClass, "topics": "db"}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}

	cfg, err := config.Parse(props, config.Defaults{LakeURL: w.lake.URL()}.ForTasks())
	w.must(err)
	w.locked(func() { w.sinks[name] = cfg })
	return cfg
}

// sink creates a connector that appends its topics to bronze and merges them into silver.
func (w *world) sink(name string, settings ...string) {
	w.t.Helper()
	cfg := w.configure(name, settings...)
	w.addAppenders(cfg, "")
	w.addMergers(cfg)
}

// addAppenders adds the tasks that append the topics of a connector. topicID is Kafka's id of the topics, and may be empty.
func (w *world) addAppenders(cfg *config.Sink, topicID string) {
	for topic := range strings.SplitSeq(cfg.Raw["topics"], ",") {
		w.addTask(cluster.TaskID{Connector: cfg.Name, Kind: cluster.PartitionTask, Topic: topic}, func(ctx context.Context) (run, error) {
			return w.startAppending(ctx, cfg, topic, topicID)
		})
	}
}

// addMergers adds the tasks that merge the silver tables of a connector.
func (w *world) addMergers(cfg *config.Sink) {
	topics := strings.Split(cfg.Raw["topics"], ",")
	var paths []string
	for _, topic := range topics {
		path := cfg.SilverTable(topic)
		if slices.Contains(paths, path) {
			continue
		}

		paths = append(paths, path)
		feeding := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return cfg.SilverTable(topic) != path })
		w.addTask(cluster.TaskID{Connector: cfg.Name, Kind: cluster.TableTask, Table: path}, func(context.Context) (run, error) {
			return &mergeRun{
				w:       w,
				cfg:     cfg,
				path:    path,
				topics:  feeding,
				epoch:   w.epochs.Add(1),
				tables:  tableio.NewTables(nil),
				mergers: map[string]*silver.Merger{},
				read:    map[string]int64{},
				held:    map[string][]silver.Batch{},
			}, nil
		})
	}
}

// gold creates a connector that maintains the table gold/NAME.
func (w *world) gold(name, query string) {
	w.addTask(cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: "gold/" + name}, func(context.Context) (run, error) {
		k, err := gold.New(gold.Options{Connector: name, Lake: w.lake, Path: "gold/" + name, Query: query, ChangeDataFeed: true})
		return goldRun{k}, err
	})
}

func (w *world) addTask(id cluster.TaskID, start func(context.Context) (run, error)) {
	_, missing := w.Connector(id.Connector)
	w.locked(func() {
		if missing != nil {
			w.connectors = append(w.connectors, cluster.Connector{Name: id.Connector, Target: cluster.TargetRunning})
		}
		w.tasks = append(w.tasks, &task{ID: id, Node: "n1", Epoch: 1, State: cluster.Running, start: start})
	})
}

// remove deletes a connector. Its tables stay.
func (w *world) remove(name string) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()

	var gone []*task
	w.locked(func() {
		gone = w.tasksOf(name)
		w.tasks = slices.DeleteFunc(w.tasks, func(t *task) bool { return t.ID.Connector == name })
		w.connectors = slices.DeleteFunc(w.connectors, func(c cluster.Connector) bool { return c.Name == name })
	})
	for _, t := range gone {
		t.stop(w.t.Context())
	}
}

// setTarget pauses or resumes a connector. A resumed task starts a new run.
func (w *world) setTarget(name string, target cluster.TargetState) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()

	var tasks []*task
	w.locked(func() {
		w.connectors[slices.IndexFunc(w.connectors, func(c cluster.Connector) bool { return c.Name == name })].Target = target
		tasks = w.tasksOf(name)
		for _, t := range tasks {
			t.State = cluster.State(target)
		}
	})

	for _, t := range tasks {
		t.stop(w.t.Context())
	}
}

// withTask calls f with the task that has an id such as a/p/db/0 or a/t/silver/db.
func (w *world) withTask(id string, f func(*task)) {
	w.locked(func() { f(w.tasks[slices.IndexFunc(w.tasks, func(t *task) bool { return t.ID.String() == id })]) })
}

// restarted returns the ids of the tasks that were told to restart.
func (w *world) restarted() (ids []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.tasks {
		if t.restarts > 0 {
			ids = append(ids, t.ID.String())
		}
	}
	return ids
}

func (w *world) newEraser(node string) *Eraser {
	return New(Options{
		Node:    w.testCluster,
		NodeID:  node,
		Formats: testFormats,
		Cluster: w.testCluster,
		Log:     slog.New(slog.NewTextHandler(&w.logs, nil)),
		Crash: func(phase string) {
			var f func()
			w.locked(func() {
				f = w.phases[phase]
				delete(w.phases, phase)
			})
			if f != nil {
				f()
			}
		},
	})
}

// at calls f when an erasure first reaches a phase.
func (w *world) at(phase string, f func()) { w.locked(func() { w.phases[phase] = f }) }

// start runs an eraser until the test ends or stop is called.
func (w *world) start(e *Eraser) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { e.Run(ctx) })
	w.t.Cleanup(running.Wait)
	return cancel
}

// keys parses keys such as id=7 and tenant=a,id=7.
func keys(texts ...string) (all []map[string]string) {
	for _, text := range texts {
		key := map[string]string{}
		for pair := range strings.SplitSeq(text, ",") {
			name, value, _ := strings.Cut(pair, "=")
			key[name] = value
		}
		all = append(all, key)
	}
	return all
}

// request stores an erasure without starting an eraser, and returns its id.
func (w *world) request(table string, keyTexts ...string) string {
	w.t.Helper()
	time.Sleep(time.Second) // ids have the precision of a second
	r, err := w.eraser.Request(w.t.Context(), w.snapshot(table), keys(keyTexts...), "ann")
	w.must(err)
	return r.ID
}

func (w *world) receipt(id string) *Receipt {
	w.t.Helper()
	r, err := ReadReceipt(w.t.Context(), w.lake, id)
	w.must(err)
	return r
}

// await starts the world's eraser if necessary, and waits until an erasure has a state. An erasure that has ended must have no order left.
func (w *world) await(id, state string) (r *Receipt) {
	w.t.Helper()
	if w.stopEraser == nil {
		w.stopEraser = w.start(w.eraser)
	}

	w.eventually(fmt.Sprintf("the erasure is %s", state), func() bool {
		due := len(w.list(orderFolder+id)) > 0
		r = w.receipt(id)
		if !due && r.State != state {
			w.t.Fatalf("the erasure has ended as %s, want %s: %+v", r.State, state, r)
		}
		return r.State == state && (!due || state == Waiting || state == Running)
	})
	return r
}

// erase carries out an erasure.
func (w *world) erase(table string, keyTexts ...string) *Receipt {
	w.t.Helper()
	return w.await(w.request(table, keyTexts...), Done)
}

// logBuffer collects the log of erasers.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
