package sinktest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/lease"
	"sluice.io/sluice/worker/task/watchdog"
)

// These are options of each node.
const (
	MemoryLimit = 1 << 30
	Grace       = 15 * time.Second
	StallAfter  = 6 * time.Second
)

// Node is a node of a Cluster.
type Node struct {
	*sinktask.Runner
	// Requests is the lake as only this node sees it. A test can count its requests, or make them fail.
	Requests *storetest.Bucket
	// IsCutOff takes the node's lease away.
	IsCutOff atomic.Bool
	// Direct, if set, takes the place of the broker.
	Direct kafka.Direct

	cluster *Cluster
	ctx     context.Context
	lake    objstore.Bucket
}

// NewNode starts a node. When the test ends, its runs are stopped, and must have given back all memory.
func (c *Cluster) NewNode(name string) *Node {
	n := &Node{cluster: c, Requests: storetest.Wrap(c.Lake)}
	ctx, cancel := context.WithCancel(lease.With(context.Background(), func() bool { return !n.IsCutOff.Load() }))
	n.ctx = ctx

	log := slog.New(slog.DiscardHandler)
	n.Runner = sinktask.New(ctx, nodeHost{node: n}, sinktask.Options{
		Ownership:   c,
		Tables:      tableio.NewTables(log),
		Node:        name,
		Formats:     formats.Default(),
		MemoryLimit: MemoryLimit,
		Grace:       Grace,
		StallAfter:  StallAfter,
		Logger:      log,
	})

	n.NewNameCheck = func(*sinktask.TaskRun, *config.Sink, objstore.Bucket) (sinktask.NameCheck, error) {
		return func(context.Context, []silver.Batch) {}, nil
	}

	signalling := storetest.Wrap(n.Requests).Around(storetest.PutIfAbsent, n.signalCommit)
	n.lake = n.Bills.Count(signalling)

	var background sync.WaitGroup
	background.Go(func() { n.CommitGroupOffsets(ctx) })
	c.T.Cleanup(func() {
		cancel()
		background.Wait()
		n.FreeIndexes()
		expect.Equal(c.T, n.Reserved(), nil, "still reserved on "+name)
	})
	return n
}

func (n *Node) signalCommit(_ context.Context, r storetest.Request, do func() error) error {
	if err := do(); err != nil {
		return err
	}
	if path, _, isCommit := strings.Cut(r.Key, "/_delta_log/"); isCommit {
		n.NoteCommit(n.lake.URL(), path)
	}
	return nil
}

// nodeHost implements the methods of sinktask.Host that a sink needs.
type nodeHost struct {
	sinktask.Host
	node *Node
}

func (h nodeHost) Lake(context.Context, string) (objstore.Bucket, error) { return h.node.lake, nil }
func (nodeHost) Brokers(map[string]string) string                        { return "of the test" }
func (nodeHost) Fetched() int64                                          { return 0 }

func (h nodeHost) Kafka(ctx context.Context, overrides map[string]string) (*kafka.Client, func(), error) {
	properties := kafka.Properties{}
	maps.Copy(properties, overrides)
	if h.node.Direct == nil {
		properties["bootstrap.servers"] = h.node.cluster.Broker.Servers()
		ctx = testhook.With[testhook.Dial](ctx, h.node.cluster.Broker.Network.DialContext)
	}

	client, err := kafka.Dial(ctx, properties, kafka.Options{Logger: h.node.Options.Logger, Direct: h.node.Direct})
	if err != nil {
		return nil, nil, err
	}
	return client, client.Close, nil
}

// Run is a run of a task.
type Run struct {
	*sinktask.TaskRun
	// Config has the settings of its topics.
	Config *config.Sink
	// Finish tells the run to end, and Kill makes it drop what it has. Neither waits.
	Finish context.CancelFunc
	Kill   context.CancelCauseFunc

	release func()
	running sync.WaitGroup
	mu      sync.Mutex
	report  Report
}

// Report is what a run has told its node.
type Report struct {
	Waiting string
	// Failures has the reasons of the attempts that were repeated.
	Failures []string
	Worked   int64
	HasEnded bool
	Err      error
}

// NewRun assigns a task to the node, with the newest configuration.
func (n *Node) NewRun(task cluster.Task) *Run {
	c, watch := n.cluster, watchdog.New(StallAfter)
	epoch, release := c.assign(n.Options.Node, task)
	hard, kill := context.WithCancelCause(watchdog.With(n.Pays(n.ctx, "c"), watch))
	ctx, finish := context.WithCancel(hard)

	run := &Run{Config: c.Config.ForTopics(task.Topics...), Finish: finish, Kill: kill, release: release}
	if task.ID.Kind == cluster.PartitionTask {
		run.Config = c.Config.ForTopics(task.ID.Topic)
	}

	ofClass := &class.Task{
		Task:    task,
		Status:  runStatus{run: run},
		Host:    runHost{run: run},
		Notices: &c.Notices,
		Log:     n.Options.Logger,
		Port:    c,
	}

	run.TaskRun = n.Runner.NewRun(sinktask.Run{
		Task:     ofClass,
		Epoch:    epoch,
		Version:  c.Connector().Version,
		Props:    c.Connector().Config,
		Began:    time.Now(),
		Watchdog: watch,
		Finish:   ctx,
		Hard:     hard,
	})

	c.T.Cleanup(run.Stop)
	return run
}

// Start runs a task in the background, and returns when that waits for something.
func (n *Node) Start(task cluster.Task, work func(*sinktask.TaskRun, *config.Sink) error) *Run {
	run := n.NewRun(task)
	run.running.Go(func() {
		err := work(run.TaskRun, run.Config)
		run.update(func(r *Report) { r.HasEnded, r.Err = true, err })
	})

	synctest.Wait()
	return run
}

// Stop tells the run to end, waits for that, and releases its task.
func (r *Run) Stop() {
	r.Finish()
	r.running.Wait()
	r.release()
}

// Report returns what the run has reported so far.
func (r *Run) Report() Report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.report
}

func (r *Run) update(change func(*Report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.report)
}

// runStatus implements the methods of class.Status that a sink calls.
type runStatus struct {
	class.Status
	run *Run
}

func (s runStatus) Waiting(reason string) { s.run.update(func(r *Report) { r.Waiting = reason }) }
func (s runStatus) Worked(bytes int64)    { s.run.update(func(r *Report) { r.Worked += bytes }) }
func (s runStatus) Fail(reason string) {
	s.run.update(func(r *Report) { r.Failures = append(r.Failures, reason) })
}

// runHost implements the method of class.Host that a sink calls.
type runHost struct {
	class.Host
	run *Run
}

func (h runHost) AwaitTopic(client *kafka.Client, name string, _ []int32) (kafka.Topic, error) {
	found, err := client.Topics(h.run.Ctx, name)
	if len(found) == 0 {
		return kafka.Topic{}, cmp.Or(err, fmt.Errorf("the test has not created the topic %s", name))
	}
	return found[0], nil
}

// Crowd gives the node so many other tasks that an idle one polls only every two and a half minutes.
func (n *Node) Crowd() {
	for n.Polls.Cycle() < 150*time.Second {
		n.Polls.NewGroup(n.ctx)
	}
}
