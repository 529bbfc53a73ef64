package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/gold"
)

// goldPhases are the instants of a gold table's commit.
var goldPhases = []string{"gold-read", "gold-written", "gold-committed"}

// TestGoldFailOver kills the owner of a gold table at each phase of its commit, so that another one takes over. At the
// end the table must match the result of its query on the newest versions of its sources, and these must match the
// model.
func TestGoldFailOver(t *testing.T) {
	t.Parallel()
	seed := envSeed(t, "SLUICE_KILL_SEED", 1)
	t.Logf("seed %d (reproduce with SLUICE_KILL_SEED=%d)", seed, seed)
	c := newCluster(t, 3)
	armed := slices.Clone(goldPhases) // at which phase each node dies, if it has the task
	for i, n := range c.nodes {
		n.env = []string{"SLUICE_CRASH_AT=" + armed[i] + ":5"}
	}

	c.startAll(t, []int{0, 1, 2})
	c.shop(t, seed, nil)
	orders, customers := c.load.Topics()[1], c.load.Topics()[0]
	c.nodes[0].put(t, "revenue", map[string]string{
		"connector.class":  "LakehouseGold",
		"gold.interval.ms": "50",
		"gold.query": fmt.Sprintf(
			`SELECT o.status AS status, c.name AS name, count(*) AS n FROM silver.%q o LEFT JOIN silver.%q c ON o.customer_id = c.id
		GROUP BY o.status, c.name`,
			orders, customers),
	})

	c.load.run(c.client, 100)
	left := slices.Clone(goldPhases)
	proc.Eventually(t, 5*time.Minute, "the owner has died at each phase", func() (bool, string) {
		for i, n := range c.nodes {
			select {
			case <-n.Done():
			default:
				continue
			}

			t.Logf("%s has died at %s", n.id, armed[i])
			left = slices.DeleteFunc(left, func(phase string) bool { return phase == armed[i] })
			n.env = nil
			armed[i] = ""
			if len(left) > 0 {
				armed[i] = left[0]
				n.env = []string{"SLUICE_CRASH_AT=" + armed[i] + ":5"}
			}
			n.start(t) // Waiting for it here could last for ever, since both other nodes may die in the meantime.
		}

		return len(left) == 0, fmt.Sprintf("nobody has died at %v yet", left)
	})

	for i, n := range c.nodes {
		if armed[i] != "" {
			n.Kill()
			n.env = nil
			n.start(t)
		}
	}

	for _, n := range c.nodes {
		n.ready(t)
	}
	b, err := stores.Open(t.Context(), c.nodes[0].lake)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	newest := func(path string) int64 {
		tab, err := delta.Open(t.Context(), b, path)
		if err != nil {
			t.Fatal(err)
		}
		return tab.Cached().Version
	}

	c.load.end(t)
	c.nodes[0].caughtUp(t, "shop", c.load.ends(), shopFeeds(c.load.Shop), 2*time.Minute)
	c.nodes[0].awaitCorrections(t, c.load)
	proc.Eventually(t, 2*time.Minute, "the gold table reflects its sources, and is what its query returns", func() (bool, string) {
		tab, err := delta.Open(t.Context(), b, "gold/revenue")
		if err != nil {
			return false, err.Error()
		}
		v, err := gold.Verify(t.Context(), tab.Cached())
		if err != nil || v.Missing+v.Extra > 0 {
			t.Fatalf("%+v, %v", v, err)
		}

		for path, at := range v.Sources {
			if now := newest(path); at < now {
				return false, fmt.Sprintf("it reflects version %d of %s, which is at %d", at, path, now)
			}
		}

		return true, ""
	})

	for _, n := range c.nodes {
		if err := n.Stop(time.Minute); err != nil {
			t.Errorf("SIGTERM of %s: %v", n.id, err)
		}
	}

	c.nodes[0].checkShop(t, c.load)
}
