package rebuild

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// This file has what precedes and follows the commit in which a replacement takes the place of an appended table.

// AwaitsConfig reports whether the run's configuration probably precedes that of the request for a table's rebuild. One that has all
// changes of the request is a later one.
func (t *Task) AwaitsConfig(old *delta.Snapshot) bool {
	order := rebuildlog.Of(old).Order()
	isLater := slices.ContainsFunc(t.awaiting(old.Table().Path()), func(topic *restorepoint.Status) bool {
		changes := topic.Rebuild.Changes
		return topic.Rebuild.RequestedMs == order.StoredMs && len(changes) > 0 && len(changes.InForce(t.Props)) == len(changes)
	})
	return !isLater && order.AwaitsConfig(ConfigDigest(t.ownConfig(t.Config, old)), time.Now())
}

// PrepareSwitch stores the result of a rebuild and its way back in the replacement. The old table gets no more rows.
func (t *Task) PrepareSwitch(ctx context.Context, old, replacement *delta.Table, account apitypes.RebuildAccount) error {
	final, now := old.Cached(), time.Now()
	origin, topics := rebuildlog.Of(final).Order().Origin, t.awaiting(old.Path())
	dropped := rebuildlog.Of(final)[delta.PropHistoryDropped]

	for _, topic := range topics {
		if err := t.change(ctx, topic.Name, func(status *restorepoint.Status) error { return t.advanceRestorePoint(ctx, status) }); err != nil {
			return err
		}
	}

	receipt := apitypes.RebuildReceipt{Rows: account}
	for _, topic := range t.awaiting(old.Path()) {
		if before := topic.Open; before != nil && before.Ended == "" && !before.IsErased(old.Path(), final.Metadata.ID, dropped) {
			receipt.UndoUntil = before.UndoUntil(now)
		}
	}

	if origin != nil {
		if t.isOriginMovable(origin, final) {
			moveOrigin(origin, final, now)
		}
		origin.RebuiltMs = now.UnixMilli()
		if origin.HistoryDropped == dropped { // Otherwise an erasure has deleted it.
			receipt.UndoUntil = origin.KeptUntil(final.FileRetention())
		}
	}

	if len(topics) > 0 || t.hasMissedRebuild(final) || (origin != nil && len(origin.Revert) > 0) {
		if err := t.fenceFormerConfig(ctx, old); err != nil {
			return err
		}
	}

	return rebuildlog.Edit(ctx, replacement, func(properties rebuildlog.Properties) {
		if origin != nil {
			properties.SetOrigin(origin)
		}
		properties.SetReceipt(receipt)
	})
}

// advanceRestorePoint moves the restore point of a topic to the last version of its only table, if the writers have used none of the new
// properties. An undo then does not depend on Kafka for the records that have arrived during the copy.
func (t *Task) advanceRestorePoint(ctx context.Context, topic *restorepoint.Status) error {
	if of := layout.Of(t.Config, topic.Name); of.HasRawRecords() || of.HasManyTables() {
		return nil
	}

	return topic.Edit(ctx, func(r *restorepoint.Record) (err error) {
		if r.Rebuild == nil || r.Open.Ended != "" || r.Open.HasChangedTables() {
			return nil
		}

		later, err := topic.Take(ctx, r.Open.Former)
		if err != nil {
			return err
		}

		// Another owner may have replaced the table, whose newest version is then not one to return to.
		path := layout.Of(t.Config, topic.Name).Path()
		newest, err := layout.In(ctx, t.Lake)(path)
		if waiting, _ := r.Awaits(path); newest != nil && waiting.Identity == restorepoint.IdentityOf(newest) {
			r.Open = later
		}
		return err
	})
}

// isOriginMovable is the condition of advanceRestorePoint for a table with an origin.
func (t *Task) isOriginMovable(origin *rebuildlog.Origin, old *delta.Snapshot) bool {
	own := t.ownConfig(t.Config, old)
	_, isKept := t.deferred[old.Table().Path()]
	for name := range origin.Revert {
		if _, isDeferred := rebuildlog.Of(old).Deferred()[name]; !isDeferred || !isKept || layout.SharesTopics(own) {
			return false
		}
	}
	return t.hasWriters() && (origin.Settings == nil || origin.Config == ConfigDigest(own))
}

// fenceDelay is how long runs with the former configuration get to end. A node on which one meets the fence restarts all its tasks.
const fenceDelay = 2 * time.Second

func (t *Task) awaitFormerRuns(ctx context.Context) error {
	if !delay.Sleep(ctx, max(0, fenceDelay-time.Since(t.Began))) {
		return ctx.Err()
	}
	return nil
}

// fenceFormerConfig keeps the nodes that have not learnt of a rebuild's properties from its result, which inherits the fence of the old
// table. A node that is cut off continues its tasks for a while, and would otherwise append rows without the new types or masks.
func (t *Task) fenceFormerConfig(ctx context.Context, old *delta.Table) error {
	if !t.hasWriters() {
		return nil
	}
	if err := t.awaitFormerRuns(ctx); err != nil {
		return err
	}
	return rebuildlog.Edit(ctx, old, func(properties rebuildlog.Properties) { raiseFence(properties, t.Fence()) })
}

// raiseFence stores a fence, unless it is the zero value or the table has a newer one.
func raiseFence(properties map[string]string, fence cluster.Fence) {
	stored := cluster.ParseFence(properties[cluster.FenceProperty])
	if fence.Index > 0 && (stored.Cluster != fence.Cluster || stored.Index < fence.Index) {
		properties[cluster.FenceProperty] = fence.String()
	}
}

// Switched tells the topics that a table was replaced, so that their writers give it the new properties.
func (t *Task) Switched(ctx context.Context, path string) error {
	t.switched.Store(path, true)
	isUnswitched := func(path string) bool {
		_, isSwitched := t.switched.Load(path)
		return !isSwitched
	}

	// Each commit makes the writers start over, so one covers all the tables that were replaced side by side.
	settle := func(status *restorepoint.Status) error {
		return status.Settle(ctx, slices.DeleteFunc(status.WaitingTables(), isUnswitched)...)
	}
	for _, topic := range t.awaiting(path) {
		if err := t.change(ctx, topic.Name, settle); err != nil {
			return err
		}
	}
	return nil
}
