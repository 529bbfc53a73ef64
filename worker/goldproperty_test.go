package worker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// The settings versions.* are stored beside the task, so their commit can overtake one of the task. That must not end the task.
func TestGoldContinuesWhenAPropertyIsSetDuringItsCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const path = "gold/g"
		lake := mem.New("lake")
		sink := startSimNode(t, lake, sinkEverySecond())
		sink.own(1, tableTask())
		view := configured("g", "LakehouseGold")
		view.Config["gold.query"] = `SELECT id FROM silver."` + topic + `"`
		node := startSimNode(t, lake, view)
		node.own(1, cluster.Task{ID: cluster.TaskID{Connector: "g", Kind: cluster.TableTask, Table: path}})
		appendFiles(t, lake, 0, 0)
		awaitRows(t, lake, path, 10)

		var overtaken atomic.Bool
		node.lake.Before(storetest.Any, func(ctx context.Context, r storetest.Request) error {
			if !r.Changes() || !strings.HasPrefix(r.Key, path+"/_delta_log/") || overtaken.Swap(true) {
				return nil
			}
			s := newestOf(t, lake, path)
			metadata := s.Metadata.Clone()
			metadata.Configuration["owner"] = "finance"
			c := s.Table().NewCommit(s)
			c.SetMetadata(metadata)
			return c.Do(ctx).Err
		})

		appendFiles(t, lake, 1, 1)
		awaitRows(t, lake, path, 20)

		if owner, _ := newestOf(t, lake, path).Property("owner"); owner != "finance" {
			t.Errorf("the property is %q, want the one that was set", owner)
		}
		if ends := node.log.count("task ended"); ends > 0 {
			t.Errorf("the task has ended %d times", ends)
		}
	})
}
