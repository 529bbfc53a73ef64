package coordinator

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/testkit/expect"
)

// slowBroker is a broker whose answers can be held back.
type slowBroker struct {
	broker
	open chan struct{} // answers wait until it is closed; guarded by mu
}

// hold delays all answers until release is called.
func (b *slowBroker) hold() (release func()) {
	open := make(chan struct{})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open = open
	return sync.OnceFunc(func() { close(open) })
}

func (b *slowBroker) Discover(ctx context.Context, c cluster.Connector) ([]cluster.Topic, []cluster.Task, error) {
	b.mu.Lock()
	open := b.open
	b.mu.Unlock()
	select {
	case <-open:
		return b.broker.Discover(ctx, c)
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

// failedBeforeTheLeaderKnows returns a node with the connector "c", whose topic "a" was deleted and created again. Task
// 0, which reads it, has failed, but the leader does not get the new id until release is called.
func failedBeforeTheLeaderKnows(t *testing.T, write time.Duration) (n *testNode, release func()) {
	t.Helper()
	other := cluster.Topic{Name: "b", ID: "other", Partitions: 1}
	b := &slowBroker{}
	b.hold()()
	b.set(cluster.Topic{Name: "a", ID: "one", Partitions: 1}, other)
	timing := quick()
	timing.Write = write
	n = start(t, Options{
		NodeID:         "n1",
		DataDir:        t.TempDir(),
		PeerListen:     addresses(t, 1)[0],
		RESTAdvertised: "127.0.0.1:8083",
		Timing:         timing,
		Logger:         testLogger(t),
		Version:        "test",
		Discovery:      b,
	})

	n.ready()
	if _, err := n.c.Create(t.Context(), "c", nil, cluster.TargetRunning); err != nil {
		t.Fatal(err)
	}

	eventually(t, "tasks", func() bool { return len(n.tasks()) == 4 })
	release = b.hold()
	b.set(cluster.Topic{Name: "a", ID: "two", Partitions: 1}, other)
	id := cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "a"}
	n.mu.Lock()
	n.fails[id] = "the topic is another one"
	n.mu.Unlock()
	if err := n.c.RestartTask(t.Context(), "c", 0); err != nil { // the worker reports only after a change
		t.Fatal(err)
	}

	eventually(t, "FAILED", func() bool {
		st, _ := n.c.Status("c")
		return st.Tasks[0].State == cluster.Failed
	})
	n.mu.Lock()
	delete(n.fails, id)
	n.mu.Unlock()
	return n, release
}

// TestRestartOfRecreatedTopicHolds checks that a task that was restarted after it had reported a recreated topic is not
// stopped again when the leader learns of the same topic later, and that the tasks of other topics are not restarted.
func TestRestartOfRecreatedTopicHolds(t *testing.T) {
	t.Parallel()
	path := "elsewhere"
	for name, x := range map[string]struct {
		restart func(context.Context, *Coordinator) error
		all     bool // it restarts the tasks of other topics, too
	}{
		"failed tasks": {restart: func(ctx context.Context, c *Coordinator) error {
			_, err := c.Restart(ctx, "c", cluster.RestartOptions{OnlyFailed: true, IncludeTasks: true})
			return err
		}},
		"one task": {restart: func(ctx context.Context, c *Coordinator) error { return c.RestartTask(ctx, "c", 0) }},
		"put": {
			all: true,
			restart: func(ctx context.Context, c *Coordinator) error {
				_, _, err := c.Put(ctx, "c", map[string]string{"bronze.path": path})
				return err
			},
		},
		"patch": {
			all: true,
			restart: func(ctx context.Context, c *Coordinator) error {
				_, err := c.Patch(ctx, "c", map[string]*string{"bronze.path": &path})
				return err
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, release := failedBeforeTheLeaderKnows(t, time.Minute)
			other := cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "b"}
			epoch := n.tasks()[other]
			// The broker answers after the restart, unless the restart waits for it.
			defer time.AfterFunc(500*time.Millisecond, release).Stop()

			if err := x.restart(t.Context(), n.c); err != nil {
				t.Fatal(err)
			}
			release()
			eventually(t, "the new id", func() bool { return n.c.Topics("c")[0].ID == "two" })
			if st, _ := n.c.Status("c"); st.Tasks[0].State == cluster.Failed {
				t.Fatalf("the restart is undone: %s", st.Tasks[0].Trace)
			}

			eventually(t, "RUNNING", func() bool {
				st, _ := n.c.Status("c")
				return st.Tasks[0].State == cluster.Running
			})
			if now := n.tasks()[other]; !x.all && now != epoch {
				t.Errorf("the task of the other topic has epoch %d, want %d", now, epoch)
			}
		})
	}
}

