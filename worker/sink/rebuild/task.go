package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// Task is what one run of a table task knows about the rebuilds of its topics. It performs the steps of rebuilds and undos that concern the
// properties, when lifecycle.Next calls for them. It may be used for several tables at the same time.
type Task struct {
	deferral.Sink
	Lake   objstore.Bucket
	Topics []string
	// Bronze has the paths of the bronze tables that the run merges.
	Bronze []string
	// Began is when the run has started with this configuration.
	Began time.Time
	// Fence returns the fence against the nodes that still run an earlier configuration.
	Fence func() cluster.Fence
	// Kafka returns a client, and the function that releases it.
	Kafka   func(context.Context) (*kafka.Client, func(), error)
	Letters *deadletter.Index
	Notices notice.Reporter

	// loaded is nil until Load has succeeded. Readers need no lock, since writers replace a Status instead of modifying it.
	loaded   atomic.Pointer[[]*restorepoint.Status]
	changing testhook.Mutex
	deferred deferral.Tables
	// switched has the paths of the tables that the run has replaced.
	switched sync.Map

	// deciding is held by the first table of an undo. It guards refusals, which has why that one was refused, by the time of its request.
	deciding testhook.Mutex
	refusals map[int64]error

	scans scanTurns
}

// Load must precede the run's first change of an appended table. It records the restore points of the topics whose properties are new.
func (t *Task) Load(ctx context.Context) error {
	t.changing.Lock()
	defer t.changing.Unlock()
	if t.loaded.Load() != nil {
		return nil
	}

	var statuses []*restorepoint.Status
	t.deferred = deferral.Tables{}
	for _, topic := range t.Topics {
		status, deferred, err := t.Begin(ctx, t.Lake, topic)
		if err != nil {
			return err
		}
		if err := t.tidy(ctx, status); err != nil {
			return err
		}

		t.reportRetention(status)
		statuses = append(statuses, status)
		maps.Copy(t.deferred, deferred)
	}

	t.loaded.Store(&statuses)
	return nil
}

// tidy catches up with the tables that an earlier run has replaced. It forgets a rebuild that has failed and whose properties were set
// back, so that they apply if they are set again.
func (t *Task) tidy(ctx context.Context, status *restorepoint.Status) error {
	if err := status.Settle(ctx, status.WaitingTables()...); err != nil {
		return err
	}
	rebuild := status.Rebuild
	if rebuild == nil || len(rebuild.Changes) == 0 || len(rebuild.Changes.InForce(t.Props)) > 0 {
		return nil
	}

	hasOrders := false // The configuration of such a request may yet arrive.
	err := layout.ReadAll(ctx, t.Lake, status.WaitingTables(), func(_ string, table *delta.Snapshot) {
		hasOrders = hasOrders || (table != nil && rebuildlog.Of(table).Order() != rebuildlog.Order{})
	})
	if err != nil {
		return err
	}
	if hasOrders {
		return nil
	}

	return status.Edit(ctx, func(r *restorepoint.Record) error {
		r.DropRebuild(rebuild.RequestedMs)
		return nil
	})
}

// statuses returns those of the run's topics, which the caller must not modify.
func (t *Task) statuses() []*restorepoint.Status {
	if loaded := t.loaded.Load(); loaded != nil {
		return *loaded
	}
	return nil
}

func (t *Task) indexOf(topic string) int {
	return slices.IndexFunc(t.statuses(), func(status *restorepoint.Status) bool { return status.Name == topic })
}

// statusOf returns the Status of a topic, which need not be one of the run.
func (t *Task) statusOf(ctx context.Context, topic string) (*restorepoint.Status, error) {
	if i := t.indexOf(topic); i >= 0 {
		return t.statuses()[i], nil
	}
	return t.Topic(t.Lake, topic).Read(ctx)
}

// change calls edit with a copy of a topic's Status, which then takes the place of that.
func (t *Task) change(ctx context.Context, topic string, edit func(*restorepoint.Status) error) error {
	t.changing.Lock()
	defer t.changing.Unlock()

	present, err := t.statusOf(ctx, topic)
	if err != nil {
		return err
	}
	changed := *present
	if err := edit(&changed); err != nil {
		return err
	}

	if i := t.indexOf(topic); i >= 0 {
		statuses := slices.Clone(t.statuses())
		statuses[i] = &changed
		t.loaded.Store(&statuses)
	}
	return nil
}

// Spares implements retention.Options.Spares.
func (t *Task) Spares(path string, now time.Time) bool {
	return slices.ContainsFunc(t.statuses(), func(status *restorepoint.Status) bool { return status.Spares(path, now) })
}

// awaiting returns the topics whose unfinished rebuild has yet to replace a table.
func (t *Task) awaiting(path string) []*restorepoint.Status {
	return slices.DeleteFunc(slices.Clone(t.statuses()), func(status *restorepoint.Status) bool {
		_, isWaiting := status.Awaits(path)
		return !isWaiting
	})
}

