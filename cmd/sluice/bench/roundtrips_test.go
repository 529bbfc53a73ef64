package bench

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/sink/sinktask"
)

const roundTripPartitions = 12

// TestRoundTrips measures the rate to which S3's latencies limit the backlog of one table. It runs in simulated time, where computing takes
// no time, so the result is an upper limit that does not depend on the machine.
//
//	SLUICE_BENCH_CLUSTERS  the clusters to measure, as NODESxMIB, such as 1x1600,3x12288
//	SLUICE_BENCH_EVENTS    the number of events (2 000 000)
func TestRoundTrips(t *testing.T) {
	clusters := os.Getenv("SLUICE_BENCH_CLUSTERS")
	if clusters == "" {
		t.Skip("SKIPPED: SLUICE_BENCH_CLUSTERS names no clusters; make bench-round-trips sets it")
	}
	events := expect.Must(strconv.ParseInt(cmp.Or(os.Getenv("SLUICE_BENCH_EVENTS"), "2000000"), 10, 64))

	synctest.Test(t, func(t *testing.T) {
		b := &roundTripBench{t: t, broker: broker.StartSimulated(t), form: expect.Must(ordertable.Named(formatJSON)), events: events}
		b.produce()

		for cluster := range strings.SplitSeq(clusters, ",") {
			var nodes int
			var mebibytes int64
			expect.Must(fmt.Sscanf(cluster, "%dx%d", &nodes, &mebibytes))
			fmt.Printf("%d × %5d MiB: %s\n", nodes, mebibytes, b.measure(nodes, mebibytes<<20))
		}
	})
}

type roundTripBench struct {
	t      *testing.T
	broker *broker.Simulated
	form   ordertable.Form
	events int64
}

func (b *roundTripBench) produce() {
	b.broker.Topic(ordersTopic, roundTripPartitions)
	client := expect.Must(kgo.NewClient(kgo.SeedBrokers(b.broker.ListenAddrs()...), kgo.Dialer(b.broker.Network.DialContext),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(512<<10), kgo.MaxBufferedRecords(100_000)))
	defer client.Close()

	next := orderRecords(b.form, roundTripPartitions)
	produced := kgo.AbortingFirstErrPromise(client)
	for range b.events {
		client.Produce(b.t.Context(), expect.Must(next()), produced.Promise())
	}
	expect.NoError(b.t, produced.Err())
}

// measure loads the backlog into an empty lake, and describes that. The rate counts from the first merge to the one that passes nine tenths
// of the events, since starting and the wait of the last rows for their interval do not grow with the backlog.
func (b *roundTripBench) measure(nodes int, memory int64) string {
	lake := &delayedLake{Bucket: mem.New("lake")}
	ctx, stop := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()

	var runtimes []*worker.Runtime
	for node := range nodes {
		rt := b.newNode(node, nodes, memory, lake)
		runtimes = append(runtimes, rt)
		running.Go(func() { expect.NoError(b.t, rt.Run(ctx)) })
	}

	began := time.Now()
	var peak int64
	awaitMerged := func(events int64) sinktask.TableStats {
		for ; time.Since(began) < time.Hour; time.Sleep(10 * time.Millisecond) {
			stats := runtimes[0].Stats()
			peak = max(peak, stats.Memory.Rows+stats.Memory.Hot+stats.Memory.Cold)
			if len(stats.Tables) == 1 && stats.Tables[0].Events >= events {
				return stats.Tables[0]
			}
		}
		b.t.Fatalf("the backlog is not merged after an hour: %+v", runtimes[0].Stats())
		return sinktask.TableStats{}
	}

	first := awaitMerged(1).Events
	firstAt := time.Now()
	most := awaitMerged(b.events / 10 * 9).Events
	rate := float64(most-first) / time.Since(firstAt).Seconds()
	table := awaitMerged(b.events)

	return fmt.Sprintf("%6.0f events a second, %4.1f s in all, %2d merges, %d rows, %3d writes, %4d reads, up to %3d MB on the owner",
		rate, time.Since(began).Seconds(), table.Merges, table.Rows, lake.writes.Load(), lake.reads.Load(), peak/1e6)
}

