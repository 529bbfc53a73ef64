package tabletask

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/sink/silverwriter"
	"sluice.io/sluice/worker/sink/sinktask"
)

// runOfTwoTopics returns a run that has not started, for the table s of the topics t and u. The settings alternate names and values.
func runOfTwoTopics(settings ...string) *tableRun {
	stored := connector("c", append([]string{"topics", "t,u", "silver.path", "s", "cdc.format", "append"}, settings...)...)
	runner := &sinktask.Runner{Options: sinktask.Options{Formats: formats.Default()}}

	run := &tableRun{lake: mem.New("lake"), topics: map[string]bool{"t": true, "u": true}}
	run.cfg = expect.Must(config.Parse(stored.Named().Config, config.Defaults{}))
	run.env = &sinktask.TaskRun{Runner: runner, Notices: &notice.List{}, Log: slog.New(slog.DiscardHandler)}
	run.env.Task = cluster.Task{ID: cluster.TaskID{Kind: cluster.TableTask, Table: run.cfg.SilverPath}, Topics: run.cfg.Topics}
	return run
}

// addMergedInputs gives each topic a bronze table whose versions are all merged.
func addMergedInputs(t *testing.T, run *tableRun) {
	for i, topic := range run.cfg.Topics {
		s := tableWithTxns(t, run.lake, "bronze/"+topic, map[string]int64{bronze.AppID("c", topic, 0): int64(5 + i)})
		input := &bronzeInput{path: "bronze/" + topic, topic: topic, table: s.Table(), cache: &sinktask.ChangeCache{}, newest: s.Version}
		input.identity.id = s.Metadata.ID
		input.Merged.Store(s.Version)
		run.inputs = append(run.inputs, input)
	}
}

func TestAStateHasTheOffsetsOfAllTopicsOrOfNone(t *testing.T) {
	t.Parallel()

	run := runOfTwoTopics()
	addMergedInputs(t, run)
	expect.Prints(t, expect.Must(run.mergedOffsets(t.Context())), "map[t:map[0:5] u:map[0:6]]")

	run.inputs[1].backlog = &backlog{}
	expect.Equal(t, expect.Must(run.mergedOffsets(t.Context())), nil)

	run.inputs[1].backlog = nil
	run.inputs[0].identity.id = "replaced"
	expect.Equal(t, expect.Must(run.mergedOffsets(t.Context())), nil)
}

func TestAStepEndsOnlyAtAMarkWithinItsVersions(t *testing.T) {
	t.Parallel()

	run := runOfTwoTopics()
	addMergedInputs(t, run)
	input := run.inputs[0]
	input.Merged.Store(1)
	own := input.table.Cached().Metadata

	for mark, want := range map[*delta.Snapshot]int64{
		{Metadata: own, Version: 1}:               3,
		{Metadata: own, Version: 2}:               2,
		{Metadata: own, Version: 4}:               3,
		{Metadata: &delta.Metadata{}, Version: 2}: 3,
	} {
		input.cache.Marked.Store(mark)
		expect.Equal(t, input.chooseTarget(), want, mark.Version)
	}
}

func packsOfRow(topic, table, key string, offset int64) []*packed.Pack {
	r := &connectors.Record{Topic: topic, Key: []byte(key), Offset: offset}
	return packed.Of([]connectors.Change{{Op: connectors.Delete, Record: r, Source: &connectors.Source{Table: table}}})
}

func TestARunLeavesThePacksOfOtherTopicsAlone(t *testing.T) {
	t.Parallel()

	for topic, want := range map[string]int{"t": 1, "u": 1, "other": 0} {
		expect.Equal(t, len(runOfTwoTopics().ownPacks(packsOfRow(topic, "", "k", 0))), want, topic)
	}
}

func TestTombstonesAreSearchedFromTheFirstRowOfEachKey(t *testing.T) {
	t.Parallel()

	packs := slices.Concat(packsOfRow("t", "", "a", 5), packsOfRow("t", "", "b", 4), packsOfRow("t", "", "a", 3), packsOfRow("t", "", "a", 6))
	expect.Equal(t, firstOffsets(packs), map[recordKey]int64{{0, "a"}: 3, {0, "b"}: 4})
}

