package tabletask

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/tableio"
)

func TestAStepEndsWhenItsMemoryIsUsedUp(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("t", 1, "a2")
		r.send("u", 0, "a3")
		r.open("").mergeBudget = 2

		for _, want := range []string{"1", "1 2"} {
			expect.Equal(t, r.step(), mergedPart)
			r.WantRows("s/a", want)
			expect.Equal(t, r.state("s/a").Phase, lifecycle.Filling)
			expect.Equal(t, r.run.isBehind(), true)
		}

		expect.Equal(t, r.step(), mergedAll)
		r.WantRows("s/a", "1 2 3")
		r.wantLive("s/a", 0)
		expect.Equal(t, r.run.isBehind(), false)
		expect.Equal(t, r.owner.Stats().Memory.Cold, 0)
		expect.Equal(t, r.step(), foundNothing)
	})
}

func TestATableCatchesUpAlthoughBronzeStaysAhead(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		input := r.open("").inputs[0]
		r.run.mergeBudget = 2
		input.cache.Subscribe(&input.Subscriber)
		defer input.cache.Unsubscribe(&input.Subscriber)

		r.owner.Append("t", 0, "a1")
		r.owner.Append("t", 0, "a2")
		r.step()
		r.owner.Append("t", 0, "a3")
		expect.Equal(t, r.step(), mergedPart)
		r.WantRows("s/a", "1 2")
		r.wantLive("s/a", 0)

		r.owner.Append("t", 0, "a4")
		r.step()
		expect.Equal(t, input.goal, 4, "the next goal")
	})
}

func TestAStepMergesWhatItHasWhenReadingTakesLong(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("t", 0, "a2")
		r.open("")
		r.onFiles(r.Files("bronze/t")[0], func() error {
			time.Sleep(maxReadTime + time.Second)
			return nil
		})

		expect.Equal(t, r.step(), mergedPart)
		r.WantRows("s/a", "1")
		expect.Equal(t, r.task.Watchdog.Check().Since, time.Now())
	})
}

func TestAStepThatHoldsChangesDoesNotWaitForMemory(t *testing.T) {
	for name, isBacklog := range map[string]bool{"versions": false, "a backlog": true} {
		simulateCase(t, name, oneTable, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.send("u", 0, "a2")
			r.mergeAll("")
			r.send("u", 0, "a3")
			r.open("").inputs[1].needsBacklog = isBacklog

			otherTables := r.owner.Pools.BronzeReads.Share()
			expect.Must(otherTables.Reserve(r.ctx, r.run.mergeBudget, false))
			for _, app := range []string{"first", "second"} {
				r.Commit("bronze/t", tableio.Step{App: app, From: -1, To: 1}) // This version needs no memory.
				expect.Equal(t, r.step(), mergedPart)
				r.WantRows("s/a", "1 2")
			}

			time.AfterFunc(time.Second, otherTables.Release)
			r.step()
			r.WantRows("s/a", "1 2 3")
		})
	}
}

func TestOneMergeOnObjectStorageTakesTheCommitsOfAllNodes(t *testing.T) {
	for lake, want := range map[string]string{"": "1 2", sinktest.Billed: "1"} {
		simulate(t, lake+" topics=t", func(_ *testing.T, r *rig) {
			r.owner.NewRun(sinktest.PartitionTask("t", 0))
			r.reader.NewRun(sinktest.PartitionTask("t", 1, 2))
			r.start("")
			r.owner.Budget(nil)

			r.owner.Append("t", 0, "a1")
			sinktest.Pass(299 * time.Millisecond)
			r.owner.Append("t", 0, "a2")
			sinktest.Pass(699 * time.Millisecond)
			r.WantRows("s/a", want)
			sinktest.Pass(time.Millisecond)
			r.WantRows("s/a", "1 2")
		})
	}
}

// seenLags is a hook that notes the lag of each batch with changes.
type seenLags []int64

func (s *seenLags) afterMerge(_ context.Context, batches []silver.Batch) error {
	for _, b := range batches {
		if b.Pack.Len() > 0 {
			*s = append(*s, b.Lag)
		}
	}
	return nil
}

func TestEachBatchCarriesTheLagOfItsTask(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 0, "a2")
		r.showLag(1, 8)

		var lags seenLags
		r.open("").hooks = hooks{&lags}
		r.step()
		expect.Equal(t, lags, seenLags{7, 7})
	})
}

func TestAStepWaitsForAResetOfItsBronzeTable(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 1, "a2 a3")
		r.Reset("u", map[int32]int64{1: 0})
		r.start("")
		r.settle()
		r.WantRows("s/a", "1")
		expect.Equal(t, r.state("s/a").Phase, lifecycle.Filling)
		expect.Contains(t, r.task.Report().Waiting, "the reset of the offsets")
		expect.Equal(t, r.task.Watchdog.Progress().Due, 0)

		r.Commit("bronze/u", bronze.WithdrawResetSteps(r.Snapshot("bronze/u"), "u", 1)...)
		sinktest.Pass(500 * time.Millisecond)
		r.WantRows("s/a", "1 2 3")
		expect.Equal(t, r.task.Watchdog.Progress().Reached["bronze/u"], 3)
		expect.Equal(t, r.task.Report().Waiting, "")
	})
}

func TestOnlyANewTableReadsRefetchedRecordsInTheOrderOfTheirOffsets(t *testing.T) {
	for name, c := range map[string]struct{ hasMerged, hasRefetched, readsBacklog bool }{
		"a new table":                {},
		"a new table after a reset":  {false, true, true},
		"an old table after a reset": {true, true, false},
	} {
		simulateCase(t, name, oneTable, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			if c.hasMerged {
				r.mergeAll("")
			}
			if c.hasRefetched {
				const reset = "sluice-reset1/t/0/1/"
				r.Commit("bronze/t", tableio.Step{App: reset + "stored-0", From: -1, To: 1}, tableio.Step{App: reset + "done", From: -1, To: 2})
			}

			r.open("")
			r.step()
			expect.Equal(t, r.run.inputs[0].readsBacklog(), c.readsBacklog)
		})
	}
}

func TestADelayedMergeBeginsWhenMoreVersionsWaitThanThereAreWriters(t *testing.T) {
	run, now := runOfTwoTopics(), time.Unix(1, 0)
	addMergedInputs(t, run)
	run.nextMergeAt = now.Add(time.Second)
	run.inputs[0].newest++
	run.inputs[1].newest += 3

	expect.Equal(t, run.shouldDelayMerge(now, 4), true)
	expect.Equal(t, run.shouldDelayMerge(now, 3), false)
}

func TestAStepSeesTheVersionThatHasEndedAReset(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.Reset("t", map[int32]int64{0: 0})
		input := r.open("").inputs[0]
		r.step()

		r.Commit("bronze/t", bronze.WithdrawResetSteps(r.Snapshot("bronze/t"), "t", 0)...)
		time.Sleep(time.Minute)
		expect.Equal(t, expect.Must(r.run.awaitsReset(r.ctx, input)), false)
		expect.Equal(t, input.newest, r.Snapshot("bronze/t").Version)
	})
}
