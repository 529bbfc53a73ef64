package bench

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/table/progress"
)

// BenchmarkHotTable sends one table events at an even rate, and prints for each minute whether the node keeps up. It needs Linux, and
// these variables:
//
//	SLUICE_BINARY         the build to measure
//	SLUICE_BENCH_RATE     events a second (100 000)
//	SLUICE_BENCH_MINUTES  the duration (30)
func BenchmarkHotTable(b *testing.B) {
	binary := os.Getenv("SLUICE_BINARY")
	if binary == "" {
		b.Skip("SKIPPED: SLUICE_BINARY does not name a build; make bench-hot sets it")
	}
	rate, minutes := numberIn(b, "SLUICE_BENCH_RATE", 100_000), numberIn(b, "SLUICE_BENCH_MINUTES", 30)

	broker, err := devbroker.Open(devbroker.Options{})
	check(b, err)
	defer broker.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(20*time.Millisecond), kgo.MaxBufferedRecords(100_000), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	check(b, err)
	defer client.Close()
	check(b, createTopics(b.Context(), client, workloadPartitions))

	n := serve(b, binary, broker.Addr(), workloads()[0])
	n.configure(ordersSink())
	hot := hotTable{servedNode: n, admin: kadm.NewClient(client), rate: float64(rate), began: time.Now(), lastSeen: map[string]time.Time{}}

	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	events := backlogOrders(workloadPartitions)
	producer := guard.New()
	producer.Go(func() error { return produceAt(ctx, client, events, rate, time.Duration(minutes)*time.Minute) })

	proc.Eventually(b, time.Minute, "silver exists", func() (bool, string) {
		_, err := n.snapshot("silver")
		return err == nil, fmt.Sprint(err)
	})

	fmt.Println(machine())
	for minute := 1; minute <= minutes; minute++ {
		hot.observe(minute)
	}

	check(b, producer.Wait())
	n.workload.events = int(events.n)
	n.awaitSilver()

	rows, _ := n.newest("silver").NumRecords()
	alive := slices.DeleteFunc(events.alive, func(isAlive bool) bool { return !isAlive })
	if rows != int64(len(alive)) {
		b.Fatalf("silver has %d rows instead of %d", rows, len(alive))
	}
	fmt.Printf("FIGURE bronze has all %d events, and silver %d rows; peak memory %.0f MB\n", events.n, rows, n.megabytes("VmHWM"))
}

type hotTable struct {
	*servedNode
	admin    *kadm.Client
	rate     float64
	began    time.Time
	lastSeen map[string]time.Time // when each data file was last part of its table, by its key
}

// observe prints the figures of one minute. The lag is the age of the oldest event that silver lacks, if its partitions advance together.
func (h *hotTable) observe(minute int) {
	var lags []float64
	var appended, silverFiles int
	var memory float64
	cpu := h.cpuSeconds()

	for ; time.Since(h.began) < time.Duration(minute)*time.Minute; time.Sleep(230 * time.Millisecond) {
		raw, silver := h.newest("bronze"), h.newest("silver")
		lags = append(lags, time.Since(h.began).Seconds()-float64(mergedRecords(silver))/h.rate)
		appended = max(appended, countFiles(raw, "")-countFiles(raw, "part-"))
		silverFiles = max(silverFiles, countFiles(silver, ""))
		memory = max(memory, h.megabytes("VmRSS"))

		h.deleteRecords(raw)
		h.deleteReplaced(raw, silver)
	}

	slices.Sort(lags)
	fmt.Printf("FIGURE minute %2d: lag %.2f s (p50), %.2f s (p99); at most %d uncompacted files in bronze, %d files in silver, %.0f MB; "+
		"%d compacted files; %.2f cores\n", minute, lags[len(lags)/2], lags[len(lags)*99/100], appended, silverFiles, memory,
		countFiles(h.newest("bronze"), "part-"), (h.cpuSeconds()-cpu)/60)
}

func mergedRecords(silver *delta.Snapshot) (n int64) {
	for txn := range silver.Txns() {
		for partition := range int32(workloadPartitions) {
			if strings.HasSuffix(txn.AppID, progress.OffsetKey("bronze/"+ordersTopic, ordersTopic, partition)) {
				n += txn.Version
			}
		}
	}
	return n
}

func countFiles(s *delta.Snapshot, prefix string) (n int) {
	for f := range s.Files() {
		if strings.HasPrefix(f.Path, prefix) {
			n++
		}
	}
	return n
}

// deleteRecords frees the broker's memory of the records that bronze has.
func (h *hotTable) deleteRecords(raw *delta.Snapshot) {
	var offsets kadm.Offsets
	for partition, next := range bronze.Offsets(raw, "bench", ordersTopic) {
		offsets.AddOffset(ordersTopic, partition, next, -1)
	}

	deleted, err := h.admin.DeleteRecords(h.b.Context(), offsets)
	check(h.b, err)
	check(h.b, deleted.Error())
}

// deleteReplaced deletes data files a minute after their compaction. Vacuum keeps them for at least half an hour, which would fill a
// small disk.
func (h *hotTable) deleteReplaced(tables ...*delta.Snapshot) {
	for _, s := range tables {
		for f := range s.Files() {
			h.lastSeen[s.Table().Path()+"/"+f.Path] = time.Now()
		}
	}

	for key, seen := range h.lastSeen {
		if time.Since(seen) > time.Minute {
			check(h.b, h.lake.Delete(h.b.Context(), key))
			delete(h.lastSeen, key)
		}
	}
}
