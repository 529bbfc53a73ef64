package layout

import (
	"maps"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Silver usually leads. After an operator has moved a quiet partition forward, the offsets table does.
func TestEachPartitionHasPassedTheHigherOfItsTwoOffsets(t *testing.T) {
	t.Parallel()
	cfg := sinkWith(t, "bronze.enabled=false")
	ctx, lake, topic := t.Context(), mem.New("lake"), Of(cfg, "t")
	offsets, err := topic.CreateProgress(ctx, lake)
	must(t, err)
	must(t, bronze.RaiseOffsets(ctx, offsets, "c", "t", map[int32]int64{0: 9, 1: 2, 2: 4}))

	columns := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}}}
	table, err := delta.Create(ctx, lake, topic.Path(), delta.CreateOptions{Schema: columns})
	must(t, err)

	commit := table.NewCommit(table.Cached())
	merged := progress.New("c")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{
		progress.AppendedKey("t", 0): 5,
		progress.AppendedKey("t", 1): 7,
		progress.AppendedKey("t", 3): 1,
	})
	must(t, commit.Do(ctx).Err)

	got, err := topic.PassedOffsets(In(ctx, lake))
	must(t, err)
	if want := (map[int32]int64{0: 9, 1: 7, 2: 4, 3: 1}); !maps.Equal(got, want) {
		t.Errorf("the partitions have passed %v, want %v", got, want)
	}
}

func TestWhichOfTwoTablesHasTheProgress(t *testing.T) {
	t.Parallel()
	withBronze, without := sinkWith(t, ""), sinkWith(t, "bronze.enabled=false")
	for name, c := range map[string]struct {
		cfg         *config.Sink
		writer      string
		hasSwitched bool
		want        string
	}{
		"before the switch":          {without, "c", false, without.BronzeTable("t")},
		"after the switch":           {without, "c", true, without.OffsetsTable("t")},
		"another connector's bronze": {without, "c2", false, without.OffsetsTable("t")},
		"back to bronze":             {withBronze, "c", true, without.BronzeTable("t")},
	} {
		ctx, lake := t.Context(), mem.New("lake")
		records, err := Of(withBronze, "t").CreateProgress(ctx, lake)
		must(t, err)
		must(t, bronze.RaiseOffsets(ctx, records, c.writer, "t", map[int32]int64{0: 9}))

		offsets, err := Of(without, "t").CreateProgress(ctx, lake)
		must(t, err)
		must(t, bronze.SetInUse(ctx, offsets, c.hasSwitched))

		got, err := Of(c.cfg, "t").Progress(In(ctx, lake))
		must(t, err)
		if got.Table().Path() != c.want {
			t.Errorf("%s: the progress is in %s, want %s", name, got.Table().Path(), c.want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
