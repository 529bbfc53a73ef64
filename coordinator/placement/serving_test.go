package placement

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

// By CPU alone, two busy tables would get a node each, and leave all partitions to the third.
func TestThePartitionsOfAnEventStoreStaySpread(t *testing.T) {
	const partitions = 16
	c := newCluster(cluster.Needs{Serves: true})
	c.in.Rebalance = true
	for p := range int32(partitions) {
		id := cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "t", Group: p}
		c.in.Tasks = append(c.in.Tasks, cluster.Task{ID: id, Partitions: []int32{p}})
		c.in.Loads[id] = cluster.Core / 100
	}

	for _, table := range []string{"events", "models"} {
		c.in.Tasks = append(c.in.Tasks, cluster.Task{ID: tableTask(table), Topics: []string{"t"}})
		c.in.Loads[tableTask(table)] = cluster.Core / 2
	}

	wantAtMost := func(most int) {
		for range 4 * settleRounds {
			owners := c.plan()
			for _, n := range c.in.Nodes {
				if strings.Count(owners[:partitions], n.ID) > most {
					t.Fatalf("%s has more than %d partitions: %s", n.ID, most, owners)
				}
			}
		}
	}

	wantAtMost(6)
	c.kill(0)
	wantAtMost(8)
}
