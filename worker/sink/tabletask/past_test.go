package tabletask

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
)

// TestMergedKnowsNewPartitions checks that records of partitions that were added after a version are not reported as
// part of it.
func TestMergedKnowsNewPartitions(t *testing.T) {
	ctx, lake := t.Context(), mem.New("lake")
	table, err := delta.Create(ctx, lake, "bronze/t", delta.CreateOptions{Schema: schema.Schema{
		Fields: []schema.Field{{Name: "x", Type: schema.Of(schema.Long), Nullable: true}}}})
	if err != nil {
		t.Fatal(err)
	}

	for p := range int32(2) {
		c := table.NewCommit(table.Cached())
		c.Progress(bronze.AppID("c", topic, p), -1, 5)
		if out := c.Do(ctx); out.Kind != delta.Committed {
			t.Fatal(out.Err)
		}
	}

	x := &past{lake: lake, cfg: &config.Sink{Name: "c"}}
	merged := x.Merged(ctx, map[string]int64{"bronze/t": 1})
	for _, c := range []struct {
		partition int32
		offset    int64
		want      bool
	}{{0, 4, true}, {0, 5, false}, {1, 0, false}} {
		if got := merged(&connectors.Record{Topic: topic, Partition: c.partition, Offset: c.offset}); got != c.want {
			t.Errorf("partition %d, offset %d: %v", c.partition, c.offset, got)
		}
	}
}
