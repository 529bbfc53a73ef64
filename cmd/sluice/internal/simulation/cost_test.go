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
	// burstFor is the time in which the sinks spend their savings, and billFor that in which their writes are counted afterwards.
	burstFor, billFor = 4 * time.Minute, 15 * time.Minute
	// costGroups is the number of partitions or tables that each commit touches.
	costGroups = 8
	// moveBurst is the most that a sink may spend in addition when tasks move, since their new node starts with a credit.
	moveBurst = costLimit / 100
)

// checkCosts waits for the end of the first burst, and then compares the real writes of some sinks with their limit. The key of each object
// contains one of its sink's marks. ownersOf describes where a sink's tasks are, which depends on the real CPU time, and so on the machine.
func (w *world) checkCosts(marks map[string][]string, ownersOf func(sink string) string) {
	owners, moves := map[string]string{}, map[string]int{}
	countMoves := func(d time.Duration) {
		for range d / time.Minute {
			w.wait(time.Minute)
			for sink := range marks {
				now := ownersOf(sink)
				if before, ok := owners[sink]; ok && before != now {
					moves[sink]++
				}
				owners[sink] = now
			}
		}
	}

	w.wait(burstFor - 2*time.Minute)
	countMoves(2 * time.Minute)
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
	countMoves(billFor)

	allowed := costLimit * billFor.Hours() / 24
	for sink, count := range writes {
		got := float64(count.Load())
		bursts := float64(moves[sink] * moveBurst)
		w.t.Logf("%s has made %.0f of %.0f writes, with %d moves", sink, got, allowed, moves[sink])
		if got > 1.1*allowed+bursts || got < 0.6*allowed {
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
				w.checkCosts(map[string][]string{sinkName: databaseMarks}, func(string) string { return "the only node" })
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
	inCluster(t, ports.Consecutive(t, clusterPorts), 2, s, func(c *cluster) {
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

		c.wait(30 * time.Second)
		for name := range sinks {
			c.checkDailyWrites(name, s.founders)
		}

		c.checkCosts(marks, func(sink string) string {
			tasks, err := c.assignments(sink)
			c.must(err)
			return fmt.Sprint(tasks)
		})
	})
}

// sendToAllGroups sends events of each kind to each partition until ctx ends, and closes the producer.
func (c *cluster) sendToAllGroups(ctx context.Context, producer *kgo.Client) {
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

// checkDailyWrites checks that the status of a new sink does not present its first burst as its daily cost, which would be about thirty
// times the limit. A node does not know what the others wrote before it first asked them, so at first each may claim the whole limit.
func (c *cluster) checkDailyWrites(sink string, nodes int) {
	var tasks []struct {
		Figures struct {
			WritesADay float64 `json:"store_writes_a_day"`
		}
	}
	c.call("GET", "/sluice/v1/connectors/"+sink+"/tasks", nil, &tasks)

	writes := 0.0
	for _, task := range tasks {
		writes += task.Figures.WritesADay
	}
	if writes < 0.2*costLimit || writes > 1.2*costLimit*float64(nodes) {
		c.t.Errorf("the status of %s shows %.0f writes a day, with a limit of %d", sink, writes, costLimit)
	}
}
