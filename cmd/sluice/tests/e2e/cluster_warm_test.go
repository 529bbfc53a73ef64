package e2e

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestDrainedTableGoesOnWarm checks that the next owner of a table has its key index before it gets the task, and merges correctly with it.
func TestDrainedTableGoesOnWarm(t *testing.T) {
	t.Parallel()
	const rows, table = 2000, "silver/bench.public.t1"
	c, w := wideCluster(t, 2, 1, 1, rows, nil)
	old, next := c.nodes[0], c.nodes[1]
	drain := func(method string, n *node) {
		proc.Eventually(t, time.Minute, method+" drain of "+n.id, func() (bool, string) {
			status, body := old.call(t, method, "/sluice/v1/cluster/members/"+n.id+"/drain", nil)
			return status/100 == 2, body
		})
	}

	drain("PUT", next)
	old.put(t, "shop", map[string]string{"connector.class": "LakehouseSink", "topics": w.topics[0], "commit.interval.ms": "100"})
	old.caughtUp(t, "shop", w.ends, w.feeds(), time.Minute)
	drain("DELETE", next)
	drain("PUT", old)
	proc.Eventually(t, time.Minute, "the next owner has opened the table", func() (bool, string) {
		log := next.Output()
		return strings.Contains(log, "key index resumed") || strings.Contains(log, "key index built"), log
	})

	if log := next.Output(); strings.Contains(log, "key index built") {
		t.Errorf("the next owner read all keys after it got the task:\n%s", log)
	}
	if err := c.client.ProduceSync(t.Context(), w.event(w.topics[0], 7, 'u')).FirstErr(); err != nil {
		t.Fatal(err)
	}

	next.caughtUp(t, "shop", w.ends, w.feeds(), time.Minute)
	notes := next.cat(t, table, "--columns", "note")
	all := strings.Join(notes, "\n")
	if len(notes) != rows || !strings.Contains(all, "seen 2001 times") || strings.Contains(all, "seen 8 times") {
		t.Errorf("the update has not replaced its row: there are %d rows, want %d", len(notes), rows)
	}
}
