package e2e

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestMixedClusterShrinks goes from five nodes to two and back, halfway through an upgrade or a rollback.
func TestMixedClusterShrinks(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("tests with the last release belong to the real-systems suite (SLUICE_REAL=1)")
	}

	old := releasedBinary(t, lastRelease)
	for name, binaries := range map[string][]string{
		"new nodes leave an old leader": {old, old, "", "", ""},
		"old nodes leave a new leader":  {"", "", old, old, old},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, len(binaries))
			for i, n := range c.nodes {
				n.bin = binaries[i]
			}

			c.startAll(t, []int{0, 1, 2, 3, 4})
			c.whole(t)
			c.shop(t, 21, nil)
			c.load.run(c.client, 100)
			proc.Eventually(t, time.Minute, "n1 leads", func() (bool, string) {
				status, body := c.nodes[0].call(t, "PUT", "/sluice/v1/cluster/leader/n1", nil)
				return c.leader(t) == 0, fmt.Sprint(status, body)
			})

			var wg sync.WaitGroup
			for _, n := range c.nodes[2:] {
				wg.Go(func() {
					if err := n.Stop(time.Minute); err != nil {
						t.Errorf("SIGTERM of %s: %v", n.id, err)
					}
				})
			}

			wg.Wait()
			c.nodes[1].put(t, "shop", c.config(map[string]string{"commit.interval.ms": "300"}))
			c.startAll(t, []int{2, 3, 4})
			c.whole(t)
			c.finish(t)
		})
	}
}
