package bench

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/internal/testkit/s3"
)

// trickleKind is a kind of table, with the properties of its sink.
type trickleKind struct {
	name       string
	properties map[string]string
}

// trickleGroups has the kinds. Those of a group take turns on one table, since loading it takes longer than measuring it. The
// feed comes last, because a table keeps it.
var trickleGroups = [][]trickleKind{
	{
		{"plain", nil},
		{"omitted", nil},
		{"feed", map[string]string{"silver.change.data.feed": "true"}},
	},
	{{"gold", nil}},
	{{"history", map[string]string{"silver.scd.type": "2"}}},
	{{"soft", map[string]string{"silver.delete.mode": "soft"}}},
}

const (
	trickleRate = 100 // changes a second
	// One row in documentEvery has a text of documentBytes.
	documentEvery, documentBytes = 20, 2500
	// The broker keeps its records in memory, so a table is loaded in steps of this many rows.
	loadStep = 1_000_000
	// A warm node is measured this many times, and the medians are printed.
	warmWindows = 3
)

const documentQuery = `SELECT status, count(*) AS n, sum(length(document)) AS letters FROM silver."` + ordersTopic + `" GROUP BY status`

// BenchmarkTrickle measures what a few changes of a large table cost, on a node that has just started and on a warm one. Both builds get
// the same events at the same time. It needs more than a fifth of the disk to be free for the row cache, and takes these variables:
//
//	SLUICE_BINARY         the build to measure
//	SLUICE_BENCH_OLD      the build to compare it with, if any
//	SLUICE_BENCH_KINDS    a pattern for the kinds of tables, such as history|feed (all)
//	SLUICE_BENCH_ROWS     the sizes of the tables (500000,5000000)
//	SLUICE_BENCH_KEYS     how the changed keys are distributed (uniform,skewed)
//	SLUICE_BENCH_SECONDS  the length of each measurement (20)
//	SLUICE_BENCH_LAKE     s3 for MinIO behind the delays of S3, or disk (s3)
//	READERS_HOME          the directory of delta-rs, if it is to merge such changes too, and to compare the tables of the two builds
func BenchmarkTrickle(b *testing.B) {
	builds := []string{os.Getenv("SLUICE_BINARY")}
	if builds[0] == "" {
		b.Skip("SKIPPED: SLUICE_BINARY does not name a build; make bench-trickle sets it")
	}
	if old := os.Getenv("SLUICE_BENCH_OLD"); old != "" {
		builds = append(builds, old)
	}

	wanted, err := regexp.Compile(os.Getenv("SLUICE_BENCH_KINDS"))
	check(b, err)

	fmt.Println(machine())
	for size := range strings.SplitSeq(cmp.Or(os.Getenv("SLUICE_BENCH_ROWS"), "500000,5000000"), ",") {
		rows, err := strconv.ParseInt(size, 10, 64)
		check(b, err)

		for _, group := range trickleGroups {
			kinds := slices.DeleteFunc(slices.Clone(group), func(kind trickleKind) bool { return !wanted.MatchString(kind.name) })
			if len(kinds) == 0 {
				continue
			}

			b.Run(size+"/"+kinds[0].name, func(b *testing.B) {
				t := &trickleTable{b: b, rows: rows, random: rand.New(rand.NewPCG(1, 2))}
				t.run(builds, kinds)
			})
		}
	}
}

// trickleTable is one table, which each node keeps in a lake of its own.
type trickleTable struct {
	b      *testing.B
	kind   string // that is being measured
	rows   int64
	random *rand.Rand
	nodes  []*trickleNode

	generator *ordertable.Generator
	client    *kgo.Client
	sent      int64
}

type trickleNode struct {
	*goldNode
	lakeURL, endpoint string
	slow              *s3.Slow // nil on a disk
	missed            int64    // the events that were sent before the node started
}

func (t *trickleTable) run(builds []string, kinds []trickleKind) {
	broker, err := devbroker.Open(devbroker.Options{})
	check(t.b, err)
	defer broker.Close()

	t.client, err = kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerLinger(10*time.Millisecond))
	check(t.b, err)
	defer t.client.Close()
	check(t.b, createTopics(t.b.Context(), t.client, workloadPartitions))

	t.generator = ordertable.New(ordertable.Forms()[0])
	t.addNodes(builds, broker.Addr())
	t.load(broker, kinds[0].config())

	for _, kind := range kinds {
		t.measureKind(kind)
	}
}

func (k trickleKind) config() map[string]string {
	config := ordersSink()
	maps.Copy(config, k.properties)
	return config
}

