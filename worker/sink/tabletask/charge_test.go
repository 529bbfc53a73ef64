package tabletask

import (
	"log/slog"
	"testing"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
)

// lakeAt is a lake of which only the URL is used.
type lakeAt struct {
	objstore.Bucket
	url string
}

func (l lakeAt) URL() string { return l.url }

// The cost of deletion vectors depends on how long the table keeps them, and counts only where commit.cost.limit applies.
func TestMergesAreChargedForTheirVectors(t *testing.T) {
	const week = 7 * 24 * time.Hour
	log := slog.New(slog.DiscardHandler)
	for _, c := range []struct {
		name, lake  string
		limit       int64
		maxVersions int64
		want        int
	}{
		{"a week", "s3://bucket/lake", 200_000, 0, 107},
		{"1000 versions of a minute each", "s3://bucket/lake", 200_000, 1000, 11},
		{"10 versions, which stay for 30 minutes", "s3://bucket/lake", 200_000, 10, 0},
		{"more versions than a week has", "s3://bucket/lake", 200_000, 1e12, 107},
		{"an explicit interval", "s3://bucket/lake", 0, 0, 0},
		{"a disk", "file:///lake", 200_000, 0, 0},
	} {
		options := sinktask.Options{Logger: log, MemoryLimit: 1 << 30, Formats: cdc.NewRegistry(), Tables: tableio.NewTables(log)}
		runner := sinktask.New(t.Context(), nil, options)
		m := &merger{run: &tableRun{
			cfg:  &config.Sink{Name: "c", CommitCostLimit: c.limit},
			lake: lakeAt{url: c.lake},
			env:  &sinktask.TaskRun{Runner: runner},
		}}

		res := silver.Result{
			Committed:   true,
			VectorBytes: 100e6,
			Retention:   delta.VersionLimit{Max: c.maxVersions, MaxAge: week, MinAge: delta.MinVersionAge},
		}

		now := time.Unix(1_790_000_000, 0)
		m.chargeDeletionVectors(t.Context(), "silver/t", res, now)
		m.chargeDeletionVectors(t.Context(), "silver/t", res, now.Add(time.Minute))
		if got := runner.Bills.Of("c").VectorWrites(now); got != c.want {
			t.Errorf("%s: the vectors cost %d writes, want %d", c.name, got, c.want)
		}
	}
}
