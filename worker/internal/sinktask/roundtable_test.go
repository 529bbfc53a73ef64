package sinktask

import (
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/lakestate"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/round"
)

func endsOf(offsets ...kafka.Offsets) round.Ends {
	partitions := map[int32]kafka.Offsets{}
	for p, o := range offsets {
		partitions[int32(p)] = o
	}
	return round.Ends{"orders": partitions}
}

func TestATableAnswersWithTheVersionThatHasExactlyTheLimits(t *testing.T) {
	v := &tableVersions{rounds: newRounds(), topics: []string{"orders"}}
	for version, next := range []int64{3, 5, 5, 9} { // the third is a compaction
		v.publish(&mergedVersion{lakestate.Table{ID: "id", Version: int64(version)}, round.Offsets{"orders": {0: next}}})
	}
	type offsets = kafka.Offsets
	for name, c := range map[string]struct {
		limits   round.Ends
		progress round.Progress
		version  int64
	}{
		"the newest version":                 {endsOf(offsets{End: 9}), round.Arrived, 3},
		"an earlier version":                 {endsOf(offsets{End: 5}), round.Arrived, 2},
		"between two versions":               {endsOf(offsets{End: 7}), round.Beyond, 0},
		"more records":                       {endsOf(offsets{End: 10}), round.Behind, 0},
		"records in another partition":       {endsOf(offsets{End: 9}, offsets{End: 1}), round.Behind, 0},
		"another partition that is empty":    {endsOf(offsets{End: 9}, offsets{}), round.Arrived, 3},
		"a partition whose records are gone": {endsOf(offsets{End: 9}, offsets{Start: 4, End: 4}), round.Arrived, 3},
		"no limits":                          {nil, round.Unsettled, 0},
	} {
		if a := v.answer(c.limits, nil); a.Progress != c.progress || a.Table.Version != c.version {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

func TestATableAnswersOnlyForWhatItHasMergedCompletely(t *testing.T) {
	lake := mem.New("lake")
	table, err := delta.Create(t.Context(), lake, "bronze/orders", delta.CreateOptions{
		Schema: schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}})
	if err != nil {
		t.Fatal(err)
	}
	x := &follower{topic: "orders", path: "bronze/orders", table: table, of: bronzeTable{id: table.Cached().Metadata.ID},
		feed: &feed{}}
	r := &tableRun{u: &run{task: ownership.Task{Topics: []string{"orders"}}}, cfg: &config.Sink{Name: "lake"},
		feeds: []*follower{x}}
	end := int64(-1)
	appendUpTo := func(offset int64) *delta.Snapshot {
		c := table.NewCommit(table.Cached())
		c.Progress(bronze.AppID("lake", "orders", 0), end, offset)
		if out := c.Do(t.Context()); out.Kind != delta.Committed {
			t.Fatal(out.Err)
		}
		end = offset
		x.newest = table.Cached().Version
		return table.Cached()
	}
	expect := func(when string, want round.Offsets) {
		t.Helper()
		if got, err := r.mergedOffsets(t.Context()); err != nil || !got.Equal(want) {
			t.Errorf("%s, the offsets are %v, %v", when, got, err)
		}
	}
	step := func() { x.at.Store(x.aim()) }

	x.feed.marked.Store(appendUpTo(3))
	appendUpTo(5)
	step()
	expect("before a version of which a former owner may have merged a part", nil)
	step()
	expect("at the newest version", round.Offsets{"orders": {0: 5}})

	x.feed.marked.Store(appendUpTo(8))
	appendUpTo(9)
	step()
	expect("at the mark of a direct source", round.Offsets{"orders": {0: 8}})
	r.doubtRows()
	expect("after a merge has failed", nil)
}
