package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/proc"
)

// wide is a load of simple Debezium events over some topics, for figures: rows are inserted first, then updated at random.
type wide struct {
	c      *cluster
	topics []string
	parts  int32
	rows   int // of each topic
	first  int // the first row that fill inserts
	rnd    *rand.Rand

	randomKeys bool // the keys have no order, so the statistics of files cannot narrow down a search

	mu     sync.Mutex
	next   int64
	ends   ends
	spared int     // the rows before it are not updated
	newest []int64 // if not nil, the number of each row's last event
}

func newWide(tb testing.TB, c *cluster, topics int, parts int32, rows int) *wide {
	tb.Helper()
	w := &wide{c: c, parts: parts, rows: rows, rnd: rand.New(rand.NewPCG(1, 2)), ends: ends{}}
	for i := range topics {
		name := fmt.Sprintf("bench.public.t%d", i+1)
		w.topics = append(w.topics, name)
		c.topic(name, parts)
		w.ends[name] = map[int32]int64{}
	}
	return w
}

// key returns the key of a row. Multiplying by an odd number scatters the rows, and gives no two of them the same key.
func (w *wide) key(id int) int64 {
	if w.randomKeys {
		return int64(id) * 0x5851f42d4c957f2d
	}
	return int64(id)
}

func (w *wide) event(topic string, id int, op byte) *kgo.Record {
	w.next++
	if w.newest != nil {
		w.newest[id] = w.next
	}

	p := int32(id) % w.parts
	w.ends[topic][p]++
	return &kgo.Record{
		Topic:     topic,
		Partition: p,
		Key:       fmt.Appendf(nil, `{"id":%d}`, w.key(id)),
		Value: fmt.Appendf(nil,
			`{"before":null,"after":{"id":%d,"customer":%d,"status":"%s","total":%d.5,"note":"seen %d times"},"source":{"connector":"postgresql",`+
				`"name":"bench",`+
				`"ts_ms":%d,"db":"shop","schema":"public","table":"%s","lsn":%d,"txId":%d,"snapshot":"false"},"op":"%c","ts_ms":%d}`,
			w.key(id), id%5000, [...]string{"placed", "paid", "sent"}[w.next%3], w.next%1000, w.next, 1_790_000_000_000+w.next,
			topic[strings.LastIndexByte(topic, '.')+1:],
			1_000_000+w.next*100, w.next/5, op, 1_790_000_000_000+w.next),
	}
}

// fill inserts the rows.
func (w *wide) fill(tb testing.TB) {
	tb.Helper()
	for _, topic := range w.topics {
		for id := w.first; id < w.rows; id += 10_000 {
			w.mu.Lock()
			var out []*kgo.Record
			for i := id; i < min(w.rows, id+10_000); i++ {
				out = append(out, w.event(topic, i, 'c'))
			}
			w.mu.Unlock()
			if err := w.c.client.ProduceSync(context.Background(), out...).FirstErr(); err != nil {
				tb.Fatal(err)
			}
		}
	}
}

// update changes rate rows a second, all partitions in turn, until stop is called.
func (w *wide) update(rate int) (stop func()) {
	quit, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()

		for {
			select {
			case <-quit:
				return
			case <-tick.C:
			}

			var out []*kgo.Record
			w.mu.Lock()
			for i := range max(1, rate/50) {
				id := w.rnd.IntN(w.rows/int(w.parts))*int(w.parts) + i%int(w.parts)
				id = max(id, w.spared+i%int(w.parts))
				out = append(out, w.event(w.topics[(i/int(w.parts))%len(w.topics)], min(id, w.rows-1), 'u'))
			}
			w.mu.Unlock()
			if w.c.client.ProduceSync(context.Background(), out...).FirstErr() != nil {
				return
			}
			w.note()
		}
	}()
	return func() { close(quit); <-done }
}

// note records the current end offsets of the broker for sofar.
func (w *wide) note() {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := ends{}
	for topic, parts := range w.ends {
		e[topic] = map[int32]int64{}
		maps.Copy(e[topic], parts)
	}

	w.c.load.mu.Lock()
	w.c.load.reached = e
	w.c.load.mu.Unlock()
}

