package rebuild

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
	"sluice.io/sluice/worker/task/lease"
)

// A request covers the tables that its topics list. But the writers go on until they learn of it, and list a new table only after its first
// commit. So a *latecomer* can have rows with the properties that the request has ended. The task, which sees every table in the end, gives
// it the request that it has missed. A table with bronze needs none, since bronze has all records of so young a table.

const (
	// lateMargin is how long before or after a request a latecomer may have been created. Other tables are never replaced unasked.
	lateMargin = 10 * time.Minute
	// lateSearch is how long after a request the tables are checked, which costs a request for each.
	lateSearch = 7 * 24 * time.Hour
)

// CoverLatecomer leaves a request for the table at a path if it has missed one, and reports that. The run must then start over.
func (t *Task) CoverLatecomer(ctx context.Context, path string) (bool, error) {
	mayHaveMissed := func(topic *restorepoint.Status) bool {
		return lastRebuildOf(topic, path) != nil || lastUndoOf(topic, path) != nil
	}
	if !t.hasWriters() || !slices.ContainsFunc(t.statuses(), mayHaveMissed) {
		return false, nil
	}

	table, err := layout.In(ctx, t.Lake)(path)
	if lifecycle.IsDamage(err) { // Opening it reports that.
		return false, nil
	}
	if table == nil {
		return false, err
	}

	undo := t.missedUndo(table)
	switch {
	case undo == nil && !t.hasMissedRebuild(table):
		return false, nil
	case !lease.Held(ctx):
		return false, lease.ErrMissing
	case undo != nil:
		return true, t.requestLateUndo(ctx, table, undo)
	}

	return t.requestLateRebuild(ctx, table)
}

// lastRebuildOf returns the recent rebuild that has given a topic its present properties, if these concern a table that it does not list.
func lastRebuildOf(topic *restorepoint.Status, path string) *restorepoint.Rebuild {
	before, rebuild := topic.Open, topic.Rebuild
	if last := topic.Rebuilt; rebuild == nil && last != nil && !topic.HasOpenChange() {
		before = last
		rebuild = last.Rebuild
	}

	_, isListed := topic.Awaits(path)
	if rebuild == nil || isListed || !isSearched(topic, rebuild.RequestedMs) || !topic.Affects(path, before.Former, topic.Wanted) {
		return nil
	}
	return rebuild
}

// lastUndoOf is like lastRebuildOf for an undo that has begun.
func lastUndoOf(topic *restorepoint.Status, path string) *restorepoint.Undo {
	undo := &topic.Undo
	if undo.Late == nil || !undo.HasBegun || !isSearched(topic, undo.RequestedMs) || slices.Contains(undo.Late.Seen, path) {
		return nil
	}
	if topic.Rebuild != nil || topic.HasOpenChange() || len(topic.Wanted.Differences(undo.Late.Settings[topic.Name])) > 0 {
		return nil
	}
	return undo
}

func isSearched(topic *restorepoint.Status, requestedMs int64) bool {
	return layout.Of(topic.Config, topic.Name).HasManyTables() && time.Since(time.UnixMilli(requestedMs)) < lateSearch
}

func (t *Task) hasMissedRebuild(table *delta.Snapshot) bool {
	return admin.Rebuilds(table) == 0 && slices.ContainsFunc(t.statuses(), func(topic *restorepoint.Status) bool {
		rebuild := lastRebuildOf(topic, table.Table().Path())
		return rebuild != nil && t.isLatecomer(table, rebuild.RequestedMs, rebuild.Topics)
	})
}

// missedUndo returns the undo that a table has missed, or nil.
func (t *Task) missedUndo(table *delta.Snapshot) *restorepoint.Undo {
	for _, topic := range t.statuses() {
		if undo := lastUndoOf(topic, table.Table().Path()); undo != nil && t.isLatecomer(table, undo.RequestedMs, undo.Late.Topics()) {
			return undo
		}
	}
	return nil
}

