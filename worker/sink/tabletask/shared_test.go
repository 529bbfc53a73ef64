package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestTheOwnerFollowsTheTablesThatPartitionTasksWrite(t *testing.T) {
	withBothRouters(t, noBronze+"silver.retention.ms=86400000 silver.retention.column=at", func(t *testing.T, r *rig) {
		const young, old = `,"at":"2000-01-01T00:00:00Z" `, `,"at":"1999-01-01T00:00:00Z" `
		wantTotals := func(wantRows, wantEvents, wantExpired int64) {
			t.Helper()

			var got [3]int64
			for _, table := range r.owner.Stats().Tables {
				got = [3]int64{got[0] + table.Rows, got[1] + table.Events, got[2] + table.Expired}
				expect.Equal(t, table.LastCommit.IsZero(), false)
			}
			expect.Equal(t, got, [3]int64{wantRows, wantEvents, wantExpired})
		}

		r.send("u", 0, "a1"+young+"b2"+young)
		r.start("")
		r.send("u", 1, "a3"+young+"b4"+young+"b5"+old)
		r.settle()
		wantTotals(4, 3, 1)
		expect.Equal(t, r.task.Report().Waiting, "")
		expect.Equal(t, r.owner.Stats().Tables[0].Merges, 1)

		r.readAllPartitions()
		expect.Equal(t, r.countRequests(r.Config.OffsetsTable("u"), r.settle), 0)
		r.owner.Append("t", 0, "b6"+young)
		r.showLag(1, 1)
		sinktest.Pass(time.Second)
		wantTotals(5, 4, 1)
		expect.Equal(t, r.owner.Stats().Tables[0].Lag, 0)
	})
}

func TestTheOwnerMergesAFormerBronzeTableUntilTheTopicHasLeftIt(t *testing.T) {
	withBothRouters(t, appended, func(t *testing.T, r *rig) {
		r.send("u", 0, "a1")
		r.mergeAll("")
		r.send("u", 0, "a2")
		r.open(noBronze)
		expect.Error(t, r.reader.TryAppend("u", 0, "a3"), "waiting until silver has merged")

		r.Must(r.stepUntilIdle())
		r.send("u", 0, "a3")
		expect.Equal(t, r.stepUntilIdle(), errRestart)
		expect.Equal(t, r.open(noBronze).bronzePaths(), nil)
		r.WantRows("s/a", "1 2 3")
	})
}

func TestCompactionWaitsForTheBacklogOfThePartitionTasks(t *testing.T) {
	for settings, want := range map[string]bool{appended: false, noBronze: true} {
		simulate(t, settings, func(t *testing.T, r *rig) {
			r.showLag(0, backlogRecords-1)
			expect.Equal(t, r.open("").isBehind(), false)
			r.showLag(0, backlogRecords)
			expect.Equal(t, r.run.isBehind(), want, settings)
		})
	}
}

func TestTheOwnerCountsTheRecordsThatATableHasRefusedOnOtherNodes(t *testing.T) {
	simulate(t, noBronze+"silver.partition.by=kind schema.evolution.type=reject", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.start("")
		r.send("t", 0, `a2 a"x" a"y"`)
		r.settle()
		expect.Equal(t, r.owner.Stats().Tables[0].DeadLetters, 2)
	})
}

func TestTheOwnerLooksAgainAtOnceAfterItHasFailedToFollowATable(t *testing.T) {
	for _, prefix := range []string{"s/a/", lakeformat.Offsets} {
		simulate(t, noBronze+manyAppended, func(t *testing.T, r *rig) {
			r.readAllPartitions()
			r.send("t", 0, "a1")
			r.open("")
			r.step()

			r.owner.Append("t", 0, "a2")
			r.owner.Requests.Fail(storetest.Any, prefix, errLake)
			expect.Error(t, r.stepUntilIdle(), errLake.Error(), prefix)
			r.owner.Requests.Unhook()
			r.step()
			expect.Equal(t, r.owner.Stats().Tables[0].Rows, 2, prefix)
		})
	}
}
