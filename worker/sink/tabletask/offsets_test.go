package tabletask

import (
	"maps"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/layout"
)

// tableWithTxns creates a table whose versions 1 to 3 are empty, except that the first has some txns. Only the last is left in the log.
func tableWithTxns(t *testing.T, lake objstore.Bucket, path string, txns map[string]int64) *delta.Snapshot {
	t.Helper()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	columns := schema.Schema{Fields: []schema.Field{{Name: "x", Type: schema.Of(schema.Long), Nullable: true}}}
	table, err := delta.Create(ctx, lake, path, delta.CreateOptions{Schema: columns})
	must(table, err)

	for _, step := range []map[string]int64{txns, {"a": 1}, {"b": 1}} {
		c := table.NewCommit(table.Cached())
		for app, version := range step {
			c.Progress(app, -1, version)
		}
		must(nil, c.Do(ctx).Err)
	}

	must(table.Checkpoint(ctx, table.Cached(), delta.CheckpointOptions{}))
	plan, err := table.PlanCleanup(ctx, table.Cached(), time.Now().AddDate(1, 0, 0))
	must(plan, err)
	must(table.Cleanup(ctx, plan))
	return table.Cached()
}

// Retention and the searches in bronze go by the stored offsets if the merged version has expired.
func TestStoredOffsetsReplaceAnExpiredVersion(t *testing.T) {
	for _, template := range []string{"silver/t", "silver/${table}"} {
		lake := mem.New("lake")
		inBronze, inSilver := map[string]int64{"sluice/c/t/0": 9}, map[string]int64{"other": 1}
		txns, app := inSilver, "sluice/c/bronze/t"
		if config.PathNeedsRow(template) {
			txns, app = inBronze, "sluice/c/silver/"+template
		}

		maps.Copy(txns, map[string]int64{app: 1, app + "#offsets": 1, app + "#offset:t:0": 5})
		source := tableWithTxns(t, lake, "bronze/t", inBronze)
		tableWithTxns(t, lake, "silver/t", inSilver)
		cfg := &config.Sink{Name: "c", SilverEnabled: true, SilverPath: template}

		got, err := layout.Of(cfg, "t").MergedOffsets(t.Context(), source)
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(got, map[int32]int64{0: 5}) {
			t.Errorf("%s: retention may delete up to %v", template, got)
		}

		merged := (&past{lake: lake, cfg: cfg, table: "silver/t"}).Merged(t.Context(), map[string]int64{"bronze/t": 1})
		if !merged(&connectors.Record{Topic: "t", Offset: 4}) || merged(&connectors.Record{Topic: "t", Offset: 5}) {
			t.Errorf("%s: the records below offset 5 are merged, and no others", template)
		}
	}
}

// Refetched records lie below the merged offsets, so those do not show whether silver has them.
func TestBronzeIsNeededUntilItsRefetchedRecordsAreMerged(t *testing.T) {
	const app, reset = "sluice/c/bronze/t", "sluice-reset1/t/0/1/"
	for version, want := range map[int64]map[int32]int64{1: nil, 2: {0: 9}} {
		lake := mem.New("lake")
		source := tableWithTxns(t, lake, "bronze/t", map[string]int64{"sluice/c/t/0": 9, reset + "stored-0": 3, reset + "done": 2})
		tableWithTxns(t, lake, "silver/t", map[string]int64{app: version, app + "#offsets": version, app + "#offset:t:0": 9})
		cfg := &config.Sink{Name: "c", SilverEnabled: true, SilverPath: "silver/t"}

		got, err := layout.Of(cfg, "t").MergedOffsets(t.Context(), source)
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(got, want) {
			t.Errorf("after the merge of version %d, retention may delete up to %v, want %v", version, got, want)
		}
	}
}
