package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
	"sluice.io/sluice/worker/health"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

// stalledWithin is the time that the manual promises for tables with short intervals.
const stalledWithin = time.Minute

// observedNode is a node in simulated time with a sink and a gold table, and the Observer of another node. The agreed statuses say that all
// tasks are running on n1, whatever they do.
type observedNode struct {
	*testCluster
	class.Cluster
	t        *testing.T
	ctx      context.Context
	broker   *kfake.Cluster
	network  kfake.VirtualNetwork
	producer *kgo.Client
	lake     *storetest.Bucket // as the tasks use it
	seen     *storetest.Bucket // as the Observer uses it
	rt       *Runtime
	access   class.Node // of the Observer
	observer *health.Observer
	tasks    []cluster.Task // for bronze, silver and gold
	rows     int
	warnings lines

	failed atomic.Pointer[string] // a connector that no node can load
	owner  atomic.Pointer[string]
	agreed atomic.Pointer[cluster.Topic]                              // the sink's topic as the leader has found it; nil for one without an ID
	answer atomic.Pointer[func(health.Report) (health.Report, error)] // changes the report of n1
}

func startObservedNode(t *testing.T, lake objstore.Bucket, settings ...string) *observedNode {
	n := &observedNode{testCluster: newCluster(), t: t, lake: storetest.Wrap(lake), seen: storetest.Wrap(lake)}
	n.ctx = testhook.With[testhook.Dial](t.Context(), n.network.DialContext)
	var err error
	noCompaction := kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "1000000000"})
	n.broker, err = kfake.NewCluster(kfake.Ports(9092), kfake.ListenFn(n.network.Listen), kfake.SeedTopics(2, topic), noCompaction)
	n.must(err)
	t.Cleanup(func() {
		n.broker.Close()
		time.Sleep(time.Hour) // for goroutines that end with a timeout
	})
	n.producer = n.newProducer()

	daily, dailyTask := controlplanetest.GoldOver("daily", `silver."`+topic+`"`)
	n.conns = []cluster.Connector{connector("c", append([]string{"commit.interval.ms", "1000", "tasks.max", "1"}, settings...)...), daily}
	n.tasks = []cluster.Task{partitionTask(0, 0, 1), tableTask(), dailyTask}
	n.mine = own(1, n.tasks...)
	n.owner.Store(new("n1"))
	properties := kafka.Properties{"bootstrap.servers": n.broker.ListenAddrs()[0]}
	n.rt, err = New(Options{
		Node:        "n1",
		Ownership:   n.testCluster,
		Formats:     formats.Default(),
		Kafka:       properties,
		Logger:      slog.New(slog.NewTextHandler(&n.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
		BaseContext: func() context.Context { return n.ctx },
		Defaults:    config.Defaults{Registry: config.NewRegistry("")},
		OpenLake:    func(context.Context, string) (objstore.Bucket, error) { return n.lake, nil },
	})

	n.must(err)
	client, err := kafka.Dial(n.ctx, properties, kafka.Options{Budget: kafka.NewBudget(8 << 20)})
	n.must(err)
	t.Cleanup(client.Close)
	n.access = class.Node{
		Cluster: n,
		Lake:    func(context.Context, string) (objstore.Bucket, error) { return n.seen, nil },
		Kafka:   func(context.Context, map[string]string) (*kafka.Client, error) { return client, nil },
	}

	n.observer = n.rt.NewObserver(n.access, n.ask)
	first := n.observer
	var running sync.WaitGroup
	running.Go(func() { _ = n.rt.Run(n.ctx) }) // its error is that of closing the lake
	running.Go(func() { _ = first.Run(n.ctx) })
	t.Cleanup(func() {
		running.Wait()
		wantNothingReserved(t, n.rt)
	})

	pass(5 * time.Second) // until the Observer knows that the tables are up to date
	return n
}

func (n *observedNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *observedNode) newProducer(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(n.broker.ListenAddrs()...), kgo.Dialer(n.network.DialContext),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	n.must(err)
	n.t.Cleanup(client.Close)
	return client
}

func (n *observedNode) ask(context.Context, string) (health.Report, error) {
	if change := n.answer.Load(); change != nil {
		return (*change)(n.rt.Progress())
	}
	return n.rt.Progress(), nil
}

// answerWith sets a function that changes the reports of the node.
func (n *observedNode) answerWith(change func(health.Report) (health.Report, error)) {
	n.answer.Store(&change)
}

func silence(health.Report) (health.Report, error) {
	return health.Report{}, errors.New("no answer")
}

func (n *observedNode) Connectors() []cluster.Connector {
	conns, _, _ := n.Owned()
	return conns
}

func (n *observedNode) Topics(name string) []cluster.Topic {
	if name != "c" {
		return nil
	}
	if agreed := n.agreed.Load(); agreed != nil {
		return []cluster.Topic{*agreed}
	}
	return []cluster.Topic{{Name: topic, Partitions: 2}}
}

func (n *observedNode) Status(name string) (cluster.ConnectorStatus, error) {
	st := cluster.ConnectorStatus{Name: name, State: cluster.Running}
	if name == "c" && n.Connectors()[0].Target != cluster.TargetRunning {
		st.State = cluster.Paused
	}

	if failed := n.failed.Load(); failed != nil && name == *failed {
		st.State = cluster.Failed
		if name == "forgotten" {
			st.Tasks = []cluster.TaskStatus{{ID: cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: "silver/" + name}}}
		}
	}

	for _, task := range n.tasks {
		if task.ID.Connector == name {
			st.Tasks = append(st.Tasks, cluster.TaskStatus{ID: task.ID, Node: *n.owner.Load(), State: cluster.Running})
		}
	}

	return st, nil
}

