package tabletask

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/task/lease"
)

// Most tests of rebuilds and undos are in cmd/sluice/tests/scenarios, which has one node of this release. These need a second owner, a
// lost lease, or a request as release 0.8 has stored it.

const (
	zip       = `,"zip":"07" `
	zipAsLong = " silver.columns.types=zip:long "
	mistake   = zipAsLong + "silver.filter=after.id!=1&&after.id!=4"
)

// orderRebuild leaves in the lake what a request of release 0.8 to rebuild an appended table with some settings does.
func (r *rig) orderRebuild(path, settings string) {
	r.stop()
	retention := rebuildlog.RetentionOf(r.Config)
	origin := &rebuildlog.Origin{Offsets: rebuildlog.Offsets{"t": nil, "u": nil}, Revert: sinktest.Patch("")}
	origin.Version = r.Snapshot(path).Version
	origin.RequestedMs = time.Now().UnixMilli()
	maps.Copy(origin.Offsets, silver.AppendedOffsets(r.Snapshot(path)))
	for name := range sinktest.Patch(settings) {
		origin.Revert[name] = nil
	}

	if layout.NoneHasRawRecords(r.Config, r.Config.Topics) {
		r.Defer(path, settings)
	}
	r.Configure(settings)
	origin.Config = r.digest(path)

	order := rebuildlog.Order{
		Origin:   origin,
		StoredMs: time.Now().UnixMilli(),
		Filter:   r.Config.SilverFilter,
		Types:    r.Config.TransformConfig().Types,
	}

	r.Edit(path, func(p rebuildlog.Properties) {
		p.SetOrder(order)
		p.SetRetention(retention)
	})
	r.submit(path, lifecycle.Rebuild)
}

// digest returns the digest of a table's present configuration.
func (r *rig) digest(path string) string {
	return rebuild.ConfigDigest(rebuild.RestoreFrom(r.Snapshot(path), r.Config, r.Config.Topics, nil).Config)
}

// beginCopy gives s/a the rows 1 to 4, of which bronze has only the last two, and opens the run that rebuilds it.
func (r *rig) beginCopy(settings string) {
	r.send("t", 0, "a1"+zip+"a2"+zip)
	r.mergeAll("")
	r.expire("t")
	r.send("t", 0, "a3"+zip)
	r.send("u", 1, "a4"+zip)
	r.mergeAll("")

	r.orderRebuild("s/a", settings)
	r.open(settings)
}

// beginOnlineCopy gives s/a the row 1, and opens the run that rebuilds it.
func (r *rig) beginOnlineCopy(settings string) {
	r.send("t", 0, "a1"+zip)
	r.mergeAll("")
	r.orderRebuild("s/a", settings)
	r.open(settings)
}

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

func TestARebuildOrAnUndoSurvivesACrashAtEveryWrite(t *testing.T) {
	for name, c := range map[string]struct {
		begin          func(*rig)
		settings, want string
	}{
		"a rebuild": {func(r *rig) { r.beginCopy(mistake) }, mistake, "2:7 3:7"},
		"an undo":   {(*rig).regretRebuild, "", "1:07 2:07 3:07 4:07 5:07"},
	} {
		for last, hasCrashed := int64(1), true; hasCrashed && !t.Failed(); last++ {
			simulateCase(t, fmt.Sprint(name, " until write ", last), appended, func(_ *testing.T, r *rig) {
				c.begin(r)
				hasCrashed = r.crashAfter(last, c.settings)
				r.mergeAll(c.settings)
				r.WantRows("s/a", c.want, "id", "zip")
				r.WantNotices("")
			})
		}
	}
}

// crashAfter runs the task for a number of writes, and reports whether it has tried more.
func (r *rig) crashAfter(last int64, settings string) bool {
	r.stop()

	var writes atomic.Int64
	r.owner.Requests.Before(storetest.Write|storetest.Delete, func(context.Context, storetest.Request) error {
		if writes.Add(1) > last {
			return errLake
		}
		return nil
	})

	r.start(settings)
	sinktest.Pass(3 * time.Second)
	r.crash()
	return writes.Load() > last
}

