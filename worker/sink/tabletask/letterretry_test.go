package tabletask

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/readmit"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/lease"
)

// requestRetry asks the task to retry some records (see sinktest.Places).
func (r *rig) requestRetry(places string) {
	table := r.TableTask().ID.Table
	r.EditLetters(func(s *deadletter.State) {
		s.Retries[table] = deadletter.Retry{ID: places, Wanted: sinktest.Places(places)}
	})
	r.Notices.Raise(deadletter.RetryNotice("c", table))
}

// retry has a run with some settings retry records, and returns the outcome without its table.
func (r *rig) retry(settings, places string) apitypes.RetryOutcome {
	r.T.Helper()

	r.stop()
	r.requestRetry(places)
	r.mergeAll(settings)
	expect.Equal(r.T, r.Notices.Keys(deadletter.KindRetry), nil)

	table := r.TableTask().ID.Table
	ended := r.Letters().State.Retries[table]
	if ended.Outcome == nil || ended.Outcome.Table != table || ended.ID != places || ended.EndedMs == 0 {
		r.T.Fatalf("the retry is %+v", ended)
	}
	ended.Outcome.Table = ""
	return *ended.Outcome
}

// retryEachFate retries records that are applied, filtered, refused again and unknown, and leaves one alone.
func retryEachFate(t *testing.T, r *rig) {
	r.Configure(refusesEven)
	r.send("t", 0, "a1 { a2 a4 a6")
	r.send("u", 2, "a3 a8")
	r.mergeAll(refusesEven)

	outcome := r.retry("silver.filter=after.id!=6", "t/0@1 t/0@2 t/0@4 t/1@7 u/2@1")
	expect.Contains(t, outcome.Reason, "JSON")
	expect.Equal(t, outcome, apitypes.RetryOutcome{Resolved: 3, Refused: 1, Missing: 1, Reason: outcome.Reason})
	r.WantRows("s/a", "1 2 3 8")
	r.WantOpenLetters("t/0@1 t/0@3")
	r.WantNotices("dead-letters:t")

	expect.Equal(t, r.retry("silver.filter=after.id!=6", "t/0@2 t/0@3"), apitypes.RetryOutcome{Resolved: 2})
	r.WantRows("s/a", "1 2 3 4 8")
}

func TestARetryFromBronzeReportsTheFateOfEachRecord(t *testing.T) {
	withBothRouters(t, manualRebuilds, retryEachFate)
}

func TestARetryWithoutBronzeReportsTheFateOfEachRecord(t *testing.T) {
	withBothRouters(t, noBronze+manualRebuilds, retryEachFate)
}

func TestARetryCommitsNothingThatANewErasureHasNotSeen(t *testing.T) {
	simulate(t, "", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		gate := expect.Must(readmit.Open(t.Context(), readmit.Options{Run: r.run.env, Lake: r.run.lake, Config: r.Config, Topic: "t"}))
		defer gate.Close()
		expect.NoError(t, gate.Confirm(t.Context()))

		expect.NoError(t, bans.New().Save(t.Context(), r.run.lake, "t", "new"))
		expect.Error(t, gate.Confirm(t.Context()), "starts again")
	})
}

func TestARetryWithoutBronzeCreatesAndListsTables(t *testing.T) {
	simulate(t, noBronze+manyAppended, func(t *testing.T, r *rig) {
		r.Configure(refusesEven)
		r.send("t", 0, "a1 a2 b4 c6")
		outcome := r.retry("silver.partition.by=id", "t/0@1 t/0@2 t/0@3")

		expect.Equal(t, outcome,
			apitypes.RetryOutcome{Resolved: 2, Refused: 1, Reason: "s/a does not fit the configuration: its notice has the fix"})
		r.WantRows("s/b", "4")
		r.WantRows("s/c", "6")
		expect.Prints(t, layout.MarkedTables(r.Snapshot(r.Config.OffsetsTable("t"))), "[s/a s/b s/c]")
	})
}

func TestARetryAddsNothingToATableWithItsFormerProperties(t *testing.T) {
	simulate(t, noBronze, func(t *testing.T, r *rig) {
		r.Configure(refusesEven)
		r.send("t", 0, "a1 a2 a4")
		r.Defer("s/a", "silver.columns.types=id:string")
		expect.Equal(t, r.retry("silver.columns.types=id:string", "t/0@1 t/0@2").Refused, 2)
	})
}

func TestARetryFindsTheRecordsOfATimeWithoutBronze(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.Configure(noBronze + refusesEven)
		r.send("u", 0, "a1 a2")
		r.Configure(refusesEven)
		r.send("u", 0, "a4")
		r.mergeAll(refusesEven)

		expect.Equal(t, r.retry("", "u/0@1 u/0@2"), apitypes.RetryOutcome{Resolved: 2})
		r.WantRows("s/a", "1 2 4")
	})
}

