package worker

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/watchdog"
)

// scriptedNode starts a node, and returns a partition task and two table tasks that run a script once it owns them.
func scriptedNode(t *testing.T, script scripted, changes ...func(*Options)) (*simNode, []cluster.Task) {
	scripts.Store(t.Name(), script)
	n := &simNode{
		t:       t,
		c:       &standbyCluster{testCluster: newCluster()},
		lake:    storetest.Wrap(mem.New("lake")),
		dataDir: t.TempDir(),
		memory:  plenty,
	}

	n.c.conns = []cluster.Connector{configured(t.Name(), "Scripted")}
	n.start(changes...)

	return n, []cluster.Task{
		{ID: cluster.TaskID{Connector: t.Name(), Kind: cluster.PartitionTask, Topic: "t"}},
		{ID: cluster.TaskID{Connector: t.Name(), Kind: cluster.TableTask, Table: "a"}},
		{ID: cluster.TaskID{Connector: t.Name(), Kind: cluster.TableTask, Table: "b"}},
	}
}

func TestTheSettingsOfANodeReachItsTasks(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		runs := make(chan *class.Task, 1)
		n, tasks := scriptedNode(t, func(ctx context.Context, run *class.Task) error {
			runs <- run
			return hangWhileCounting(ctx, run)
		}, func(o *Options) {
			o.Defaults.LakeURL = "mem://default"
			o.CheckFilesEvery = time.Minute
			o.KeepVersionsFor = time.Hour
		})
		n.own(7, tasks[1])

		run, o := <-runs, n.rt.sinks.Options
		expect.Equal(t, []any{run.DataDir, o.DataDir, run.MemoryLimit, n.rt.Usage().MemoryLimit}, []any{n.dataDir, n.dataDir, n.memory, n.memory})
		expect.Prints(t, []any{o.Node, o.Defaults.LakeURL, o.Grace, o.StallAfter, o.CheckFilesEvery, o.KeepVersionsFor},
			"[n1 mem://default 15s 30s 1m0s 1h0m0s]")

		env, status := run.Host.(host).run.forSink(), n.c.status(tasks[1].ID)
		expect.Prints(t, []any{env.Epoch, time.Since(env.Began), status.Node, status.Epoch}, "[7 0s n1 7]")
	})
}

func TestAnAssignmentThatCannotRunDelaysNoOther(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		n, tasks := scriptedNode(t, everySecond(func(s class.Status) { s.Waiting("a lock") }))
		tasks[1].ID.Connector = "deleted"
		n.change(func() {
			n.c.mine = own(1, tasks...)
			n.c.mine[0].Revoked = true
		})

		pass(3 * time.Second)
		expect.Equal(t, n.c.releasedEpoch(tasks[0].ID), 1)
		expect.Equal(t, n.c.status(tasks[1].ID).State, "")
		expect.Equal(t, n.c.status(tasks[2].ID).Trace, "a lock")
	})
}

func TestOnlyARunThatContinuesRaisesItsNoticesUnderANewVersion(t *testing.T) {
	t.Parallel()

	for epoch, wantVersion := range map[uint64]int{1: 2, 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			var reporters [3]notice.List
			runs := make(chan *class.Task, 2)
			n, tasks := scriptedNode(t, func(ctx context.Context, run *class.Task) error {
				runs <- run
				return hangWhileCounting(ctx, run)
			}, func(o *Options) {
				o.Notices = func(_ string, version uint64) notice.Reporter { return &reporters[version] }
			})
			n.own(1, tasks[1])

			n.change(func() {
				n.c.conns = slices.Clone(n.c.conns)
				n.c.conns[0].Version = 2
				n.c.mine = own(epoch, tasks[1])
			})
			(<-runs).Notices.Raise(notice.Notice{Key: notice.Key{Kind: "rebuild-needed"}})
			expect.Equal(t, len(reporters[wantVersion].Keys("rebuild-needed")), 1, epoch)
		})
	}
}

