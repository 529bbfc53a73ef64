package coordinator

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/coordinator/internal/trials"
	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// placementRules is what the leader knows about the nodes a, b and c before it plans.
type placementRules struct {
	*pulses
	now   time.Time
	in    placement.Input
	tasks []trials.Task
}

func newPlacementRules() *placementRules {
	c := &Coordinator{timing: Timing{}.withDefaults(), log: slog.New(slog.DiscardHandler)}
	r := &placementRules{pulses: &pulses{c: c, byID: map[string]*pulse{}}, now: time.Unix(1e9, 0)}
	r.in = placement.Input{Bars: map[placement.Seat]placement.Bar{}, Reports: map[string]placement.Report{}}
	for _, id := range []string{"a", "b", "c"} {
		commits := []cluster.TableWrites{{Table: "t", First: r.now.Add(-time.Hour), Last: r.now}}
		r.byID[id] = &pulse{life: "first", reportsWrites: true, writes: commits}
		r.in.Nodes = append(r.in.Nodes, placement.Node{ID: id})
	}
	return r
}

func (r *placementRules) stall(n *placement.Node) {
	task := trials.Task{Status: cluster.TaskStatus{Node: n.ID, State: cluster.Running, Trace: cluster.TraceStalled}}
	task.Task.ID.Table = "of " + n.ID
	task.Node = n.ID
	r.tasks = append(r.tasks, task)
}

func (r *placementRules) freezeTwice(n *placement.Node) {
	r.noteLapse(n.ID, r.now)
	r.noteLapse(n.ID, r.now)
}

func (r *placementRules) apply() {
	r.addTrials(&r.in, r.tasks, r.now, false)
	r.closeUnsteady(r.in.Nodes, r.now)
}

func TestNoRuleOpensANodeThatAnotherHasClosed(t *testing.T) {
	causes := []struct {
		name           string
		closes, drains bool
		afflict        func(*placementRules, *placement.Node)
	}{
		{"is healthy", false, false, func(*placementRules, *placement.Node) {}},
		{"is closed", true, false, func(_ *placementRules, n *placement.Node) { n.Closed = true }},
		{"is draining", false, true, func(_ *placementRules, n *placement.Node) { n.Draining = true }},
		{"keeps freezing", true, false, (*placementRules).freezeTwice},
		{"has a stalled task", true, false, (*placementRules).stall},
		{"cannot write", true, true, func(r *placementRules, n *placement.Node) { r.byID[n.ID].writes[0].Problem = "denied" }},
	}

	for _, first := range causes {
		for _, second := range causes {
			for _, nodes := range [][2]int{{0, 0}, {0, 1}, {1, 2}, {2, 2}} {
				r := newPlacementRules()
				i, k := nodes[0], nodes[1]
				want := slices.Clone(r.in.Nodes)
				want[i].Closed = first.closes
				want[i].Draining = first.drains
				want[k].Closed = want[k].Closed || second.closes
				want[k].Draining = want[k].Draining || second.drains

				first.afflict(r, &r.in.Nodes[i])
				second.afflict(r, &r.in.Nodes[k])
				r.apply()
				if !slices.Equal(r.in.Nodes, want) {
					t.Errorf("node %d %s, and node %d %s: the nodes are %+v", i, first.name, k, second.name, r.in.Nodes)
				}
			}
		}
	}

	for _, suspicion := range causes[3:] {
		r := newPlacementRules()
		r.in.Nodes[0].Closed = true
		r.in.Nodes[2].Draining = true
		suspicion.afflict(r, &r.in.Nodes[1])
		r.apply()

		if last := r.in.Nodes[1]; last.Closed || last.Draining {
			t.Errorf("the last node %s, and none is left for the tasks", suspicion.name)
		}
	}
}

