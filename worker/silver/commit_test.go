package silver_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

func TestAMergeReportsWhatItHasDone(t *testing.T) {
	t.Parallel()

	x := newBench(t, partitionedBy("p"))
	row := func(op connectors.Op, offset, id int64) connectors.Change {
		return rec(op, offset, id, "p", long(id%2), "a", text("x"))
	}
	x.merge(row(cOp, 10, 1), row(cOp, 11, 2), row(cOp, 12, 3), row(cOp, 13, 4), row(cOp, 14, 5))
	before, keyless := x.snapshot(), row(cOp, 25, 9)
	keyless.Key = connectors.Row{}

	got := x.merge(row(uOp, 5, 1), row(cOp, 11, 2), rec(dOp, 20, 3), rec(dOp, 21, 4), row(cOp, 22, 6), row(cOp, 23, 7),
		rec(uOp, 24, 8, "p", long(0), "a", connectors.UnavailableValue()), keyless)
	expect.Equal(t, got.VectorBytes > 0, true)
	got.VectorBytes = 0
	got.Complex = 0
	got.Listed = 0
	got.Took = silver.Phases{}
	expect.Equal(t, got, silver.Result{
		Committed:   true,
		Version:     2,
		Attempts:    1,
		Bytes:       x.snapshot().SizeBytes() - before.SizeBytes(),
		Retention:   before.FileRetention(),
		Events:      8,
		Upserted:    3,
		Deleted:     2,
		Duplicates:  1,
		Stale:       1,
		Unfilled:    1,
		DeadLetters: 1,
	})

	stats, info := x.m.Stats(), x.commitsAfter(1)[0]
	expect.Equal(t, []int64{stats.Version, stats.Upserted, stats.Deleted, stats.DeadLetters}, []int64{2, 8, 2, 1})
	expect.Prints(t, info.OperationParameters, "map[connector:c epoch:0 outputMode:Update]")
	expect.Prints(t, info.OperationMetrics, "map[numDeletedRows:2 numOutputRows:3 numSourceRows:8]")
	x.sound()
}

func TestTheHistoryTellsAppendsFromExpiry(t *testing.T) {
	t.Parallel()

	x := newDaily(t, retainedForAYear)
	x.merge(x.events(`{"n":1}`, `{"n":2}`)...)
	x.pass(400 * day)

	infos := x.commitsAfter(0)
	expect.Equal(t, infos[0].OperationParameters["outputMode"], "Append")
	expect.Prints(t, []any{infos[1].Operation, infos[1].OperationParameters, infos[1].OperationMetrics},
		"[DELETE map[reason:retention] map[numDeletedRows:2]]")
}

// withRival opens the table so that another writer changes a property just before some of the next commits. Its clock ticks
// whenever it is read.
func (b *bench) withRival(commits int) {
	lake := storetest.Wrap(b.b).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		if isCommit(r) && commits > 0 {
			commits--
			b.alter(func(m *delta.Metadata, _ *schema.Schema) { m.Configuration["rival"] = fmt.Sprint(commits) })
		}
		return nil
	})

	var ticks atomic.Int64
	b.m = expect.Must(silver.Open(b.t.Context(), silver.Options{
		Bucket:    lake,
		Path:      "silver/t",
		Connector: "c",
		Config:    sinkConfig(),
		Now:       func() time.Time { return time.UnixMilli(ticks.Add(1)) },
		DeadLetters: func(_ context.Context, letters []connectors.DeadLetter) error {
			b.letters = append(b.letters, letters...)
			return nil
		},
	}))
}

func TestAMergeOrAFlushGivesUpAfterTwentyConflicts(t *testing.T) {
	t.Parallel()

	for conflicts, want := range map[int]string{19: "", 20: "changed the table 20 times in a row"} {
		x := newBench(t, nil)
		x.merge(rec(cOp, 1, 1))
		x.withRival(conflicts)
		x.merge()
		expect.Equal(t, x.m.Flush(t.Context()) == nil, want == "", conflicts)

		x.withRival(conflicts)
		_, err := x.mergeVersion(2, rec(cOp, 2, 2))
		expect.Error(t, err, want)
		expect.Equal(t, slices.Contains(x.operationsAfter(0), "HOLD WRITERS"), false, "only a shared table is paused")
	}
}

func TestAMergeThatStartsOverStoresItsLettersOnceAndAccountsForAllPhases(t *testing.T) {
	t.Parallel()

	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "a", long(1)))
	x.withRival(1)
	changes := []connectors.Change{rec(cOp, 2, 2), rec(cOp, 3, 3), rec(cOp, 4, 4)}
	changes[0].Key, changes[1].Key = connectors.Row{}, connectors.Row{}

	result := x.merge(changes...)
	expect.Equal(t, []int{result.Attempts, result.DeadLetters, len(x.letters)}, []int{2, 2, 2})
	took := result.Took
	took.Rewrite = x.merge(rec(cOp, 5, 5, "a", connectors.Float(0.5))).Took.Rewrite
	if min(took.Gather, took.Fold, took.Emit, took.Rewrite, took.Commit, took.Index, took.Maintenance, took.Load, took.Letters,
		took.Again) == 0 {
		t.Errorf("a phase is missing in %+v", took)
	}
}