// IsAwaited reports whether a table is to get new properties of its topic with its replacement.
func (t *Task) IsAwaited(path string) bool { return len(t.awaiting(path)) > 0 }

func (t *Task) topicsOf(table *delta.Snapshot) []string { return TopicsOf(t.Config, table, t.Topics) }

func (t *Task) ownConfig(cfg *config.Sink, table *delta.Snapshot) *config.Sink {
	return RestoreFrom(table, cfg, t.topicsOf(table), nil).Config
}

// hasWriters reports whether partition tasks write the tables.
func (t *Task) hasWriters() bool { return !layout.AllHaveRawRecords(t.Config, t.Topics) }

// FormerConfig returns the configuration that a table keeps until it is replaced, or nil. isRequested reports whether it has a rebuild.
func (t *Task) FormerConfig(ctx context.Context, table *delta.Table, isRequested bool) (former *config.Sink, err error) {
	s := table.Cached()
	kept, isKept := t.deferred[table.Path()]
	if isKept && t.deferred.Check(table.Path(), s) == nil && layout.NoneHasRawRecords(t.Config, t.topicsOf(s)) {
		former = t.ownConfig(kept.Config, s)
	}
	if len(rebuildlog.Of(s).Deferred()) == 0 || isRequested {
		return former, nil
	}

	// This is tidy for a rebuild of release 0.8.
	return former, rebuildlog.Edit(ctx, table, func(properties rebuildlog.Properties) {
		if properties.Order() == (rebuildlog.Order{}) {
			properties.SetDeferred(properties.Deferred().InForce(t.Props))
		}
	})
}

// Conflict returns the event that blocks a table whose rebuild has failed, or nil. It has one if its configuration, used, would drop or
// convert rows by a property that was meant for the replacement.
func (t *Task) Conflict(table *delta.Snapshot, used *config.Sink) lifecycle.Event {
	topics := t.awaiting(table.Table().Path())
	if len(topics) == 0 {
		return nil
	}

	var had smt.TransformConfig
	var kept rebuildlog.Retention
	if before, err := config.Parse(apitypes.Patched(t.Props, topics[0].Rebuild.Changes.InForce(t.Props).Revert()), t.Defaults); err == nil {
		had = t.ownConfig(before, table).TransformConfig()
		kept = rebuildlog.RetentionOf(t.ownConfig(before, table))
	}
	if recorded, isRecorded := rebuildlog.Of(table).Retention(); isRecorded {
		kept = recorded
	}

	switch now, retention := used.TransformConfig(), rebuildlog.RetentionOf(used); {
	case now.Filter != "" && now.Filter != had.Filter:
		return lifecycle.SettingsConflict{Setting: "silver.filter", Fact: "has not taken the filter of an unfinished rebuild"}
	case now.Types != "" && now.Types != had.Types:
		return lifecycle.SettingsConflict{Setting: smt.TypesKey, Fact: "has not taken the types of an unfinished rebuild"}
	case retention.MayDeleteMore(kept):
		setting := config.RetentionKey
		if retention.Ms == kept.Ms {
			setting = config.RetentionColumnKey
		}
		return lifecycle.SettingsConflict{Setting: setting, Fact: fmt.Sprintf("has kept its retention (%s) after an unfinished rebuild", kept)}
	}

	return nil
}

// KeepOldTable removes the traces of a rebuild that has not replaced a table. Its writers go on, unless it has a Conflict.
func (t *Task) KeepOldTable(ctx context.Context, table *delta.Table) error {
	former, err := t.FormerConfig(ctx, table, true)
	if err != nil {
		return err
	}

	own := t.ownConfig(t.Config, table.Cached())
	mustWait := t.hasWriters() && t.Conflict(table.Cached(), cmp.Or(former, own)) != nil
	return rebuildlog.Edit(ctx, table, func(properties rebuildlog.Properties) {
		delete(properties, admin.PropRebuilding)
		if mustWait {
			properties[admin.PropRebuilding] = "unfinished"
		}

		if !t.IsAwaited(table.Path()) { // Release 0.8 may have begun it, and then only the table can remember.
			properties.RefuseFilter(own.SilverFilter)
			properties.RefuseTypes(own.TransformConfig().Types)
			properties.RefuseRetention(rebuildlog.RetentionOf(own))
		}
		properties.SetOrder(rebuildlog.Order{})
	})
}

// AwaitsUndo reports whether properties that have changed a table's values in its last rebuild were set back, by the user or by release
// 0.8 for the undo of another table.
func (t *Task) AwaitsUndo(table *delta.Snapshot) bool {
	for _, topic := range t.statuses() {
		changesValues := len(slices.DeleteFunc(topic.SetBack(), isPartitioning)) > 0
		if changesValues && slices.Contains(fedBy(t.Config, table, t.topicsOf(table)), topic.Name) {
			return true
		}
	}

	origin := rebuildlog.Of(table).Origin()
	return origin != nil && origin.RevertedConfig == ConfigDigest(t.ownConfig(t.Config, table))
}
