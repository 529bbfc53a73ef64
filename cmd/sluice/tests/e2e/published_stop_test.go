//go:build real

package e2e

import (
	"fmt"
	"net/http/httptest"
	"strconv"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/icebergrest"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestPublishedWhenAllNodesStop stops three nodes at once under traffic.
func TestPublishedWhenAllNodesStop(t *testing.T) {
	fake := &icebergrest.Fake{}
	server := httptest.NewServer(fake)
	defer server.Close()

	c := prepare(t, 3, stack{})
	for _, n := range c.nodes {
		n.env = append(n.env, "SLUICE_CATALOG_URL=iceberg+"+server.URL, "SLUICE_CATALOG_INTERVAL=10m")
	}
	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	c.shop(t, 1, map[string]string{"commit.interval.ms": "500"})
	c.load.run(c.client, 100)
	defer c.load.end(t)

	var paths []string
	for _, topic := range c.load.Topics() {
		paths = append(paths, "silver/"+topic, "bronze/"+topic)
	}

	published := func(path string) int64 {
		version, err := strconv.ParseInt(fake.Table(lakeformat.CatalogNameOf(path).String()).Current().Summary["delta.version"], 10, 64)
		if err != nil {
			return -1
		}
		return version
	}

	committed := map[string]int64{}
	proc.Eventually(t, time.Minute, "an entry is behind", func() (behind bool, _ string) {
		for _, path := range paths {
			if s, err := c.lake.snapshot(path); err == nil {
				committed[path] = s.Version
				behind = behind || (published(path) >= 0 && published(path) < s.Version)
			}
		}
		return behind, fmt.Sprint(committed)
	})

	for _, n := range c.nodes {
		if err := n.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}

	for _, n := range c.nodes {
		proc.Eventually(t, time.Minute, "the node has stopped", func() (bool, string) { return !n.running(), "" })
	}
	for path, version := range committed {
		if got := published(path); got < version {
			t.Errorf("%s is published at version %d, and had version %d before the stop", path, got, version)
		}
	}
}
