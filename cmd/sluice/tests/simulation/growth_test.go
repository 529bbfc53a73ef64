package simulation

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
)

// installation is the size of what a cluster runs. All tables have the same columns.
type installation struct {
	sinks int
	// tables is their number in each sink, and partitions their number in each topic.
	tables, partitions int
	golds              int
	// billed makes the lake look like object storage.
	billed bool
}

// work is a kind of work that is counted.
type work string

const (
	kafkaRequests    work = "requests to Kafka"
	metadataRequests work = "Metadata requests"
	lakeRequests     work = "requests to the lake"
	raftEntries      work = "Raft entries"
	plannerRuns      work = "runs of the planner"
)

// cost identifies the work of one kind in one phase of a cluster's life.
type cost struct {
	phase string
	work  work
}

const idlePhase, restartPhase = "idle time", "rolling restart"

// TestCostsGrowNoFasterThanTheInstallation finds work that is done for each pair of connectors, tables or tasks, and requests that are
// sent for each of them where one would do.
func TestCostsGrowNoFasterThanTheInstallation(t *testing.T) {
	for name, ofSize := range map[string]func(n int) installation{
		"connectors":     func(n int) installation { return installation{sinks: n, tables: 1, partitions: 5, billed: true} },
		"similar tables": func(n int) installation { return installation{sinks: 1, tables: n, partitions: 1} },
		"partitions":     func(n int) installation { return installation{sinks: 3, tables: 1, partitions: n} },
		"gold tables":    func(n int) installation { return installation{sinks: 3, tables: 1, partitions: 1, golds: n} },
	} {
		t.Run(name, func(t *testing.T) {
			const size = 6
			small, large := costsOf(t, ofSize(size)), costsOf(t, ofSize(10*size))

			var lines []string
			for c := range large {
				lines = append(lines, fmt.Sprintf("%s, %s: %d and %d", c.phase, c.work, small[c], large[c]))
				if limit := allowedGrowth(c) * max(small[c], 1); large[c] > limit {
					t.Errorf("%s: %d %s become %d at ten times the size, want at most %d", c.phase, small[c], c.work, large[c], limit)
				}
			}

			for _, line := range slices.Sorted(slices.Values(lines)) {
				t.Log(line)
			}

			// The members and their votes take some entries whatever the size is, and their number varies.
			restart := cost{restartPhase, raftEntries}
			tasks := ofSize(10*size).tasks() - ofSize(size).tasks()
			if entries := large[restart] - small[restart]; entries > (tasks+small[restart])/2 {
				t.Errorf("%d more tasks add %d Raft entries to the %d of a rolling restart", tasks, entries, small[restart])
			}
		})
	}
}

func allowedGrowth(c cost) int {
	if c == (cost{idlePhase, metadataRequests}) {
		return 2
	}
	return 12
}

func (in installation) tasks() int { return in.sinks*in.tables*(in.partitions+1) + in.golds }

// costsOf takes a cluster through its phases. Each lasts equally long at all sizes, so that work on a timer counts the same.
func costsOf(t *testing.T, in installation) map[cost]int {
	costs := map[cost]int{}
	port := ports.Consecutive(t, clusterPorts)
	synctest.Test(t, func(t *testing.T) {
		c := startCountedCluster(t, port, in)
		phase := func(name string, lasts time.Duration, do func()) {
			before := c.counts()
			end := time.Now().Add(lasts)
			do()
			c.awaitTables()
			if time.Now().After(end) {
				t.Errorf("the phase %q of %+v takes longer than %s", name, in, lasts)
			}
			time.Sleep(time.Until(end))

			for kind, count := range c.counts() {
				costs[cost{name, kind}] = count - before[kind]
			}
		}

		phase("start", 75*time.Second, func() {
			c.insertRows()
			c.configure(1000)
		})

		// A minute is a multiple of the intervals at which idle tasks poll, so their count does not depend on when they have started.
		phase(idlePhase, time.Minute, func() {})
		phase("changed configuration", 10*time.Second, func() { c.configure(2000) })
		phase(restartPhase, 40*time.Second, func() {
			c.restartNodes()
			c.insertRows()
		})
	})

	for _, kind := range []work{kafkaRequests, metadataRequests, lakeRequests, raftEntries, plannerRuns} {
		if costs[cost{"start", kind}] == 0 {
			t.Fatalf("no %s were counted", kind)
		}
	}
	return costs
}