// TestRestartWithoutBroker checks that a broker that does not answer does not prevent a restart, and that a recreated
// topic is still reported when it answers again.
func TestRestartWithoutBroker(t *testing.T) {
	t.Parallel()
	n, release := failedBeforeTheLeaderKnows(t, quick().Write)
	if err := n.c.RestartTask(t.Context(), "c", 0); err != nil {
		t.Fatal(err)
	}

	state := func(want cluster.State) func() bool {
		return func() bool {
			st, _ := n.c.Status("c")
			return st.Tasks[0].State == want
		}
	}
	eventually(t, "RUNNING", state(cluster.Running))
	release()
	eventually(t, "FAILED", state(cluster.Failed))

	// A restart is all that happens in the cluster now, and that must be enough for the task to get an owner again.
	eventually(t, "the release", func() bool { return len(n.c.Assignments()) == 3 })
	if err := n.c.RestartTask(t.Context(), "c", 0); err != nil {
		t.Fatal(err)
	}
	eventually(t, "RUNNING after the restart", state(cluster.Running))
}

func TestWhenTheTopicsOfAConnectorAreRequestedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDiscoverer(&Coordinator{timing: Timing{Discover: 4 * time.Second}, opts: Options{Discovery: &broker{}}})
		for _, step := range []struct {
			name           string
			after          time.Duration
			run            uint64
			failed         int
			isAwaited, due bool
		}{
			{"a new connector", 0, 1, 0, false, true},
			{"too soon", time.Second - 1, 1, 0, false, false},
			{"a quarter of the interval", 1, 1, 0, false, true},
			{"the end of the first minute", 59 * time.Second, 1, 0, false, true},
			{"a quarter is no longer enough", time.Second, 1, 0, false, false},
			{"the whole interval", 3 * time.Second, 1, 0, false, true},
			{"a task has failed", 0, 1, 1, false, true},
			{"somebody waits", 0, 1, 1, true, true},
			{"nothing new", 0, 1, 1, false, false},
			{"a restart", 0, 2, 0, false, true},
			{"soon after the restart", time.Second, 2, 0, false, true},
		} {
			time.Sleep(step.after)
			if step.isAwaited {
				d.nextResult("a")
				d.nextResult("b")
			}

			var connectors []*connectorRun
			for _, name := range []string{"b", "a"} {
				connectors = append(connectors, &connectorRun{Name: name, run: step.run, failedTasks: step.failed})
			}
			d.startDue(t.Context(), connectors, func() {})
			d.wait()

			answered := ""
			for _, result := range d.takeResults() {
				answered += result.connector.Name
				expect.Equal(t, result.applied != nil, step.isAwaited, step.name)
			}
			expect.Equal(t, answered == "ab", step.due, step.name)
		}

		d.forgetOthers(map[string]bool{"a": true})
		expect.Equal(t, []bool{d.hasAsked("a", 2), d.hasAsked("a", 3), d.hasAsked("b", 2)}, []bool{true, false, false})
	})
}

func TestANewLeaderOfManyConnectorsAsksEagerlyOnlyAboutNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		none := discoveryFunc(func(context.Context, cluster.Connector) ([]cluster.Topic, []cluster.Task, error) {
			return nil, nil, nil
		})
		d := newDiscoverer(&Coordinator{timing: Timing{Discover: 4 * time.Second}, opts: Options{Discovery: none}})

		var connectors []*connectorRun
		var asked []int
		for _, added := range []int{60, 1, 0, 0, 0} {
			for range added {
				connectors = append(connectors, &connectorRun{Name: strings.Repeat("c", len(connectors)+1), run: 1})
			}

			d.startDue(t.Context(), connectors, func() {})
			time.Sleep(time.Second)
			asked = append(asked, len(d.takeResults()))
		}

		expect.Equal(t, asked, []int{60, 1, 1, 1, 61})
	})
}

func TestConnectorsOfAnyAgeShareTheirRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		rounds := map[*controlround.Round]bool{}
		slow := discoveryFunc(func(ctx context.Context, c cluster.Connector) ([]cluster.Topic, []cluster.Task, error) {
			time.Sleep(time.Duration(len(c.Name)) * 130 * time.Millisecond) // Most take longer than a round.
			mu.Lock()
			defer mu.Unlock()
			if round := controlround.Of(ctx); round != nil {
				rounds[round] = true
			}
			return nil, nil, nil
		})

		d := newDiscoverer(&Coordinator{timing: Timing{Discover: 4 * time.Second}, opts: Options{Discovery: slow}})
		var connectors []*connectorRun
		for step := range 101 {
			connectors = append(connectors, &connectorRun{Name: strings.Repeat("c", step+1), run: 1})
			d.takeResults()
			d.startDue(t.Context(), connectors, func() {})
			time.Sleep(100 * time.Millisecond)
		}

		d.wait()
		expect.Equal(t, len(rounds), 10, "one in each second")
	})
}

// discoveryFunc is a Discovery.
type discoveryFunc func(ctx context.Context, c cluster.Connector) ([]cluster.Topic, []cluster.Task, error)

// Discover implements Discovery.
func (f discoveryFunc) Discover(ctx context.Context, c cluster.Connector) ([]cluster.Topic, []cluster.Task, error) {
	return f(ctx, c)
}
