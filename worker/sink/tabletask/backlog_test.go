package tabletask

import (
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/progress"
)

// beginBacklog sends three files to the topic u, and merges the first as a backlog. Each further step takes another one.
func (r *rig) beginBacklog() {
	r.T.Helper()

	r.send("u", 0, "a1 a2")
	r.send("u", 2, "a3")
	r.send("u", 0, "a4 -a1")
	r.expireLog("bronze/u")

	r.open("").mergeBudget = 2
	for range 3 { // The first step finds that the versions have expired, and the second one stores which files are read.
		expect.Equal(r.T, r.step(), mergedPart)
	}
	r.WantRows("s/a", "1 2")
	expect.Equal(r.T, r.state("s/a").Phase, lifecycle.Filling)
}

// moveFile gives a file of a table another name, as a compaction and a vacuum would.
func (r *rig) moveFile(path, key string) {
	s := r.Snapshot(path)
	old, _ := s.File(strings.TrimPrefix(key, path+"/"))
	moved := *old
	moved.Path += ".moved.parquet"
	r.Must(r.Lake.Put(r.ctx, path+"/"+moved.Path, expect.Must(r.Lake.Get(r.ctx, key))))

	c := s.Table().NewCommit(s)
	c.Rearrange()
	c.Remove(old)
	c.Append(moved)
	r.Must(c.Do(r.ctx).Err)
	r.Must(r.Lake.Delete(r.ctx, key))
}

// finishBacklog checks that each record of beginBacklog, and the next one, is merged exactly once.
func (r *rig) finishBacklog() {
	r.T.Helper()

	r.Must(r.stepUntilIdle())
	expect.Equal(r.T, r.run.inputs[1].readsBacklog(), false)
	r.stop()
	r.WantRows("s/a", "2 3 4 5")
	r.wantOffsets("u", "map[0:4 1:1 2:1]")
	r.wantLive("s/a", 0)
	expect.Equal(r.T, r.owner.Stats().Tables[0].Events, 6, "the merged events")
}

func TestTheNextOwnerContinuesABacklog(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.beginBacklog()
		r.crash()
		r.send("u", 1, "a5")
		r.open("")
		r.finishBacklog()
		expect.Equal(t, r.owner.ColdVersions(), 1, "the backlog ends at its own version")
	})
}

func TestABacklogOutlastsItsVersion(t *testing.T) {
	withBothRouters(t, "", func(_ *testing.T, r *rig) {
		r.beginBacklog()
		r.step()
		r.stop()
		r.send("u", 1, "a5")
		r.expireLog("bronze/u")
		r.open("")
		r.finishBacklog()
	})
}

func TestABacklogRepeatsThePieceOfAFailedStep(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginBacklog()
		r.onFiles("s/a/", func() error { return errLake })
		expect.Error(t, r.stepUntilIdle(), errLake.Error())

		r.owner.Requests.Unhook()
		r.send("u", 1, "a5")
		r.finishBacklog()
	})
}

func TestABacklogFollowsACompactionButReportsALostFile(t *testing.T) {
	for name, isLost := range map[string]bool{"compacted": false, "lost": true} {
		simulateCase(t, name, oneTable, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.send("t", 1, "a2")
			r.open("").inputs[0].needsBacklog = true
			r.step()

			if isLost {
				r.Delete(r.Files("bronze/t")[1])
				expect.Equal(t, errors.Is(r.stepUntilIdle(), objstore.ErrNotFound), true)
				return
			}

			r.moveFile("bronze/t", r.Files("bronze/t")[1])
			r.Must(r.stepUntilIdle())
			r.WantRows("s/a", "1 2")
			expect.Equal(t, r.owner.Stats().Tables[0].Events, 2)
		})
	}
}

func TestABacklogBeginsAfterTheMergedRecords(t *testing.T) {
	for name, hasExpired := range map[string]bool{"by the merged version": false, "by the stored offsets": true} {
		simulateCase(t, name, "silver.tombstone.retention.ms=1000", func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.send("t", 1, "a3")
			r.send("u", 2, "a5")
			r.mergeAll("")
			r.send("t", 1, "a6 a7")
			if hasExpired {
				r.expireLog("bronze/t")
			}

			time.Sleep(time.Minute)
			r.open(refusesEven + manualRebuilds).inputs[0].needsBacklog = true
			r.Must(r.stepUntilIdle())
			r.WantRows("s/a", "1 3 5 7")
			r.WantOpenLetters("t/1@1")
			r.wantOffsets("t", "map[0:1 1:3]")
			expect.Equal(t, r.owner.Stats().Tables[0].Events, 4)
		})
	}
}