// wideCluster starts nodes for a load that is already in the broker. It creates the connector "shop", whose name the
// helpers of the tests expect, unless there is no configuration; then the caller does.
func wideCluster(tb testing.TB, size, topics int, parts int32, rows int, config map[string]string) (*cluster, *wide) {
	tb.Helper()
	c := newCluster(tb, size)
	c.load = &shopLoad{}
	w := newWide(tb, c, topics, parts, rows)
	w.fill(tb)
	w.note()
	order := make([]int, size)
	for i := range order {
		order[i] = i
	}

	c.startAll(tb, order)
	c.whole(tb)
	if config == nil {
		return c, w
	}
	config["connector.class"], config["topics"] = "LakehouseSink", strings.Join(w.topics, ",")
	c.nodes[0].put(tb, "shop", config)
	return c, w
}

func (w *wide) feeds() feeds {
	out := feeds{}
	for _, t := range w.topics {
		out["silver/"+t] = []string{t}
	}
	return out
}

// BenchmarkClusterKill prints how long it takes until silver is fresh again after a node was killed with SIGKILL, every
// second time the leader. Tables have a million rows, and settings are the defaults. SLUICE_CLUSTER_KILLS is the number
// of kills (30), and SLUICE_BENCH_ROWS the number of rows.
func BenchmarkClusterKill(b *testing.B) {
	kills, rows := envInt(b, "SLUICE_CLUSTER_KILLS", 30), envInt(b, "SLUICE_BENCH_ROWS", 1_000_000)
	for b.Loop() {
		c, w := wideCluster(b, 3, 3, 3, rows, map[string]string{})
		n := c.nodes[0]
		n.caughtUp(b, "shop", w.ends, w.feeds(), 10*time.Minute)
		stop := w.update(600)

		var all, followers, leaders []time.Duration
		for i := range kills {
			c.whole(b)
			c.spread(b, time.Minute, 0, 1, 2)
			victim, lead := (i/2)%3, c.leader(b)
			if i%2 == 0 {
				victim = lead
			} else if victim == lead {
				victim = (lead + 1) % 3
			}

			time.Sleep(2 * time.Second) // of calm
			had, began := c.load.sofar(), time.Now()
			c.nodes[victim].Kill()
			took := c.fresh(b, began, had, 2*time.Minute)
			all = append(all, took)

			if victim == lead {
				leaders = append(leaders, took)
			} else {
				followers = append(followers, took)
			}

			b.Logf("kill %d of %s (leader: %t): fresh after %s (machine: %s)", i+1, c.nodes[victim].id, victim == lead, took.Round(time.Millisecond),
				loadAverage())
			c.nodes[victim].start(b)
			c.nodes[victim].ready(b)
		}

		stop()
		b.Logf("FIGURE kill→fresh p50/p99, tables of %d rows: %s / %s over %d kills (leader %s / %s, follower %s / %s)", rows,
			quantile(all, .5),
			quantile(all, .99),
			len(all), quantile(leaders, .5), quantile(leaders, .99), quantile(followers, .5), quantile(followers, .99))
		b.ReportMetric(quantile(all, .5).Seconds(), "s-p50")
		b.ReportMetric(quantile(all, .99).Seconds(), "s-p99")
	}
}

// taskNodes returns the node of each task.
func (c *cluster) taskNodes(tb testing.TB) map[string]string {
	tb.Helper()
	var tasks []struct{ Name, Node, State string }
	status, body := c.nodes[0].call(tb, "GET", "/sluice/v1/connectors/shop/tasks", nil)
	if status != 200 {
		tb.Fatal(body)
	}
	if err := json.Unmarshal([]byte(body), &tasks); err != nil {
		tb.Fatal(err)
	}

	out := map[string]string{}
	for _, t := range tasks {
		out[t.Name] = t.Node
	}
	return out
}

// pauses measures how long the progress of each task pauses while there are new records for it.
type pauses struct {
	mu    sync.Mutex
	last  map[string]time.Time
	at    map[string]int64
	worst map[string]time.Duration
	quit  chan struct{}
	done  chan struct{}
}

