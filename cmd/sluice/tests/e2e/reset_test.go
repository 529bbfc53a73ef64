package e2e

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestClusterReset skips records of all partitions twice under load, resets the offsets, and kills nodes while they carry that out.
func TestClusterReset(t *testing.T) {
	t.Parallel()
	seed := envSeed(t, "SLUICE_KILL_SEED", 1)
	rnd := rand.New(rand.NewPCG(seed, 7))
	c := newCluster(t, 3)
	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	c.shop(t, seed, map[string]string{"commit.max.bytes": "65536"})
	c.load.run(c.client, 400)
	request := func(method, path string, body any) {
		t.Helper()
		proc.Eventually(t, time.Minute, method+" "+path, func() (bool, string) {
			status, text := c.nodes[0].call(t, method, "/connectors/shop"+path, body) // 500 means that a task is still ending
			return status/100 == 2, text
		})
	}

	for range 2 {
		c.fresh(t, time.Now(), c.load.sofar(), time.Minute)
		request("PUT", "/stop", nil)
		time.Sleep(2 * time.Second)
		var offsets []any
		for topic, partitions := range c.load.sofar() {
			for partition, end := range partitions {
				offsets = append(offsets, map[string]any{
					"partition": map[string]any{"kafka_topic": topic, "kafka_partition": partition},
					"offset":    map[string]any{"kafka_offset": end},
				})
			}
		}

		request("PATCH", "/offsets", map[string]any{"offsets": offsets})
		request("PUT", "/resume", nil)
		time.Sleep(time.Second)
	}

	c.fresh(t, time.Now(), c.load.sofar(), time.Minute)
	request("PUT", "/stop", nil)
	request("DELETE", "/offsets", nil)

	for i, phase := range []string{"bronze-before-commit:2", "bronze-before-mirror:2"} {
		n := c.nodes[i+1]
		n.Kill()
		n.env = []string{"SLUICE_CRASH_AT=" + phase}
		n.start(t)
		n.ready(t)
		n.env = nil
		c.whole(t)
	}

	c.nodes[0].call(t, "PUT", "/connectors/shop/resume", nil) // the answer may be lost to the crashes
	for i := range 6 {
		time.Sleep(time.Duration(300+rnd.IntN(1200)) * time.Millisecond)
		n := c.nodes[(i+1)%3]
		n.Kill()
		n.start(t)
	}

	c.whole(t)
	request("PUT", "/resume", nil)
	proc.Eventually(t, 2*time.Minute, "the gaps are closed and the rebuilds have ended", func() (bool, string) {
		_, text := c.nodes[0].call(t, "GET", "/sluice/v1/connectors/shop/notices", nil)
		return strings.HasPrefix(text, "[") && !strings.Contains(text, "bronze-gap") && !strings.Contains(text, "rebuild-"), text
	})
	c.finish(t)
}