func TestWhichDeadLettersARetryWithoutBronzeMerges(t *testing.T) {
	const split = "format.append.split=array"

	for name, c := range map[string]struct {
		settings           string
		letter             connectors.DeadLetter
		offset             int64
		wantRows, wantOpen string
	}{
		"its own":                 {"", connectors.DeadLetter{Stage: connectors.StageApply}, 1, "1 2 3", ""},
		"beyond the offsets":      {"", connectors.DeadLetter{}, 3, "1 3", "t/0@3"},
		"another connector's":     {"", connectors.DeadLetter{Connector: "other"}, 1, "1 3", ""},
		"an erased one":           {split, connectors.DeadLetter{Stage: connectors.StageApply, Class: bronze.OpErased}, 1, "1 3", ""},
		"a whole record":          {split, connectors.DeadLetter{}, 1, "1 2 3", ""},
		"some events of a record": {split, connectors.DeadLetter{Stage: connectors.StageApply}, 1, "1 3", "t/0@1"},
	} {
		simulateCase(t, name, noBronze+c.settings, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1 ~2 a3")
			r.send("u", 0, "{")
			c.letter.Connector = cmp.Or(c.letter.Connector, "c")
			c.letter.Record = &connectors.Record{Topic: "t", Offset: c.offset, Value: []byte(`{"id":2}`)}
			for _, table := range []string{"", "s/a"} { // A record can have several letters.
				box := r.reader.Letters.Box(r.Lake, &config.Sink{Name: c.letter.Connector}, table, &notice.List{})
				r.Must(box.Write(r.ctx, []connectors.DeadLetter{c.letter}, nil))
			}

			outcome := r.retry("", deadletter.PlaceOf(c.letter.Record).String())
			r.WantRows("s/a", c.wantRows)
			r.WantOpenLetters(strings.TrimSpace(c.wantOpen + " u/0@0"))
			expect.Equal(t, strings.Contains(outcome.Reason, "send the others again"), c.wantOpen == "t/0@1", outcome)
		})
	}
}

func TestARetryLeavesOldChangesToARebuild(t *testing.T) {
	simulate(t, manyTables+manualRebuilds+"silver.tombstone.retention.ms=60000", func(t *testing.T, r *rig) {
		r.send("t", 0, "a2 a4 b6")
		time.Sleep(time.Hour)
		r.send("t", 0, "a1 b3 b8")
		r.mergeAll(refusesEven)

		outcome := r.retry("", "t/0@0 t/0@1 t/0@2 t/0@5")
		why := outcome.Rebuilds[0].Why
		expect.Contains(t, why, "older than silver.tombstone.retention.ms")
		expect.Equal(t, outcome, apitypes.RetryOutcome{
			Resolved: 1,
			Rebuilds: []apitypes.RetryRebuild{
				{Table: "s/a", Count: 2, Why: why, Command: notice.Rebuild("mem://lake", "s/a", "c")},
				{Table: "s/b", Count: 1, Why: why, Command: notice.Rebuild("mem://lake", "s/b", "c")},
			},
		})

		r.WantRows("s/a", "1")
		r.WantRows("s/b", "3 8")

		r.requestRetry("t/0@0 t/0@1 t/0@2")
		r.open("")
		r.stepAfter(0)
		expect.Equal(t, r.run.letterStates.probe.decoded, sinktest.Places("t/0@0 t/0@1 t/0@2"), "they cause no automatic retry")
	})
}

func TestARetryIsLeftToTheNextRunIfTheTaskIsBeingRestarted(t *testing.T) {
	simulate(t, manualRebuilds, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.mergeAll(refusesEven)
		r.requestRetry("t/0@1")

		r.open("")
		r.run.env.Epoch = r.reader.NewRun(sinktest.PartitionTask("t", 0)).Epoch // The table's assignment now has another epoch.
		r.stepAfter(0)
		r.WantRows("s/a", "1")
	})
}

func TestARetryDoesNotBringBackARowThatATombstoneHasDeleted(t *testing.T) {
	const refusesA = "silver.columns.computed={'m':1/(after.kind=='a'?0:1)}"

	simulate(t, routedUpserts+"iceberg.tables.cdc-field=op", func(_ *testing.T, r *rig) {
		r.send("t", 1, "~1 a1 a2 a3 a4 a5 a6")
		r.send("t", 1, `~2 b3,"op":"d" ~3 b4,"op":"d" ~9`)
		r.send("t", 1, "~4 ~5")
		r.mergeAll(refusesA)
		r.WantRows("silver/c/db.a", "")

		// The tombstone of 1 is older than its row, and that of 3 belongs to a delete in another table.
		r.retry("", "t/1@1 t/1@2 t/1@3 t/1@4 t/1@5 t/1@6")
		r.WantRows("silver/c/db.a", "1 3 6")
	})
}