// run makes the node run all tasks except some.
func (n *observedNode) run(except ...cluster.Task) {
	tasks := slices.DeleteFunc(slices.Clone(n.tasks), func(task cluster.Task) bool {
		return slices.ContainsFunc(except, func(other cluster.Task) bool { return other.ID == task.ID })
	})
	n.set(func() { n.mine = own(1, tasks...) })
	synctest.Wait()
}

// insertWith sends new rows to partition 0.
func (n *observedNode) insertWith(producer *kgo.Client, rows int) {
	n.must(producer.ProduceSync(n.ctx, inserts("orders", n.rows+1, n.rows+rows)...).FirstErr())
	n.rows += rows
}

func (n *observedNode) insert(rows int) { n.insertWith(n.producer, rows) }

// catchUp inserts a row, and waits until all tables have it and the Observer has seen that.
func (n *observedNode) catchUp() {
	n.insert(1)
	awaitRows(n.t, n.lake.Bucket, ordersTable, int64(n.rows))
	pass(10 * time.Second)
}

// traces returns the corrected traces of the tasks that have one.
func (n *observedNode) traces() map[cluster.TaskID]string {
	out := map[cluster.TaskID]string{}
	for _, c := range n.Connectors() {
		st, _ := n.Status(c.Name)
		for _, task := range n.observer.CorrectStatus(st).Tasks {
			if task.Trace != "" {
				out[task.ID] = task.Trace
			}
		}
	}

	return out
}

// staysOK fails if any task has a trace within a time. It calls each every five seconds, unless that is nil.
func (n *observedNode) staysOK(d time.Duration, each func()) {
	n.t.Helper()
	for began := time.Now(); time.Since(began) < d; pass(5 * time.Second) {
		if traces := n.traces(); len(traces) > 0 {
			n.t.Fatalf("after %v all tasks should be ok, but there are the traces %v", time.Since(began), traces)
		}
		if each != nil {
			each()
		}
	}
}

// wantStalled fails unless one task is stalled for a reason, and the others are ok.
func (n *observedNode) wantStalled(task cluster.Task, reason string) {
	n.t.Helper()
	traces := n.traces()
	if trace := traces[task.ID]; len(traces) != 1 || !strings.HasPrefix(trace, cluster.TraceStalled) || !strings.Contains(trace, reason) {
		n.t.Fatalf("only %s should be stalled, because %q, but the traces are %v", task.ID, reason, traces)
	}
}

