package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/proc"
)

// freeze stops the node with SIGSTOP, and thaw continues it.
func (n *node) freeze(tb testing.TB) {
	tb.Helper()
	n.frozen = true
	if err := n.Signal(syscall.SIGSTOP); err != nil {
		tb.Fatalf("SIGSTOP of %s: %v", n.id, err)
	}
}

func (n *node) thaw(tb testing.TB) {
	tb.Helper()
	n.frozen = false
	if err := n.Signal(syscall.SIGCONT); err != nil {
		tb.Fatalf("SIGCONT of %s: %v", n.id, err)
	}
}

// stopped reports whether the process was stopped by a signal (Linux).
func (n *node) stopped() bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Pid()))
	if err != nil {
		return false
	}
	_, after, _ := strings.Cut(string(b), ") ")
	return strings.HasPrefix(after, "T")
}

// metric returns the sum of a metric over its labels that hold all of has.
func (n *node) metric(tb testing.TB, name string, has ...string) float64 {
	tb.Helper()
	status, body := n.call(tb, "GET", "/metrics", nil)
	if status != 200 {
		return -1
	}

	total := 0.0
	sc := bufio.NewScanner(strings.NewReader(body))
lines:
	for sc.Scan() {
		line := sc.Text()
		if !strings.HasPrefix(line, name+"{") && !strings.HasPrefix(line, name+" ") {
			continue
		}
		for _, h := range has {
			if !strings.Contains(line, h) {
				continue lines
			}
		}

		v, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		if err != nil {
			tb.Fatalf("metric %q: %v", line, err)
		}
		total += v
	}

	return total
}

// sawZombie checks that the refused commit of a node is in its metrics, and in the status of every node.
func (c *cluster) sawZombie(tb testing.TB, n *node) {
	tb.Helper()
	proc.Eventually(tb, time.Minute, "the refused commit of "+n.id+" is counted", func() (bool, string) {
		v := n.metric(tb, "sluice_refused_commits_total")
		return v > 0, fmt.Sprint(v)
	})
	if v := n.metric(tb, "sluice_cluster_leases_lost_total"); v < 1 {
		tb.Errorf("%s counts %v lost leases", n.id, v)
	}

	for _, asked := range c.nodes {
		out, err := exec.Command(proc.Sluice(tb), "cluster", "status", "--url", asked.rest).CombinedOutput()
		for _, want := range []string{"commits were rejected because other nodes", "has lost contact with the leader"} {
			if !regexp.MustCompile("node " + n.id + " .*" + want).Match(out) {
				tb.Errorf("%s does not say that %s %s: %v\n%s", asked.id, n.id, want, err, out)
			}
		}
	}
}

// TestClusterZombie freezes a node in the middle of a commit until the others have taken over its tasks, and then
// continues it. The log of the table must refuse its commit (D2). The node notices that, drops its work, and is a
// normal member again.
//
// SLUICE_ZOMBIE_SECONDS is the duration: 4 by default, 20 in the real-systems suite, and 60 in the long one.
func TestClusterZombie(t *testing.T) {
	t.Parallel()
	sleep := 4
	switch {
	case os.Getenv("SLUICE_TEST_LONG") != "":
		sleep = 60
	case os.Getenv("SLUICE_REAL") != "":
		sleep = 20
	}

	sleep = envInt(t, "SLUICE_ZOMBIE_SECONDS", sleep)
	c := newCluster(t, 3)
	c.startAll(t, []int{0, 1, 2})
	c.shop(t, 5, nil)
	c.load.run(c.client, 100)
	c.spread(t, time.Minute, 0, 1, 2)

	for i, phase := range []string{"bronze-in-flight", "silver-in-flight"} {
		c.whole(t)
		// The node that leads is the harder case, so it is the first one.
		n := c.nodes[c.leader(t)]
		layer, _, _ := strings.Cut(phase, "-")

		had := ends{}
		for try := 1; ; try++ {
			if err := n.Stop(time.Minute); err != nil {
				t.Fatalf("SIGTERM of %s: %v", n.id, err)
			}
			n.env = []string{"SLUICE_STOP_AT=" + phase + ":10"}
			n.start(t)
			proc.Eventually(t, 2*time.Minute, n.id+" stops itself at "+phase, func() (bool, string) {
				had = c.load.sofar()
				return n.stopped(), ""
			})

			n.env = nil
			n.frozen = true
			began := time.Now()
			took := c.fresh(t, began, had, 2*time.Minute)
			t.Logf("round %d: %s stopped at %s; fresh again after %s", i+1, n.id, phase, took.Round(time.Millisecond))
			if rest := time.Duration(sleep)*time.Second - time.Since(began); rest > 0 {
				time.Sleep(rest) // the duration of the freeze is what is tested
			}

			n.thaw(t)
			n.ready(t)
			c.spread(t, time.Minute, 0, 1, 2)
			refused := strings.Contains(n.Output(), "refused=true")
			t.Logf("round %d: %s woke after %d s; the table's log refused its %s commit: %v (%v counted since)", i+1, n.id, sleep, layer, refused,
				n.metric(t, "sluice_refused_commits_total", layer))

			// In rare cases nobody else has written that version, so the commit was valid.
			if refused {
				c.sawZombie(t, n)
				break
			}

			if try == 3 {
				// Whether the race occurs depends on the machine. finish checks what must be true in any case: nothing
				// is duplicated.
				t.Logf("FIGURE zombie: no commit met a refusal in %d rounds at %s", try, phase)
				break
			}
		}
	}

	c.whole(t)
	c.finish(t)
}