// watchPauses polls the logs of all tables of the load every few milliseconds.
func (c *cluster) watchPauses(tb testing.TB, w *wide) *pauses {
	p := &pauses{
		last:  map[string]time.Time{},
		at:    map[string]int64{},
		worst: map[string]time.Duration{},
		quit:  make(chan struct{}),
		done:  make(chan struct{}),
	}

	tables := map[string]*delta.Table{}
	for _, topic := range w.topics {
		for _, path := range []string{"bronze/" + topic, "silver/" + topic} {
			t, err := delta.Open(context.Background(), c.lake.bucket, path)
			if err != nil {
				tb.Fatal(err)
			}
			tables[path] = t
		}
	}

	see := func(task string, at int64, now time.Time) {
		if at == p.at[task] {
			return
		}
		if last, ok := p.last[task]; ok {
			if d := now.Sub(last); d > time.Second {
				tb.Logf("%s stood still for %s until %s (machine: %s)", task, d.Round(time.Millisecond), now.Format("15:04:05.000"), loadAverage())
			}
			p.worst[task] = max(p.worst[task], now.Sub(last))
		}

		p.at[task], p.last[task] = at, now
	}

	go func() {
		defer close(p.done)

		for {
			for path, t := range tables {
				s, err := t.Snapshot(context.Background())
				if err != nil {
					continue
				}

				now := time.Now()
				p.mu.Lock()
				topic, isBronze := strings.CutPrefix(path, "bronze/")
				if isBronze {
					for part := range w.parts {
						at, _ := s.Txn(fmt.Sprintf("sluice/shop/%s/%d", topic, part))
						see(fmt.Sprintf("shop/p/%s/%d", topic, part), at, now)
					}
				} else {
					at, _ := s.Txn("sluice/shop/bronze/" + strings.TrimPrefix(path, "silver/"))
					see("shop/t/"+path, at, now)
				}
				p.mu.Unlock()
			}

			select {
			case <-p.quit:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	return p
}

// take returns the longest pause of each task since the last call.
func (p *pauses) take() map[string]time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := p.worst
	p.worst = map[string]time.Duration{}
	return out
}

// BenchmarkClusterMove prints how long a task pauses when it is moved, from its last commit at the old owner to the
// first at the new one, and how long the other tasks pause meanwhile. Both include the commit interval (50 ms here), so
// the benchmark also prints the same numbers without moves.
func BenchmarkClusterMove(b *testing.B) {
	rounds := envInt(b, "SLUICE_BENCH_MOVES", 20)
	for b.Loop() {
		c, w := wideCluster(b, 3, 4, 3, envInt(b, "SLUICE_BENCH_ROWS", 1_000_000)/10, map[string]string{"commit.interval.ms": "50"})
		c.nodes[0].caughtUp(b, "shop", w.ends, w.feeds(), 10*time.Minute)
		defer w.update(2400)()

		c.spread(b, time.Minute, 0, 1, 2)
		p := c.watchPauses(b, w)
		var moved, others, calm []time.Duration
		for i := range rounds {
			time.Sleep(2 * time.Second)
			p.take()
			time.Sleep(2 * time.Second)
			for _, d := range p.take() {
				calm = append(calm, d)
			}

			before := c.taskNodes(b)
			path := "/sluice/v1/cluster/members/" + c.nodes[i%3].id + "/drain"
			c.nodes[0].call(b, "PUT", path, nil)
			proc.Eventually(b, time.Minute, "the node is drained", func() (bool, string) { return c.nodes[0].tasksOn(b, c.nodes[i%3].id) == 0, "" })
			time.Sleep(2 * time.Second)
			after := c.taskNodes(b)
			for task, d := range p.take() {
				if before[task] != after[task] {
					moved = append(moved, d)
				} else {
					others = append(others, d)
				}
			}

			c.nodes[0].call(b, "DELETE", path, nil)
			c.spread(b, time.Minute, 0, 1, 2)
		}

		close(p.quit)
		<-p.done
		b.Logf("FIGURE pause of a moved task p50/p99: %s / %s (%d moves); of others meanwhile: %s / %s (%d); without moves: %s / %s",
			quantile(moved, .5), quantile(moved, .99),
			len(moved), quantile(others, .5), quantile(others, .99), len(others), quantile(calm, .5), quantile(calm, .99))
		b.ReportMetric(quantile(moved, .99).Seconds()*1000, "ms-moved-p99")
		b.ReportMetric(quantile(others, .99).Seconds()*1000, "ms-others-p99")
	}
}

// cpu returns the CPU time of a process. Linux counts in hundredths of a second.
func (n *node) cpu(tb testing.TB) time.Duration {
	tb.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.Pid()))
	if err != nil {
		tb.Fatal(err)
	}

	_, rest, _ := strings.Cut(string(text), ") ")
	f := strings.Fields(rest)
	ticks := int64(0)
	for _, s := range f[11:13] {
		v, err := strconv.ParseInt(s, 10, 64)
		if err != nil {
			tb.Fatal(err)
		}
		ticks += v
	}

	return time.Duration(ticks) * 10 * time.Millisecond
}

