package tabletask

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/sink/sinktest"
)

// beginWideBacklog begins a backlog of nine files with one row each, on a node with four cores.
func (r *rig) beginWideBacklog() {
	r.owner.Pools.BronzeReads.Decoding = make(chan struct{}, 3)
	for i := range int32(9) {
		r.send("t", i%sinktest.Partitions, fmt.Sprint("a", i+1))
	}

	r.open("").inputs[0].needsBacklog = true
	r.step()
}

func TestABacklogOutlastsFaultsWhileItsLanesAreBusy(t *testing.T) {
	for name, failing := range map[string]func(*rig) string{
		"bronze":       func(r *rig) string { return r.Files("bronze/t")[6] },
		"dead letters": func(*rig) string { return deadletter.Path },
		"silver":       func(*rig) string { return "s/a/part" },
	} {
		simulateCase(t, name, sinktest.Billed, func(t *testing.T, r *rig) {
			r.beginWideBacklog()
			r.open(refusesEven).inputs[0].needsBacklog = true
			r.owner.Requests.Fail(storetest.Any, failing(r), errLake)
			expect.Error(t, r.stepUntilIdle(), errLake.Error())
			expect.Equal(t, r.owner.Stats().Memory.Cold, 0)

			r.owner.Requests.Unhook()
			r.Must(r.stepUntilIdle())
			r.stop()
			r.WantRows("s/a", "1 3 5 7 9")
			r.WantOpenLetters("t/0@1 t/1@0 t/1@2 t/2@1")
			r.wantOffsets("t", "map[0:3 1:3 2:3]")
		})
	}
}

func TestABacklogReadsFilesAheadUnlessOtherTablesNeedTheMemory(t *testing.T) {
	for name, percentUsed := range map[string]int64{"alone": 0, "beside others": 60} {
		simulateCase(t, name, sinktest.Billed, func(t *testing.T, r *rig) {
			r.beginWideBacklog()
			otherTables := r.owner.Pools.BronzeReads.Share()
			defer otherTables.Release()
			expect.Equal(t, otherTables.TryReserve(r.run.mergeBudget*percentUsed/100), true)

			const roundTrip = 400 * time.Millisecond
			r.onFiles("bronze/t/", func() error {
				time.Sleep(roundTrip)
				return nil
			})

			began := time.Now()
			r.step()
			expect.Equal(t, time.Since(began) < 9*roundTrip, percentUsed == 0, "the requests overlap")
			r.WantRows("s/a", "1 2 3 4 5 6 7 8 9")
		})
	}
}

func TestABacklogMergesEachPieceOnceWhenMemoryEndsItsSteps(t *testing.T) {
	withBothRouters(t, appended, func(t *testing.T, r *rig) {
		r.beginWideBacklog()
		otherTables := r.owner.Pools.BronzeReads.Share()
		defer otherTables.Release()
		expect.Equal(t, otherTables.TryReserve(r.run.mergeBudget/2), true)

		// The other tables turn out to need all memory while the fifth file is read.
		r.onFiles(r.Files("bronze/t")[4], func() error {
			otherTables.Correct(0, r.run.mergeBudget)
			return nil
		})
		r.step()
		expect.Equal(t, r.run.inputs[0].readsBacklog(), true)

		r.crash()
		otherTables.Release()
		r.open("").inputs[0].needsBacklog = true
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 2 3 4 5 6 7 8 9")
	})
}

func TestThePiecesOfABacklogKeepTheirOrder(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginWideBacklog()

		var rows []int64
		for _, batch := range expect.Must(r.run.readNext(r.task.Ctx)).batches {
			if batch.Pack.Len() > 0 {
				rows = append(rows, batch.Version)
			}
		}
		expect.Prints(t, rows, "[1 2 3 4 5 6 7 8 9]")
	})
}

func TestARebuildFromABacklogCountsTheDeadLettersOfAllPieces(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "{broken {broken")
		r.send("t", 1, "{broken")
		r.beginWideBacklog()
		r.run.missingRecords.watch("s/a", true)

		expect.Must(r.run.readNext(r.task.Ctx))
		expect.Equal(t, r.Notice(LacksKey("s/a").Kind, "s/a").Count, 3)
	})
}

func TestANodeHasABacklogOnlyWhileATableCatchesUp(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.beginWideBacklog()
		var duringMerge atomic.Bool
		r.onFiles("s/a/", func() error {
			duringMerge.Store(r.owner.Paces.HasBacklog())
			return nil
		})

		expect.Must(r.run.mergeNext(r.task.Ctx))
		expect.Equal(t, []bool{duringMerge.Load(), r.owner.Paces.HasBacklog()}, []bool{true, false})

		r.send("t", 0, "a10")
		r.step()
		expect.Equal(t, duringMerge.Load(), false)
	})
}
