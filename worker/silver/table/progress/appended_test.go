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
		AppendedKey("a", 0): 5,
		AppendedKey("a", 2): 7,
		AppendedKey("b", 1): 9,
		LateKey("a", 0):     1,
		LateKey("b", 1):     2,
		"bronze/t:1":        4,
	}

	expect.Equal(t, p.Appended(), map[string]map[int32]int64{"a": {0: 5, 2: 7}, "b": {1: 9}})
	expect.Equal(t, p.LateMerges(), 3)
}

func TestOffsetsOfARecreatedTopicAreRecognized(t *testing.T) {
	t.Parallel()

	type keys = map[string]int64
	const number, formerBronze = 7, "bronze" + topicMark + "6"
	for name, c := range map[string]struct {
		stored keys
		base   int64
		want   bool
	}{
		"a new table":             {keys{}, 0, false},
		"the same topic":          {keys{IdentityKey("t", 0): number, IdentityKey("u", 9): 3, "5": 1, formerBronze: 1}, 0, false},
		"another topic":           {keys{IdentityKey("t", 0): 5, IdentityKey("t", 100): 6, "bronze": 1}, 100, true},
		"a new base":              {keys{IdentityKey("t", 0): 6}, 100, false},
		"an outdated base":        {keys{IdentityKey("t", 0): number, IdentityKey("t", 100): number, "bronze": 1}, 0, true},
		"another topic in bronze": {keys{formerBronze: 1}, 0, true},
		"a new base after bronze": {keys{formerBronze: 1}, 100, false},
	} {
		expect.Equal(t, (&Progress{Merged: c.stored}).IsOfOtherTopic("bronze", "t", c.base, number), c.want, name)
	}
}

func TestATableHasBegunWithItsFirstVersionOrRecord(t *testing.T) {
	t.Parallel()

	p := &Progress{Merged: map[string]int64{"version": 0, CountedKey("record"): 1, CountedKey("none"): 0}}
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

	for key, want := range map[string]string{"bronze": "other", AppendedKey("t", 0): "other", CopyRowsKey: "c", stateName: "c"} {
		s := versionWith(t, map[string]int64{"other/state": 5, "other/" + key: 9})
		expect.Equal(t, Of(s, "c").Writer, want, key)
		expect.Equal(t, Of(s, "").Writer, "other", key)
	}
}

func TestACommitIsFoundOnlyIfAllItsKeysHaveMoved(t *testing.T) {
	t.Parallel()

	p := Of(versionWith(t, map[string]int64{"c/a": 3, "c/b": 5}), "c")
	for stored, want := range map[[2]int64]string{{3, 5}: "false false", {4, 5}: "false true", {3, 7}: "false true", {4, 7}: "true true"} {
		s := versionWith(t, map[string]int64{"c/a": stored[0], "c/b": stored[1]})
		expect.Equal(t, fmt.Sprint(p.In(s, map[string]int64{"a": 4, "b": 7})), want, stored)
	}
	expect.Equal(t, fmt.Sprint(p.In(versionWith(t, map[string]int64{"c/a": 4}), map[string]int64{"a": 4, "new": 0})), "false true")
}
