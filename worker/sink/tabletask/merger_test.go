package tabletask

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/checks/filecheck"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

// A slow batch logs what it has waited for, but not every time.
func TestSlowBatchesExplainThemselves(t *testing.T) {
	var text bytes.Buffer
	o := &merger{run: &tableRun{cfg: &config.Sink{}, env: &sinktask.TaskRun{Log: slog.New(slog.NewTextHandler(&text, nil))}}}
	o.logIfSlow(silver.Result{Took: silver.Phases{Commit: 100 * time.Millisecond}}, 1)
	if text.Len() > 0 {
		t.Fatal(text.String())
	}

	slow := silver.Result{Events: 7, Took: silver.Phases{Fold: 300 * time.Millisecond, Commit: 2100 * time.Millisecond}}
	o.logIfSlow(slow, 3)
	o.logIfSlow(slow, 3)
	if got := text.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `msg="batch 2.4 s: store latency"`) ||
		!strings.Contains(got, "events=7") {
		t.Fatal(got)
	}
}

func TestAFormerOwnerIsRefusedAndCounted(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.open("")
		r.step()
		expect.Equal(t, r.owner.RefusedCommits(), 0)

		r.send("t", 0, "a2")
		r.reader.Start(r.TableTask(), runSupervised).Stop()
		r.send("t", 0, "a3")
		expect.Equal(t, errors.Is(r.stepUntilIdle(), silver.ErrFenced), true)
		expect.Equal(t, r.owner.RefusedCommits(), 1)
	})
}

func TestAHeldColumnIsFilledByARebuildOnceItIsApproved(t *testing.T) {
	withBothRouters(t, "topics=t columns.new=review columns.approved=t.id", func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		r.send("t", 0, `a2,"pin":7`)
		r.mergeAll("")
		r.WantNotices("column-held:s/a")

		r.mergeAll("columns.approved=t.id,t.pin")
		r.WantRows("s/a", "1:null 2:7", "id", "pin")
		r.wantLive("s/a", 1)
		r.WantNotices("")
	})
}

func TestATableStartsOverInARecreatedBronzeTable(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.send("u", 0, "a1")
		r.send("u", 0, "a2")
		r.start("")
		r.Delete("bronze/u/")
		r.NewNode("third").Append("u", 0, "a3")
		sinktest.Pass(time.Minute)
		expect.Error(t, r.task.Report().Err, "restarting from the table's current state")

		r.mergeAll("")
		r.WantRows("s/a", "1 2 3")
		expect.Equal(t, bronze.Outlived(r.Snapshot("bronze/u"), "s/a"), true)
	})
}

func TestARestartKeepsTheKeyIndexOfEachTable(t *testing.T) {
	simulate(t, manyTables, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1 b2")
		r.mergeAll("")
		r.Delete(r.Files("s/a")[0]) // Building an index again would now fail.
		r.Delete(r.Files("s/b")[0])

		r.send("t", 0, "a3 b4")
		r.start("")
		r.settle()
		r.Must(r.lookUp("s/a"))
	})
}

func TestAllTablesStartOverInARestoredBronzeTableWithoutWaitingForAChange(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("u", 0, "a1 b2")
		r.mergeAll("")
		backup := r.Delete("bronze/u/")
		backup()
		r.send("u", 0, "b3")
		r.mergeAll("")

		r.Delete("bronze/u/")
		backup()
		r.owner = r.NewNode("restarted")
		r.mergeAll("")
		expect.Equal(t, expect.Must(sinktask.IsAhead(r.ctx, r.Lake, "c", "s/b", r.Snapshot("bronze/u").Table())), false)
		expect.Equal(t, len(r.owner.Stats().Tables), 1, "only the table that is ahead is opened")
	})
}

func TestTheNoticeOfAMissingFileEndsAsSoonAsTheTableIsReplaced(t *testing.T) {
	simulate(t, sinktest.Billed, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("t", 0, "a2")
		r.mergeAll("")
		r.Delete(r.Files("s/a")[0])
		r.Notices.Raise(filecheck.Notice(r.Snapshot("s/a").Table(), "c"))

		r.submit("s/a", lifecycle.Rebuild)
		r.open("").mergeBudget = 2
		r.step()
		r.WantNotices("file-missing:s/a rebuild-running:s/a")
		r.Must(r.stepUntilIdle())
		r.WantNotices("")
	})
}

// unclosableMerger is a Merger that reports an error when it is closed.
type unclosableMerger struct{ sinktask.TableMerger }

func (m unclosableMerger) Close(ctx context.Context) error {
	return errors.Join(m.TableMerger.Close(ctx), errLake)
}

func TestTheProgressIsNotSavedAfterATableHasFailedToClose(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")

		r.send("t", 0, "a2")
		table := r.open("").tables.all[0]
		r.step()
		table.merger.TableMerger = unclosableMerger{table.merger.TableMerger}
		expect.Error(t, table.close(r.ctx), errLake.Error())

		r.stop()
		r.wantOffsets("t", "map[0:1]")
	})
}