func (t *trickleTable) measureKind(kind trickleKind) {
	t.kind = kind.name
	for _, n := range t.nodes {
		n.configure(kind.config())
		if t.kind == "gold" {
			n.keep(documentQuery, time.Second)
			n.awaitResult(n.newest("silver"))
		}
		n.awaitIdle(3 * time.Second)
	}

	window := time.Duration(numberIn(t.b, "SLUICE_BENCH_SECONDS", 20)) * time.Second
	for keys := range strings.SplitSeq(cmp.Or(os.Getenv("SLUICE_BENCH_KEYS"), "uniform,skewed"), ",") {
		for _, n := range t.nodes {
			n.stop()
			t.start(n)
		}

		t.measure(keys, "cold", window, 1)
		t.warmUp(keys, window)
		t.measure(keys, "warm", window, warmWindows)
		t.measurePeer(keys)
	}

	if len(t.nodes) > 1 && os.Getenv("READERS_HOME") != "" {
		t.compareAfterFaults()
	}
}

func (t *trickleTable) addNodes(builds []string, broker string) {
	var server *s3.Server
	if os.Getenv("SLUICE_BENCH_LAKE") != "disk" {
		server = s3.Start(t.b, "minio")
		for name, value := range server.Env() {
			t.b.Setenv(name, value)
		}
	}

	for i, binary := range builds {
		n := &trickleNode{lakeURL: "file://" + t.b.TempDir()}
		direct, forNode := n.lakeURL, n.lakeURL
		if server != nil {
			n.lakeURL, n.endpoint = server.URL(fmt.Sprint("lake", i)), server.Endpoint
			n.slow = s3.Slowed(t.b, server.Endpoint)
			direct, forNode = n.lakeURL+"?endpoint="+server.Endpoint, n.lakeURL+"?endpoint="+n.slow.Endpoint
		}

		lake, err := stores.Open(t.b.Context(), direct)
		check(t.b, err)
		n.goldNode = newGoldNode(t.b, fmt.Sprint("node", i), binary, forNode, lake, broker)
		n.flags = append(n.flags, "--memory-limit", "1600MiB") // as in the Helm chart
		n.tables = map[string]*delta.Table{}
		t.nodes = append(t.nodes, n)
	}
}

// load inserts the rows, and waits until the nodes have merged and compacted them.
func (t *trickleTable) load(broker *devbroker.Broker, config map[string]string) {
	for _, n := range t.nodes {
		n.start()
		n.configure(config)
	}

	for t.sent < t.rows {
		for goal := min(t.sent+loadStep, t.rows); t.sent < goal; {
			t.send(t.sent+1, 'c')
		}
		check(t.b, t.client.Flush(t.b.Context()))

		for _, n := range t.nodes {
			n.awaitEvents(t.sent)
		}
		for partition := range int32(workloadPartitions) {
			check(t.b, broker.Trim(ordersTopic, partition, t.sent/workloadPartitions))
		}
	}

	for _, n := range t.nodes {
		n.awaitIdle(3 * time.Second)
		n.awaitRest(maps.Clone(config))
	}
}

// warmUp sends changes until the row cache has all but a hundredth of the rows that are read. It gives up after a minute, plus another for
// every two million rows. It takes at least half of that time, because a table without a row cache also has more work after a start.
func (t *trickleTable) warmUp(keys string, coldSpan time.Duration) {
	const step = 5 * time.Second
	limit := time.Duration(1+t.rows/2_000_000) * time.Minute

	span := coldSpan
	for ; span < limit; span += step {
		before := t.nodes[0].metric("sluice_row_cache_misses_total")
		t.sendFor(keys, step)

		misses := t.nodes[0].metric("sluice_row_cache_misses_total") - before
		lag := t.nodes[0].metric("sluice_silver_lag_records")
		changes := trickleRate * step.Seconds()
		if span >= limit/2 && misses <= changes/100 && lag < changes/2 {
			break
		}
	}

	fmt.Printf("FIGURE %-23s the warm-up ended after %v, of at most %v\n", fmt.Sprint(t.kind, " ", t.rows, " ", keys), span, limit)
}

func (t *trickleTable) start(n *trickleNode) {
	n.missed = t.sent
	n.start()
	n.awaitIdle(3 * time.Second)
}

func (n *trickleNode) awaitEvents(count int64) {
	proc.Eventually(n.b, loadTimeout, "silver has merged the events", func() (bool, string) {
		merged := int64(n.metric("sluice_silver_events_total"))
		if merged < count {
			time.Sleep(100 * time.Millisecond)
		}
		return merged >= count, fmt.Sprint(merged, " events")
	})
}

