package layout

import (
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/progress"
)

func TestWithoutSilverEveryStoredRecordCountsAsMerged(t *testing.T) {
	t.Parallel()

	ctx, topic := t.Context(), Of(sinkWith(t, "silver.enabled=false"), "t")
	records := expect.Must(topic.CreateProgress(ctx, mem.New("lake")))
	must(t, bronze.RaiseOffsets(ctx, records, "c", "t", map[int32]int64{0: 9, 1: 2}))

	expect.Prints(t, expect.Must(topic.MergedOffsets(ctx, records.Cached())), "map[0:9 1:2]")
	expect.Equal(t, topic.TablesIn(nil), nil)
}

func TestAnotherConnectorsBronzeCountsIfSilverIsMadeOfIt(t *testing.T) {
	t.Parallel()

	ctx, lake, topic := t.Context(), mem.New("lake"), Of(sinkWith(t, "bronze.enabled=false"), "t")
	records := expect.Must(Of(sinkWith(t, ""), "t").CreateProgress(ctx, lake))
	must(t, bronze.RaiseOffsets(ctx, records, "c2", "t", map[int32]int64{0: 9}))

	table := expect.Must(delta.Create(ctx, lake, topic.Path(), delta.CreateOptions{Schema: records.Cached().Schema()}))
	expect.Equal(t, expect.Must(topic.FormerBronze(In(ctx, lake))), nil)

	commit, merged := table.NewCommit(table.Cached()), progress.New("c2")
	commit.Progress(merged.StateID(), -1, 1)
	merged.Put(commit, map[string]int64{records.Path(): 0})
	must(t, commit.Do(ctx).Err)
	expect.Equal(t, expect.Must(topic.FormerBronze(In(ctx, lake))).Table().Path(), records.Path())
}