// wantLags checks the lags of bronze and silver.
func (n *observedNode) wantLags(when string, bronze, silver int64) {
	n.t.Helper()
	var got []int64
	for _, f := range n.observer.CorrectLags("c", n.rt.Figures("c")) {
		got = append(got, f.Lag)
	}
	if want := []int64{bronze, silver}; !slices.Equal(got, want) {
		n.t.Fatalf("%s the lags of bronze and silver are %v, want %v", when, got, want)
	}
}

func observe(t *testing.T, name string, play func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, play)
	})
}

func TestATableThatStandsStillIsStalled(t *testing.T) {
	t.Parallel()
	for i, layer := range []string{"bronze", "silver", "gold"} {
		for fault, reason := range map[string]string{
			"no run":   "is not working on the task",
			"no owner": "no node owns",
			"frozen":   "does not answer",
			"idle run": "does not process",
		} {
			observe(t, layer+"/"+fault, func(t *testing.T) {
				n := startObservedNode(t, mem.New("lake"))
				n.catchUp()
				task := n.tasks[i]
				last := n.rt.Progress().Runs[task.ID.String()]
				n.run(task)

				switch fault {
				case "no owner":
					n.owner.Store(new(""))
				case "frozen":
					n.answerWith(silence)
				case "idle run": // it goes on reporting that no input waits
					n.answerWith(func(r health.Report) (health.Report, error) {
						excused := &watchdog.Coverage{Excused: true} // So only the waiting records can show the fault.
						r.Runs[task.ID.String()] = watchdog.Progress{Reached: maps.Clone(last.Reached), Due: -time.Hour, Coverage: excused}
						return r, nil
					})
				}

				n.staysOK(stalledWithin, nil)
				n.insert(1)
				n.staysOK(20*time.Second, nil)
				pass(stalledWithin - 20*time.Second)
				n.wantStalled(task, reason)

				n.run()
				n.answer.Store(nil)
				n.owner.Store(new("n1"))
				n.catchUp()
				n.staysOK(5*time.Second, nil)
			})
		}
	}
}

func TestAStallOutlastsTheReportThatShowedIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		silver := n.tasks[1]
		last := n.rt.Progress().Runs[silver.ID.String()]
		n.run(silver)
		var restarted atomic.Bool // The node that has committed to bronze forgets that version.
		n.answerWith(func(r health.Report) (health.Report, error) {
			r.Runs[silver.ID.String()] = watchdog.Progress{Reached: maps.Clone(last.Reached), Due: -time.Hour}
			if restarted.Load() {
				r.Versions = nil
			}
			return r, nil
		})

		n.insert(1)
		pass(stalledWithin)
		restarted.Store(true)
		for range 10 {
			n.wantStalled(silver, "does not process")
			pass(10 * time.Second)
		}
	})
}

func TestATaskThatOnlyStartsAgainStaysStalled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[0])
		n.insert(1)
		pass(stalledWithin)
		defer n.lake.Block(storetest.Request.Changes)()

		n.run()
		pass(2 * stalledWithin)
		if trace := n.traces()[n.tasks[0].ID]; !strings.HasPrefix(trace, cluster.TraceStalled) {
			t.Errorf("a run that commits nothing has the trace %q", trace)
		}
	})
}

func TestABusyPartitionDoesNotHideOneThatStandsStill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.set(func() { n.mine = own(2, partitionTask(0, 0), n.tasks[1], n.tasks[2]) })
		n.must(n.producer.ProduceSync(n.ctx, order(1, 1, 1)).FirstErr())
		for range stalledWithin / (2 * time.Second) {
			n.insert(1)
			pass(2 * time.Second)
		}
		n.wantStalled(n.tasks[0], "records are waiting")
	})
}

