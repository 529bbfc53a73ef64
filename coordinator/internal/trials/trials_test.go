package trials

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
)

const (
	wait     = 15 * time.Second
	interval = 5 * time.Second
)

// testCluster is a model of nodes a, b and c, with one table task for each letter of its owners.
type testCluster struct {
	judge   Judge
	now     time.Time
	nodes   []Node
	tasks   []Task
	verdict Verdict
	moves   int
	blamed  bool
	outage  bool
	// status returns the state and the trace that a task has on a node.
	status func(task int, node string) (cluster.State, string)
}

func newCluster(owners string) *testCluster {
	c := &testCluster{now: time.Unix(1e9, 0), status: stalledIf(func(int, string) bool { return false })}
	for _, id := range []string{"a", "b", "c"} {
		c.nodes = append(c.nodes, Node{ID: id, Takes: true})
	}

	for i, owner := range owners {
		id := cluster.TaskID{Connector: "sink", Kind: cluster.TableTask, Table: string(rune('t' + i))}
		c.tasks = append(c.tasks, Task{Task: cluster.Task{ID: id}, Node: string(owner), Epoch: 1})
	}
	return c
}

func stalledIf(stalls func(task int, node string) bool) func(int, string) (cluster.State, string) {
	return func(task int, node string) (cluster.State, string) {
		if stalls(task, node) {
			return cluster.Running, cluster.TraceStalled + "the registry does not answer"
		}
		return cluster.Running, ""
	}
}

// run lets the leader judge and plan for some time. It balances whenever it may, and no node ever has a key index.
func (c *testCluster) run(d time.Duration) {
	for end := c.now.Add(d); c.now.Before(end); c.now = c.now.Add(interval) {
		in := placement.Input{Rebalance: true, Reports: map[string]placement.Report{}}
		for i := range c.tasks {
			t := &c.tasks[i]
			t.Status = cluster.TaskStatus{Node: t.Node}
			t.Status.State, t.Status.Trace = c.status(i, t.Node)
			in.Tasks = append(in.Tasks, t.Task)
			in.Current = append(in.Current, t.Assignment)
		}

		c.verdict = c.judge.Review(Input{Now: c.now, Wait: wait, Nodes: c.nodes, Tasks: c.tasks, Outage: c.outage})
		c.blamed = c.blamed || len(c.verdict.Faults) > 0
		in.Bars = c.verdict.Bars
		for _, n := range c.nodes {
			in.Nodes = append(in.Nodes, placement.Node{ID: n.ID, Closed: c.verdict.Closed[n.ID], Draining: c.verdict.Evicted[n.ID]})
			in.Reports[n.ID] = placement.Report{Follows: true, Hurries: c.verdict.Evicted[n.ID]}
		}

		moves, _ := new(placement.Scheduler).Plan(in)
		for _, mv := range moves {
			c.tasks[slices.IndexFunc(c.tasks, func(t Task) bool { return t.Task.ID == mv.Task })].Node = mv.To
			c.moves++
		}
	}
}

func (c *testCluster) owners() string {
	var owners strings.Builder
	for _, t := range c.tasks {
		owners.WriteString(t.Node)
	}
	return owners.String()
}

// writes gives a node a series of commits or failures that has lasted from some time ago until now.
func (c *testCluster) writes(node int, table, problem string, ago time.Duration) {
	c.nodes[node].ReportsWrites = true
	c.nodes[node].Writes = append(c.nodes[node].Writes,
		cluster.TableWrites{Table: table, Problem: problem, First: c.now.Add(-ago), Last: c.now})
}

