package simulation

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/testhook"
)

// countedCluster is three nodes without faults, whose work is counted. Their broker is 10 ms away.
type countedCluster struct {
	installation
	t        *testing.T
	links    *network
	broker   *kfake.Cluster
	producer *kgo.Client
	lake     objstore.Bucket
	seeds    []string
	nodes    [3]countedNode
	rows     int // in each table

	mu      sync.Mutex
	counted map[work]int
}

type countedNode struct {
	*node.Node
	dir  string
	rest *process
	stop func()
}

func startCountedCluster(t *testing.T, port int, in installation) *countedCluster {
	c := &countedCluster{installation: in, t: t, links: newNetwork(), lake: mem.New("lake"), counted: map[work]int{}}
	t.Cleanup(func() { time.Sleep(time.Hour) }) // for goroutines that end with a timeout

	for i := range c.nodes {
		c.seeds = append(c.seeds, loopback(port+1+i))
		c.nodes[i].dir = (&world{t: t}).tempDir()
	}

	c.startBroker(port)
	for i := range c.nodes {
		c.startNode(i)
	}

	t.Cleanup(func() {
		var stopping sync.WaitGroup
		for _, n := range c.nodes {
			stopping.Go(n.stop)
		}
		stopping.Wait()
	})

	c.awaitNodes()
	return c
}

func (c *countedCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *countedCluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := (&endpoint{network: c.links}).dial(ctx, "", address)
	if err != nil {
		return nil, err
	}
	if slices.Contains(c.seeds, address) {
		return conn, nil
	}
	return distantConn{conn}, nil
}

// distantConn delays the requests to a broker. It spares the first of each connection, ApiVersions, for which Sarama waits with a lock that
// would stop the simulated time.
type distantConn struct{ net.Conn }

func (c distantConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) != kmsg.ApiVersions {
		time.Sleep(10 * time.Millisecond)
	}
	return c.Conn.Write(request)
}

func (c *countedCluster) startBroker(port int) {
	host := &endpoint{network: c.links}
	noCompaction := kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "1000000000"})
	var err error
	c.broker, err = kfake.NewCluster(kfake.Ports(port), kfake.ListenFn(host.listen), noCompaction,
		kfake.SeedTopics(int32(c.partitions), c.topics()...))
	c.must(err)
	c.t.Cleanup(c.broker.Close)

	c.broker.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		c.count(kafkaRequests)
		if kmsg.Key(request.Key()) == kmsg.Metadata {
			c.count(metadataRequests)
		}
		return nil, nil, false
	})

	c.producer, err = kgo.NewClient(kgo.SeedBrokers(loopback(port)), kgo.Dialer(c.dial), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.must(err)
	c.t.Cleanup(c.producer.Close)
}

func (c *countedCluster) startNode(i int) {
	n := &c.nodes[i]
	loaded, err := settings.Load(settings.Sources{Flags: map[string]string{
		"node.id":                 fmt.Sprint("n", i+1),
		"data.dir":                n.dir,
		"memory.limit":            "16GiB", // Each node sees the memory of the whole test.
		"log.level":               "debug",
		"rest.listen":             restAddress,
		"peer.listen":             c.seeds[i],
		"cluster.join":            strings.Join(c.seeds, ","),
		"kafka.bootstrap.servers": c.broker.ListenAddrs()[0],
	}})

	c.must(err)
	loaded.LakeURL = c.lake.URL()
	if c.billed {
		loaded.LakeURL = billedLake + "?endpoint=http://" + c.seeds[i] // in case a request bypasses the model
	}

	rest := &process{}
	rest.client = &http.Client{Transport: &http.Transport{DialContext: rest.network.DialContext}}
	ctx := testhook.With(context.Background(), func(context.Context, string) (objstore.Bucket, error) { return countedLake{c}, nil })
	ctx = testhook.With[testhook.Dial](ctx, c.dial)
	ctx = testhook.With[testhook.Listen](ctx, func(network, address string) (net.Listener, error) {
		if address == restAddress {
			return rest.network.Listen(network, address)
		}
		return (&endpoint{network: c.links, latency: time.Millisecond}).listen(network, address)
	})

	log := slog.NewTextHandler(countedLog{c}, &slog.HandlerOptions{Level: slog.LevelDebug})
	n.Node, err = node.Start(ctx, node.Options{Settings: loaded, Log: log})
	c.must(err)

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		if err := n.Run(ctx); err != nil {
			c.t.Error(err)
		}
	})

	n.rest = rest
	n.stop = func() {
		rest.client.CloseIdleConnections()
		cancel()
		running.Wait()
	}
}

func (c *countedCluster) restartNodes() {
	for i := range c.nodes {
		c.nodes[i].stop()
		c.startNode(i)
		c.awaitNodes()
	}
}

func (c *countedCluster) await(check func() error) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(time.Second) {
		if check() == nil {
			return
		}
	}
	c.must(check())
}