// BenchmarkClusterScale prints the cost of a backlog on one, two and three nodes: the CPU time per event of all nodes
// together, without that of idle nodes, which is printed separately, and the distribution of the tasks.
// SLUICE_BENCH_EVENTS is the number of events (600 000).
func BenchmarkClusterScale(b *testing.B) {
	events := envInt(b, "SLUICE_BENCH_EVENTS", 600_000)
	const rest = 10 * time.Second
	for b.Loop() {
		for size := 1; size <= 3; size++ {
			c, w := wideCluster(b, size, 6, 4, events/6, nil)
			time.Sleep(rest / 2) // exclude the cost of forming a cluster
			used := func() (total time.Duration, each []time.Duration) {
				for _, n := range c.nodes {
					each = append(each, n.cpu(b))
					total += each[len(each)-1]
				}
				return total, each
			}

			idle, _ := used()
			time.Sleep(rest)
			start, starts := used()
			idle = start - idle
			began := time.Now()
			c.nodes[0].put(b, "shop", map[string]string{"connector.class": "LakehouseSink", "topics": strings.Join(w.topics, ",")})
			c.nodes[0].caughtUp(b, "shop", w.ends, w.feeds(), 10*time.Minute)
			took := time.Since(began)
			end, ends := used()
			net := end - start - time.Duration(float64(idle)*took.Seconds()/rest.Seconds())
			count := map[string]int{}
			for _, node := range c.taskNodes(b) {
				count[node]++
			}

			var each []string
			conflicts, cold := 0.0, 0.0
			for i, n := range c.nodes {
				each = append(each, fmt.Sprintf("%s %d tasks %.1f CPU s", n.id, count[n.id], (ends[i]-starts[i]).Seconds()))
				conflicts += max(0, n.metric(b, "sluice_commit_conflicts_total"))
				cold += max(0, n.metric(b, "sluice_silver_cold_versions_total"))
				_ = n.Stop(time.Minute)
			}

			perEvent := net / time.Duration(events)
			b.Logf("FIGURE scale, %d nodes: %d events in %.1f s, %.1f µs of CPU per event (%s), idle %.1f ms of CPU a second and node, %.0f "+
				"commits met another, %.0f versions read from files (machine: %s)",
				size, events, took.Seconds(), float64(perEvent.Nanoseconds())/1000, strings.Join(each, ", "),
				float64(idle.Milliseconds())/rest.Seconds()/float64(size), conflicts, cold, loadAverage())
			b.ReportMetric(float64(perEvent.Nanoseconds()), fmt.Sprintf("ns-cpu/event-%d-nodes", size))
		}
	}
}

// megabytes returns a line of the process's status: VmRSS for its memory, VmHWM for the peak of that.
func (n *node) megabytes(b *testing.B, name string) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	_, rest, _ := strings.Cut(string(text), name+":")
	var kB int
	if _, scanErr := fmt.Sscan(rest, &kB); scanErr != nil {
		b.Fatal(err, scanErr)
	}
	return kB >> 10
}
