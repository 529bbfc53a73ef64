package tabletask

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/task/idle"
)

// wantCloses checks how often each table was closed.
func (r *rig) wantCloses(want ...int64) {
	r.T.Helper()

	var got []int64
	for _, table := range r.owner.Stats().Tables {
		got = append(got, table.Closes)
	}
	expect.Equal(r.T, got, want, "the closes")
}

// stepAfter takes two steps after a pause, so that the second one finds the maintenance done.
func (r *rig) stepAfter(pause time.Duration) {
	time.Sleep(pause)
	r.step()
	time.Sleep(memoryCheckInterval)
	r.step()
}

func TestATableGivesBackMoreMemoryTheLongerItIsIdle(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		holds := func(share string) bool { return slices.Contains(r.owner.Reserved(), share) }

		r.send("t", 0, "a1 b1")
		run := r.open("")
		r.stepAfter(0)
		expect.Equal(t, []bool{holds("buffers of merges"), holds("key indexes"), holds("turns of merges")}, []bool{true, true, false})

		r.stepAfter(idle.After)
		expect.Equal(t, holds("buffers of merges"), false)
		expect.Equal(t, run.tables.all[1].merger.BufferBytes(), 0)

		r.send("t", 0, "a2")
		r.stepAfter(2 * time.Minute)
		r.wantCloses(0, 0)
		expect.Equal(t, run.decoders != nil, true)

		r.stepAfter(3 * time.Minute)
		r.wantCloses(0, 1)
		expect.Equal(t, run.decoders != nil, false)

		r.stepAfter(2 * time.Minute)
		r.wantCloses(1, 1)
		expect.Equal(t, r.owner.Reserved(), nil)

		r.send("t", 0, "-b1 b2")
		r.step()
		r.WantRows("s/b", "2")
	})
}

func TestALookupOpensAClosedTable(t *testing.T) {
	simulate(t, "commit.interval.ms=60000", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.start("")
		sinktest.Pass(sinktask.CloseAfter + 40*time.Second)
		r.wantCloses(1)

		r.Must(r.lookUp("s/a"))
		synctest.Wait()
		expect.Equal(t, r.owner.Reserved(), []string{"key indexes", "open tables"})
	})
}

func TestATableWithRetentionIsClosedOnlyIfMemoryIsShort(t *testing.T) {
	simulate(t, appended+"silver.keys=id silver.retention.ms=86400000", func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		r.step()
		r.stepAfter(sinktask.CloseAfter)
		r.wantCloses(0)

		otherTable := r.owner.IndexBudget.Join(nil)
		defer otherTable.Free()
		otherTable.Hold(sinktest.MemoryLimit, false)
		r.step()
		r.wantCloses(1)
	})
}

func TestATableKeepsNoBuffersWhileOthersHaveTooMany(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		otherTable := r.owner.IndexBudget.Join(nil)
		defer otherTable.Free()
		otherTable.KeepBuffers(sinktest.MemoryLimit)

		r.send("t", 0, "a1")
		r.open("")
		r.step()
		expect.Equal(t, r.run.tables.all[0].merger.BufferBytes(), 0)
	})
}

// unfinishedMerger is a Merger that has maintenance left to do.
type unfinishedMerger struct{ sinktask.TableMerger }

func (unfinishedMerger) AtRest() bool { return false }

func TestAnIdleTableStaysOpenUntilItsMaintenanceIsDone(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		m := r.open("").tables.all[0].merger
		r.step()

		m.TableMerger = unfinishedMerger{m.TableMerger}
		r.stepAfter(sinktask.CloseAfter)
		r.wantCloses(0)
	})
}