func TestAChangeForOneTableTooManyIsADeadLetter(t *testing.T) {
	t.Parallel()

	var batches []silver.Batch
	for i := range silverwriter.MaxFieldTables + 2 {
		batches = append(batches, silver.Batch{Pack: packsOfRow("t", strconv.Itoa(i), "k", int64(i))[0]})
	}

	parts, lost := newPathRouter(runOfTwoTopics("silver.path", "s/${table}", smt.TableFieldKey, "kind")).split(batches)
	expect.Equal(t, len(parts), silverwriter.MaxFieldTables)
	expect.Equal(t, len(lost), 2)
}

func TestARetryWaitsUntilEveryInputIsMerged(t *testing.T) {
	t.Parallel()

	run := runOfTwoTopics()
	addMergedInputs(t, run)
	retry := &letterRetry{bronze: map[*bronzeInput]*delta.Snapshot{run.inputs[0]: {Version: 3}, run.inputs[1]: {Version: 4}}}

	expect.NoError(t, (&letterStates{run: run, retry: retry}).doRetry(t.Context()))
	expect.Equal(t, retry.merging, false)
}

func TestAQuietTableIsOpenedIfItsHoldsMayHaveEnded(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		approved, heldIn string
		want             bool
	}{{"", "other", false}, {"", "s", true}, {"t.a", "other", true}} {
		run := runOfTwoTopics(approval.ApprovedKey, c.approved)
		run.env.Notices.Raise(notice.Notice{Kind: known.KindHeld, Table: c.heldIn})
		expect.Equal(t, (&silverTable{run: run, path: "s", cfg: run.cfg}).mayMisfit(t.Context()), c.want, c)
	}
}

func TestNoticesAreRaisedForEachTopicAndOnlyTheirOwnTable(t *testing.T) {
	t.Parallel()

	var reporter notice.List
	(&unroutedRecords{reporter: &reporter, unreported: map[string]unrouted{"t": {count: 1}, "u": {count: 2}}}).reportIfDue()
	expect.Equal(t, len(reporter.All()), 2)

	missing := &missingRecords{reporter: &reporter, topics: []string{"t"}}
	missing.tables.Store("a", true)
	missing.tables.Store("b", true)
	missing.countFor("b", 1)
	expect.Equal(t, reporter.Keys(LacksKey("b").Kind), []notice.Key{LacksKey("b")})
}

func TestAPreviewWithoutBronzeIsMadeOfTheTablesRows(t *testing.T) {
	t.Parallel()

	ctx, run := t.Context(), runOfTwoTopics("bronze.enabled", "false")
	batch := silver.Batch{ProgressKey: "bronze/t", Version: 1}
	for i, topic := range []string{"t", "u", "t"} {
		r := &connectors.Record{Topic: topic, Offset: int64(i), Value: fmt.Appendf(nil, `{"n":%d}`, i)}
		batch.Changes = expect.Must(expect.Must(run.env.Decoder(run.cfg)).Decode(batch.Changes, r))
	}

	m := expect.Must(silver.Open(ctx, silver.Options{Bucket: run.lake, Path: "s", Connector: "c", Config: run.cfg}))
	expect.Must(m.Merge(ctx, []silver.Batch{batch}))
	expect.NoError(t, m.Close(ctx))

	expect.Must(Preview(ctx, sinktask.PreviewOptions{
		Lake:    run.lake,
		Table:   "s",
		Present: expect.Must(delta.Open(ctx, run.lake, "s")).Cached(),
		Into:    "preview",
		Config:  runOfTwoTopics("bronze.enabled", "false", "silver.filter", "after.n > 0").cfg,
		Topics:  run.cfg.Topics,
		Formats: formats.Default(),
	}))

	count, _ := expect.Must(delta.Open(ctx, run.lake, "preview")).Cached().NumRecords()
	expect.Equal(t, count, 2)
}