func (c *countedCluster) awaitNodes() {
	for _, n := range c.nodes {
		c.await(func() error { return n.rest.request("GET", "/readyz", nil, nil) })
	}
}

// topics returns those of the first sink, then those of the second, and so on.
func (c *countedCluster) topics() (names []string) {
	for i := range c.sinks * c.tables {
		names = append(names, fmt.Sprintf("app%d_tenant%d", i/c.tables, i%c.tables))
	}
	return names
}

// configure creates or changes all connectors, one after the other. Every other sink selects its topics with a pattern.
func (c *countedCluster) configure(intervalMs int) {
	put := func(name string, config map[string]string) {
		c.must(c.nodes[0].rest.request("PUT", "/connectors/"+name+"/config", config, nil))
	}

	for i := range c.sinks {
		config := map[string]string{"connector.class": "LakehouseSink", "commit.interval.ms": strconv.Itoa(intervalMs)}
		if i%2 == 0 {
			config["topics.regex"] = fmt.Sprintf("app%d_.*", i)
		} else {
			config["topics"] = strings.Join(c.topics()[i*c.tables:][:c.tables], ",")
		}
		put(fmt.Sprint("app", i), config)
	}

	for i := range c.golds {
		topic := c.topics()[i%c.sinks]
		c.awaitTable("silver/" + topic)
		put(fmt.Sprint("report", i), map[string]string{
			"connector.class":  "LakehouseGold",
			"gold.query":       "SELECT id, count(*) AS n FROM silver." + topic + " GROUP BY id",
			"gold.interval.ms": strconv.Itoa(intervalMs),
		})
	}
}

// insertRows sends an insert to each partition.
func (c *countedCluster) insertRows() {
	const event = `{"op":"c","after":{"id":%d,"name":"a","city":"b","total":1},` +
		`"source":{"connector":"postgresql","name":"db","db":"shop","schema":"public","table":%q,"lsn":%[1]d}}`

	var records []*kgo.Record
	for partition := range int32(c.partitions) {
		c.rows++
		for _, topic := range c.topics() {
			key := fmt.Appendf(nil, `{"id":%d}`, c.rows)
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: key, Value: fmt.Appendf(nil, event, c.rows, topic)})
		}
	}
	c.must(c.producer.ProduceSync(c.t.Context(), records...).FirstErr())
}

// awaitTables waits until all tables have their rows, so that a cluster cannot be cheap by leaving its work undone.
func (c *countedCluster) awaitTables() {
	for _, topic := range c.topics() {
		c.awaitTable("silver/" + topic)
	}
	for i := range c.golds {
		c.awaitTable(fmt.Sprint("gold/report", i))
	}
}

func (c *countedCluster) awaitTable(path string) {
	c.await(func() error {
		table, err := delta.Open(c.t.Context(), c.lake, path)
		if err != nil {
			return err
		}
		if rows, _ := table.Cached().NumRecords(); rows != int64(c.rows) {
			return fmt.Errorf("%s has %d rows, want %d", path, rows, c.rows)
		}
		return nil
	})
}

func (c *countedCluster) count(kind work) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counted[kind]++
}

// counts returns the work since the cluster was founded.
func (c *countedCluster) counts() map[work]int {
	families, err := c.nodes[0].Metrics().Gather()
	c.must(err)

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, family := range families {
		if family.GetName() == "sluice_raft_applied_index" {
			c.counted[raftEntries] = int(family.GetMetric()[0].GetGauge().GetValue())
		}
	}
	return maps.Clone(c.counted)
}

// countedLog finds the planner's runs in the log of a node.
type countedLog struct{ cluster *countedCluster }

func (l countedLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("planned the tasks")) {
		l.cluster.count(plannerRuns)
	}
	if verbose {
		return os.Stdout.Write(line)
	}
	return len(line), nil
}

// countedLake is the lake as the nodes see it.
type countedLake struct{ cluster *countedCluster }

func (l countedLake) request() objstore.Bucket {
	l.cluster.count(lakeRequests)
	return l.cluster.lake
}

func (l countedLake) URL() string {
	if l.cluster.billed {
		return billedLake
	}
	return l.cluster.lake.URL()
}

func (countedLake) Close() error { return nil }

func (l countedLake) Get(ctx context.Context, key string) ([]byte, error) {
	return l.request().Get(ctx, key)
}

func (l countedLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	return l.request().ReadRange(ctx, key, offset, length)
}

func (l countedLake) Stat(ctx context.Context, key string) (objstore.Info, error) {
	return l.request().Stat(ctx, key)
}

func (l countedLake) Put(ctx context.Context, key string, data []byte) error {
	return l.request().Put(ctx, key, data)
}

func (l countedLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	return l.request().PutIfAbsent(ctx, key, data)
}

func (l countedLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	return l.request().Create(ctx, key)
}

func (l countedLake) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return l.request().List(ctx, prefix, after)
}

func (l countedLake) Delete(ctx context.Context, key string) error {
	return l.request().Delete(ctx, key)
}
