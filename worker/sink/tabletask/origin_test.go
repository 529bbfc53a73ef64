package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

type emptyCluster struct{ cluster.Coordinator }

func (emptyCluster) Connectors() []cluster.Connector { return nil }

func TestANewTableMissesOnlyTheExpiredRecordsOfItsOwnTopics(t *testing.T) {
	t.Parallel()

	run := runOfTwoTopics()
	runner := run.env.Runner
	runner.Tables = tableio.NewTables(nil)
	runner.Options.Ownership = emptyCluster{}
	shared := expect.Must(runner.Tables.OpenOrCreate(t.Context(), run.lake, "bronze/all", bronze.TableOptions("t")))

	wantGaps := map[string]int{"other": 0, "t": 1, "u": 1}
	c := shared.NewCommit(shared.Cached())
	for topic := range wantGaps {
		c.Progress(bronze.AppID("c", topic, 0), -1, 9)
		c.Progress("sluice-begin/"+topic+"/0", -1, 4)
	}
	expect.NoError(t, c.Do(t.Context()).Err)

	table := &silverTable{run: run, path: "s"}
	expect.NoError(t, table.noteShortBronze(t.Context(), &bronzeInput{path: "bronze/all"}))
	for topic, want := range wantGaps {
		expect.Equal(t, len(bronze.OpenGaps(shared.Cached(), topic)), want, topic)
	}
}

func TestOnlyATableThatLacksExpiredRecordsHasANotice(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.mergeAroundExpiry()
		r.WantNotices("")

		r.Delete("s/a/")
		r.mergeAll("")
		r.WantNotices("bronze-expired:s/a")
	})
}

func TestDeletingATableThatHasOutlivedItsBronzeLeavesAGap(t *testing.T) {
	for want, hasOutlived := range map[string]bool{"": false, "bronze-expired:s/a": true} {
		simulate(t, oneTable, func(_ *testing.T, r *rig) {
			r.send("t", 0, "a1 a2")
			r.Commit("bronze/t", bronze.Gap{Topic: "t", End: 1}.Steps(r.Snapshot("bronze/t"), time.Now())...)
			bronzeTable := r.Snapshot("bronze/t").Table()
			r.Must(bronze.AcceptGaps(r.ctx, bronzeTable, bronze.OpenGaps(bronzeTable.Cached(), "t")))
			r.mergeAll("")
			if hasOutlived {
				r.Must(bronze.RecordSurvivor(r.ctx, bronzeTable, "s/a"))
			}

			r.mergeAll("")
			r.WantNotices("")
			r.Delete("s/a/")
			r.mergeAll("")
			r.WantNotices(want)
		})
	}
}

// mergeAroundExpiry merges the rows 1 and 2, of which bronze keeps only the second.
func (r *rig) mergeAroundExpiry() {
	r.send("t", 0, "a1")
	r.mergeAll("")
	r.expire("t")
	r.send("t", 0, "a2")
	r.mergeAll("")
}

func TestARebuildOfADeletedTableLacksTheExpiredRecords(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.mergeAroundExpiry()
		r.submit("s/a", lifecycle.Rebuild)
		r.Delete("s/a/_delta_log/")

		run := r.open("")
		r.Must(run.tables.all[0].noteShortBronze(r.ctx, run.inputs[0]))
		r.WantNotices("bronze-expired:s/a rebuild-running:s/a")
	})
}

func TestATableLacksTheExpiredRecordsOfATopicThatIsAdded(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 0, "a2")
		r.expire("u")
		r.send("u", 0, "a3")
		r.mergeAll("topics=t")

		r.mergeAll("")
		r.WantNotices("bronze-expired:s/a")
	})
}