func TestProgressWithoutRowsIsCommittedEvery256Merges(t *testing.T) {
	t.Parallel()

	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1))
	versions := map[int]int64{}
	for i := 1; i <= 600; i++ {
		if result := x.merge(); result.Committed {
			versions[i] = result.Version
		}
	}

	expect.Equal(t, versions, map[int]int64{256: 2, 512: 3})
	expect.Equal(t, x.m.Stats().Version, 3)
	expect.Prints(t, x.operationsAfter(2), "[STREAMING UPDATE]")
}

func TestAFlushStoresAChangedStateOnce(t *testing.T) {
	t.Parallel()

	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1))
	x.merge(connectors.Change{Kind: connectors.Control, Record: &connectors.Record{Topic: "t", Partition: 4}})
	x.merge()

	for range 2 {
		expect.NoError(t, x.m.Flush(t.Context()))
	}
	x.merge()
	expect.NoError(t, x.m.Flush(t.Context()))
	expect.Equal(t, x.merge(rec(cOp, 2, 2)).Version, 4)

	x.reopen(nil)
	expect.Equal(t, x.m.StateNumber, 1)
	expect.Equal(t, x.m.State.Topics[0].MaxPartition, 4)
}

func TestAFlushNoticesOtherWritersAndOwners(t *testing.T) {
	t.Parallel()

	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "a", long(1)))
	x.merge()
	x.copies(func(c *delta.Commit, old, _ *delta.Add) { c.Remove(old) })
	expect.NoError(t, x.m.Flush(t.Context()))
	expect.Equal(t, x.merge(rec(uOp, 2, 1, "a", long(2))).Attempts, 1)
	x.want(`{"a":2,"id":1}`)

	former := x.m
	x.merge()
	x.reopen(nil)
	x.merge(rec(cOp, 3, 2))
	expect.Equal(t, errors.Is(former.Flush(t.Context()), silver.ErrFenced), true)
}

// A commit whose outcome is unknown may still arrive, so a later attempt must not replace its files with other rows (D4).
func TestOnlyTheSameInputGivesAFileTheSameName(t *testing.T) {
	t.Parallel()

	nameOf := func(progressKey string, version int64, last connectors.Change) string {
		x := newBench(t, nil)
		changes := []connectors.Change{rec(cOp, 1, 1), last}
		expect.Must(x.m.Merge(t.Context(), []silver.Batch{{ProgressKey: "a"}, {ProgressKey: progressKey, Version: version, Changes: changes}}))
		return x.files()
	}

	first := nameOf("b", 1, rec(cOp, 2, 2))
	for input, name := range map[string]string{
		"the same":             nameOf("b", 1, rec(cOp, 2, 2)),
		"another bronze table": nameOf("c", 1, rec(cOp, 2, 2)),
		"another version":      nameOf("b", 2, rec(cOp, 2, 2)),
		"another position":     nameOf("b", 1, rec(cOp, 3, 2)),
		"another key":          nameOf("b", 1, rec(cOp, 2, 3)),
		"another column":       nameOf("b", 1, rec(cOp, 2, 2, "a", long(1))),
	} {
		expect.Equal(t, name == first, input == "the same", input)
	}
}

func TestAChangeDataFeedThatSomeoneElseEnablesIsWritten(t *testing.T) {
	t.Parallel()

	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "a", long(1)))
	x.alter(func(m *delta.Metadata, _ *schema.Schema) { m.Configuration[delta.PropEnableCDF] = "true" })
	x.merge(rec(uOp, 2, 1, "a", long(2)))
	expect.Contains(t, string(expect.Must(x.b.Get(t.Context(), "silver/t/_delta_log/00000000000000000003.json"))), `"cdc":`)
}

func TestAChangeOfPropertiesSurvivesACommitJustBeforeIt(t *testing.T) {
	t.Parallel()

	x := newWatched(t)
	x.merge(rec(cOp, 1, 1, "a", long(1)))
	x.through = storetest.Wrap(x.b).Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
		if isCommit(r) && x.newest().Version == 1 {
			x.copies(func(c *delta.Commit, old, _ *delta.Add) { c.Remove(old) })
		}
		return nil
	})

	x.set("table.properties=owner=ann")
	x.open("silver/t")

	x.merge(rec(uOp, 2, 1, "a", long(2)))
	x.want(`{"a":2,"id":1}`)
	expect.Equal(t, x.newest().Metadata.Configuration["owner"], "ann")
}

func TestTombstonesOfManyMergesSurviveTheirSegmentsAndARestart(t *testing.T) {
	t.Parallel()

	const merges, each = 4, 600
	x := newBench(t, nil)
	x.merge(rec(cOp, 1, -1))
	var late []connectors.Change
	for first := int64(0); first < merges*each; first += each {
		var deletes []connectors.Change
		for id := first; id < first+each; id++ {
			deletes = append(deletes, rec(dOp, 10_000+id, id))
		}
		x.merge(deletes...)
		late = append(late, at(rec(cOp, 2+first, first+1), 1))
	}

	x.reopen(nil)
	x.merge(late...)
	x.want(`{"id":-1}`)
	expect.Equal(t, x.m.Stats().Tombstones, merges*each)
}
