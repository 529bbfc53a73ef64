package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// TestFilesBesideOlderRelease checks that connectors.dir waits for a node of release 0.5, which would lose the origins of connectors.
func TestFilesBesideOlderRelease(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" {
		t.Skip("tests with an earlier binary belong to the real-systems suite (SLUICE_REAL=1)")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "shop.yaml"), []byte("topics: orders"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := newCluster(t, 3)
	released, present := c.nodes[0], c.nodes[1]
	for _, n := range c.nodes {
		n.bin = releasedBinary(t, fifthRelease)
		n.env = []string{"SLUICE_CONNECTORS_DIR=" + dir}
	}

	// The old release forms the cluster. Two new nodes could apply the file before they know of the third, and then keep it out.
	c.startAll(t, []int{0, 1, 2})
	c.whole(t)
	for _, n := range c.nodes[1:] {
		n.Kill()
		n.bin = ""
		n.start(t)
		n.ready(t)
	}

	c.whole(t)
	await := func(want string) {
		t.Helper()
		proc.Eventually(t, time.Minute, want, func() (bool, string) {
			_, body := present.call(t, "GET", "/sluice/v1/connector-files", nil)
			return strings.Contains(body, want), body
		})
	}

	for _, step := range []struct{ leader, role string }{{released.id, "the leader "}, {present.id, "node "}} {
		proc.Eventually(t, time.Minute, step.leader+" leads", func() (bool, string) {
			_, body := present.call(t, "PUT", "/sluice/v1/cluster/leader/"+step.leader, nil)
			return c.leader(t) == slices.Index(c.ids(), step.leader), body
		})
		await(step.role + released.id + " runs an older release")
	}

	released.Kill()
	await("upgrade all nodes")
	if status, body := present.call(t, "GET", "/connectors/shop", nil); status != http.StatusNotFound {
		t.Fatalf("the file was applied before the upgrade: %d %s", status, body)
	}
	released.bin = ""
	released.start(t)
	await(`"connectors":{"shop":"shop.yaml"}`)
}
