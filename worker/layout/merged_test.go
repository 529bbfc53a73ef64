package layout

import (
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/progress"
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

// withTxns commits some new txns to the table at a path, which it creates if necessary.
func withTxns(t *testing.T, lake objstore.Bucket, path string, txns map[string]int64) *delta.Snapshot {
	t.Helper()

	s := expect.Must(In(t.Context(), lake)(path))
	if s == nil {
		s = expect.Must(delta.Create(t.Context(), lake, path, bronze.TableOptions("t"))).Cached()
	}

	c := s.Table().NewCommit(s)
	for app, version := range txns {
		c.Progress(app, -1, version)
	}
	must(t, c.Do(t.Context()).Err)
	return s.Table().Cached()
}

func TestWhichRecordsOfBronzeSilverNoLongerNeeds(t *testing.T) {
	const one, many, keyed = "silver.path=s/b", "silver.path=s/${table}", " cdc.format=debezium"
	const none, first, all = "map[]", "map[0:4]", "map[0:4 1:7]"

	for name, c := range map[string]struct {
		settings                                 string
		merged                                   int64
		isRebuilding, isRefetched, ofOtherBronze bool
		want                                     string
	}{
		"one table":                        {settings: one, merged: 1, want: first},
		"no table":                         {settings: "silver.path=absent", merged: 1, want: none},
		"a newer version":                  {settings: one, merged: 9, want: all},
		"an earlier bronze table":          {settings: one, merged: 1, ofOtherBronze: true, want: none},
		"records of a reset":               {settings: one, merged: 1, isRefetched: true, want: none},
		"a rebuild":                        {settings: one + keyed, merged: 1, isRebuilding: true, want: none},
		"many tables":                      {settings: many, merged: 1, ofOtherBronze: true, want: first},
		"a rebuild of an appended one":     {settings: many, merged: 1, isRebuilding: true, want: none},
		"a rebuild of one with changes":    {settings: many + keyed, merged: 1, isRebuilding: true, want: first},
		"many tables without any progress": {settings: many + "/new", merged: 1, want: none},
	} {
		lake, topic := mem.New("lake"), Of(sinkWith(t, c.settings), "t")
		withTxns(t, lake, "bronze/t", map[string]int64{bronze.AppID("c", "t", 0): 4, topic.Mark("s/a"): 0, topic.Mark("s/b"): 0})
		progressTable := withTxns(t, lake, "bronze/t",
			map[string]int64{bronze.AppID("c", "t", 1): 7, TableProgressApp("c", "s/${table}"): c.merged})
		if c.isRefetched {
			progressTable = withTxns(t, lake, "bronze/t", map[string]int64{"sluice-reset1/t/0/1/stored-0": 3, "sluice-reset1/t/0/1/done": 3})
		}
		if c.isRebuilding {
			must(t, lifecycle.Submit(t.Context(), lake, "s/b", lifecycle.Rebuild))
		}

		merged, followed := progress.New("c"), progressTable.Metadata.ID
		if c.ofOtherBronze {
			followed = "other"
		}
		table := withTxns(t, lake, "s/b", map[string]int64{merged.StateID(): 1})
		next := table.Table().NewCommit(table)
		merged.Bind("bronze/t", followed, nil, c.merged)
		merged.Put(next, map[string]int64{"bronze/t": c.merged})
		must(t, next.Do(t.Context()).Err)

		expect.Prints(t, expect.Must(topic.MergedOffsets(t.Context(), progressTable)), c.want, name)
		expect.Equal(t, topic.TaskProgress(progressTable) != nil, topic.HasManyTables(), name)
	}
}
