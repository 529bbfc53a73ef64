package worker

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/task/usage"
)

// BenchmarkSortedIngest measures the CPU time for an event of a backlog of finished days until the table is at rest, with and without
// silver.sort.by. It includes that of the broker.
func BenchmarkSortedIngest(b *testing.B) {
	const partitions, days, events = 4, 4, 2_000_000
	kafka := broker.Start(b)
	kafka.Topic(topic, partitions)

	rng := rand.New(rand.NewPCG(1, 2))
	first := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -days-1)
	var records []*kgo.Record
	for i := range int64(events) {
		at := first.Add(time.Duration(i) * (days * 24 * time.Hour / events))
		v := visit{id: i, user: rng.Int64N(20_000), seconds: float64(rng.IntN(6000)+1) / 100, at: at.Format("2006-01-02T15:04:05.000Z")}
		v.session, v.page = fmt.Sprintf("%016x", rng.Uint64()), fmt.Sprint("/products/", rng.IntN(5000))
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: v.json()})
		if len(records) == events/20 {
			kafka.Put(records...)
			records = nil
		}
	}

	for _, bronze := range []string{"true", "false"} {
		for _, order := range []string{sortorder.None, "user"} {
			b.Run("bronze="+bronze+"/by="+order, func(b *testing.B) {
				w := &world{t: b, b: kafka, c: newCluster(), lake: mem.New("lake"), memoryLimit: 1 << 30}
				w.start()
				before := usage.ProcessTime()
				w.c.set(func() {
					w.c.conns = append(w.c.conns, connector("c", "cdc.format", "append", "commit.interval.ms", "1000", "bronze.enabled", bronze,
						"silver.partition.by", "day(at)", "silver.columns.types", "at:timestamp", sortorder.Key, order))
					w.c.mine = own(1, partitionTask(0, 0, 1, 2, 3), tableTask())
				})

				s := awaitRest(b, w, events)
				b.ReportMetric(float64((usage.ProcessTime()-before).Microseconds())/events, "CPU-µs/event")
				b.ReportMetric(float64(s.SizeBytes())/events, "B/event")
			})
		}
	}
}

// awaitRest returns the silver table once it has all events, is sorted if it has an order, and has had no commit for a while.
func awaitRest(b *testing.B, w *world, events int64) (s *delta.Snapshot) {
	proc.Eventually(b, 5*time.Minute, "the table is at rest", func() (bool, string) {
		time.Sleep(2 * time.Second) // Each look counts towards the CPU time.
		table, err := delta.Open(b.Context(), w.lake, "silver/"+topic)
		if err != nil {
			return false, err.Error()
		}

		s = table.Cached()
		_, hasOrder := s.Property(sortorder.Property)
		for f := range s.Files() {
			if hasOrder && f.Tags[sortorder.Tag] == "" {
				return false, f.Path + " is not sorted"
			}
		}

		n, _ := s.NumRecords()
		return n == events && time.Since(s.Timestamp) > 5*time.Second, fmt.Sprint(n, " rows")
	})

	return s
}
