package tabletask

import (
	"context"
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/task/lease"
)

// beginRebuild gives s/a the rows 1 to 3, and takes the first step of a rebuild, which merges the first of them.
func (r *rig) beginRebuild(settings string) {
	r.send("t", 0, "a1")
	r.send("u", 0, "a2")
	r.send("u", 1, "a3")
	r.mergeAll("")

	r.submit("s/a", lifecycle.Rebuild)
	r.open(settings).mergeBudget = 2
	r.step()
}

func TestReadersSeeTheOldTableUntilARebuildHasCaughtUp(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.beginRebuild("silver.filter=after.id!=2")
		r.WantRows("s/a", "1 2 3")
		r.WantRows("s/a/"+r.state("s/a").Dir, "1")
		expect.Contains(t, r.state("s/a").Dir, "_rebuild-")
		expect.Equal(t, r.lookUp("s/a"), sinktask.ErrNotHere)
		running := r.Notice(apitypes.KindRebuildRunning, "s/a")
		expect.Contains(t, running.Text, "without new changes")
		expect.Contains(t, running.Repair, "mem://lake/s/a --connector c")

		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 3")
		r.wantLive("s/a", 1)
		r.WantNotices("")
		r.Must(r.lookUp("s/a"))
		expect.Equal(t, r.owner.Freshness("c", "s/a", 1) < time.Second, true, "a rebuild does not count as a delay")
	})
}

func TestACancelledRebuildLeavesTheOldTableWithAllChanges(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.beginRebuild("")
		expect.Contains(t, r.state("s/a").Dir, "_rebuild-")

		r.send("t", 0, "a4")
		r.step()
		r.submit("s/a", lifecycle.Cancel)
		r.mergeAll("")
		r.WantRows("s/a", "1 2 3 4")
		r.wantLive("s/a", 0)
		r.WantNotices("")
	})
}

func TestARebuildIsGivenUpIfBronzeLacksRows(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginRebuild("")
		r.onFiles("bronze/u/", func() error { return errLake })
		expect.Error(t, r.stepUntilIdle(), "s/a is being rebuilt; to continue with the old table, run: sluice table rebuild")

		r.owner.Requests.Unhook()
		r.Delete(r.Files("bronze/u")[1])
		expect.Error(t, r.stepUntilIdle(), "reopening the table: the rebuild of s/a cannot continue")

		r.mergeAll("")
		r.wantLive("s/a", 0)
		r.WantNotices("rebuild-abandoned:s/a")
		expect.Contains(t, r.Notice(apitypes.KindRebuildAbandoned, "s/a").Text, "bronze/u")
	})
}

func TestANodeWithoutALeaseMergesButReplacesNoTable(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginRebuild("")
		r.owner.IsCutOff.Store(true)
		expect.Error(t, r.stepUntilIdle(), lease.ErrMissing.Error())

		r.owner.IsCutOff.Store(false)
		r.Must(r.stepUntilIdle())
		r.wantLive("s/a", 1)

		r.owner.IsCutOff.Store(true)
		r.send("t", 0, "a4")
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 2 3 4")
	})
}

func TestAFailedTransitionIsRepeatedUnlessItHasClosedTheTable(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		r.owner.Requests.Fail(storetest.Delete, "s/a/", errLake)
		expect.Equal(t, r.run.isRetriable(r.stepUntilIdle()), true)
		r.owner.Requests.Unhook()
		r.step()
		r.wantLive("s/a", 0)

		r.submit("s/a", lifecycle.Rebuild)
		r.open("")
		r.owner.Requests.Fail(storetest.Write, "s/a/_delta_log/", errLake)
		expect.Equal(t, errors.Is(r.stepUntilIdle(), errRestart), true)
		r.owner.Requests.Unhook()
		r.mergeAll("")
		r.wantLive("s/a", 1)
	})
}

func TestATableThatContradictsASettingWaitsUntilThatIsTakenBack(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		r.start("silver.scd.type=2")
		r.WantNotices("rebuild-needed:s/a")
		expect.Contains(t, r.Notice(apitypes.KindRebuildNeeded, "s/a").Text, "silver.scd.type")

		r.send("t", 0, "a2")
		r.settle()
		r.WantRows("s/a", "1")
		expect.Contains(t, r.task.Report().Waiting, apitypes.WaitingForRebuild+"s/a")

		r.mergeAll("")
		r.WantRows("s/a", "1 2")
		r.WantNotices("")
	})
}