func TestWaitingOnPurposeIsNoStall(t *testing.T) {
	t.Parallel()
	observe(t, "healthy tables cost no requests", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.staysOK(stalledWithin, nil)
		n.staysOK(stalledWithin, func() { n.insert(1) })
		n.staysOK(stalledWithin, nil)
		if requests := n.seen.TakeRequests(); len(requests) > 0 {
			t.Errorf("the observer has sent the requests %v", requests)
		}
	})

	observe(t, "transactions", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"), "consumer.override.isolation.level", "read_committed")
		producer := n.newProducer(kgo.TransactionalID("p"), kgo.TransactionTimeout(10*time.Minute))
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
			n.must(producer.BeginTransaction())
			n.insertWith(producer, 3)
			n.staysOK(stalledWithin, nil)
			n.must(producer.EndTransaction(n.ctx, end))
			n.staysOK(stalledWithin, nil)
		}

		n.answerWith(silence) // bronze has not recorded the last five offsets
		n.staysOK(stalledWithin, nil)
	})

	observe(t, "records that change no row", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.staysOK(2*stalledWithin, func() {
			n.must(n.producer.ProduceSync(n.ctx, broker.Rec(topic, 0, `{"id":77}`, ""), inserts("orders", 1, 1)[0]).FirstErr())
		})
	})

	observe(t, "a long interval", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"), "commit.interval.ms", "240000")
		n.insert(1)
		n.staysOK(3*time.Minute, nil)
	})

	observe(t, "a cost limit", func(t *testing.T) {
		n := startObservedNode(t, storetest.Wrap(mem.New("lake")).WithURL("s3://lake"), "commit.cost.limit", "1000")
		w := world{t: t, lake: n.lake.Bucket}
		n.staysOK(4*time.Minute, func() { n.insert(1) })
		if waiting := int64(n.rows) - w.tableRows(ordersTable); waiting < int64(stalledWithin/(5*time.Second)) {
			t.Fatalf("only %d rows wait, so the limit has delayed nothing", waiting)
		}
	})

	observe(t, "a long merge", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[1])
		n.insert(1)
		n.lake.Before(storetest.Any, func(ctx context.Context, r storetest.Request) error {
			if strings.HasPrefix(r.Key, ordersTable) && !delay.Sleep(ctx, 12*time.Second) {
				return ctx.Err()
			}
			return nil
		})

		n.run()
		n.staysOK(stalledWithin, nil)
		if w := (world{t: t, lake: n.lake.Bucket}); w.tableRows(ordersTable) == int64(n.rows) {
			t.Fatal("the merge was not long")
		}
		n.lake.Unhook()
	})

	observe(t, "an owner that this node cannot reach", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.answerWith(silence)
		n.staysOK(2*stalledWithin, func() { n.insert(1) })
	})
}

func TestANodeThatCannotSeeATableDoesNotCallItOK(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.answerWith(silence)
		n.seen.Fail(storetest.Any, "", errors.New("the lake is down"))
		pass(stalledWithin)
		st, _ := n.Status("c")
		for _, task := range n.observer.CorrectStatus(st).Tasks {
			if !task.Overdue || task.Health() != cluster.HealthAttention {
				t.Errorf("%+v should be overdue and need attention", task)
			}
		}
	})
}

func TestANewNodeTakesOverVerdicts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[1])
		n.insert(1)
		pass(stalledWithin)
		older := n.observer
		n.answerWith(func(r health.Report) (health.Report, error) {
			r.Verdicts = older.Verdicts()
			return r, nil
		})

		newer := health.New(health.Options{Node: n.access, Defaults: n.rt.opts.Defaults, Ask: n.ask, StallAfter: n.rt.opts.StallAfter})
		go func() { _ = newer.Run(n.ctx) }() // it returns nil, and synctest waits for it
		n.observer = newer
		synctest.Wait()
		n.wantStalled(n.tasks[1], "is not working on the task")
		pass(stalledWithin)
		n.wantStalled(n.tasks[1], "is not working on the task")
	})
}

