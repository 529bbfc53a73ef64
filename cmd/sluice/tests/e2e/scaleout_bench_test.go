package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// updateUnevenly changes about rate rows a second until stop is called. The nth topic gets 1/n of the traffic of the first one, and the
// last third of the topics get a change only every few seconds.
func (w *wide) updateUnevenly(tb testing.TB, rate int) (stop func()) {
	const step = 100 * time.Millisecond
	busy, sum := len(w.topics)*2/3, 0.0
	for i := range busy {
		sum += 1 / float64(i+1)
	}

	ctx, cancel := context.WithCancel(tb.Context())
	var running sync.WaitGroup
	running.Go(func() {
		due := make([]float64, len(w.topics))
		for tick := time.Tick(step); ctx.Err() == nil; <-tick {
			var out []*kgo.Record
			w.mu.Lock()
			for i, topic := range w.topics {
				perSecond := 0.3
				if i < busy {
					perSecond = float64(rate) / sum / float64(i+1)
				}
				for due[i] += perSecond * step.Seconds(); due[i] >= 1; due[i]-- {
					out = append(out, w.event(topic, w.rnd.IntN(w.rows), 'u'))
				}
			}
			w.mu.Unlock()
			if err := w.c.client.ProduceSync(context.Background(), out...).FirstErr(); err != nil {
				tb.Error(err)
				return
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

func (w *wide) events() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.next
}

// coresDuring returns the cores that the busiest node and all nodes together use in the next period.
func (c *cluster) coresDuring(tb testing.TB, period time.Duration) (busiest, total float64) {
	var before []time.Duration
	for _, n := range c.nodes {
		before = append(before, n.cpu(tb))
	}
	time.Sleep(period)

	for i, n := range c.nodes {
		used := (n.cpu(tb) - before[i]).Seconds() / period.Seconds()
		busiest = max(busiest, used)
		total += used
	}

	return busiest, total
}

// logPlacements shows when and why the leaders have moved tasks.
func (c *cluster) logPlacements(tb testing.TB) {
	for _, n := range c.nodes {
		for line := range strings.Lines(n.Output()) {
			if strings.Contains(line, "placing tasks") {
				tb.Log(strings.TrimSpace(line))
			}
		}
	}
}

// BenchmarkClusterScaleOut grows a cluster with 30 tables and uneven traffic from one node to three and five. From a minute after each
// change it measures the balance, the CPU time per event without idle use, and the tasks that still move. SLUICE_BENCH_RATE is the
// number of events a second (3000), and SLUICE_BENCH_SECONDS the steady phase on five nodes (600); the others last a minute at most.
func BenchmarkClusterScaleOut(b *testing.B) {
	rate := envInt(b, "SLUICE_BENCH_RATE", 3000)
	steady := time.Duration(envInt(b, "SLUICE_BENCH_SECONDS", 600)) * time.Second
	for b.Loop() {
		c, w := wideCluster(b, 1, 30, 3, 3000, map[string]string{})
		first := c.nodes[0]
		first.caughtUp(b, "shop", w.ends, w.feeds(), 10*time.Minute)

		var alone float64
		for _, size := range []int{1, 3, 5} {
			stop := w.updateUnevenly(b, rate)
			time.Sleep(15 * time.Second) // the nodes measure the traffic
			for len(c.nodes) < size {
				n := first.like(b, map[string]string{"node.id": fmt.Sprint("n", len(c.nodes)+1)})
				n.start(b)
				c.nodes = append(c.nodes, n)
			}

			time.Sleep(time.Minute)
			before, _ := first.tasks(b)
			period, events := min(steady, time.Minute), w.events()
			busiest, total := c.coresDuring(b, period)
			events = w.events() - events
			quiet := period
			if size == 5 {
				time.Sleep(steady - period)
				quiet = steady
			}

			after, problem := first.tasks(b)
			if problem != "" {
				b.Fatal(problem)
			}

			moved := slices.DeleteFunc(after, func(t ownedTask) bool {
				return slices.ContainsFunc(before, func(was ownedTask) bool { return was.Name == t.Name && was.Epoch == t.Epoch })
			})
			if len(moved) > 0 {
				c.logPlacements(b)
			}

			stop()
			first.caughtUp(b, "shop", w.ends, w.feeds(), 10*time.Minute)
			idle := total
			for range 4 { // tables do maintenance when their traffic ends, so the quietest period counts
				_, used := c.coresDuring(b, 10*time.Second)
				idle = min(idle, used)
			}

			perEvent := (total - idle) * period.Seconds() / float64(events)
			if size == 1 {
				alone = perEvent
			}
			b.Logf("FIGURE scale-out, %d nodes: busiest %.2f times the mean (goal 1.3), %.0f µs of CPU per event, %.2f times one node "+
				"(goal 1.15), %d tasks moved in %s; %d events, %.3f cores, %.3f when idle (machine: %s)",
				size, busiest/total*float64(size), perEvent*1e6, perEvent/alone, len(moved), quiet, events, total, idle, loadAverage())
		}
	}
}