func TestATrialWeakensNoBar(t *testing.T) {
	r := newPlacementRules()
	r.stall(&r.in.Nodes[0])
	seat := func(node string) placement.Seat { return placement.Seat{Task: r.tasks[0].Task.ID, Node: node} }
	r.in.Bars[seat("b")] = placement.Blocked
	r.apply()

	if r.in.Bars[seat("b")] != placement.Blocked || r.in.Bars[seat("c")] != placement.Recovering {
		t.Errorf("the bars are %v", r.in.Bars)
	}
}

func TestAHeartbeatCarriesTheWritesOfAllTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		want := []cluster.TableWrites{
			{Table: "a", First: now.Add(-time.Hour), Last: now.Add(-time.Second)},
			{Table: "b", Problem: "denied", First: now.Add(-time.Minute), Last: now},
		}

		c := &Coordinator{opts: Options{Writes: func() []cluster.TableWrites { return want }}}
		if got := writesFromProto(c.writes(), now); !slices.Equal(got, want) {
			t.Errorf("the leader gets %+v, want %+v", got, want)
		}
	})
}

func TestALeaderThatCannotWriteGivesUpItsTasksAndTheLeadership(t *testing.T) {
	var isDenied [3]atomic.Bool
	reportWrites := func(i int, o *Options) {
		o.Usage = func() cluster.Usage { return cluster.Usage{} }
		o.Writes = func() []cluster.TableWrites {
			w := cluster.TableWrites{Table: "t", First: time.Now().Add(-time.Minute), Last: time.Now()}
			if isDenied[i].Load() {
				w.Problem = "denied"
			}
			return []cluster.TableWrites{w}
		}
	}

	simulate(t, 3, reportWrites, func(t *testing.T, k simulated) {
		sick := k.leader()
		i := slices.Index(k.nodes, sick)
		isDenied[i].Store(true)
		eventually(t, "another leader", func() bool { return k.leader() != sick })
		k.runWithout(sick, 6)

		for _, n := range k.nodes {
			eventually(t, "the verdict on "+n.opts.NodeID, func() bool {
				all := n.c.Conditions(t.Context())
				return all[(i+1)%3].Fitness.Fit() && all[i].Fitness.TasksFail && strings.Contains(all[i].Fitness.Reason, "cannot write to t")
			})
		}

		isDenied[i].Store(false)
		k.recovered(sick, 6)
	})
}

func TestATaskThatKeepsFailingIsTriedOnAnotherNode(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		k.recovered(k.nodes[1], 6)
		k.still(6 * time.Second)

		sick := k.nodes[1]
		id := slices.MaxFunc(slices.Collect(maps.Keys(sick.tasks())), cluster.TaskID.Compare)
		sick.mu.Lock()
		sick.fails = map[cluster.TaskID]string{id: cluster.TraceRetried}
		sick.mu.Unlock()
		sick.c.m.changed.broadcast()

		time.Sleep(sick.c.timing.Unfit)
		eventually(t, "the task has moved", func() bool { return k.nodes[0].tasks()[id]+k.nodes[2].tasks()[id] > 0 })
	})
}

func TestWhatANodeReportsPrecedesTheVerdictOfTheLeader(t *testing.T) {
	c := &Coordinator{}
	c.setFaults(map[string]string{"a": "verdict"})

	got := c.judgedFitness("a", &peerv1.Vitals{Lake: string(cluster.DifferentLake), Reason: "own"})
	expect.Equal(t, got, cluster.Fitness{Lake: cluster.DifferentLake, Reason: "own"})
}

func TestATrialKnowsOfOutagesCommitsAndRestarts(t *testing.T) {
	for _, successorCommits := range []bool{true, false} {
		r := newPlacementRules()
		r.stall(&r.in.Nodes[0])
		seat := placement.Seat{Task: r.tasks[0].Task.ID, Node: "a"}
		afterAMinute := func(outage bool) {
			r.now = r.now.Add(time.Minute)
			r.addTrials(&r.in, r.tasks, r.now, outage)
		}

		for _, outage := range []bool{true, true, false} {
			afterAMinute(outage)
			expect.Equal(t, r.in.Bars[seat] == placement.Failing, !outage)
		}

		r.tasks[0].Node = "b"
		r.tasks[0].Status.Trace = ""
		afterAMinute(false)
		if successorCommits {
			r.byID["b"].writes[0].Last = r.now.Add(time.Second)
		}
		afterAMinute(false)
		expect.Equal(t, r.faults()["a"] != "", successorCommits)

		r.byID["a"].life = "second"
		afterAMinute(false)
		expect.Equal(t, r.faults()["a"], "")
	}
}

