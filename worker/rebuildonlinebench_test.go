package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

const (
	// The table of BenchmarkRebuildPause begins with pauseRows, and gets pauseRate events a second.
	pauseRows, pauseRate = 10_000_000, 5000
	pausePartitions      = 4
)

// visitTraffic sends numbered visits to a node.
type visitTraffic struct {
	*world
	sent int64
}

func (v *visitTraffic) sendUpTo(total int64) {
	var records []*kgo.Record
	at := time.Now().UTC().Format(time.RFC3339)
	for ; v.sent < total; v.sent++ {
		event := visit{id: v.sent, user: v.sent % 99_991, at: at, seconds: 1.5}
		event.session = fmt.Sprintf("%016x", uint64(v.sent)*0x9e3779b97f4a7c15)
		event.page = fmt.Sprint("/products/", v.sent%4999)
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(v.sent % pausePartitions), Value: event.json()})
	}

	v.b.Put(records...)
}

// drain waits until the table has exactly the visits that were sent, and frees the broker's memory.
func (v *visitTraffic) drain() {
	proc.Eventually(v.t, 5*time.Minute, fmt.Sprint(v.sent, " rows"), func() (bool, string) {
		table, err := delta.Open(v.t.Context(), v.lake, visitsTable)
		if err != nil {
			return false, err.Error()
		}
		return int64(rowsIn(table.Cached())) == v.sent, fmt.Sprint(rowsIn(table.Cached()))
	})

	for partition := range int32(pausePartitions) {
		if err := v.b.DeleteRecords(topic, partition, v.sent/pausePartitions); err != nil {
			v.t.Fatal(err)
		}
	}
}

// longestPause sends visits until the rebuilt table has taken some, and returns the longest time in which a partition has not advanced.
func (v *visitTraffic) longestPause(table *delta.Table) (longest time.Duration) {
	began, offset := time.Now(), int64(0)
	advancedAt := began
	for commitsAfterSwitch := 0; commitsAfterSwitch < 3; time.Sleep(50 * time.Millisecond) {
		v.sendUpTo(pauseRows + int64(time.Since(began).Seconds()*pauseRate))
		longest = max(longest, time.Since(advancedAt))
		if time.Since(began) > time.Hour {
			v.t.Fatal("the table was not rebuilt")
		}

		s := must(table.Snapshot(v.t.Context()))
		if next := silver.AppendedOffsets(s)[topic][0]; next > offset {
			offset = next
			advancedAt = time.Now()
			commitsAfterSwitch += admin.Rebuilds(s)
		}
	}

	return longest
}

// BenchmarkRebuildPause measures the longest time between two commits of new records while a large table without bronze is rebuilt on a
// local disk. That includes the commit interval of one second.
func BenchmarkRebuildPause(b *testing.B) {
	w := &world{t: b, b: broker.Start(b), c: newCluster(), lake: must(file.Open(b.TempDir())), memoryLimit: 1 << 30}
	w.b.Topic(topic, pausePartitions)
	w.start()

	run := func(version uint64, settings ...string) cluster.Connector {
		sink := connector("c", append(settings, "cdc.format", "append", "commit.interval.ms", "1000", "bronze.enabled", "false")...)
		sink.Version = version
		w.c.set(func() {
			w.c.conns = []cluster.Connector{sink}
			w.c.mine = own(version, partitionTask(0, 0, 1, 2, 3), tableTask())
		})
		return sink
	}

	sink, traffic := run(1), &visitTraffic{world: w}
	for traffic.sent < pauseRows {
		traffic.sendUpTo(traffic.sent + benchVisits)
		traffic.drain()
	}

	began, table := time.Now(), must(delta.Open(b.Context(), w.lake, visitsTable))
	requestDeferring(b, table, sink.Named().Config, "silver.partition.by", "day(at)")
	run(2, "silver.partition.by", "day(at)")

	b.ReportMetric(traffic.longestPause(table).Seconds(), "pause-s")
	b.ReportMetric(time.Since(began).Seconds(), "rebuild-s")
	traffic.drain()
}
