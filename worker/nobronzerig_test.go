package worker

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/layout"
)

const visitsTable = "silver/" + topic

// eventCluster is some nodes that share a broker and a lake, and append the events of a topic.
type eventCluster struct {
	*testing.T
	lake  objstore.Bucket
	b     *broker.Broker
	nodes []*world
	sink  cluster.Connector
	epoch uint64
	// sent counts the events, which have their number as their id.
	sent int
	// shares has the number of events that each partition gets in a round. Offsets are given in rounds, too.
	shares []int64
}

// perRound is the number of events in a round of startUnevenCluster.
const perRound = 6

// startUnevenCluster starts nodes without tasks. The topic has three partitions of different sizes, and the sink has no bronze.
func startUnevenCluster(t *testing.T, lake objstore.Bucket, nodes int, settings ...string) *eventCluster {
	t.Helper()
	return startClusterWithShares(t, lake, nodes, []int64{2, 3, 1}, settings)
}

// startEventCluster is like startUnevenCluster, for tests that need exactly one partition on each node.
func startEventCluster(t *testing.T, lake objstore.Bucket, nodes int, settings ...string) *eventCluster {
	t.Helper()
	return startClusterWithShares(t, lake, nodes, slices.Repeat([]int64{1}, nodes), settings)
}

func startClusterWithShares(t *testing.T, lake objstore.Bucket, nodes int, shares []int64, settings []string) *eventCluster {
	t.Helper()
	c := &eventCluster{T: t, lake: lake, b: broker.Start(t), shares: shares}
	c.b.Topic(topic, int32(len(shares)))
	c.sink = connector("c", append([]string{"cdc.format", "append", "bronze.enabled", "false"}, settings...)...)
	if slices.Contains(settings, "iceberg.tables.route-field") {
		delete(c.sink.Config, "cdc.format")
	}

	for range nodes {
		node := &world{t: t, b: c.b, c: newCluster(), lake: lake}
		node.start()
		c.nodes = append(c.nodes, node)
	}
	return c
}

func ofThreeKinds(id int, _ int32) string { return fmt.Sprintf(`"kind":"db.k%d"`, id%3) }

// tableLayout is some settings, with the tables that they give the events of ofThreeKinds.
type tableLayout struct{ settings, tables []string }

// layouts returns one with a single table, and one with the routing of the Iceberg sink.
func layouts(t *testing.T) map[string]tableLayout {
	catalog := httptest.NewServer(http.NotFoundHandler()) // the class needs one, but only a leader publishes
	t.Cleanup(catalog.Close)
	routing := []string{"connector.class", "org.apache.iceberg.connect.IcebergSinkConnector", "iceberg.catalog.type", "rest",
		"iceberg.catalog.uri", catalog.URL, "iceberg.tables.dynamic-enabled", "true", "iceberg.tables.route-field", "kind",
		"bronze.path", "bronze/${topic}"}
	return map[string]tableLayout{
		"one table": {nil, []string{visitsTable}},
		"routed":    {routing, []string{"silver/c/db.k0", "silver/c/db.k1", "silver/c/db.k2"}},
	}
}

// tableTask returns the task of the sink's tables.
func (c *eventCluster) tableTask() cluster.Task {
	task := tableTask()
	if c.sink.Config["iceberg.tables.route-field"] != "" {
		task.ID.Table = "silver/c/${table}"
	}
	return task
}

// assign gives a node other tasks, or restarts those that it has.
func (c *eventCluster) assign(node int, tasks ...cluster.Task) {
	c.epoch++
	view := c.nodes[node].c
	view.set(func() { view.conns, view.mine = []cluster.Connector{c.sink}, own(c.epoch, tasks...) })
}

// partitionsOf returns the task with the partitions that a node usually reads.
func (c *eventCluster) partitionsOf(node int) cluster.Task {
	var partitions []int32
	for p := node; p < len(c.shares); p += len(c.nodes) {
		partitions = append(partitions, int32(p))
	}
	return partitionTask(int32(node), partitions...)
}

// run gives each node its partitions, and the first one the table too.
func (c *eventCluster) run() {
	c.assign(0, c.partitionsOf(0), c.tableTask())
	for i := 1; i < len(c.nodes); i++ {
		c.assign(i, c.partitionsOf(i))
	}
}

