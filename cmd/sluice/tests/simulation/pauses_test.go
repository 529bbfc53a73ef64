package simulation

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/testkit/ports"
)

const (
	// calmFor is how long the usual pauses are measured, and incidentsFor how long incidents follow each other.
	calmFor, incidentsFor = 40 * time.Second, 50 * time.Second
	// longestIncident covers a freeze, and the time in which the cluster replaces a node.
	longestIncident = 5 * time.Second
	// leastInterval is less than the time between two commits of a table, and more than its commit.interval.ms.
	leastInterval = 5 * time.Second
)

// shortIncidents move tasks, or make them drop their batches, but keep no task from running for more than a moment.
var shortIncidents = []clusterStep{
	{"stall", 8, (*simCluster).stall},
	{"kill and start", 1, func(c *simCluster, k kind) { c.kill(c.victim(k), 0) }},
	{"restart", 1, (*simCluster).restartNode},
}

// TestClusterSeedsUnderACostLimit runs a cluster on a lake that charges for requests, so that tables commit in turns. However often its
// tasks move, no table may miss more than one commit.
func TestClusterSeedsUnderACostLimit(t *testing.T) {
	port := ports.Consecutive(t, clusterPorts)
	for _, seed := range simulated.Seeds(t, 2) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { runPacedSeed(t, port, seed) })
	}
}

func runPacedSeed(t *testing.T, port int, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 4))
	s := clusterSetup{
		kinds:        []kind{plain, history, keyless},
		billed:       true,
		variablePath: seed%3 != 0, // Otherwise the tables commit in rounds.
		sink:         map[string]string{"commit.cost.limit": pick(r, "70000", "100000"), "commit.interval.ms": "1000"},
		rowTime:      time.Millisecond,
		uploadTime:   pick(r, time.Millisecond, 200*time.Millisecond),
		founders:     pick(r, 3, 3, 4),
		latency:      2 * time.Millisecond,
	}

	simulateCluster(t, port, seed, s, func(c *simCluster) {
		c.awaitRest()
		c.await(c.commitsAreSpaced)
		began := time.Now()
		c.wait(calmFor)
		usual := c.longestPauses(began)

		began = time.Now()
		for time.Since(began) < incidentsFor {
			c.awaitNodes()
			name := randomClusterStep(r, shortIncidents)
			c.takeOneOf(shortIncidents, name, pick(r, c.kinds...))
			c.wait(time.Duration(r.IntN(4000)) * time.Millisecond)
		}

		c.recover()
		for path, pause := range c.longestPauses(began) {
			c.note("%s has paused for %v, and for %v without incidents", path, pause, usual[path])
			if pause > 2*usual[path]+longestIncident {
				c.fail("%s has paused for %v, although it commits every %v without incidents", path, pause, usual[path])
			}
		}
	})
}

// commitsAreSpaced returns an error while a table still commits from what the cost limit has saved up at the start.
func (c *simCluster) commitsAreSpaced() error {
	for path, pause := range c.longestPauses(time.Now().Add(-calmFor)) {
		if pause < leastInterval {
			return fmt.Errorf("%s commits every %v", path, pause)
		}
	}
	return nil
}

// longestPauses returns, for each busy table, the longest time without a commit that has ended after since, or still lasts.
func (c *simCluster) longestPauses(since time.Time) map[string]time.Duration {
	tables := c.busyTables()
	c.mu.Lock()
	defer c.mu.Unlock()

	pauses := map[string]time.Duration{}
	for path := range tables {
		commits := c.commits[path]
		pauses[path] = time.Since(commits[len(commits)-1])
		for i := 1; i < len(commits); i++ {
			if commits[i].After(since) {
				pauses[path] = max(pauses[path], commits[i].Sub(commits[i-1]))
			}
		}
	}

	return pauses
}
