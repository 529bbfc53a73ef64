package worker

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// The partition task of a removed topic commits its batch when it ends. The table task is told to end at the same moment.
func TestTheLastRecordsOfARemovedTopicReachSilver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"), "commit.interval.ms", "60000")
		n.catchUp()
		n.insert(5)
		pass(time.Second)
		finishUpload := n.lake.Block(storetest.Request.Changes)

		// As in a cluster, the tasks first get a new epoch. Then they are revoked, and each is gone once its owner has released it.
		bronze, silver := n.tasks[0], n.tasks[1]
		n.set(func() {
			changed := n.conns[0]
			changed.Version++
			changed.Config = maps.Clone(changed.Config)
			changed.Config["topics"] = "another"
			n.conns = []cluster.Connector{changed}
			n.mine = own(2, bronze, silver)
		})

		pass(time.Second)
		n.set(func() {
			n.mine = own(2, bronze, silver)
			n.mine[0].Revoked = true
			n.mine[1].Revoked = true
		})
		pass(time.Second)
		finishUpload()

		passUntil(t, "the partition task is released", func() bool { return n.releasedEpoch(bronze.ID) == 2 })
		n.set(func() { n.mine = n.mine[1:] })
		pass(time.Second)
		if n.releasedEpoch(silver.ID) != 2 {
			t.Error("the table task goes on although its topic has ended")
		}

		n.wantInBronzeAndSilver(6)
	})
}

func (n *observedNode) wantInBronzeAndSilver(want int64) {
	n.t.Helper()
	w := world{t: n.t, lake: n.lake.Bucket}
	inBronze := w.rows()
	inSilver := w.tableRows(ordersTable)
	if inBronze != want || inSilver != want {
		n.t.Errorf("bronze has %d rows and silver %d, want %d", inBronze, inSilver, want)
	}
}

// pauseDuringUpload pauses a sink that has one merged row and five buffered ones, whose upload takes some time.
func pauseDuringUpload(t *testing.T, upload time.Duration) *observedNode {
	n := startObservedNode(t, mem.New("lake"), "commit.interval.ms", "60000")
	n.catchUp()
	n.insert(5)
	pass(time.Second)
	finishUpload := n.lake.Block(storetest.Request.Changes)

	n.set(func() {
		paused := n.conns[0]
		paused.Target = cluster.TargetPaused
		n.conns = []cluster.Connector{paused, n.conns[1]}
	})
	pass(upload)
	finishUpload()
	passUntil(t, "the table task is paused", func() bool { return n.status(n.tasks[1].ID).State == cluster.Paused })
	return n
}

const resumeAdvice = "until the sink is resumed"

// A topic may be removed while its sink is paused, so the last commit of the partition task must not wait in bronze.
func TestAPausedSinkLeavesNothingInBronze(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := pauseDuringUpload(t, time.Second)
		n.wantInBronzeAndSilver(6)
		if n.warnings.has(resumeAdvice) {
			t.Error("the task warns although silver has everything")
		}
	})
}

func TestAPausedSinkWarnsIfItCannotWaitForItsLastUpload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := pauseDuringUpload(t, 8*time.Second)
		if !n.warnings.has(resumeAdvice) {
			t.Error("records are left in bronze without a warning")
		}
	})
}

// Status returns what the node has reported about the tasks of a connector that it still owns.
func (c *testCluster) Status(name string) (status cluster.ConnectorStatus, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.mine {
		if id := a.Task.ID; id.Connector == name && c.released[id] != a.Epoch {
			status.Tasks = append(status.Tasks, c.statuses[id])
		}
	}
	return status, nil
}

func (c *testCluster) releasedEpoch(id cluster.TaskID) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.released[id]
}