func TestWithoutStoredOffsetsOnlyYoungRecordsAreMergedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		age        time.Duration
		hasExpired bool
		want       string
	}{
		"young records":                   {0, true, ""},
		"old records":                     {time.Hour, true, "rebuild the table: sluice table rebuild mem://lake/s/a"},
		"the version is still in the log": {time.Hour, false, ""},
	} {
		simulateCase(t, name, "silver.tombstone.retention.ms=60000", func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.mergeAll("")
			r.send("t", 1, "a2")
			r.open("")
			r.Must(r.run.tables.merge(r.ctx, batchesOf("bronze/t", 2, nil))) // An earlier release moves only the version.
			r.stop()

			r.send("t", 0, "a3")
			if c.hasExpired {
				r.expireLog("bronze/t")
			}
			time.Sleep(c.age)

			r.open("").inputs[0].needsBacklog = true
			expect.Error(t, r.stepUntilIdle(), c.want)
			if c.want == "" {
				r.wantOffsets("t", "map[0:2 1:1]")
			}
		})
	}
}

func TestTablesThatAreAheadSkipTheirRecordsInABacklog(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 b2")
		r.send("u", 1, "a3 b4 c5")
		r.mergeAll("")
		r.send("u", 1, "a6")
		r.Delete("s/b/")
		r.expireLog("bronze/t")
		r.expireLog("bronze/u")

		r.owner.Forget(r.task.Task.ID)
		r.mergeAll("")
		r.WantRows("s/a", "1 3 6")
		r.WantRows("s/b", "2 4")
		for i, want := range []int64{1, 2, 0} {
			stats := r.owner.Stats().Tables[i]
			expect.Equal(t, stats.Events, want, stats.Table)
		}
	})
}

func TestWhichInputsAndProgressKeysBelongToABacklog(t *testing.T) {
	expect.Equal(t, (&bronzeInput{newest: backlogThreshold}).readsBacklog(), false)
	expect.Equal(t, (&bronzeInput{newest: backlogThreshold + 1}).readsBacklog(), true)
	expect.Equal(t, (&bronzeInput{backlog: &backlog{}}).readsBacklog(), true)
	expect.Equal(t, (&bronzeInput{backlog: &backlog{}}).isBeforeGoal(), true)

	for progressKey, want := range map[string]bool{
		rowsKey("b", 9): true,
		rowsKey("c", 9): false,
		filesKey("b"):   false,
		"b":             false,
		"9":             false,
	} {
		expect.Equal(t, isRowsKey(progressKey, "b"), want, progressKey)
	}
}

func TestEachRecordMustBeYoungerThanTheTombstonesOfItsTopicToBeRepeated(t *testing.T) {
	const settings = manyTables + "silver.tombstone.retention.ms=9000 topic.override.u.silver.tombstone.retention.ms=5000"

	simulate(t, settings, func(t *testing.T, r *rig) {
		run := r.open("")
		for age, want := range map[int64]string{5000: "", 5001: "rebuild its tables"} {
			sent := time.Now().UnixMilli() - age
			changes := []connectors.Change{
				{Record: &connectors.Record{Topic: "t", TimestampMs: sent}},
				{Record: &connectors.Record{Topic: "u", TimestampMs: sent}},
			}
			expect.Error(t, run.checkRepeatable(run.inputs[0], packed.Of(changes)), want, age)
		}
	})
}

func TestATableLearnsAtTheEndOfABacklogWhichRecordsItHasPassed(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 b2")
		r.send("t", 1, "a3")
		r.open("").inputs[0].needsBacklog = true
		r.run.mergeBudget = 2
		r.Must(r.stepUntilIdle())
		r.stop()

		passed, _ := progress.PassedKey(progress.OffsetKey("bronze/t", "t", 1))
		expect.Equal(t, progress.Of(r.Snapshot("s/b"), "c").At(passed), 1)
	})
}

func TestAStepOfABacklogEndsWhenReadingTakesLong(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("t", 0, "a2")
		r.open("").inputs[0].needsBacklog = true
		r.step()

		r.onFiles("bronze/t/", func() error {
			time.Sleep(maxReadTime + time.Second)
			return nil
		})
		expect.Equal(t, r.step(), mergedPart)
		r.WantRows("s/a", "1")
	})
}

func TestABacklogAfterAnEarlierReleaseOutlastsTheMergedVersion(t *testing.T) {
	simulate(t, "silver.tombstone.retention.ms=60000", func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		r.send("t", 1, "a2")
		r.Must(r.open("").tables.merge(r.ctx, batchesOf("bronze/t", 2, nil))) // An earlier release moves only the version.
		r.stop()

		r.send("t", 0, "a3")
		r.open("").inputs[0].needsBacklog = true
		r.step()
		r.stop()

		r.expireLog("bronze/t")
		time.Sleep(time.Hour)
		r.open("").inputs[0].needsBacklog = true
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 3")
	})
}

func TestASecondBacklogReadsTheNewestFiles(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginBacklog()
		r.Must(r.stepUntilIdle())
		r.send("u", 1, "a5")

		input := r.run.inputs[1]
		r.Must(r.run.openBacklog(r.ctx, input))
		expect.Equal(t, input.backlog.rows.Upto(), r.Snapshot("bronze/u").Version)
	})
}