func TestARetryWaitsForARebuildAndLeavesANewerRetryPending(t *testing.T) {
	simulate(t, refusesEven, func(t *testing.T, r *rig) {
		r.beginRebuild("")
		r.owner.IsCutOff.Store(true) // The table cannot be replaced.
		expect.Error(t, r.stepUntilIdle(), lease.ErrMissing.Error())
		r.requestRetry("u/0@0")
		r.Must(r.run.letterStates.afterStep(r.ctx, nil))
		expect.Equal(t, r.Letters().State.Retries["s/a"].Outcome, nil)

		r.requestRetry("u/0@0 u/0@9")
		r.owner.IsCutOff.Store(false)
		r.stepAfter(0)
		expect.Equal(t, r.Letters().State.Retries["s/a"].Outcome.Missing, 1)
	})
}

func TestARetryWithoutBronzeMergesInheritedDeadLetters(t *testing.T) {
	simulate(t, noBronze, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 ~2 ~3 {")
		box := r.reader.Letters.Box(r.Lake, &config.Sink{Name: "former"}, "", &notice.List{})
		r.Must(box.Write(r.ctx, []connectors.DeadLetter{
			{Connector: "former", Record: &connectors.Record{Topic: "t", Offset: 1}, Class: bronze.OpErased},
			{Connector: "former", Record: &connectors.Record{Topic: "t", Offset: 2, Value: []byte(`{"id":3}`)}},
		}, nil))
		r.EditLetters(func(s *deadletter.State) {
			s.Inherited = map[string]deadletter.Inheritance{"t": {From: []string{"former"}}}
		})

		r.retry("", "t/0@1 t/0@2")
		r.WantRows("s/a", "1 3")
	})
}

func TestWhichTombstonesAreMergedAgainWithARetry(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 ~1 ~2 a2 a3 a4 -a3 ~9 ~3 ~4 ~2 -a2")
		r.open("").letterStates.known = sinktest.Places("t/0@9")

		var retried []*packed.Pack
		for id, offset := range map[int]int64{1: 0, 2: 3, 3: 4, 4: 5} {
			retried = append(retried, packsOfRow("t", "a", cdctest.ID(id), offset)...)
		}

		var offsets []int64
		r.run.letterStates.retry = &letterRetry{newest: map[recordKey]newestChange{}}
		for _, c := range expect.Must(r.run.letterStates.laterTombstones(r.ctx, r.Snapshot("bronze/t"), "t", retried)) {
			offsets = append(offsets, c.Record.Offset)
		}
		expect.Equal(t, offsets, []int64{1, 10}, "not those before their row, after its delete, of other keys, or among the dead letters")
	})
}

func TestARetryTellsARebuildOfATopicThatHadOnlyDeadLettersForItsTable(t *testing.T) {
	simulate(t, manyTables+"silver.tombstone.retention.ms=60000", func(t *testing.T, r *rig) {
		r.send("u", 0, "a2 b3")
		time.Sleep(time.Hour)
		r.send("t", 0, "a1")
		r.send("u", 0, "b5")
		r.mergeAll(refusesEven)
		expect.Equal(t, len(r.retry("", "u/0@0").Rebuilds), 1)

		r.submit("s/a", lifecycle.Rebuild)
		r.mergeAll("")
		r.WantRows("s/a", "1 2")
		r.WantOpenLetters("")
	})
}

func TestARetryMergesWheneverItsMemoryIsUsedUp(t *testing.T) {
	simulate(t, manualRebuilds, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.send("t", 1, "a4")
		r.mergeAll(refusesEven)

		r.requestRetry("t/0@1 t/1@0")
		r.open("").mergeBudget = 2
		r.step()
		r.WantRows("s/a", "1 2 4")
		expect.Equal(t, r.owner.Stats().Tables[0].Merges, 3)
	})
}

func TestTheNoticeOfAnUnknownRetryEnds(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 {")
		r.Notices.Raise(deadletter.RetryNotice("c", "s/a"))
		r.mergeAll("")
		r.WantNotices("dead-letters:t")
		expect.Equal(t, len(r.Letters().State.Retries), 0)
	})
}

func TestARetryFindsTheLaterTombstonesOfEachPartition(t *testing.T) {
	simulate(t, routedUpserts, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 a2 ~1")
		r.send("t", 2, "a3 a4 ~4")
		r.mergeAll("silver.columns.computed={'m':1/(after.kind=='a'?0:1)}")
		r.retry("", "t/0@0 t/0@1 t/2@0 t/2@1")
		r.WantRows("silver/c/db.a", "2 3")
	})
}

func TestARetryMovesItsProgressAlthoughAFormerOwnersClockWasAhead(t *testing.T) {
	ahead := time.Now().AddDate(1, 0, 0).UnixMicro()
	expect.Equal(t, nextRetryVersion(ahead), ahead+1)
}

