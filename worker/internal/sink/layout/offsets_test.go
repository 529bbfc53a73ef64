package layout

import (
	"maps"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/progress"
)

// Silver usually leads. After an operator has moved a quiet partition forward, the offsets table does.
func TestEachPartitionHasPassedTheHigherOfItsTwoOffsets(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	cfg, err := config.Parse(map[string]string{
		"name":            "c",
		"connector.class": config.LakehouseClass,
		"topics":          "t",
		"lake.url":        "mem://lake",
		"cdc.format":      config.AppendFormat,
		"bronze.enabled":  "false",
	}, config.Defaults{})
	must(err)

	ctx, lake, topic := t.Context(), mem.New("lake"), Of(cfg, "t")
	offsets, err := topic.CreateProgress(ctx, lake)
	must(err)
	must(bronze.RaiseOffsets(ctx, offsets, "c", "t", map[int32]int64{0: 9, 1: 2, 2: 4}))

	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}}}
	table, err := delta.Create(ctx, lake, topic.Path(), delta.CreateOptions{Schema: columns})
	must(err)

	commit := table.NewCommit(table.Cached())
	merged := progress.New("c")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{
		progress.AppendedFeed("t", 0): 5,
		progress.AppendedFeed("t", 1): 7,
		progress.AppendedFeed("t", 3): 1,
	})
	must(commit.Do(ctx).Err)

	got, err := topic.PassedOffsets(In(ctx, lake))
	must(err)
	if want := (map[int32]int64{0: 9, 1: 7, 2: 4, 3: 1}); !maps.Equal(got, want) {
		t.Errorf("the partitions have passed %v, want %v", got, want)
	}
}
