package trials

import (
	"testing"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

// until runs the cluster until a condition holds, for at most an hour, and returns how long that has taken.
func (c *testCluster) until(holds func() bool) time.Duration {
	began := c.now
	for !holds() && c.now.Sub(began) < time.Hour {
		c.run(interval)
	}
	return c.now.Sub(began)
}

func (c *testCluster) hasMoved() bool    { return c.moves > 0 }
func (c *testCluster) hasNoTrial() bool  { return len(c.verdict.Bars) == 0 }
func (c *testCluster) blamesANode() bool { return len(c.verdict.Faults) > 0 }

// bars returns the bars of the first task, by node.
func (c *testCluster) bars() map[string]placement.Bar {
	bars := map[string]placement.Bar{}
	for seat, bar := range c.verdict.Bars {
		if seat.Task == c.tasks[0].Task.ID {
			bars[seat.Node] = bar
		}
	}
	return bars
}

func TestHowLongATrialKeepsATaskInPlace(t *testing.T) {
	for commits, watched := range map[bool]time.Duration{true: proofWaits * wait, false: quietWaits * wait} {
		c := firstStallsOnA("a")
		for i := range c.nodes {
			c.nodes[i].ReportsWrites = !commits
		}

		c.run(interval)
		expect.Equal(t, c.bars(), map[string]placement.Bar{"b": placement.Recovering, "c": placement.Recovering})
		expect.Equal(t, c.until(c.hasMoved), wait)

		c.run(interval)
		expect.Equal(t, c.until(c.hasNoTrial), watched, commits)
		expect.Equal(t, c.blamed, commits)
	}
}

func TestATaskThatHasRecoveredInPlaceOrOnlyWaitsIsNotOnTrial(t *testing.T) {
	c := firstStallsOnA("a")
	c.run(interval)

	for _, trace := range []string{"", "waiting for a turn"} {
		c.status = func(int, string) (cluster.State, string) { return cluster.Running, trace }
		c.run(interval)
		expect.Equal(t, c.hasNoTrial(), true, trace)
	}
}

func TestATaskGetsTimeToRecoverAfterAnOutage(t *testing.T) {
	c := firstStallsOnA("a")
	c.outage = true
	c.run(time.Minute)

	c.outage = false
	expect.Equal(t, c.until(c.hasMoved), sharedWaits*wait)
}

func TestFailedWritesShortenTheWaitOnlyForAStalledTask(t *testing.T) {
	c := newCluster("a")
	c.status = func(int, string) (cluster.State, string) { return cluster.Failed, cluster.TraceRetried }
	c.writes(0, "t", "denied", 0)

	c.run(interval)
	expect.Equal(t, c.until(c.hasMoved), wait)
}

func TestATaskThatFailsEverywhereComesToRestInALargeCluster(t *testing.T) {
	c := newCluster("a")
	c.nodes = append(c.nodes, Node{ID: "d", Takes: true}, Node{ID: "e", Takes: true})
	c.status = stalledIf(func(int, string) bool { return true })

	c.run(10 * time.Minute)
	expect.Equal(t, c.moves, maxOwners-1)
	expect.Prints(t, c.verdict.Closed, "map[]")
}

func TestAMoveThatWasNotCarriedOutIsDemandedAgain(t *testing.T) {
	c := newCluster("a")
	c.status = stalledIf(func(int, string) bool { return true })

	for _, isFirstOwner := range []bool{true, false} {
		owner := c.tasks[0].Node
		c.until(func() bool { return c.tasks[0].Node != owner })
		c.tasks[0].Node = owner

		c.run(interval)
		expect.Equal(t, c.bars()[owner], placement.Failing, owner)
		expect.Equal(t, c.verdict.Closed[owner], isFirstOwner, owner)
	}
}

func TestSuspensionsDoubleUpToALimitAndAreForgotten(t *testing.T) {
	c := firstStallsOnA("a")
	c.nodes[0].Incarnation = "first"
	suspension := func() time.Duration {
		c.tasks[0].Node = "a"
		c.until(c.blamesANode)
		return c.until(func() bool { return !c.blamesANode() })
	}

	for _, minutes := range []int{2, 4, 8, 16, 32, 32} {
		expect.Equal(t, suspension(), time.Duration(minutes)*time.Minute)
	}

	c.run(forgetAfter)
	expect.Equal(t, suspension(), 2*time.Minute)
}

func TestOnlyTheEndOfALastingFailureEndsASuspension(t *testing.T) {
	for lasted, stays := range map[time.Duration]bool{interval: true, wait: false} {
		c := firstStallsOnA("a")
		c.until(c.blamesANode)
		c.writes(0, "t", "denied", time.Hour)
		c.writes(0, "u", "denied", lasted)
		c.run(interval)

		c.nodes[0].Writes = c.nodes[0].Writes[:1]
		c.run(interval)
		expect.Equal(t, c.blamesANode(), stays, lasted)
	}
}

func TestANodeThatCannotWriteKeepsItsTasksIfNoOtherTakesThem(t *testing.T) {
	for _, otherTakes := range []bool{true, false} {
		c := newCluster("a")
		c.nodes[1].Takes = false
		c.nodes[2].Takes = otherTakes
		c.writes(0, "t", "denied", time.Minute)
		c.writes(1, "t", "", time.Minute)

		c.run(interval)
		expect.Equal(t, []bool{c.blamed, c.verdict.Closed["a"], c.verdict.Evicted["a"]}, []bool{true, otherTakes, otherTakes})
	}
}

func TestATableStaysIfItsPartitionTaskLeavesForAnotherCauseThanWrites(t *testing.T) {
	c := firstStallsOnA("aa")
	c.tasks[0].Task.ID = cluster.TaskID{Connector: "sink", Kind: cluster.PartitionTask, Topic: "orders"}
	c.tasks[1].Task.Topics = []string{"orders"}

	c.until(func() bool { return c.bars()["a"] == placement.Failing })
	expect.Equal(t, c.bars()["a"], placement.Failing)
	for seat := range c.verdict.Bars {
		expect.Equal(t, seat.Task, c.tasks[0].Task.ID)
	}
}