// revokingCluster is a cluster that takes all tasks from their owners.
type revokingCluster struct{ *sinktest.Cluster }

func (c revokingCluster) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	all, assignments, changed := c.Cluster.Owned()
	for i := range assignments {
		assignments[i].Revoked = true
	}
	return all, assignments, changed
}

func TestARetryIsLeftToTheNextOwnerOfARevokedTask(t *testing.T) {
	simulate(t, manualRebuilds, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.mergeAll(refusesEven)
		r.requestRetry("t/0@1")

		r.owner.Options.Ownership = revokingCluster{r.Cluster}
		r.mergeAll("")
		r.WantRows("s/a", "1")
	})
}

func TestOnlyAnAppendedTableWithoutAKeyRetriesARecordOfATimeWithoutBronze(t *testing.T) {
	for settings, want := range map[string]apitypes.RetryOutcome{
		oneTable:                    {Missing: 1},
		appended + "silver.keys=id": {Missing: 1},
		appended:                    {Resolved: 1},
	} {
		simulate(t, settings, func(t *testing.T, r *rig) {
			r.Configure(noBronze + refusesEven + "silver.keys=")
			r.send("t", 0, "a2")
			expect.Equal(t, r.retry("", "t/0@0"), want, settings)
		})
	}
}

func TestARetryDoesNotWaitForRecordsThatArriveAfterItWasFound(t *testing.T) {
	simulate(t, manualRebuilds, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.mergeAll(refusesEven)
		states := r.open("").letterStates
		r.step()
		r.requestRetry("t/0@1")
		r.Must(states.findRetry(r.ctx))

		r.send("t", 0, "a3")
		r.Must(states.findRetry(r.ctx))
		r.Must(states.doRetry(r.ctx))
		r.WantRows("s/a", "1 2")
	})
}

func TestARetryMayLoseTheRaceToListATable(t *testing.T) {
	simulate(t, noBronze+manyAppended, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		offsets, hasLost := r.Config.OffsetsTable("t"), false
		r.owner.Requests.Before(storetest.PutIfAbsent, func(_ context.Context, q storetest.Request) error {
			if strings.HasPrefix(q.Key, offsets) && !hasLost {
				hasLost = true
				r.Commit(offsets, tableio.Step{App: layout.Of(r.Config, "t").Mark("s/b"), From: -1, To: 0})
			}
			return nil
		})

		r.Must(r.run.markTable(r.ctx, "t", "s/b"))
		expect.Equal(t, hasLost, true)
	})
}

func TestARetryRefusesEachWantedRecordOfWhichATableMayHaveAPart(t *testing.T) {
	simulate(t, noBronze+"format.append.split=array", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 ~2 ~3 ~4 a5")
		box := r.reader.Letters.Box(r.Lake, r.Config, "s/a", &notice.List{})
		for _, offset := range []int64{1, 2, 3} {
			record := &connectors.Record{Topic: "t", Offset: offset, Value: []byte(`{"id":2}`)}
			r.Must(box.Write(r.ctx, []connectors.DeadLetter{{Connector: "c", Stage: connectors.StageApply, Record: record}}, nil))
		}

		expect.Equal(t, r.retry("", "t/0@1 t/0@3").Refused, 2)
		r.WantRows("s/a", "1 5")
	})
}

func TestOnlyRowsWithAKeyCanHaveLaterTombstones(t *testing.T) {
	change := func(key string, offset int64) connectors.Change {
		return connectors.Change{Kind: connectors.RowChange, Record: &connectors.Record{Topic: "t", Key: []byte(key), Offset: offset}}
	}
	changes := []connectors.Change{change("", 1), change("k", 2), change("k", 5), change("k", 3), change("k", 4)}
	changes[1].Kind = connectors.Tombstone

	expect.Equal(t, firstOffsets(packed.Of(changes)), map[recordKey]int64{recordKeyOf(changes[3].Record): 3})
}

func TestARebuildForgetsTheDeadLettersThatAnEarlierOneHasApplied(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2 a4")
		r.mergeAll(refusesEven)
		r.submit("s/a", lifecycle.Rebuild)
		run := r.open("")
		r.EditLetters(func(s *deadletter.State) {
			s.Rebuilds["s/a"] = deadletter.Rebuild{Folder: "earlier", Applied: sinktest.Places("t/0@1")}
		})

		m := &trackedMerger{t: run, path: "s/a", folder: r.state("s/a").Dir}
		r.Must(m.announce(r.ctx, sinktest.Places("t/0@2")))
		expect.Equal(t, r.Letters().State.Rebuilds["s/a"], deadletter.Rebuild{Folder: m.folder, Applied: sinktest.Places("t/0@2")})
	})
}