// isLatecomer reports whether some topics have created a table around the time of a request, with other properties than the present ones.
func (t *Task) isLatecomer(table *delta.Snapshot, requestedMs int64, topics []string) bool {
	own, properties := t.ownConfig(t.Config, table), rebuildlog.Of(table)
	hasHadUndo := properties.Undo() != nil || properties[apitypes.UndoFailureProperty] != ""
	if hasHadUndo || !isCreatedAround(table, requestedMs) || !storedrows.CanRebuild(table, own) || admin.HasImportedRows(table) {
		return false
	}

	for topic := range silver.AppendedOffsets(table) {
		if !slices.Contains(topics, topic) || layout.Of(t.Config, topic).HasRawRecords() {
			return false
		}
	}
	return restorepoint.HasHadOtherTransformConfig(table, own.TransformConfig()) || silver.Fits(table, table.Table().Path(), own) != nil
}

func isCreatedAround(table *delta.Snapshot, ms int64) bool {
	return time.UnixMilli(ms).Sub(time.UnixMilli(table.Metadata.CreatedTime)).Abs() < lateMargin
}

// requestLateRebuild reports false if the table has that rebuild already, or if it has failed or was cancelled.
func (t *Task) requestLateRebuild(ctx context.Context, table *delta.Snapshot) (bool, error) {
	path := table.Table().Path()
	stored, err := lifecycle.Read(ctx, t.Lake, path)
	if err != nil {
		return false, err
	}

	if stored.Rebuilds() || rebuildlog.HasFence(table) {
		return false, nil
	}

	// A rebuild that is refused at its start leaves no fence, and would be requested again and again.
	err = RestoreFrom(table, t.Config, t.topicsOf(table), nil).Check(ctx)
	if IsRefusal(err) {
		name := lifecycle.Table{Lake: t.Lake.URL(), Path: path, Connector: t.Config.Name}
		t.Notices.Raise(lifecycle.BronzeIncomplete{Reason: err.Error()}.Notice(name))
		return false, nil
	}
	if err != nil {
		return false, err
	}

	// Its rows are as new as those that the writers now drop for their age.
	order := rebuildlog.Order{Accepted: rebuildlog.Losses{Retention: rebuildlog.RetentionOf(t.ownConfig(t.Config, table))}}
	if err := rebuildlog.Edit(ctx, table.Table(), func(properties rebuildlog.Properties) { properties.SetOrder(order) }); err != nil {
		return false, err
	}
	return true, lifecycle.Repeat(ctx, t.Lake, path)
}

// requestLateUndo has a table emptied and filled again, like any other that is younger than the restore point.
func (t *Task) requestLateUndo(ctx context.Context, table *delta.Snapshot, undo *restorepoint.Undo) error {
	to := undo.Late.To
	if to.Template == "" {
		to.Template = table.Table().Path()
		to.Version = table.Version
	}

	late := restoration{plan: &plan{table: table, path: table.Table().Path()}}
	request := &rebuildlog.Undo{RequestedMs: undo.RequestedMs, To: &to, Topics: undo.Late.Topics()}
	return late.storeRequest(ctx, request)
}

// planLatecomers sets what the task needs for the latecomers of a return to some restore points. template may be nil.
func (u *undoPlan) planLatecomers(to restorePoints, template *restoration) {
	late := &restorepoint.Latecomers{Settings: map[string]restorepoint.Settings{}, To: rebuildlog.Target{Offsets: rebuildlog.Offsets{}}}
	if template != nil {
		late.To.Template = template.path
		late.To.Version = template.to.Version
	}
	for topic, before := range to {
		late.To.Offsets[topic] = before.Offsets
	}

	for _, topic := range u.names() {
		late.Settings[topic] = restorepoint.SettingsOf(apitypes.Patched(u.named.connector.Agreed.Config, u.patch), topic)
	}
	for _, p := range u.all {
		if isCreatedAround(p.table, time.Now().UnixMilli()) {
			late.Seen = append(late.Seen, p.path)
		}
	}

	u.late = late
}