// The nodes have not reported their writes.
func TestTasksLeaveTheNodeOnWhichTheyFail(t *testing.T) {
	c := newCluster("aabbcc")
	c.status = stalledIf(func(_ int, node string) bool { return node == "a" })
	c.run(wait)
	if c.moves > 0 || !c.verdict.Closed["a"] || c.blamed {
		t.Fatalf("before the others could have noticed a common fault: the owners are %s, and the verdict is %+v", c.owners(), c.verdict)
	}

	c.run(5 * wait)
	if strings.Contains(c.owners(), "a") || !c.verdict.Closed["a"] || !strings.Contains(c.verdict.Faults["a"], "the registry") {
		t.Fatalf("the owners are %s, and the verdict is %+v", c.owners(), c.verdict)
	}

	c.run(firstSuspensionWaits * wait)
	if c.verdict.Closed["a"] || len(c.verdict.Faults) > 0 {
		t.Fatalf("the node gets no second chance: %+v", c.verdict)
	}

	c.tasks[0].Node = "a"
	c.run((6 + firstSuspensionWaits) * wait)
	if !c.verdict.Closed["a"] {
		t.Error("the second suspension is no longer than the first")
	}

	c.nodes[0].Incarnation = "restarted"
	c.run(interval)
	if c.verdict.Closed["a"] {
		t.Error("a restart does not end the suspension")
	}
}

func TestFaultsThatAreNotTheNodesOwn(t *testing.T) {
	for name, test := range map[string]struct {
		status func(int, string) (cluster.State, string)
		moves  int
	}{
		"all tasks stall":            {stalledIf(func(int, string) bool { return true }), 0},
		"one task stalls everywhere": {stalledIf(func(task int, _ string) bool { return task == 0 }), maxOwners - 1},
		"a task has failed for good": {func(task int, _ string) (cluster.State, string) {
			if task == 0 {
				return cluster.Failed, "a record cannot be decoded"
			}
			return cluster.Running, ""
		}, 0},
	} {
		c := newCluster("aabbcc")
		c.status = test.status
		c.run(time.Hour)
		if c.moves != test.moves || c.blamed {
			t.Errorf("%s: %d moves, want %d; blamed: %t", name, c.moves, test.moves, c.blamed)
		}

		for node, closed := range c.verdict.Closed {
			if closed {
				t.Errorf("%s: %s gets no tasks", name, node)
			}
		}
	}
}

// Only one task needs the registry. The outage ends after the task has moved, but before it counts as stalled on its new owner.
func TestAnOutageThatEndsDuringATrialBlamesNoNode(t *testing.T) {
	c := newCluster("aabbcc")
	c.status = func(task int, node string) (cluster.State, string) {
		switch {
		case task != 0:
			return cluster.Running, ""
		case node == "a":
			return cluster.Running, cluster.TraceStalled + "no progress since 09:00: offset 7: the registry does not answer"
		}
		return cluster.Running, "offset 12: the registry does not answer"
	}

	c.run(2 * wait)
	if c.tasks[0].Node == "a" {
		t.Fatal("the task was not tried on another node")
	}

	c.status = stalledIf(func(int, string) bool { return false })
	c.run(time.Hour)
	if c.blamed {
		t.Error("a node is blamed for the outage")
	}
}

func TestNodesRecoverFromACommonFaultAtDifferentTimes(t *testing.T) {
	c := newCluster("abc")
	c.status = stalledIf(func(int, string) bool { return true })
	c.run(10 * time.Minute)
	c.status = stalledIf(func(_ int, node string) bool { return node != "c" })
	c.run(2 * wait)
	if c.moves > 0 {
		t.Fatalf("the owners are %s, although their next attempts may succeed", c.owners())
	}

	c.run(2 * wait)
	if c.owners() != "ccc" {
		t.Errorf("the owners are %s, although only c has recovered", c.owners())
	}
}

func TestAnOldCommonFaultDoesNotHideANewOne(t *testing.T) {
	c := newCluster("abcabc")
	c.status = stalledIf(func(task int, _ string) bool { return task < 3 })
	c.run(10 * time.Minute)
	c.status = stalledIf(func(task int, node string) bool { return task < 3 || node == "a" })
	c.run(2 * wait)
	if c.tasks[3].Node == "a" || c.moves != 1 {
		t.Errorf("the owners are %s", c.owners())
	}
}

