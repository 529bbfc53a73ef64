package coordinator

import (
	"context"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/internal/cluster"
)

// TestNodesReportTaskActivity: any node returns the measurements of all running tasks, except those of nodes that are
// gone or do not know the question.
func TestNodesReportTaskActivity(t *testing.T) {
	t.Parallel()
	figures := func(i int, connector string) cluster.TaskFigures {
		return cluster.TaskFigures{
			ID:             cluster.TaskID{Connector: connector, Kind: cluster.PartitionTask, Topic: "t", Group: int32(i)},
			Records:        1,
			Expired:        3,
			Filtered:       12,
			DeadLetters:    2,
			Reason:         "why",
			Lag:            -1,
			Rows:           4,
			P50Ms:          5,
			P99Ms:          6,
			LastCommitMs:   7,
			WritesADay:     8,
			DollarsADay:    9.5,
			BurstADay:      3,
			CostLimit:      10,
			Pace:           "fast",
			CatalogDelayMs: 11,
		}
	}

	k := newCluster(t, 4, nil, func(i int, o *Options) {
		if i < 3 {
			o.Figures = func(connector string) []cluster.TaskFigures { return []cluster.TaskFigures{figures(i, connector)} }
		}
	})
	k.startAll()
	k.voters(3)

	for n, node := range k.nodes {
		want := []cluster.TaskFigures{figures(0, "c"), figures(1, "c"), figures(2, "c")}
		eventually(t, fmt.Sprintf("node %d to hear of all", n), func() bool { return cmp.Equal(want, node.c.Metrics(context.Background(), "c")) })
	}
	k.nodes[2].kill()
	if got := k.nodes[0].c.Metrics(context.Background(), ""); !cmp.Equal(got, []cluster.TaskFigures{figures(0, ""), figures(1, "")}) {
		t.Errorf("without one node: %+v", got)
	}
}
