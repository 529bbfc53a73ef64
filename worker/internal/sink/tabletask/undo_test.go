package tabletask

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/sink/sinktest"
	"sluice.io/sluice/worker/internal/taskkit/lease"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver"
)

const mistake = zipAsLong + "silver.filter=after.id!=1&&after.id!=4"

// requestUndo leaves the request to undo the last rebuild of a table, and reverts the configuration.
func (r *rig) requestUndo(path string) {
	r.stop()
	r.Configure("")
	request := &rebuildlog.Undo{Config: r.digest(path), RequestedMs: time.Now().UnixMilli()}
	r.Edit(path, func(p rebuildlog.Properties) { p.SetUndo(request) })
}

// regretRebuild rebuilds s/a with a mistake, adds a row, and requests the undo.
func (r *rig) regretRebuild() {
	r.beginCopy(mistake)
	r.Must(r.stepUntilIdle())
	r.send("u", 1, "a5"+zip)
	r.Must(r.stepUntilIdle())
	r.requestUndo("s/a")
}

func TestAnUndoRestoresTheOldRowsAndMergesTheNewerRecordsAgain(t *testing.T) {
	withBothRouters(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.send("u", 1, "a6"+zip)
		r.open("")
		r.WantRows("s/a", "1:07 2:07 3:07 4:07", "id", "zip")
		expect.Contains(t, r.Notice(rebuild.KindRunning, "s/a").Text, "is being undone")

		r.crash()
		r.open("").mergeBudget = 2
		r.step()
		expect.Equal(t, r.properties("s/a").Undo().HasRestored(), true)

		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1:07 2:07 3:07 4:07 5:07 6:07", "id", "zip")
		r.wantLive("s/a", 2)
		r.WantNotices("")
		expect.Equal(t, r.properties("s/a").Undo(), nil)
		expect.Equal(t, r.properties("s/a")[ownership.FenceProperty], "")
	})
}

func TestAnUndoWaitsForALeaseAndForItsConfigurationButNotForEver(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.owner.IsCutOff.Store(true)
		expect.Error(t, r.tryOpen(""), lease.ErrMissing.Error()+"; to give up, run: sluice table rebuild")
		r.owner.IsCutOff.Store(false)

		r.open(mistake)
		expect.Equal(t, awaitsRestore(r.properties("s/a")), true)
		time.Sleep(undoRequestTimeout)
		r.open(mistake)
		expect.Equal(t, r.properties("s/a").Undo(), nil)
		r.WantRows("s/a", "2 3 5")
	})
}

func TestAnUndoGivesWayToAnotherRebuild(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.submit("s/a", lifecycle.Rebuild)
		r.open("")
		expect.Equal(t, r.properties("s/a").Undo(), nil)
	})
}

func TestAnUndoIsRefusedIfTheNewerRecordsHaveExpired(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.expire("u")
		r.open("")
		r.WantRows("s/a", "2 3 5")
		expect.Equal(t, r.properties("s/a").Undo(), nil)

		n := r.Notice(rebuild.KindAbandoned, "s/a")
		expect.Contains(t, n.Text, "was not undone, because newer records have expired from bronze")
		expect.Equal(t, []any{n.Repair, n.Reopens}, []any{r.run.tables.all[0].name().CancelCommand(), true})
	})
}

func TestAnUndoReopensTheDeadLettersThatTheRebuildHasResolved(t *testing.T) {
	simulate(t, appended+refusesEven, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.send("u", 0, "a4 a5")
		r.mergeAll("")
		r.orderRebuild("s/a", "silver.filter=")
		r.mergeAll("silver.filter=")
		r.WantNotices("")

		r.requestUndo("s/a")
		r.open("")
		r.WantOpenLetters("t/0@1 u/0@0")
		r.WantNotices("dead-letters:t dead-letters:u rebuild-running:s/a")
	})
}

func TestAnUndoWithoutBronzeResetsThePartitionsWithNewerRecords(t *testing.T) {
	for path, settings := range map[string]string{"s/a": noBronze, "s/b": noBronze + manyAppended} {
		sinktest.Simulate(t, settings, func(c *sinktest.Cluster) {
			c.StartBroker()
			t, r := c.T, newRig(c)
			send := func(partition int32, words string) {
				r.Produce("u", partition, words)
				r.send("u", partition, words)
			}

			send(0, "a0"+zip+"b1"+zip)
			send(1, "b2"+zip)
			r.orderRebuild(path, mistake)
			r.mergeAll(mistake)
			send(1, "b3"+zip+"b4"+zip)
			send(2, "b5"+zip)

			r.requestUndo(path)
			r.start("")
			expect.Equal(t, silver.IsBeingRebuilt(r.Snapshot(path)), true, "the writers are stopped first")
			r.settle()
			r.WantNotices("bronze-gap:u rebuild-running:" + path)

			offsets, fence := r.Snapshot(r.Config.OffsetsTable("u")), fmt.Sprint("cluster/", r.Connector().Version)
			expect.Prints(t, bronze.Cursors(offsets, "c", "u"), "map[0:2 1:1 2:0]")
			expect.Equal(t, rebuildlog.Of(offsets)[ownership.FenceProperty], fence)
			r.WantGaps("u", "1:1-3 2:0-1")

			// The undo ends together with the reset.
			for _, partition := range []int32{1, 2} {
				r.Commit(offsets.Table().Path(), bronze.WithdrawResetSteps(offsets, "u", partition)...)
			}
			r.Must(bronze.CoverGaps(r.ctx, offsets.Table(), bronze.OpenGaps(offsets, "u")))
			r.settle()
			r.WantNotices("")
		})
	}
}

