package silver

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// withoutTable returns a Merger whose table does not exist yet.
func withoutTable(t *testing.T, settings string) *Merger {
	m := expect.Must(Open(t.Context(), Options{Bucket: mem.New("lake"), Path: "s", Connector: "c", Config: sinkWith(settings)}))
	t.Cleanup(m.Discard)
	return m
}

func TestTheWatermarkOfEachPartitionOnlyRises(t *testing.T) {
	t.Parallel()

	m := withoutTable(t, "")
	m.Watermarks = map[fold.PartKey]int64{{Partition: 0}: 10, {Partition: 1}: 20, {Partition: 2}: 30}
	a := m.newAttempt()
	a.Partitions = map[fold.PartKey]*gather.Partition{{Partition: 1}: {MaxMs: 15}, {Partition: 2}: {MaxMs: 35}, {Partition: 3}: {MaxMs: 5}}

	m.advance(a)
	expect.Equal(t, m.Watermarks, map[fold.PartKey]int64{{Partition: 0}: 10, {Partition: 1}: 20, {Partition: 2}: 35, {Partition: 3}: 5})
}

func TestAMergeReplacesTheWaitingDeletesOfItsOwnPartitions(t *testing.T) {
	t.Parallel()

	want := []mergestate.Delete{
		{Topic: "a", Offset: 7}, {Topic: "a", Offset: 8}, {Topic: "a", Partition: 1, Offset: 2}, {Topic: "b", Offset: 3}, {Topic: "c"},
	}
	a := withoutTable(t, "").newAttempt()
	a.State.Deletes = []mergestate.Delete{{Topic: "a", Offset: 1}, want[2], want[3]}
	for topic, deletes := range map[string][]mergestate.Delete{"a": want[:2], "c": want[4:], "d": nil} {
		key := fold.PartKey{Topic: topic}
		a.Partitions[key] = &gather.Partition{Key: key, Deletes: deletes}
	}

	for _, changes := range []bool{true, false} {
		a.StateChanged = false
		a.rememberDeletes()
		expect.Equal(t, a.State.Deletes, want)
		expect.Equal(t, a.StateChanged, changes)
	}
}

func TestATombstoneIsStoredUntilItExpiresOrItsKeyChanges(t *testing.T) {
	t.Parallel()

	m := withoutTable(t, "cdc.format=debezium")
	m.Keys = []string{"id"}
	m.Config.SilverTombstoneLife = 2 * m.Config.SilverTombstoneRetention
	m.Watermarks[fold.PartKey{}] = 100 + m.Config.SilverTombstoneLife.Milliseconds()

	deleted, revived, live := fold.Hash{Lo: 1}, fold.Hash{Lo: 2}, fold.Hash{Lo: 3}
	older, stored, newer := fold.Stamp{Epoch: 1, Off: 1}, fold.Stamp{Epoch: 1, Off: 2}, fold.Stamp{Epoch: 1, Off: 3}
	for _, key := range []fold.Hash{deleted, revived} {
		m.Index.Insert(m.Index.AddTombstone(key, index.Tombstone{Stamp: stored}))
	}
	m.Index.Insert(index.At(live, stored, 0, 0, false))

	var work decide.Work
	work.NewTombs = []mergestate.Tomb{{}, {Seq: newer.Seq()}}
	work.Winners = []decide.Winner{{}, {Hash: revived, Replaces: true, Old: index.Entry{File: index.Dead}}}

	for name, c := range map[string]struct {
		tomb mergestate.Tomb
		want bool
	}{
		"at the limit":     {mergestate.Tomb{Hash: deleted, Seq: stored.Seq(), AtMs: 100}, true},
		"expired":          {mergestate.Tomb{Hash: deleted, Seq: stored.Seq(), AtMs: 99}, false},
		"deleted again":    {mergestate.Tomb{Hash: deleted, Seq: older.Seq(), AtMs: 100}, false},
		"inserted earlier": {mergestate.Tomb{Hash: live, Seq: stored.Seq(), AtMs: 100}, false},
		"inserted now":     {mergestate.Tomb{Hash: revived, Seq: stored.Seq(), AtMs: 100}, false},
		"deleted now":      {mergestate.Tomb{Hash: live, Seq: newer.Seq(), AtMs: 100}, true},
	} {
		expect.Equal(t, m.tombstoneFilter(&work)(&c.tomb), c.want, name)
	}
}

func TestDeletesBeforeTheFirstRowWaitToBeStored(t *testing.T) {
	t.Parallel()

	m := withoutTable(t, "cdc.format=debezium")
	a := m.newAttempt()
	a.NewTombs = []mergestate.Tomb{{Hash: fold.Hash{Lo: 1}}}
	a.settleDeletes()
	expect.Equal(t, m.State.Tombs, a.NewTombs)
	expect.Equal(t, m.Unsaved, true)
}

func TestPartialCommitsRememberAllThatTheyHaveFinished(t *testing.T) {
	t.Parallel()

	for settings, keys := range map[string]int{"": 4, "silver.scd.type=2": 0} {
		m := withoutTable(t, "cdc.format=debezium "+settings)
		for part := range uint64(3) {
			var work decide.Work
			work.Partial = part < 2
			work.TruncatedFiles = []string{fmt.Sprint("a", part), fmt.Sprint("b", part)}
			work.Winners = []decide.Winner{{Hash: fold.Hash{Lo: part}}, {Hash: fold.Hash{Lo: 10 + part}}}
			m.notePartial(&work)
		}

		expect.Prints(t, slices.Sorted(maps.Keys(m.TruncatedFiles)), "[a0 a1 b0 b1]")
		expect.Equal(t, len(m.Settled), keys, settings)

		m.forgetPartialCommits()
		expect.Equal(t, len(m.Settled)+len(m.TruncatedFiles), 0)
	}
}
