package worker

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// costInterval is about how long a table waits for its next commit with the limit of startLimitedNode.
const costInterval = 100 * time.Second

// startLimitedNode returns a node on object storage whose only table has used up what the budget had saved, and has just committed.
func startLimitedNode(t *testing.T) *observedNode {
	n := startObservedNode(t, storetest.Wrap(mem.New("lake")).WithURL("s3://lake"), "commit.cost.limit", "4320")
	for range 12 {
		n.catchUp()
	}
	return n
}

// A run that loses its task drops its batch. The next one must not wait behind the commit intervals of those batches.
func TestMovesCostNoCommitIntervals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startLimitedNode(t)
		n.insert(1)
		w := world{t: t, lake: n.lake.Bucket}

		for began := time.Now(); w.tableRows(ordersTable) < int64(n.rows); pass(5 * time.Second) {
			if waited := time.Since(began); waited > costInterval+10*time.Second {
				t.Fatalf("the row has waited for %v, although a commit interval takes %v", waited, costInterval)
			}
			n.run(n.tasks[0])
			n.run()
		}
	})
}

// Each run can say that its batch is due soon. That must not excuse a table whose runs never last until then.
func TestATableThatMissesItsCommitsIsNotOK(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"), "commit.interval.ms", "20000")
		n.catchUp()
		n.insert(1)

		w := world{t: t, lake: n.lake.Bucket}
		for moves, missed := 0, 0; missed < 15; moves++ {
			if moves > 500 {
				t.Fatal("the table keeps committing, although its runs never last until their next commit")
			}

			n.run(n.tasks[0])
			n.run()
			pass(7*time.Second + 10*time.Millisecond)
			missed++
			if w.tableRows(ordersTable) == int64(n.rows) { // A run has committed after all, so the table is rightly ok.
				n.insert(1)
				missed = 0
			}
		}

		// Usually the table has missed its commits. It is stalled instead if the Observer has met a run that had no batch yet.
		if trace := n.traces()[n.tasks[0].ID]; !strings.Contains(trace, "records are waiting") {
			t.Errorf("a table that never gets to commit has the trace %q", trace)
		}

		n.catchUp()
		n.staysOK(10*time.Second, nil)
	})
}
