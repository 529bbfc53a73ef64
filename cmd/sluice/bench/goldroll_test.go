package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/proc"
)

// roll counts events by hour on three nodes of the first build, and restarts each node while a sink appends 1,000 events a second.
func (g *goldBench) roll(b *testing.B) {
	bulk := eventsTable(10 * g.rows)
	bulkDir := bulk.kept(b)
	nodes := g.startCluster(b)
	first := nodes[0]

	sent, endEvents := g.sendEvents(b)
	first.configure(map[string]string{
		"connector.class": "LakehouseSink",
		"topics":          clicksTopic,
		"cdc.format":      "append",
		"bronze.enabled":  "false",
		"silver.path":     bulk.path(),
	})
	source := addBulk(b, bulkDir, first.lake, bulk.path())

	var figures samples
	before := cpuOf(nodes)
	first.keep(fmt.Sprintf(hourlyQuery, bulk.name), time.Second)
	first.awaitResult(source)
	figures.add("first computation: CPU s", cpuOf(nodes)-before)

	before, began := cpuOf(nodes), first.result.Cached().Version
	var computations, resumptions, peak float64
	observe := func(n *goldNode) {
		computations += float64(strings.Count(n.Output(), "was computed from all rows"))
		resumptions += float64(strings.Count(n.Output(), "has resumed from its checkpoint"))
		peak = max(peak, n.megabytes("VmHWM"))
	}

	for _, n := range nodes {
		n.command("cluster", "drain", n.id, "--until-restart")
		observe(n)
		before -= n.cpuSeconds()
		n.stop()
		n.start()
		awaitCount(b, first.lake, int64(bulk.size)+sent.Load())
	}

	endEvents()
	want := int64(bulk.size) + sent.Load()
	awaitCount(b, first.lake, want)
	figures.add("rolling restart: CPU s", cpuOf(nodes)-before)

	var state float64
	for _, n := range nodes {
		observe(n)
		state += n.stateMegabytes()
	}
	if got := awaitCount(b, first.lake, want); got != want {
		b.Fatalf("the gold table counts %d events instead of %d", got, want)
	}

	figures.add("events counted", float64(want))
	figures.add("full computations, with the first", computations)
	figures.add("starts from a checkpoint", resumptions)
	figures.add("longest time between commits in s", longestPause(b, first.result, began).Seconds())
	figures.add("state in MB", state)
	figures.add("peak memory of a node in MB", peak)
	printFigures("roll", []samples{figures})
}

func (g *goldBench) startCluster(b *testing.B) (nodes []*goldNode) {
	url := "file://" + b.TempDir()
	var peers []string
	for i := range 3 {
		nodes = append(nodes, newGoldNode(b, fmt.Sprint("n", i), g.builds[0], url, openLake(b, url), g.broker))
		peers = append(peers, nodes[i].peer)
	}

	for _, n := range nodes {
		n.flags = append(n.flags, "--cluster-join", strings.Join(peers, ","))
		n.launch()
	}
	for _, n := range nodes {
		n.awaitReady()
	}
	return nodes
}

func cpuOf(nodes []*goldNode) (seconds float64) {
	for _, n := range nodes {
		seconds += n.cpuSeconds()
	}
	return seconds
}

// sendEvents produces events until end is called.
func (g *goldBench) sendEvents(b *testing.B) (sent *atomic.Int64, end func()) {
	client, err := kgo.NewClient(kgo.SeedBrokers(g.broker), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	check(b, err)
	b.Cleanup(client.Close)
	check(b, createTopics(b.Context(), client, workloadPartitions))

	sent = &atomic.Int64{}
	ctx, cancel := context.WithCancel(b.Context())
	producer := guard.New()
	producer.Go(func() error {
		for nap(ctx, 100*time.Millisecond) == nil {
			var records []*kgo.Record
			for page := range 100 {
				records = append(records, &kgo.Record{Topic: clicksTopic, Value: fmt.Appendf(nil, `{"id":%d,"page":%d}`, sent.Add(1), page)})
			}
			if err := client.ProduceSync(b.Context(), records...).FirstErr(); err != nil {
				return err
			}
		}

		return nil
	})

	return sent, func() {
		cancel()
		check(b, producer.Wait())
	}
}

// addBulk waits for a sink's table, and adds the files of the table that has the same path in a directory.
func addBulk(b *testing.B, dir string, lake objstore.Bucket, path string) *delta.Snapshot {
	var table *delta.Table
	proc.Eventually(b, loadTimeout, "the sink has written rows", func() (bool, string) {
		var err error
		table, err = delta.Open(b.Context(), lake, path)
		return err == nil && table.Cached().NumFiles() > 0, fmt.Sprint(err)
	})

	bulk, err := delta.Open(b.Context(), openLake(b, "file://"+dir), path)
	check(b, err)
	commit := table.NewCommit(table.Cached())
	for file := range bulk.Cached().Files() {
		upload(b, filepath.Join(dir, path, file.Path), lake, path+"/"+file.Path)
		commit.Append(delta.Add{Path: file.Path, Size: file.Size, Stats: file.Stats, Tags: file.Tags, DataChange: true})
	}

	outcome := commit.Do(b.Context())
	check(b, outcome.Err)
	return outcome.Snapshot
}

// awaitCount waits until the gold table counts at least so many events, and returns its count.
func awaitCount(b *testing.B, lake objstore.Bucket, least int64) (count int64) {
	proc.Eventually(b, loadTimeout, "the gold table counts all events", func() (bool, string) {
		time.Sleep(time.Second)
		query, err := sql.Prepare(b.Context(), "SELECT sum(n) FROM gold.result", sql.Lake{Bucket: lake}, sql.Options{})
		check(b, err)
		for record, err := range query.Run(b.Context()) {
			check(b, err)
			count = sql.WholeAt(record, 0)
		}
		return count >= least, fmt.Sprint(count, " of ", least)
	})
	return count
}

// longestPause returns the longest time between two commits of a table since a version.
func longestPause(b *testing.B, table *delta.Table, from int64) time.Duration {
	s, err := table.Snapshot(b.Context())
	check(b, err)

	var last, longest int64
	for commit, err := range table.Commits(b.Context(), from, s.Version) {
		check(b, err)
		if last != 0 {
			longest = max(longest, commit.CommitInfo.Timestamp-last)
		}
		last = commit.CommitInfo.Timestamp
	}
	return time.Duration(longest) * time.Millisecond
}