func TestATableWithoutRowsIsRebuiltForANewSettingAtOnce(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		r.send("t", 0, "-a1")
		r.mergeAll("")
		r.mergeAll("silver.scd.type=2")
		r.wantLive("s/a", 1)
	})
}

// failingMerger is a Merger whose merges fail.
type failingMerger struct {
	sinktask.TableMerger
	err error
}

func (f failingMerger) Merge(context.Context, []silver.Batch) (silver.Result, error) {
	return silver.Result{}, f.err
}

func TestSomeErrorsOfAMergeBeginAnotherPhase(t *testing.T) {
	failWith := func(r *rig, cause error) error {
		r.send("t", 0, "a1")
		m := r.open("").tables.all[0].merger
		m.TableMerger = failingMerger{m.TableMerger, cause}
		_, err := r.tryStep()
		return err
	}

	simulateCase(t, "a migration", oneTable, func(t *testing.T, r *rig) {
		migration := admin.Migration{Topic: "t", Since: "7"}
		expect.Equal(t, failWith(r, &silver.MigratedError{Migration: migration}), errRestart)
		expect.Equal(t, r.state("s/a").Migration, &migration)
	})

	simulateCase(t, "a conflict", "transactions.source=db", func(t *testing.T, r *rig) {
		r.Must(failWith(r, &gather.Conflict{Text: "text", Repair: "fix", IsHeld: true}))
		want := lifecycle.MigrationConflict{Text: "text", Repair: "fix", IsHeld: true}
		expect.Equal[lifecycle.Blocker](t, r.run.tables.all[0].state.Blocker, want)
		r.WantNotices("rebuild-needed:s/a")
	})
}

func TestAQuietTableAmongManyIsReplacedAlthoughItsLastChangeIsNowRefused(t *testing.T) {
	simulate(t, manyTables, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 0, "a3")
		r.send("u", 0, "a4")
		r.mergeAll("")

		r.submit("s/a", lifecycle.Rebuild)
		r.mergeAll(refusesEven)
		r.WantRows("s/a", "1 3")
		r.wantLive("s/a", 1)
	})
}

func TestOnlyASinkGivesUpARebuildAfterRecordsHaveExpired(t *testing.T) {
	for policy, rebuilds := range map[lifecycle.Policy]int{lifecycle.Supervised: 0, lifecycle.Automatic: 1} {
		simulate(t, oneTable, func(_ *testing.T, r *rig) {
			r.mergeAroundExpiry()

			r.submit("s/a", lifecycle.Rebuild)
			r.task = r.owner.Start(r.TableTask(), func(env *sinktask.TaskRun, cfg *config.Sink) error { return Run(env, cfg, policy) })
			r.settle()
			r.wantLive("s/a", rebuilds)
		})
	}
}

func TestWhichErrorsDuringARebuildGetNoAdviceToCancelIt(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginRebuild("")
		expect.Equal(t, r.run.tables.withAdvice(errRestart), errRestart)

		r.run.policy = lifecycle.Automatic
		expect.Equal(t, r.run.tables.withAdvice(errLake), errLake)
	})
}

func TestATableThatCannotBeOpenedIsNotTakenForAMisfit(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		table := r.open("").tables.all[0]
		expect.Equal(t, table.handleMisfit(r.ctx, errLake), errLake)
		expect.Equal(t, table.isBlocked(), false)
	})
}

func TestOnlyAMigrationEndsTheNoticeOfChangedColumns(t *testing.T) {
	for want, migration := range map[string]*admin.Migration{
		"schema-changed:s/a schema-changed:s/b": nil,
		"schema-changed:s/b":                    {Topic: "t", Since: "7"},
	} {
		simulate(t, oneTable, func(_ *testing.T, r *rig) {
			r.beginRebuild("")
			for _, path := range []string{"s/a", "s/b"} {
				r.Notices.Raise(notice.Notice{Kind: "schema-changed", Table: path})
			}

			r.run.tables.all[0].state.Migration = migration
			r.Must(r.stepUntilIdle())
			r.WantNotices(want)
		})
	}
}

func TestAReplacementThatIsBehindTheOldTableGoesOnMerging(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginRebuild("")
		r.Must(r.run.tables.all[0].replace(r.ctx))
		expect.Equal(t, r.state("s/a").Phase, lifecycle.Rebuilding)
		r.WantRows("s/a", "1 2 3")

		r.Must(r.stepUntilIdle())
		r.wantLive("s/a", 1)
	})
}