func TestARebuildWaitsForThePropertiesOfItsRequest(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.beginCopy(zipAsLong)
		r.open("")
		expect.Error(t, r.stepUntilIdle(), "waits up to a minute for the properties")
	})
}

func TestAFormerOwnerDoesNotRepeatARebuildThatIsComplete(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.beginCopy("")
		r.step()
		r.reader.Start(r.TableTask(), runSupervised).Stop()

		_, err := r.run.tables.all[0].mayReplace(r.ctx)
		expect.Error(t, err, "another owner has completed the rebuild")
		r.wantLive("s/a", 1)
	})
}

func TestCopiedRowsThatHaveChangedATypeAreReadAgain(t *testing.T) {
	simulate(t, appended, func(_ *testing.T, r *rig) {
		r.beginCopy("")
		m := r.run.tables.all[0].merger
		working := m.TableMerger
		m.TableMerger = failingMerger{working, silver.ErrOutdated}
		r.step()

		m.TableMerger = working
		r.Must(r.stepUntilIdle())
		r.WantRows("s/a", "1 2 3 4")
		r.wantLive("s/a", 1)
	})
}

func TestWritersAreStoppedOnlyWithALeaseAndForARebuildThatGoesOn(t *testing.T) {
	simulate(t, noBronze, func(t *testing.T, r *rig) {
		r.beginOnlineCopy("")
		r.owner.IsCutOff.Store(true)
		_, err := r.tryStep()
		expect.ErrorIs(t, err, lease.ErrMissing)

		r.owner.IsCutOff.Store(false)
		r.step()
		r.owner.IsCutOff.Store(true)
		expect.ErrorIs(t, r.stepUntilIdle(), lease.ErrMissing)
		r.send("t", 0, "a2")

		r.owner.IsCutOff.Store(false)
		r.Delete("s/a/" + lakeformat.Rebuild)
		expect.Error(t, r.stepUntilIdle(), "another owner has ended the rebuild")
	})
}

func TestAnUndoWaitsForALeaseAndForItsConfigurationButNotForEver(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		r.owner.IsCutOff.Store(true)
		expect.ErrorIs(t, r.tryOpen(""), lease.ErrMissing)
		r.owner.IsCutOff.Store(false)

		r.open(mistake)
		expect.Contains(t, r.properties("s/a")[lakeformat.PropUndo], "config", "the request stays")
		time.Sleep(time.Hour)
		r.open(mistake)
		expect.Nil(t, r.properties("s/a").Undo())
		r.WantRows("s/a", "2 3 5")
	})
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

func TestARebuildThatAFormerOwnerFinishesLosesNoChange(t *testing.T) {
	for name, isBacklog := range map[string]bool{"version by version": false, "as a backlog": true} {
		simulateCase(t, name, manyTables, func(_ *testing.T, r *rig) {
			r.send("t", 0, "a1 b2")
			r.mergeAll("")
			r.submit("s/a", lifecycle.Rebuild)
			r.open("")

			otherRun, otherTask := r.run, r.task
			r.run, r.task = nil, nil
			r.owner, r.reader = r.reader, r.owner
			switchOwners := func() {
				r.run, otherRun = otherRun, r.run
				r.task, otherTask = otherTask, r.task
				r.owner, r.reader = r.reader, r.owner
			}

			r.open("").inputs[0].needsBacklog = isBacklog
			switchOwners()
			r.Must(r.stepUntilIdle())
			r.crash()
			r.wantLive("s/a", 1)

			// The new owner merges this into its replacement, although the table has been switched.
			switchOwners()
			r.send("t", 0, "a3 b4")
			_ = r.stepUntilIdle() // It may or may not notice that.

			r.mergeAll("")
			r.WantRows("s/a", "1 3")
			r.WantRows("s/b", "2 4")
		})
	}
}