// stop ends all tasks, and waits for that.
func (c *eventCluster) stop() {
	for i, node := range c.nodes {
		c.assign(i)
		until(c.T, "the tasks have ended", func() bool { return len(node.rt.Stats().Tasks) == 0 })
	}
}

// configure changes settings for the tasks that are assigned from now on.
func (c *eventCluster) configure(settings ...string) {
	c.sink.Config = maps.Clone(c.sink.Config)
	c.sink.Version++
	for pair := range slices.Chunk(settings, 2) {
		c.sink.Config[pair[0]] = pair[1]
	}
}

// send sends n rounds of events. members returns what they have besides their id, such as `"page":"/"`.
func (c *eventCluster) send(n int, members func(id int, partition int32) string) {
	var records []*kgo.Record
	for partition := range int32(len(c.shares)) {
		for range int64(n) * c.shares[partition] {
			records = append(records, broker.Rec(topic, partition, "", fmt.Sprintf(`{"id":%d,%s}`, c.sent, members(c.sent, partition))))
			c.sent++
		}
	}
	c.b.Put(records...)
}

func pageView(id int, _ int32) string { return fmt.Sprintf(`"page":"/p/%d"`, id%7) }

// column returns the values of a column, or none if the table or the column does not exist.
func (c *eventCluster) column(path, name string) (values []connectors.Value) {
	table, err := delta.Open(c.Context(), c.lake, path)
	if err != nil {
		return nil
	}

	s := table.Cached()
	at := s.Schema().Index(name)
	if at < 0 {
		return nil
	}

	for batch, err := range rows.Scan(c.Context(), s, rows.Options{Columns: []string{name}}) {
		if err != nil {
			c.Fatal(err)
		}
		for i := range int(batch.Record.NumRows()) {
			value := columnar.ValueAt(batch.Record.Column(0), s.Schema().Fields[at].Type, i)
			value.Str = strings.Clone(value.Str)
			values = append(values, value)
		}
	}

	return values
}

// present counts the values of a column that are not NULL.
func (c *eventCluster) present(path, name string) int {
	return len(slices.DeleteFunc(c.column(path, name), func(v connectors.Value) bool { return v.State != connectors.Present }))
}

// awaitOnce waits until some tables together have n events, and fails if one is there twice.
func (c *eventCluster) awaitOnce(n int, paths ...string) {
	c.Helper()
	proc.Eventually(c.T, time.Minute, fmt.Sprint(n, " events in ", paths), func() (bool, string) {
		seen := map[int64]bool{}
		for _, path := range paths {
			for _, id := range c.column(path, "id") {
				if seen[id.Int] {
					c.Fatalf("event %d is stored twice", id.Int)
				}
				seen[id.Int] = true
			}
		}

		return len(seen) == n, fmt.Sprint(len(seen), " ", c.traces())
	})
}

// traces returns what the tasks of all nodes report.
func (c *eventCluster) traces() (all string) {
	for _, node := range c.nodes {
		for _, task := range node.rt.Stats().Tasks {
			all += task.Trace
		}
	}
	return all
}

// objects returns the keys in the lake that begin with a prefix.
func (c *eventCluster) objects(prefix string) (keys []string) {
	for info, err := range c.lake.List(c.Context(), prefix, "") {
		if err != nil {
			c.Fatal(err)
		}
		keys = append(keys, info.Key)
	}
	return keys
}

// deleteRecords makes Kafka delete the first rounds of records.
func (c *eventCluster) deleteRecords(rounds int64) {
	for partition := range int32(len(c.shares)) {
		if err := c.b.DeleteRecords(topic, partition, rounds*c.shares[partition]); err != nil {
			c.Fatal(err)
		}
	}
}

// awaitOffsets waits until the stored offsets have passed some rounds. A topic with several tables commits them after the rows, so a task
// that is taken away in between needs those records again.
func (c *eventCluster) awaitOffsets(rounds int64) {
	cfg, err := config.Parse(c.sink.Named().Config, config.Defaults{})
	if err != nil {
		c.Fatal(err)
	}

	want := map[int32]int64{}
	for partition := range int32(len(c.shares)) {
		want[partition] = rounds * c.shares[partition]
	}

	proc.Eventually(c.T, time.Minute, fmt.Sprint("the offsets ", want), func() (bool, string) {
		passed, err := layout.Of(cfg, topic).PassedOffsets(layout.In(c.Context(), c.lake))
		return maps.Equal(passed, want), fmt.Sprint(passed, err)
	})
}