func TestTheTablesOfAnEvictedNodeWaitForNoSuccessor(t *testing.T) {
	r := newPlacementRules()
	r.in.Reports["b"] = placement.Report{Follows: true}
	r.byID["b"].writes[0].Problem = "denied"

	r.apply()
	expect.Equal(t, r.in.Reports, map[string]placement.Report{"b": {Follows: true, Hurries: true}})
}

func TestOnlyTheTasksOfRunningConnectorsCanBeOnTrial(t *testing.T) {
	simulate(t, 1, nil, func(t *testing.T, k simulated) {
		c := k.nodes[0].c
		k.create(k.nodes[0], "second")
		k.settled(12)
		expect.NoError(t, c.SetTarget(t.Context(), "first", cluster.TargetPaused))

		tasks := view(c.m, func(s *state.State) []trials.Task { return runningTasks(s, s.Assignments()) })
		expect.Equal(t, len(tasks), 6)
		for _, task := range tasks {
			expect.Equal(t, task.Task.ID.Connector, "second")
		}
	})
}

func TestEveryFaultIsValidTextForAHeartbeat(t *testing.T) {
	p := &pulses{verdict: trials.Verdict{Faults: map[string]string{"a": "1\xff", "b": "2\xff"}}}
	expect.Equal(t, p.faults(), map[string]string{"a": "1\uFFFD", "b": "2\uFFFD"})
}

func TestOnlyAHeartbeatWithUsageSaysWhetherANodeReportsItsWrites(t *testing.T) {
	simulate(t, 1, nil, func(t *testing.T, k simulated) {
		p := newPulses(k.nodes[0].c, func() {})
		for _, step := range []struct {
			name   string
			usage  *peerv1.Usage
			writes *peerv1.Writes
			want   bool
		}{
			{"it has written nothing yet", &peerv1.Usage{}, &peerv1.Writes{}, true},
			{"a heartbeat between two reports", nil, nil, true},
			{"it runs an earlier release", &peerv1.Usage{}, nil, false},
		} {
			_, err := p.heard(&peerv1.HeartbeatRequest{NodeId: "other", Usage: step.usage, Writes: step.writes})
			expect.NoError(t, err)
			expect.Equal(t, p.byID["other"].reportsWrites, step.want, step.name)
		}
	})
}

func TestAnOutageEndsWhenTheOnlyNodeThatHasItIsEvicted(t *testing.T) {
	for name, c := range map[string]struct {
		lake              cluster.Reach
		after             time.Duration
		outage, isEvicted bool
	}{
		"no fault":         {cluster.Reachable, time.Hour, false, false},
		"a recent fault":   {cluster.Unreachable, 15*time.Second - 1, true, false},
		"a lasting fault":  {cluster.Unreachable, 15 * time.Second, false, true},
		"a different lake": {cluster.DifferentLake, 0, false, true},
	} {
		r := newPlacementRules()
		for id, lake := range map[string]cluster.Reach{"a": cluster.Reachable, "b": c.lake, "c": cluster.Reachable} {
			r.byID[id].request = &peerv1.HeartbeatRequest{Vitals: &peerv1.Vitals{Kafka: string(cluster.Reachable), Lake: string(lake)}}
		}

		r.addVitals(&r.in, r.now)
		expect.Equal(t, r.addVitals(&r.in, r.now.Add(c.after)), c.outage, name)
		expect.Equal(t, r.in.Nodes[1].Draining, c.isEvicted, name)
	}
}
