package e2e

import (
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestAStoppedClusterUpgradesOnceItsDeadMemberIsRemoved starts two nodes of a stopped cluster of release 0.11 with the current binary.
// They do nothing until the command that their status names has removed the third one. Then no event is missing.
func TestAStoppedClusterUpgradesOnceItsDeadMemberIsRemoved(t *testing.T) {
	if os.Getenv("SLUICE_REAL") == "" && os.Getenv("SLUICE_EARLIER") == "" {
		t.Skip("tests with earlier releases belong to the real-systems suite (SLUICE_REAL=1)")
	}
	old := releasedBinary(t, eleventhRelease)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.bin = old
	}

	c.startAll(t, []int{0, 1, 2})
	c.shop(t, 13, nil)
	c.load.run(c.client, 100)
	c.spread(t, time.Minute, 0, 1, 2)
	c.whole(t)

	survivors, dead := c.nodes[:2], c.nodes[2]
	dead.Kill()
	c.spread(t, time.Minute, 0, 1)
	for _, n := range survivors {
		n.Kill()
	}

	for _, n := range survivors {
		n.bin = proc.Sluice(t)
		n.start(t)
	}

	run := func(args ...string) (string, error) {
		out, err := exec.Command(proc.Sluice(t), slices.Concat(args, []string{"--url", survivors[0].rest})...).CombinedOutput()
		return string(out), err
	}

	const removal = "sluice cluster remove n3"
	for _, command := range []string{"cluster status", "status"} {
		proc.Eventually(t, time.Minute, command+" names the dead member", func() (bool, string) {
			out, _ := run(strings.Fields(command)...) // It fails while the node starts.
			out = strings.Join(strings.Fields(out), " ")
			return strings.Contains(out, "older than 0.12: upgrade and start the dead node n3, or run `"+removal), out
		})
	}

	for _, n := range survivors {
		proc.Eventually(t, time.Minute, n.id+" is not ready because of the dead member", func() (bool, string) {
			status, body := n.call(t, "GET", "/readyz", nil)
			return status == http.StatusServiceUnavailable && strings.Contains(body, removal), body
		})

		status, body := n.call(t, "PUT", "/connectors/other/config", c.config(nil))
		expect.Equal(t, status, http.StatusConflict, body)
		expect.Contains(t, body, removal)
		expect.Equal(t, strings.Contains(n.Output(), "task starts"), false, n.id+" has started a task")
	}

	if out, err := run(strings.Fields(removal)[1:]...); err != nil {
		t.Fatalf("%s: %v\n%s", removal, err, out)
	}

	for _, n := range survivors {
		n.ready(t)
	}
	c.spread(t, time.Minute, 0, 1)

	dead.bin = proc.Sluice(t)
	dead.start(t)
	dead.ready(t)
	c.spread(t, time.Minute, 0, 1, 2)
	c.finish(t)
}