func TestAnUndoResetsATopicOnlyOnceThatHasPassedItsTable(t *testing.T) {
	simulate(t, noBronze+manyAppended, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		r.send("t", 1, "a3 a4 a5")
		r.send("u", 0, "b6")
		r.Reset("t", map[int32]int64{1: 1})
		undo := &rebuildlog.Undo{Restored: 1, From: rebuildlog.Offsets{"t": {0: 1, 1: 2}}, Until: rebuildlog.Offsets{"t": {0: 3}}}
		r.Edit("s/a", func(p rebuildlog.Properties) { p.SetUndo(undo) })
		r.mergeAll("")
		r.WantGaps("t", "")

		r.send("t", 0, "a7")
		r.mergeAll("")
		expect.Prints(t, bronze.Cursors(r.Snapshot(r.Config.OffsetsTable("t")), "c", "t"), "map[0:1 1:1]", "the operator's reset stays")
		r.WantGaps("u", "")
	})
}

func TestAnUndoNeedsNoBronzeTableOfATopicWithoutRecords(t *testing.T) {
	simulate(t, appended, func(_ *testing.T, r *rig) {
		r.send("u", 0, "a2")
		r.mergeAll("")
		r.orderRebuild("s/a", mistake)
		r.send("u", 0, "a4")
		r.mergeAll(mistake)

		r.requestUndo("s/a")
		late := r.Snapshot("s/a").Table()
		r.open("")
		r.Must(r.stepUntilIdle())
		r.Must(r.run.tables.all[0].restoreOrigin(r.ctx, late, r.Config.Topics)) // A former owner changes nothing.
		r.WantRows("s/a", "2 4")
	})
}

func TestTheEndOfAnUndoLeavesANewerRequest(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.open("")

		newer := &rebuildlog.Undo{Config: "another", RequestedMs: 1}
		r.Edit("s/a", func(p rebuildlog.Properties) { p.SetUndo(newer) })
		r.Must((&undos{run: r.run, hasMergedBronze: true}).afterStep(r.ctx, r.run.tables.all))
		expect.Equal(t, r.run.tables.all[0].undone, nil)
		expect.Equal(t, r.properties("s/a").Undo(), newer)
	})
}

func TestAnUndoThatHasRestoredItsTableOutlastsAChangeOfTheConfiguration(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.open("")
		r.stop()

		time.Sleep(undoRequestTimeout)
		r.open("silver.filter=after.id>0")
		expect.Equal(t, r.properties("s/a").Undo().HasRestored(), true)
	})
}

func TestAnUndoDoesNotEndWhileItsTableTakesNoRows(t *testing.T) {
	for name, interrupt := range map[string]func(*rig){
		"a conflict": func(r *rig) { r.open("silver.partition.by=id") },
		"a rebuild":  func(r *rig) { r.run.tables.all[0].state = lifecycle.State{Phase: lifecycle.Rebuilding, Dir: "another"} },
	} {
		simulateCase(t, name, appended, func(t *testing.T, r *rig) {
			r.regretRebuild()
			r.open("")
			interrupt(r)

			r.Must((&undos{run: r.run, hasMergedBronze: true}).afterStep(r.ctx, r.run.tables.all))
			expect.Equal(t, r.properties("s/a").Undo().HasRestored(), true)
		})
	}
}

func TestAnUndoResetsNoTopicThatHasReturnedToBronze(t *testing.T) {
	simulate(t, noBronze, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		undo := &rebuildlog.Undo{Restored: 1, From: rebuildlog.Offsets{"t": {0: 1}}, Until: rebuildlog.Offsets{"t": {0: 2}}}
		r.Edit("s/a", func(p rebuildlog.Properties) { p.SetUndo(undo) })

		table := r.open("bronze.enabled=true").tables.all[0]
		expect.Equal(t, expect.Must(table.refetch(r.ctx, r.Snapshot("s/a"), "t")), true)
		expect.Equal(t, bronze.IsBeingReset(r.Snapshot(r.Config.OffsetsTable("t")), "t"), false)
	})
}

func TestATableKnowsOnlyTheConfigurationThatTheUndoOfASiblingHasLeft(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		table := r.open("").tables.all[0]
		expect.Equal(t, table.isRevertedBySibling(r.Snapshot("s/a")), false)

		for digest, want := range map[string]bool{r.digest("s/a"): true, "another": false} {
			r.Edit("s/a", func(p rebuildlog.Properties) { p.SetOrigin(&rebuildlog.Origin{RevertedConfig: digest}) })
			expect.Equal(t, table.isRevertedBySibling(r.Snapshot("s/a")), want)
		}
	})
}

func TestAnUndoResetsARecreatedTopicOnlyToItsBeginning(t *testing.T) {
	simulate(t, noBronze+manyAppended, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2")
		offsets := r.Config.OffsetsTable("t")
		r.Commit(offsets, commit.Step{App: "sluice-generation/t/100", From: -1, To: 7})
		r.Commit(offsets, commit.Step{App: bronze.AppID("c", "t", 0), From: 2, To: 103})
		undo := &rebuildlog.Undo{Restored: 1, From: rebuildlog.Offsets{"t": {0: 1}}}
		r.Edit("s/a", func(p rebuildlog.Properties) { p.SetUndo(undo) })

		r.mergeAll("")
		r.WantGaps("t", "0:100-103")
		expect.Prints(t, bronze.Cursors(r.Snapshot(offsets), "c", "t"), "map[0:0]")
	})
}
