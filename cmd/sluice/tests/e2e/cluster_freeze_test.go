package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestClusterFreezes suspends random nodes for about as long as a lease lasts, and after each time waits until every table has advanced.
// SLUICE_FREEZES is their number: 8 by default, and 100 in the long run.
func TestClusterFreezes(t *testing.T) {
	t.Parallel()
	freezes := 8
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		freezes = 100
	}

	freezes = envInt(t, "SLUICE_FREEZES", freezes)
	random := rand.New(rand.NewPCG(uint64(envInt(t, "SLUICE_SEED", 1)), 0))
	c := newCluster(t, 3)
	c.startAll(t, []int{0, 1, 2})
	c.shop(t, 5, nil)
	c.load.run(c.client, 100)
	c.spread(t, time.Minute, 0, 1, 2)

	var pauses []time.Duration
	for range freezes {
		n := c.nodes[random.IntN(len(c.nodes))]
		n.freeze(t)
		time.Sleep(time.Duration(500+random.IntN(2500)) * time.Millisecond) // the duration of the freeze is what is tested
		n.thaw(t)
		pauses = append(pauses, c.fresh(t, time.Now(), c.load.sofar(), 2*time.Minute))
	}

	t.Logf("FIGURE all tables fresh after a freeze, p50/max: %s / %s over %d freezes", quantile(pauses, .5), quantile(pauses, 1), freezes)
	c.whole(t)
	c.finish(t)
}

// TestClusterWithoutMajority kills two of three nodes. The third keeps its tables fresh without a leader.
func TestClusterWithoutMajority(t *testing.T) {
	t.Parallel()
	c, w := wideCluster(t, 3, 6, 1, 60, map[string]string{})
	defer w.update(600)()

	c.spread(t, time.Minute, 0, 1, 2)
	c.fresh(t, time.Now(), c.load.sofar(), time.Minute)
	survivor := c.nodes[0]
	tasks, problem := survivor.tasks(t)
	c.nodes[1].Kill()
	c.nodes[2].Kill()
	proc.Eventually(t, time.Minute, "the survivor has given up on a leader", func() (bool, string) {
		_, body := survivor.call(t, "GET", "/health", nil)
		return strings.Contains(body, "no contact with a leader"), body
	})

	running := map[string]bool{}
	for _, task := range tasks {
		running[task.Name] = task.Node == survivor.id && task.State == "RUNNING"
	}

	var kept []string
	for _, topic := range w.topics {
		if running["shop/p/"+topic+"/0"] && running["shop/t/silver/"+topic] {
			kept = append(kept, topic)
		}
	}

	if len(kept) == 0 {
		t.Fatalf("the survivor owns no table together with its partition: %v %s", tasks, problem)
	}

	// The rounds outlast the time for which a node relies on one reading of the cluster's record.
	for round := range 4 {
		time.Sleep(2 * time.Second)
		all, want, reached := c.load.sofar(), ends{}, map[string]int64{}
		for _, topic := range kept {
			want[topic] = all[topic]
		}
		proc.Eventually(t, time.Minute, fmt.Sprint("the survivor's tables are fresh in round ", round), func() (bool, string) {
			return c.lake.covered(want, reached)
		})
	}

	for _, n := range c.nodes[1:] {
		n.start(t)
	}
	c.whole(t)
	c.fresh(t, time.Now(), c.load.sofar(), time.Minute)
}