func TestHowLongAStoppedRunMayGoOnCommitting(t *testing.T) {
	t.Parallel()

	const stalled, grace = 35 * time.Second, 16 * time.Second
	for name, c := range map[string]struct {
		after time.Duration
		next  []cluster.Assignment
		want  time.Duration
	}{
		"it has another owner":       {0, nil, 0},
		"it moves":                   {0, []cluster.Assignment{{Epoch: 1, Revoked: true}}, grace},
		"it is stalled and moves":    {stalled, []cluster.Assignment{{Epoch: 1, Revoked: true}}, 0},
		"it is stalled and restarts": {stalled, []cluster.Assignment{{Epoch: 2}}, grace},
	} {
		synctest.Test(t, func(t *testing.T) {
			killed := make(chan time.Time, 2)
			n, tasks := scriptedNode(t, func(_ context.Context, run *class.Task) error {
				<-run.Host.(host).run.hard.Done()
				killed <- time.Now()
				return nil
			})
			n.own(1, tasks[1])
			pass(c.after)

			stopped := time.Now()
			for i := range c.next {
				c.next[i].Task = tasks[1]
			}
			n.change(func() { n.c.mine = c.next })
			expect.Equal(t, (<-killed).Sub(stopped), c.want, name)
		})
	}
}

func TestPausesBetweenRetriesBeginShortAgainAfterALongRun(t *testing.T) {
	t.Parallel()

	for lasts, want := range map[time.Duration]time.Duration{time.Minute: time.Second, 61 * time.Second: time.Second / 2} {
		synctest.Test(t, func(t *testing.T) {
			starts := make(chan time.Time, 3)
			n, tasks := scriptedNode(t, func(ctx context.Context, run *class.Task) error {
				starts <- time.Now()
				run.Status.Done(lasts)
				delay.Sleep(ctx, lasts)
				return errors.New("503")
			})
			n.own(1, tasks[1])

			<-starts
			second := <-starts
			expect.Equal(t, (<-starts).Sub(second)-lasts, want, lasts)
		})
	}
}

func TestATopicIsActiveOnceItsPartitionTaskHasPassedRecords(t *testing.T) {
	t.Parallel()

	for _, fails := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, tasks := scriptedNode(t, func(ctx context.Context, run *class.Task) error {
				delay.Sleep(ctx, 5500*time.Millisecond)
				run.Status.Worked(100)
				if fails {
					return tableio.Permanent(errors.New("broken"))
				}
				return hangWhileCounting(ctx, run)
			})
			n.own(1, tasks...)

			for _, want := range [][]string{nil, {t.Name() + "/t"}} {
				pass(5 * time.Second)
				n.change(func() { expect.Equal(t, slices.Sorted(maps.Keys(n.c.active)), want, fails) })
			}
		})
	}
}

func TestTheWritesOfASinkAreCountedOnAllItsNodes(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var asked []string
		began, perSecond := time.Now(), map[string]int64{"n2 a": 1, "n3 a": 10, "n3 b": 100, "n4 a": 1000}
		answer := func(_ context.Context, node string, body []byte) ([]byte, error) {
			seconds := int64(time.Since(began).Seconds())
			if node == "n4" && seconds == 1 {
				return nil, errors.New("no answer")
			}

			var request barrier.Request
			if err := json.Unmarshal(body, &request); err != nil {
				return nil, err
			}

			mu.Lock()
			defer mu.Unlock()
			report := barrier.Report{Spending: map[string]barrier.Spending{}}
			for _, sink := range request.SpendingOf {
				asked = append(asked, node+" "+sink)
				writes := seconds * perSecond[node+" "+sink]
				report.Spending[sink] = barrier.Spending{Commits: seconds, Writes: writes, CommitWrites: writes}
			}
			return json.Marshal(report)
		}

		n, _ := scriptedNode(t, nil, func(o *Options) { o.AskNode = answer })
		n.configure(configured("a", "Scripted"), configured("b", "Scripted"))
		n.change(func() {
			for _, owner := range []string{"n1 a", "n2 a", "n2 a", " a", "n3 a", "n4 a", "n3 b", "n5 unlimited"} {
				node, sink, _ := strings.Cut(owner, " ")
				n.c.others = append(n.c.others, cluster.Assignment{Node: node, Task: cluster.Task{ID: cluster.TaskID{Connector: sink}}})
			}
		})

		written := func(sink string) int64 {
			return host{&taskRun{runtime: n.rt}}.Written(&config.Sink{Name: sink, CommitCostLimit: 1000})
		}
		expect.Equal(t, written("a")+written("b"), 0)
		pass(1500 * time.Millisecond)
		mu.Lock()
		expect.Equal(t, slices.Sorted(slices.Values(asked)), []string{"n2 a", "n3 a", "n3 b"})
		mu.Unlock()

		// The first answer of each node is only a baseline.
		pass(2 * time.Second)
		expect.Equal(t, []int64{written("a"), written("b")}, []int64{1022, 200})
	})
}

