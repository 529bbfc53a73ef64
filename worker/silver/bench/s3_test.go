package bench

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// BenchmarkMergeOnS3 merges 15 rounds of 10 000 uniform updates, as Run does, into a table in MinIO behind the delays of S3.
// SLUICE_BENCH_S3_ROWS is the size of the table (10 000 000).
func BenchmarkMergeOnS3(b *testing.B) {
	const updates, mergeRounds, loadedAtOnce = 10_000, 15, 200_000
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}

	ctx := b.Context()
	rows, err := strconv.ParseInt(cmp.Or(os.Getenv("SLUICE_BENCH_S3_ROWS"), "10000000"), 10, 64)
	check(err)
	server := s3.Start(b, "minio")
	for name, value := range server.Env() {
		b.Setenv(name, value)
	}

	lake, err := stores.Open(ctx, server.URL("merge")+"?endpoint="+s3.Slowed(b, server.Endpoint).Endpoint)
	check(err)
	defer lake.Close()

	m, _, err := openAs(ctx, lake, b.TempDir(), compact.Options{Manual: true}, func(*config.Sink) {})
	check(err)

	var events, version int64
	merge := func(changes int64, op connectors.Op, key func() int64) (merging time.Duration) {
		batch := silver.Batch{ProgressKey: progressKey, Version: version}
		for range changes {
			batch.Changes = append(batch.Changes, change(events, key(), op))
			events++
		}

		version++
		began := time.Now()
		_, err := m.Merge(ctx, []silver.Batch{batch})
		check(err)
		return time.Since(began)
	}

	for events < rows {
		merge(min(loadedAtOnce, rows-events), connectors.Insert, func() int64 { return events + 1 })
	}
	_, err = maintain(ctx, m)
	check(err)

	random := rand.New(rand.NewPCG(1, 2))
	var seconds []float64
	var maintenance time.Duration
	for range mergeRounds {
		seconds = append(seconds, merge(updates, connectors.Update, func() int64 { return random.Int64N(rows) + 1 }).Seconds())
		took, err := maintain(ctx, m)
		check(err)
		maintenance += took
	}

	if got := m.Stats().Rows; got != rows {
		b.Errorf("the table has %d rows, want %d", got, rows)
	}
	check(m.Close(ctx))
	b.ReportMetric(median(seconds), "s/merge")
	b.ReportMetric(maintenance.Seconds()/mergeRounds, "s-of-compaction/merge")
}