func TestLagIsMeasuredWithoutARun(t *testing.T) {
	t.Parallel()
	for _, target := range []cluster.TargetState{cluster.TargetPaused, cluster.TargetStopped, cluster.TargetRunning} {
		observe(t, fmt.Sprint(target), func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			n.catchUp()
			n.set(func() {
				n.conns = slices.Clone(n.conns)
				n.conns[0].Target = target
			})
			if target != cluster.TargetPaused {
				n.run(n.tasks[0], n.tasks[1])
			}

			pass(20 * time.Second)
			n.wantLags("without records", 0, 0)
			if target != cluster.TargetRunning {
				n.seen.TakeRequests()
				n.staysOK(stalledWithin, nil)
				if requests := n.seen.TakeRequests(); len(requests) > 0 {
					t.Errorf("the observer has sent the requests %v for idle tables", requests)
				}
			}

			n.insert(50)
			pass(10 * time.Second)
			n.wantLags("with records", 50, 50)
			if target == cluster.TargetPaused {
				n.staysOK(stalledWithin, nil)
				if stats := n.rt.Stats(); stats.Topics[0].Lag != 50 || stats.Tables[0].Lag != 50 {
					t.Errorf("the statistics should have a lag of 50: %+v", stats)
				}
			}

			appendToBronze(t, n.lake.Bucket, inserts("orders", 2, 11)...)
			pass(20 * time.Second)
			n.wantLags("after another writer has moved bronze", 40, 50)

			n.broker.Close()
			pass(20 * time.Second)
			n.wantLags("without the broker", cluster.LagUnmeasured, cluster.LagUnmeasured)
		})
	}
}

func TestLagOfAPausedSinkIsMeasuredOnSlowStorage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.seen.Before(storetest.Any, func(ctx context.Context, _ storetest.Request) error {
			delay.Sleep(ctx, 3*time.Second)
			return ctx.Err()
		})

		n.set(func() {
			n.conns = slices.Clone(n.conns)
			n.conns[0].Target = cluster.TargetPaused
		})
		n.insert(50)
		pass(time.Minute)
		n.wantLags("with records", 50, 50)
	})
}

func TestARunningTableHasTheLagOfAReaderThatDoesNotRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[0])
		n.insert(7)
		pass(20 * time.Second)
		n.wantLags("with records", 7, 7)
	})
}

// mirrorState is the agreed state of an idleNode, which does not change when the node drops tasks.
type mirrorState struct {
	class.Cluster
	connectors []cluster.Connector
	topics     []cluster.Topic
	status     cluster.ConnectorStatus
}

func (s mirrorState) Connectors() []cluster.Connector                { return s.connectors }
func (s mirrorState) Topics(string) []cluster.Topic                  { return s.topics }
func (s mirrorState) Status(string) (cluster.ConnectorStatus, error) { return s.status, nil }

func TestTheIdleTablesOfAMirrorAreObservedWithoutRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startIdleNode(t, 50)
		state := mirrorState{connectors: n.conns, status: cluster.ConnectorStatus{State: cluster.Running}}
		for _, t := range n.topics {
			state.topics = append(state.topics, cluster.Topic{Name: t.Name, ID: pipe.TopicID, Partitions: 1})
		}

		for _, a := range n.mine {
			state.status.Tasks = append(state.status.Tasks, cluster.TaskStatus{ID: a.Task.ID, Node: "n1", State: cluster.Running})
		}
		client, err := kafka.Dial(t.Context(), nil, kafka.Options{Direct: n.hub})
		n.must(err)
		defer client.Close()

		seen := storetest.Wrap(n.lake.Bucket)
		ob := health.New(health.Options{
			StallAfter: n.rt.opts.StallAfter,
			Defaults:   n.rt.opts.Defaults,
			Ask:        func(context.Context, string) (health.Report, error) { return n.rt.Progress(), nil },
			Cluster:    state,
			Lake:       func(context.Context, string) (objstore.Bucket, error) { return seen, nil },
			Kafka:      func(context.Context, map[string]string) (*kafka.Client, error) { return client, nil },
		})

		go func() { _ = ob.Run(t.Context()) }() // it returns nil, and synctest waits for it
		n.insert(2)
		pass(15 * time.Second)
		if verdicts, requests := ob.Verdicts(), seen.TakeRequests(); len(verdicts) > 0 || len(requests) > 0 {
			t.Fatalf("healthy tables have the verdicts %v, and have cost the requests %v", verdicts, requests)
		}

		n.set(func() { n.mine = slices.Delete(slices.Clone(n.mine), 1, 2) })
		n.insert(3)
		pass(10 * time.Second)
		if verdicts := ob.Verdicts(); len(verdicts) != 1 || !verdicts[tableTask().ID.String()].Stalled {
			t.Errorf("only the table without a run should be stalled, but the verdicts are %v", verdicts)
		}
	})
}