func TestWhenFailedWritesAreTheNodesFault(t *testing.T) {
	for name, test := range map[string]struct {
		other   func(*testCluster)
		atFault bool
	}{
		"another node commits to the table": {func(c *testCluster) { c.writes(1, "t", "", wait) }, true},
		"it has only just begun to":         {func(c *testCluster) { c.writes(1, "t", "", interval) }, false},
		"it commits to another table":       {func(c *testCluster) { c.writes(1, "u", "", time.Hour) }, false},
		"it fails, too":                     {func(c *testCluster) { c.writes(1, "t", "denied", time.Minute) }, false},
		"it committed before the fault": {func(c *testCluster) {
			c.writes(1, "t", "", time.Hour)
			c.nodes[1].Writes[0].Last = c.now.Add(-time.Minute)
		}, false},
		"it committed after the fault": {func(c *testCluster) {
			c.writes(1, "t", "", wait)
			c.nodes[0].Writes[0].Last = c.now.Add(-wait - interval)
		}, false},
	} {
		c := newCluster("abc")
		c.writes(0, "t", "denied", time.Minute)
		test.other(c)
		c.run(interval)
		if moved := c.tasks[0].Node != "a"; moved != test.atFault || c.blamed != test.atFault {
			t.Errorf("%s: the owners are %s, and the verdict is %+v", name, c.owners(), c.verdict)
		}

		c.nodes[0].Writes = nil
		c.run(interval)
		if c.verdict.Closed["a"] || len(c.verdict.Faults) > 0 {
			t.Errorf("%s: after the writes have succeeded, the verdict is %+v", name, c.verdict)
		}
	}
}

func TestATaskReturnsToANodeThatCanWriteAgain(t *testing.T) {
	c := newCluster("a")
	c.nodes = c.nodes[:2]
	c.status = stalledIf(func(int, string) bool { return true })
	c.writes(0, "t", "denied", time.Minute)
	c.run(10 * time.Minute)
	if c.owners() != "b" || c.moves != 1 {
		t.Fatalf("the owner is %s after %d moves", c.owners(), c.moves)
	}

	c.nodes[0].Writes = nil
	c.status = stalledIf(func(_ int, node string) bool { return node == "b" })
	c.run(time.Minute)
	if c.owners() != "a" {
		t.Error("the task stays on the node that still fails")
	}
}

// firstStallsOnA returns a cluster whose first task stalls on the node a, and works on others.
func firstStallsOnA(owners string) *testCluster {
	c := newCluster(owners)
	c.status = stalledIf(func(task int, node string) bool { return task == 0 && node == "a" })
	return c
}

func TestWhereAStalledTaskIsTried(t *testing.T) {
	for name, test := range map[string]struct {
		beside func(*testCluster)
		want   string
	}{
		"an outage":                  {func(c *testCluster) { c.outage = true }, "a"},
		"it is being moved already":  {func(c *testCluster) { c.tasks[0].Revoked = true }, "a"},
		"b takes no tasks":           {func(c *testCluster) { c.nodes[1].Takes = false }, "c"},
		"c takes no tasks":           {func(c *testCluster) { c.nodes[2].Takes = false }, "b"},
		"b has begun to fail, too":   {func(c *testCluster) { c.writes(1, "u", "denied", 0) }, "c"},
		"b has long written nothing": {func(c *testCluster) { c.writes(1, "u", "denied", time.Hour) }, "c"},
		"b and c each have an obstacle": {func(c *testCluster) {
			c.nodes[1].Takes = false
			c.writes(2, "u", "", time.Hour)
			c.writes(2, "v", "denied", 0)
		}, "a"},
	} {
		c := firstStallsOnA("a")
		test.beside(c)
		c.run(2 * wait)
		if c.owners() != test.want || slices.Contains(slices.Collect(maps.Values(c.verdict.Bars)), placement.Failing) {
			t.Errorf("%s: the owner is %s, want %s; the bars are %v", name, c.owners(), test.want, c.verdict.Bars)
		}
	}
}