// send produces the change of a row.
func (t *trickleTable) send(id int64, op byte) {
	document := "null"
	switch {
	case id%documentEvery != 0:
	case op == 'u' && t.kind == "omitted":
		document = `"__debezium_unavailable_value"`
	default:
		document = t.document()
	}

	r := t.generator.Change(id, op)
	value := bytes.Replace(r.Value, []byte(`"after":{`), []byte(`"after":{"document":`+document+`,`), 1)
	record := &kgo.Record{Topic: ordersTopic, Partition: int32(id % workloadPartitions), Key: r.Key, Value: value}
	t.client.Produce(t.b.Context(), record, func(_ *kgo.Record, err error) {
		if err != nil {
			t.b.Error(err)
		}
	})
	t.sent++
}

func (t *trickleTable) document() string {
	text := []byte{'"'}
	for len(text) < documentBytes {
		text = strconv.AppendInt(append(text, "the parcel has reached the depot in district "...), t.random.Int64N(1000), 10)
	}
	return string(append(text, '"'))
}

// key draws a key. Skewed ones follow Zipf's law, and the newest rows are the most popular.
func (t *trickleTable) key(keys string) int64 {
	if keys == "skewed" {
		return t.rows + 1 - int64(math.Pow(float64(t.rows), t.random.Float64()))
	}
	return 1 + t.random.Int64N(t.rows)
}

// sendFor sends changes for a while. In a table with soft deletes, half of them are deletes.
func (t *trickleTable) sendFor(keys string, span time.Duration) {
	began := time.Now()
	for i := range int(span.Seconds()) * trickleRate {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / trickleRate)))
		op := byte('u')
		if t.kind == "soft" && i%2 == 0 {
			op = 'd'
		}
		t.send(t.key(keys), op)
	}

	check(t.b, t.client.Flush(t.b.Context()))
}

// totals returns the figures of a node that only grow.
func (n *trickleNode) totals() map[string]float64 {
	totals := map[string]float64{
		"reads":       n.metric(`sluice_store_requests_total\S*kind="read"`),
		"writes":      n.metric(`sluice_store_requests_total\S*kind="write"`),
		"cached rows": n.metric("sluice_row_cache_hits_total"),
		"delays":      n.metric("sluice_silver_freshness_seconds_sum"),
		"events":      n.metric("sluice_silver_freshness_seconds_count"),
		"CPU ms":      n.usage().cpuMillis,
	}
	if n.slow != nil {
		totals["kB from the lake"] = float64(n.slow.DataBytes.Load()) / 1e3
	}
	return totals
}

func (t *trickleTable) measure(keys, phase string, window time.Duration, times int) {
	figures := make([]samples, len(t.nodes))
	for range times {
		t.measureWindow(keys, phase, window, figures)
	}

	// A gold table records a version that changes none of its rows only after a minute, so the last change is one that it counts.
	if t.kind == "gold" {
		t.send(t.rows+t.sent, 'c')
		check(t.b, t.client.Flush(t.b.Context()))
	}
	ended := time.Now()

	for i, n := range t.nodes {
		n.awaitEvents(t.sent - n.missed)
		if t.kind == "gold" {
			n.awaitLastChange(n.newest("silver"))
			figures[i].add(phase+": ms until gold has the last change", float64(time.Since(ended).Milliseconds()))
		}
	}
	printFigures(fmt.Sprint(t.kind, " ", t.rows, " ", keys), figures)
}

func (t *trickleTable) measureWindow(keys, phase string, window time.Duration, figures []samples) {
	var before []map[string]float64
	for _, n := range t.nodes {
		before = append(before, n.totals())
	}
	t.sendFor(keys, window)

	for i, n := range t.nodes {
		after := n.totals()
		growth := func(name string) float64 { return after[name] - before[i][name] }
		for _, name := range []string{"CPU ms", "kB from the lake", "reads", "writes", "cached rows"} {
			if _, isKnown := after[name]; isKnown {
				figures[i].add(phase+": "+name+" a second", growth(name)/window.Seconds())
			}
		}

		figures[i].add(phase+": mean delay in ms", 1000*growth("delays")/growth("events"))
		figures[i].add(phase+": MB of row cache", n.metric("sluice_row_cache_bytes")/1e6)
		figures[i].add(phase+": MB of silver", float64(n.newest("silver").SizeBytes())/1e6)
		figures[i].add(phase+": peak memory in MB", n.megabytes("VmHWM"))
	}
}
