package e2e

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// BenchmarkRebuild prints a node's CPU time and peak memory for the rebuild of a table without bronze, from the request until the command
// returns. SLUICE_BENCH_EVENTS is the number of rows (1 000 000).
func BenchmarkRebuild(b *testing.B) {
	events := int64(envInt(b, "SLUICE_BENCH_EVENTS", 1_000_000))
	c := newCluster(b, 1)
	produceShardedViews(b, c, events)

	// The settings of test clusters would make the files small.
	n := c.nodes[0]
	n.args = []string{"serve", "--data-dir", n.dir, "--lake-url", "file://" + n.lake, "--peer-listen", ports.Address(b),
		"--kafka-bootstrap-servers", c.client.OptValue("SeedBrokers").([]string)[0], "--rest-listen", strings.TrimPrefix(n.rest, "http://"),
		"--memory-limit", "1GB"}

	for i, setting := range []string{"silver.columns.types=at:timestamp", "silver.partition.by=shard"} {
		var seconds []float64
		peak := 0
		for round := range 3 {
			cpu, megabytes := measureRebuild(b, c, fmt.Sprintf("views%d%d", i, round), setting, events)
			seconds = append(seconds, cpu)
			peak = max(peak, megabytes)
		}

		slices.Sort(seconds)
		fmt.Printf("FIGURE a rebuild of %d rows with %s takes %.2f s of CPU (median of %.2f); peak memory %d MB (machine: %s)\n", events,
			setting, seconds[1], seconds, peak, loadAverage())
	}
}

// measureRebuild loads the events into a new table, and rebuilds that in a new process, whose peak memory is then that of the rebuild.
func measureRebuild(b *testing.B, c *cluster, name, setting string, events int64) (cpuSeconds float64, megabytes int) {
	n, path := c.nodes[0], "silver/"+name
	sluice := func(args ...string) {
		if out, err := exec.CommandContext(b.Context(), proc.Sluice(b), append(args, "--url", n.rest)...).CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}
	}

	n.start(b)
	n.ready(b)
	sluice("connector", "create", name, "connector.class=LakehouseSink", "topics="+viewsName, "cdc.format=append", "bronze.enabled=false",
		"silver.path="+path)
	awaitRowCount(b, path, events, func() int64 { return c.lake.rowCount(path) })
	n.Kill()

	n.start(b)
	defer n.Kill()
	n.ready(b)
	before := n.cpu(b)
	sluice("table", "rebuild", n.at(path), "--yes", setting)
	cpuSeconds, megabytes = (n.cpu(b) - before).Seconds(), n.megabytes(b, "VmHWM")

	awaitRowCount(b, path, events, func() int64 { return c.lake.rowCount(path) })
	n.call(b, "DELETE", "/connectors/"+name, nil)
	return cpuSeconds, megabytes
}

// produceShardedViews sends page views with the further field shard, which has 200 values in no order.
func produceShardedViews(b *testing.B, c *cluster, events int64) {
	const partitions = 4
	c.topic(viewsName, partitions)

	random := rand.New(rand.NewPCG(1, 0))
	for id := range events {
		value := fmt.Appendf(nil, `{"shard":%d,%s`, random.IntN(200), pageView(random, id)[1:])
		c.client.Produce(b.Context(), &kgo.Record{Topic: viewsName, Partition: int32(id % partitions), Value: value}, nil)
	}

	if err := c.client.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
}
