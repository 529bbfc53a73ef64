package placement

import (
	"testing"

	"sluice.io/sluice/internal/cluster"
)

func TestOnlyAHeavyTopicPaysForSeveralNodes(t *testing.T) {
	const partitions, unmeasured = 6, -1
	w := &world{nodes: map[string]bool{"n1": false, "n2": false, "n3": false}, current: map[cluster.TaskID]cluster.Assignment{}}
	w.loose = true
	w.tasks = []cluster.Task{{ID: cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/t"}, Topics: []string{"t"}}}
	for group := range int32(partitions) {
		w.tasks = append(w.tasks, cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "t", Group: group}})
	}

	var scheduler Scheduler
	for _, step := range []struct {
		cores float64
		nodes int
	}{{unmeasured, 1}, {0.15, 1}, {0.4, 3}, {unmeasured, 3}, {0.15, 3}, {0.02, 1}} {
		w.loads = map[cluster.TaskID]int64{}
		for _, task := range w.tasks[1:] {
			if step.cores != unmeasured {
				w.loads[task.ID] = int64(step.cores * cluster.Core / partitions)
			}
		}

		for range 3 * settleRounds {
			moves, _ := scheduler.Plan(w.input(true))
			w.carry(moves)
		}

		readers := map[string]bool{}
		for _, task := range w.tasks[1:] {
			readers[w.current[task.ID].Node] = true
		}
		if len(readers) != step.nodes {
			t.Fatalf("with %v cores, want %d nodes:\n%s", step.cores, step.nodes, w.picture())
		}
	}
}