func TestANodeIsBlamedOnlyIfItsSuccessorCommits(t *testing.T) {
	for name, test := range map[string]struct {
		afterMove func(*testCluster)
		blamed    bool
	}{
		"it commits":                {func(c *testCluster) { c.writes(1, "t", "", 0) }, true},
		"it only committed earlier": {func(*testCluster) {}, false},
		"it commits after its first input": {func(c *testCluster) {
			c.status = func(int, string) (cluster.State, string) { return cluster.Running, cluster.TraceNoInput }
			c.writes(1, "t", "", 0)
		}, true},
		"its writes fail": {func(c *testCluster) { c.writes(1, "t", "denied", 0) }, false},
		"it stalls before it commits": {func(c *testCluster) {
			healthy := c.status
			c.status = func(int, string) (cluster.State, string) {
				return cluster.Running, cluster.TraceStalled + "no memory"
			}
			c.run(interval)
			c.status = healthy
			c.run(interval)
			c.writes(1, "t", "", 0)
		}, false},
	} {
		c := firstStallsOnA("a")
		c.nodes = c.nodes[:2]
		c.writes(1, "u", "", time.Hour)
		c.run(2 * wait)
		test.afterMove(c)

		c.run(interval)
		if c.blamed || (test.blamed && !c.verdict.Closed["a"]) {
			t.Errorf("%s: before the successor could stall, the verdict is %+v", name, c.verdict)
		}

		c.run(quietWaits * wait)
		if c.blamed != test.blamed || c.verdict.Closed["a"] != test.blamed {
			t.Errorf("%s: the verdict is %+v", name, c.verdict)
		}
	}
}

func TestATaskThatHasRecoveredDoesNotOpenTheNodeOfAFailingOne(t *testing.T) {
	for failing := range 2 {
		c := newCluster("aabbcc")
		c.status = stalledIf(func(task int, _ string) bool { return task < 2 })
		c.run(interval)

		c.status = func(task int, _ string) (cluster.State, string) {
			if task == failing {
				return cluster.Running, cluster.TraceStalled
			}
			return cluster.Running, "waiting for a turn"
		}

		c.run(interval)
		if !c.verdict.Closed["a"] {
			t.Errorf("task %d keeps failing, and its node gets new ones", failing)
		}
	}
}

func TestTablesLeaveWithTheirPartitionTaskIfWritesFail(t *testing.T) {
	c := firstStallsOnA("aaaaab")
	c.tasks[0].Task.ID = cluster.TaskID{Connector: "sink", Kind: cluster.PartitionTask, Topic: "orders"}
	for i, topics := range []string{"items orders", "items", "orders", "orders", "orders"} {
		c.tasks[1+i].Task.Topics = strings.Fields(topics)
	}
	c.tasks[3].Task.ID.Connector = "other"
	c.writes(0, "bronze/items", "", time.Hour)
	c.writes(0, "bronze/orders", "denied", 0)

	before := slices.Clone(c.tasks)
	c.run(interval)
	for i, want := range []bool{true, true, false, false, true, false} {
		if leaves := c.verdict.Bars[placement.Seat{Task: before[i].Task.ID, Node: before[i].Node}] == placement.Failing; leaves != want {
			t.Errorf("task %d leaves: %t", i, leaves)
		}
	}
}

func TestAnyTableAndAnyOtherNodeCanShowAFault(t *testing.T) {
	for faulty := range 3 {
		c := newCluster("abc")
		problems := []string{"", "denied", "denied"}
		problems[faulty] = "denied"
		for table, problem := range problems {
			c.writes(faulty, strconv.Itoa(table), problem, time.Minute)
		}

		c.writes((faulty+1)%3, "unrelated", "", time.Hour)
		c.writes((faulty+1)%3, strconv.Itoa(faulty), "", time.Hour)
		c.run(interval)
		if len(c.verdict.Evicted) != 1 || !c.verdict.Evicted[c.nodes[faulty].ID] {
			t.Errorf("node %d cannot write, and the verdict is %+v", faulty, c.verdict)
		}
	}
}

func TestATaskThatFailsOnTwoNodesClosesNeither(t *testing.T) {
	for failing := range 3 {
		c := newCluster("abc")
		first := c.tasks[failing].Node
		c.status = stalledIf(func(task int, _ string) bool { return task == failing })
		c.run(2 * wait)

		if second := c.tasks[failing].Node; second == first || c.verdict.Closed[first] || c.verdict.Closed[second] {
			t.Errorf("task %d has gone from %s to %s, and the verdict is %+v", failing, first, second, c.verdict)
		}
	}
}

func TestATaskIsNotTriedOnASuspendedNode(t *testing.T) {
	c := firstStallsOnA("a")
	c.nodes = c.nodes[:2]
	c.run(6 * wait)
	c.status = stalledIf(func(int, string) bool { return true })
	c.run(2 * wait)
	if c.owners() != "b" || c.moves != 1 {
		t.Errorf("the owner is %s after %d moves", c.owners(), c.moves)
	}
}
