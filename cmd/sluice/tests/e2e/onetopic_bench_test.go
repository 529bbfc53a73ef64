package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/proc"
)

// producePageViews sends events with eight fields to the partitions of a topic in turn, and waits for the broker. They are numbered from
// first, which also decides their values.
func producePageViews(b *testing.B, client *kgo.Client, topic string, partitions, first, events int64) {
	random := rand.New(rand.NewPCG(1, uint64(first)))
	for id := first; id < first+events; id++ {
		value := pageView(random, id)
		client.Produce(b.Context(), &kgo.Record{Topic: topic, Partition: int32(id % partitions), Value: value}, nil)
	}

	if err := client.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
}

func pageView(random *rand.Rand, id int64) []byte {
	devices := []string{"desktop", "phone", "tablet"}
	at := time.UnixMilli(1_780_000_000_000 + 3*id).UTC().Format("2006-01-02T15:04:05.000Z")
	return fmt.Appendf(nil, `{"id":%d,"session":"%016x","user":%d,"page":"/products/%d","device":%q,"seconds":%.2f,"returning":%t,"at":%q}`,
		id, random.Uint64(), random.IntN(100_000), random.IntN(5_000), devices[random.IntN(3)], 0.01+random.Float64()*60,
		random.IntN(3) == 0, at)
}

// awaitRowCount waits until a table has a row for each event.
func awaitRowCount(b *testing.B, table string, events int64, count func() int64) {
	proc.Eventually(b, 3*time.Minute, table+" has all events", func() (bool, string) {
		rows := count()
		if rows > events {
			b.Fatalf("%s has %d rows for %d events", table, rows, events)
		}
		return rows == events, fmt.Sprint(rows, " of ", events)
	})
}

// rowCount returns the number of rows in a table, or 0 while it cannot be read.
func (w *lakeWatch) rowCount(path string) int64 {
	snapshot, err := w.snapshot(path)
	if err != nil {
		return 0
	}
	rows, _ := snapshot.NumRecords()
	return rows
}

// BenchmarkClusterOneTopic prints the CPU time of each node for one topic of plain events, on one node and on four, with and without
// bronze. SLUICE_BENCH_EVENTS is the number of events (2 000 000).
func BenchmarkClusterOneTopic(b *testing.B) {
	events := int64(envInt(b, "SLUICE_BENCH_EVENTS", 2_000_000))
	for b.Loop() {
		for _, hasBronze := range []bool{true, false} {
			alone := microsPerView(b, 1, hasBronze, events)[0]
			each := microsPerView(b, 4, hasBronze, events)
			b.Logf("FIGURE one topic, bronze.enabled=%t: %.1f µs of CPU per event on one node, and %.1f on each of four; the busiest has "+
				"%.0f %% of one alone (machine: %s)", hasBronze, alone, each, 100*slices.Max(each)/alone, loadAverage())
		}
	}
}

// microsPerView returns the CPU time that each node of a new cluster spends on an event. The first events are not measured: they create the
// table, and show the leader the traffic by which it places the tasks.
func microsPerView(b *testing.B, nodes int, hasBronze bool, events int64) (each []float64) {
	const partitions, warmUpRounds = 8, 20
	c := newCluster(b, nodes)
	c.topic(viewsName, partitions)
	c.startAll(b, []int{0, 1, 2, 3}[:nodes])
	proc.Eventually(b, 2*time.Minute, "all nodes have joined", func() (bool, string) { // The fourth does not vote.
		members := c.nodes[0].members(b)
		return len(members) == nodes, fmt.Sprint(members)
	})

	config := viewsConfig()
	config["bronze.enabled"] = strconv.FormatBool(hasBronze)
	delete(config, "commit.interval.ms")
	c.nodes[0].put(b, viewsName, config)

	var sent int64
	produce := func(events int64) {
		producePageViews(b, c.client, viewsName, partitions, sent, events)
		sent += events
	}

	awaitRows := func() { awaitRowCount(b, viewsPath, sent, func() int64 { return c.lake.rowCount(viewsPath) }) }
	for range warmUpRounds {
		produce(events / 100)
		awaitRows()
	}

	// The nodes drain a backlog, so that the producer neither competes with them nor decides the size of their batches.
	path := "/connectors/" + viewsName
	c.nodes[0].call(b, "PUT", path+"/pause", nil)
	proc.Eventually(b, time.Minute, "the sink has paused", func() (bool, string) {
		_, status := c.nodes[0].call(b, "GET", path+"/status", nil)
		return strings.Contains(status, "PAUSED") && !strings.Contains(status, "RUNNING"), status
	})
	produce(events)

	var before []time.Duration
	for _, n := range c.nodes {
		before = append(before, n.cpu(b))
	}
	c.nodes[0].call(b, "PUT", path+"/resume", nil)
	awaitRows()
	for i, n := range c.nodes {
		each = append(each, float64((n.cpu(b)-before[i]).Microseconds())/float64(events))
	}

	for _, n := range c.nodes {
		n.Quiet()
		n.Kill()
	}
	return each
}
