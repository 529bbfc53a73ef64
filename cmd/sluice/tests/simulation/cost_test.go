package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/ports"
)

const (
	costLimit = 43_200
	// burstFor is the time in which the sinks create their tables, and billFor that in which their writes are counted afterwards.
	burstFor, billFor = 4 * time.Minute, 15 * time.Minute
	// costGroups is the number of partitions or tables that each commit touches.
	costGroups = 8
)

// checkCosts waits for the end of the first burst, and then compares the real writes of some sinks with their limit. The key of each object
// contains one of its sink's marks.
func (w *world) checkCosts(marks map[string][]string) {
	w.wait(burstFor)
	writes := map[string]*atomic.Int64{}
	for sink := range marks {
		writes[sink] = &atomic.Int64{}
	}

	w.onBilled.Store(new(func(key string) {
		for sink, texts := range marks {
			if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(key, text) }) {
				writes[sink].Add(1)
			}
		}
	}))
	w.wait(billFor)

	allowed := costLimit * billFor.Hours() / 24
	for sink, count := range writes {
		got := float64(count.Load())
		w.t.Logf("%s has made %.0f of %.0f writes", sink, got, allowed)
		if got > 1.1*allowed || got < 0.6*allowed {
			w.t.Errorf("%s does not keep to its limit", sink)
		}
	}
}

// costlySetup has a sink of a database whose commits touch many partitions.
func costlySetup(variablePath bool) setup {
	return setup{
		kinds:        []kind{plain},
		billed:       true,
		unchecked:    true,
		variablePath: variablePath,
		sink: map[string]string{
			"commit.cost.limit":       strconv.Itoa(costLimit),
			"silver.columns.computed": fmt.Sprintf(`{"part": after.id %% %d}`, costGroups),
			"silver.partition.by":     "part",
		},
	}
}

var databaseMarks = []string{sourceName, "silver/plain"}

func TestAMirrorKeepsItsCostLimit(t *testing.T) {
	for _, variablePath := range []bool{false, true} {
		t.Run(fmt.Sprint("in rounds: ", !variablePath), func(t *testing.T) {
			inWorld(t, ports.Free(t), 2, costlySetup(variablePath), func(w *world) {
				w.everyTick = w.supervise
				w.start(w.tempDir())
				w.checkCosts(map[string][]string{sinkName: databaseMarks})
			})
		})
	}
}

func TestEachKindOfSinkKeepsItsCostLimit(t *testing.T) {
	const byTable, byPartition = "format.append.table.field", "silver.partition.by"
	sinks := map[string]map[string]string{
		"raw-partitions":    {byPartition: "kind"},
		"raw-tables":        {byTable: "kind"},
		"keyed-partitions":  {byPartition: "kind", "silver.keys": "id"},
		"direct-partitions": {"bronze.enabled": "false", byPartition: "kind"},
		"direct-tables":     {"bronze.enabled": "false", byTable: "kind"},
	}

	s := clusterSetup{setup: costlySetup(false), founders: 3, latency: 2 * time.Millisecond}
	inCluster(t, ports.Consecutive(t, clusterPorts), 2, s, func(c *simCluster) {
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		c.must(c.broker.CreateTopic(clicksTopic, 4, nil))
		producer := c.newProducer()
		c.running.Go(func() { c.sendToAllGroups(ctx, producer) })

		marks := map[string][]string{sinkName: databaseMarks}
		for _, name := range slices.Sorted(maps.Keys(sinks)) {
			settings := sinks[name]
			props := map[string]string{
				"connector.class":   "LakehouseSink",
				"cdc.format":        "append",
				"topics":            clicksTopic,
				"commit.cost.limit": strconv.Itoa(costLimit),
				"bronze.path":       "raw/" + name,
				"silver.path":       "events/" + name,
			}
			if settings[byTable] != "" {
				props["silver.path"] += "/${table}"
			}

			maps.Copy(props, settings)
			c.call("PUT", "/connectors/"+name+"/config", props, nil)
			marks[name] = []string{name}
		}

		c.checkCosts(marks)
	})
}

// sendToAllGroups sends events of each kind to each partition until ctx ends, and closes the producer.
func (c *simCluster) sendToAllGroups(ctx context.Context, producer *kgo.Client) {
	defer producer.Close()

	for id := 0; sleep(ctx, 2*time.Second) == nil; {
		var records []*kgo.Record
		for i := range 4 * costGroups {
			id++
			value := fmt.Appendf(nil, `{"id":%d,"kind":"k%d"}`, id, i%costGroups)
			records = append(records, &kgo.Record{Topic: clicksTopic, Partition: int32(i / costGroups), Value: value})
		}

		if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil && ctx.Err() == nil {
			c.fail("the application cannot send its events: %v", err)
		}
	}
}

// checkDailyWrites checks that the status of a new sink shows its real rate of writes, and calls all that is beyond its limit a burst.
func (c *simCluster) checkDailyWrites(sink string, want, limit float64) {
	var tasks []struct {
		Figures struct {
			WritesADay float64 `json:"store_writes_a_day"`
			BurstADay  float64 `json:"store_burst_writes_a_day"`
		}
	}
	c.call("GET", "/sluice/v1/connectors/"+sink+"/tasks", nil, &tasks)

	var writes, burst float64
	for _, task := range tasks {
		writes += task.Figures.WritesADay
		burst += task.Figures.BurstADay
	}

	c.t.Logf("the status shows %.0f of %.0f writes a day, with a burst of %.0f", writes, want, burst)
	if lasting := writes - burst; writes < 0.9*want || writes > 1.1*want || lasting < 0.5*limit || lasting > 1.1*limit {
		c.t.Errorf("the status of %s is wrong", sink)
	}
}
