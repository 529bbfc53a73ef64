package progress

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAppendedOffsetsAreListedByTopicAndPartition(t *testing.T) {
	t.Parallel()

	p := New("c")
	p.Merged = map[string]int64{
		AppendedFeed("a", 0): 5,
		AppendedFeed("a", 2): 7,
		AppendedFeed("b", 1): 9,
		LateFeed("a", 0):     1,
		LateFeed("b", 1):     2,
		"bronze/t:1":         4,
	}

	expect.Equal(t, p.Appended(), map[string]map[int32]int64{"a": {0: 5, 2: 7}, "b": {1: 9}})
	expect.Equal(t, p.LateMerges(), 3)
}

func TestOffsetsOfARecreatedTopicAreRecognized(t *testing.T) {
	t.Parallel()

	type feeds = map[string]int64
	const number, formerBronze = 7, "bronze" + topicMark + "6"
	for name, c := range map[string]struct {
		stored feeds
		base   int64
		want   bool
	}{
		"a new table":             {feeds{}, 0, false},
		"the same topic":          {feeds{IdentityFeed("t", 0): number, IdentityFeed("u", 9): 3, "5": 1, formerBronze: 1}, 0, false},
		"another topic":           {feeds{IdentityFeed("t", 0): 5, IdentityFeed("t", 100): 6, "bronze": 1}, 100, true},
		"a new base":              {feeds{IdentityFeed("t", 0): 6}, 100, false},
		"an outdated base":        {feeds{IdentityFeed("t", 0): number, IdentityFeed("t", 100): number, "bronze": 1}, 0, true},
		"another topic in bronze": {feeds{formerBronze: 1}, 0, true},
		"a new base after bronze": {feeds{formerBronze: 1}, 100, false},
	} {
		expect.Equal(t, (&Progress{Merged: c.stored}).IsOfOtherTopic("bronze", "t", c.base, number), c.want, name)
	}
}

func TestATableHasBegunWithItsFirstVersionOrRecord(t *testing.T) {
	t.Parallel()

	p := &Progress{Merged: map[string]int64{"version": 0, CountedFeed("record"): 1, CountedFeed("none"): 0}}
	for bronze, want := range map[string]bool{"version": true, "record": true, "none": false} {
		expect.Equal(t, p.HasBegun(bronze), want, bronze)
	}
}

// versionWith returns a table with some txn actions, whose names follow appPrefix.
func versionWith(t *testing.T, txns map[string]int64) *delta.Snapshot {
	options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long)}}}}
	for name, version := range txns {
		options.Progress = append(options.Progress, delta.Txn{AppID: appPrefix + name, Version: version})
	}
	return expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options)).Cached()
}

func TestOnlyVersionsAndAppendedOffsetsChooseTheWriter(t *testing.T) {
	t.Parallel()

	for feed, want := range map[string]string{"bronze": "other", AppendedFeed("t", 0): "other", CopyRowsFeed: "c", stateName: "c"} {
		s := versionWith(t, map[string]int64{"other/state": 5, "other/" + feed: 9})
		expect.Equal(t, Of(s, "c").Writer, want, feed)
		expect.Equal(t, Of(s, "").Writer, "other", feed)
	}
}

func TestACommitIsFoundOnlyIfAllItsFeedsHaveMoved(t *testing.T) {
	t.Parallel()

	p := Of(versionWith(t, map[string]int64{"c/a": 3, "c/b": 5}), "c")
	for stored, want := range map[[2]int64]string{{3, 5}: "false false", {4, 5}: "false true", {3, 7}: "false true", {4, 7}: "true true"} {
		s := versionWith(t, map[string]int64{"c/a": stored[0], "c/b": stored[1]})
		expect.Equal(t, fmt.Sprint(p.In(s, map[string]int64{"a": 4, "b": 7})), want, stored)
	}
	expect.Equal(t, fmt.Sprint(p.In(versionWith(t, map[string]int64{"c/a": 4}), map[string]int64{"a": 4, "new": 0})), "false true")
}