func TestTheAdviceAfterADenialBeginsANewSentence(t *testing.T) {
	t.Parallel()

	for _, text := range []string{"denied", "denied."} {
		expect.Error(t, withRetryAdvice(errors.New(text), "c"), "denied. "+cluster.TraceRetried)
	}
}

func TestANodeReportsItsOwnSpendingEvenIfItCannotAskOthers(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		n, tasks := scriptedNode(t, nil)
		n.change(func() { n.c.others = []cluster.Assignment{{Node: "n2", Task: tasks[0]}} })
		host{&taskRun{runtime: n.rt}}.Written(&config.Sink{Name: t.Name(), CommitCostLimit: 1000})
		pass(2 * time.Second)

		report := n.rt.AnswerRound(t.Context(), barrier.Request{SpendingOf: []string{t.Name()}})
		expect.Equal(t, report.Spending[t.Name()].Price > 0, true)
	})
}

func TestANodeNeedsOwnershipLakesAndFormats(t *testing.T) {
	t.Parallel()

	open, all := func(context.Context, string) (objstore.Bucket, error) { return nil, nil }, formats.Default()
	for _, o := range []Options{
		{OpenLake: open, Formats: all}, {Ownership: newCluster(), Formats: all}, {Ownership: newCluster(), OpenLake: open},
	} {
		_, err := New(o)
		expect.Error(t, err, "a worker needs")
	}
}

func TestATaskWaitsForItsTopicAndItsHighestPartition(t *testing.T) {
	t.Parallel()

	b := broker.Start(t)
	b.Topic("short", 2)
	b.Topic("whole", 3)
	client := expect.Must(kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{}))
	defer client.Close()

	for name, want := range map[string]string{"missing": "does not exist yet", "short": "waiting for partition 2", "whole": ""} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		run := &taskRun{ctx: ctx, watchdog: watchdog.New(time.Minute), waitReason: "earlier"}
		ended := make(chan error, 1)
		go func() {
			_, err := run.awaitTopic(client, name, []int32{0, 2, 1})
			ended <- err
		}()

		for len(ended) == 0 && (want == "" || !strings.Contains(run.waitingFor(), want)) {
			time.Sleep(time.Millisecond)
		}
		cancel()
		expect.Equal(t, <-ended == nil, want == "", name)
		expect.Contains(t, run.waitingFor(), want, name)
	}
}

func TestOnlyTheConnectorsWithTasksOnANodeAreToldThatItLacksMemory(t *testing.T) {
	t.Parallel()

	c, reporters := newCluster(), map[string]*notice.List{"elsewhere": {}, "here": {}}
	c.conns = []cluster.Connector{{Name: "elsewhere"}, {Name: "here"}}
	c.mine = own(1, cluster.Task{ID: cluster.TaskID{Connector: "here"}})
	for node, isExceeded := range map[string]bool{"n1": true, "n2": false} {
		o := &Options{Node: node, Ownership: c, Notices: func(name string, _ uint64) notice.Reporter { return reporters[name] }}
		(&memoryWatch{o: o, open: isExceeded}).report()
	}

	expect.Equal(t, reporters["here"].Keys(kindMemoryExceeded), []notice.Key{{Kind: kindMemoryExceeded, Subject: "memory.limit of n1"}})
	expect.Equal(t, len(reporters["elsewhere"].All()), 0)
}