// newNode returns one of some nodes, which share the partitions equally. The first one owns the table.
func (b *roundTripBench) newNode(node, nodes int, memory int64, lake objstore.Bucket) *worker.Runtime {
	config := b.form.Properties()
	config["connector.class"] = "LakehouseSink"
	config["topics"] = ordersTopic
	config["lake.url"] = lake.URL()

	table := cluster.TaskID{Connector: "bench", Kind: cluster.TableTask, Table: "silver/" + ordersTopic}
	all := []cluster.Assignment{{Node: "0", Epoch: 1, Task: cluster.Task{ID: table, Topics: []string{ordersTopic}}}}
	for p := range int32(roundTripPartitions) {
		id := cluster.TaskID{Connector: "bench", Kind: cluster.PartitionTask, Topic: ordersTopic, Group: p}
		task := cluster.Task{ID: id, Partitions: []int32{p}}
		all = append(all, cluster.Assignment{Node: strconv.Itoa(int(p) % nodes), Epoch: 1, Task: task})
	}

	name := strconv.Itoa(node)
	own := &static{
		conns: []cluster.Connector{{Name: "bench", Config: config, Target: cluster.TargetRunning, Version: 1}},
		mine:  slices.DeleteFunc(slices.Clone(all), func(a cluster.Assignment) bool { return a.Node != name }),
	}

	return expect.Must(worker.New(worker.Options{
		Node:        name,
		Ownership:   staticCluster{own, all},
		Kafka:       kafka.Properties{"bootstrap.servers": b.broker.Servers()},
		OpenLake:    func(context.Context, string) (objstore.Bucket, error) { return lake, nil },
		Formats:     formats.Default(),
		DataDir:     b.t.TempDir(),
		MemoryLimit: memory,
		Logger:      slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
		BaseContext: func() context.Context {
			return testhook.With[testhook.Dial](context.Background(), b.broker.Network.DialContext)
		},
	}))
}

// staticCluster is a static Ownership that also knows the tasks of the other nodes.
type staticCluster struct {
	*static
	all []cluster.Assignment
}

func (c staticCluster) Assignments() []cluster.Assignment { return c.all }

// delayedLake answers as late as S3 does within a region, and counts the requests that Sluice would send to it.
type delayedLake struct {
	objstore.Bucket
	reads, writes atomic.Int64
}

const (
	s3ReadDelay, s3WriteDelay = 25 * time.Millisecond, 70 * time.Millisecond
	s3BytesPerSecond          = 80_000_000 // of one request
	// Package blob uploads large objects in parts of this size, and several at once.
	s3PartBytes, s3PartsAtOnce = 8 << 20, 4
)

func transferTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / s3BytesPerSecond
}

func (l *delayedLake) read(bytes int) {
	l.reads.Add(1)
	time.Sleep(s3ReadDelay + transferTime(bytes))
}

// write waits for an upload, which takes a single request up to maxSingle bytes.
func (l *delayedLake) write(bytes, maxSingle int) {
	if bytes <= maxSingle {
		l.writes.Add(1)
		time.Sleep(s3WriteDelay + transferTime(bytes))
		return
	}

	// One more request begins the upload, and one completes it.
	l.writes.Add(int64(2 + (bytes+s3PartBytes-1)/s3PartBytes))
	time.Sleep(2 * s3WriteDelay)
	for ; bytes > 0; bytes -= s3PartsAtOnce * s3PartBytes {
		time.Sleep(s3WriteDelay + transferTime(min(bytes, s3PartBytes)))
	}
}

func (*delayedLake) URL() string  { return "s3://bucket/lake" }
func (*delayedLake) Close() error { return nil }

func (l *delayedLake) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := l.Bucket.Get(ctx, key)
	l.read(len(data))
	return data, err
}

func (l *delayedLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := l.Bucket.ReadRange(ctx, key, offset, length)
	l.read(len(data))
	return data, err
}

func (l *delayedLake) Stat(ctx context.Context, key string) (objstore.Info, error) {
	l.read(0)
	return l.Bucket.Stat(ctx, key)
}

func (l *delayedLake) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	l.read(0)
	return l.Bucket.List(ctx, prefix, after)
}

func (l *delayedLake) Put(ctx context.Context, key string, data []byte) error {
	l.write(len(data), 2*s3PartBytes)
	return l.Bucket.Put(ctx, key, data)
}

func (l *delayedLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	l.write(len(data), len(data))
	return l.Bucket.PutIfAbsent(ctx, key, data)
}

func (l *delayedLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	return &delayedWriter{ctx: ctx, lake: l, key: key}, nil
}

type delayedWriter struct {
	bytes.Buffer
	ctx  context.Context
	lake *delayedLake
	key  string
}

func (w *delayedWriter) Close() error {
	w.lake.write(w.Len(), s3PartBytes)
	return w.lake.Bucket.Put(w.ctx, w.key, w.Bytes())
}
