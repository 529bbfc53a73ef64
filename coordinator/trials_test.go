package coordinator

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/coordinator/internal/trials"
	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/ownership"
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
		commits := []ownership.TableWrites{{Table: "t", First: r.now.Add(-time.Hour), Last: r.now}}
		r.byID[id] = &pulse{life: "first", reportsWrites: true, writes: commits}
		r.in.Nodes = append(r.in.Nodes, placement.Node{ID: id})
	}
	return r
}

func (r *placementRules) stall(n *placement.Node) {
	task := trials.Task{Status: ownership.TaskStatus{Node: n.ID, State: ownership.Running, Trace: ownership.TraceStalled}}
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
		want := []ownership.TableWrites{
			{Table: "a", First: now.Add(-time.Hour), Last: now.Add(-time.Second)},
			{Table: "b", Problem: "denied", First: now.Add(-time.Minute), Last: now},
		}

		c := &Coordinator{opts: Options{Writes: func() []ownership.TableWrites { return want }}}
		if got := writesFromProto(c.writes(), now); !slices.Equal(got, want) {
			t.Errorf("the leader gets %+v, want %+v", got, want)
		}
	})
}
