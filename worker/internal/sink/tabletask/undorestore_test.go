package tabletask

import (
	"context"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/storetest"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/sink/sinktask"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

func TestWhichPropertiesAnUndoTakesFromWhichVersion(t *testing.T) {
	t.Parallel()
	old := &delta.Metadata{Name: "old", Configuration: map[string]string{"sluice.properties": "was.configured"}}
	now := &delta.Metadata{Name: "new", Description: "new", Configuration: map[string]string{"sluice.properties": "is.configured"}}
	wanted := map[string]string{
		"owner":                           "new",
		delta.PropVersionsMax:             "new",
		ownership.FenceProperty:           "new",
		"was.configured":                  "old",
		"is.configured":                   "old",
		"delta.columnMapping.maxColumnId": "old",
		"sluice.retention1":               "old",
		"sluice.rebuild1.order":           "",
		"sluice.rebuild1.origin":          "",
		rebuild.ReceiptProperty:           "",
		admin.PropRebuilding:              "",
	}

	for name := range wanted {
		old.Configuration[name] = "old"
		now.Configuration[name] = "new"
	}

	restored := restoredMetadata(&delta.Snapshot{Metadata: old}, &delta.Snapshot{Metadata: now})
	if restored.Name != "new" || restored.Description != "new" {
		t.Errorf("the table has the name %q and the description %q", restored.Name, restored.Description)
	}
	for name, want := range wanted {
		if got := restored.Configuration[name]; got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestAnUndoNeverLowersTheFenceOfItsCluster(t *testing.T) {
	t.Parallel()
	for fence, want := range map[string]string{"": "a/5", "a/4": "a/5", "a/6": "a/6", "b/1": "b/1"} {
		m := &delta.Metadata{Configuration: map[string]string{ownership.FenceProperty: "a/5"}}
		raiseFence(m, ownership.ParseFence(fence))
		if got := m.Configuration[ownership.FenceProperty]; got != want {
			t.Errorf("raising a/5 to %q gives %s, want %s", fence, got, want)
		}
	}
}

func TestAWithdrawnUndoStopsNoWriters(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		outdated := r.Snapshot("s/a").Table()
		r.Edit("s/a", rebuildlog.Properties.WithdrawUndo)

		r.Must(stopWritersForUndo(r.ctx, outdated))
		expect.Equal(t, silver.IsBeingRebuilt(r.Snapshot("s/a")), false)
	})
}

func TestAnUndoDoesNotGoOnBeforeTheWritersHaveHadTimeToStop(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.regretRebuild()
		table := expect.Must(delta.Open(r.ctx, r.owner.Requests, "s/a"))
		r.owner.Requests.Fail(storetest.Any, "", errLake)
		expect.Error(t, stopWritersForUndo(r.ctx, table), errLake.Error())
		r.owner.Requests.Unhook()

		ctx, cancel := context.WithTimeout(r.ctx, fenceDelay/2)
		defer cancel()
		expect.Error(t, stopWritersForUndo(ctx, table), context.DeadlineExceeded.Error())
	})
}

func TestAnUndoKeepsTheNewestMergeStateIfTheOldOneIsGone(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.send("u", 0, "a2")
		r.mergeAll("")
		table, now := r.open("").tables.all[0], r.Snapshot("s/a")
		app := r.progress("t").StateID()

		r.Commit("bronze/u", commit.Step{App: app, From: -1, To: 99}) // This stands for an old version whose state does not exist.
		expect.NoError(t, table.restoreState(r.ctx, now.Table().NewCommit(now), r.Snapshot("bronze/u")))
	})
}

func TestAnUndoPassesOverABronzeTableThatWasDeleted(t *testing.T) {
	simulate(t, appended, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.mergeAll("")
		table, now := r.open("").tables.all[0], r.Snapshot("s/a")

		r.Delete("bronze/t/")
		expect.NoError(t, table.restoreProgress(r.ctx, now.Table().NewCommit(now), now))
	})
}

func TestAnUndoMergesATopicWhoseFirstRecordHasJustArrived(t *testing.T) {
	simulate(t, appended, func(_ *testing.T, r *rig) {
		r.send("u", 0, "a2")
		r.mergeAll("")
		r.orderRebuild("s/a", mistake)
		r.mergeAll(mistake)

		r.requestUndo("s/a")
		r.send("t", 0, "a1")
		r.mergeAll("")
		r.WantRows("s/a", "1 2")
		r.WantNotices("")
	})
}

func TestOnlyAnExistingConnectorOfAClusterHasAFence(t *testing.T) {
	simulate(t, noBronze, func(t *testing.T, r *rig) {
		env := r.open("").env
		deleted := &tableRun{env: env, cfg: &config.Sink{Name: "deleted"}}
		expect.Equal(t, deleted.configFence(), ownership.Fence{})

		env.Runner.Options.Ownership = struct{ sinktask.Ownership }{r.Cluster} // It has no ClusterID.
		expect.Equal(t, r.run.configFence(), ownership.Fence{})
	})
}
