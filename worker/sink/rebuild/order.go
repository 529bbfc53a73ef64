package rebuild

import (
	"cmp"
	"context"
	"errors"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file stores a request to rebuild. Each appended table gets an *order*, with what its task cannot learn from the configuration.

// submit has the tables rebuilt, and returns a sentence about what will happen.
func (j *job) submit(ctx context.Context, n class.Node, r apitypes.RebuildRequest) (string, error) {
	named, s := j.named, j.named.connector
	earlier := j.unfinished()
	if err := j.store(ctx, n, r.Config); err != nil {
		return "", errors.Join(err, j.withdraw(context.WithoutCancel(ctx), earlier))
	}
	if err := s.awaitJoin(ctx, n, named); err != nil {
		return "", err
	}

	// Without an order, or before a topic has joined, the task may have rebuilt the table too early.
	isChanged := len(s.effectOf(named.patch)) > 0
	if isChanged && (!named.awaitsConfig || len(named.joining) > 0) {
		if err := lifecycle.Submit(ctx, named.lake(), named.path, lifecycle.Rebuild); err != nil {
			return "", err
		}
	}

	stored, err := n.Cluster.Connector(s.Name) // The notices of its former configuration no longer count.
	if err != nil {
		return "", err
	}
	for _, p := range j.tables[1:] {
		announce(n, stored, p.table)
	}
	text := announce(n, stored, named.table)

	var deferring []string
	if !isChanged && j.rebuild != nil && len(named.deferred) > 0 { // A new configuration would have restarted their writers.
		deferring = j.names()
	}
	return text, restartTasks(ctx, n, s.Name, pathsOf(j.tables), deferring)
}

// store changes the configuration last, so that the tasks which this restarts find all else, and give no old table the new properties.
func (j *job) store(ctx context.Context, n class.Node, to apitypes.Configurer) error {
	named, s := j.named, j.named.connector
	nowMs := time.Now().UnixMilli()
	for _, p := range j.tables {
		p.requestedMs = nowMs
	}
	if j.rebuild != nil {
		j.rebuild.RequestedMs = nowMs
	}

	isAppended := named.table.PropertyIs(table.PropAppend)
	if err := forEach(j.tables, func(p *plan) error { return p.storeOrder(ctx, isAppended) }); err != nil {
		return err
	}

	var err error
	if j.rebuild != nil {
		err = j.record(ctx, n)
	} else if len(named.patch) > 0 {
		err = saveFormerSettings(ctx, named.table, s.Agreed, named.patch)
	}
	if err != nil {
		return err
	}

	if err := forEach(j.tables, func(p *plan) error { return p.submit(ctx) }); err != nil {
		return err
	}
	if j.rebuild != nil {
		if err := forEach(j.tables, func(p *plan) error { return p.stopWriters(ctx, n) }); err != nil {
			return err
		}
	}

	if len(named.patch) == 0 {
		return nil
	}
	return to.Store(ctx, s.Name, named.patch)
}

func (p *plan) submit(ctx context.Context) error {
	before, err := lifecycle.Read(ctx, p.lake(), p.path)
	if err != nil {
		return err
	}

	p.isSubmitted = before.Pending != lifecycle.Rebuild
	return lifecycle.Submit(ctx, p.lake(), p.path, lifecycle.Rebuild)
}

// record stores the rebuild in its topics, with a restore point.
func (j *job) record(ctx context.Context, n class.Node) error {
	named := j.named
	before := apitypes.Patched(named.connector.Agreed.Config, j.rebuild.Changes.Revert())

	// An earlier change whose records Kafka has deleted must not keep this one from being undone.
	isOutOfReach := false
	if open := j.openRestorePoints(); len(open) > 0 && j.unfinished() == nil {
		isOutOfReach = IsRefusal(j.reach(ctx, n, named, open))
	}

	// The orders have fenced all earlier rebuilds, one of which may have ended since the table was read.
	for _, p := range j.tables {
		waiting := j.rebuild.Waiting[p.path]
		waiting.Identity = restorepoint.IdentityOf(p.table.Table().Cached())
		j.rebuild.Waiting[p.path] = waiting
	}

	return j.edit(ctx, func(topic *restorepoint.Status, r *restorepoint.Record) (err error) {
		if err := topic.Advance(ctx, r); err != nil {
			return err
		}
		if r.Rebuild == nil && (isOutOfReach || !r.HasOpenChange()) {
			r.Open, err = topic.Take(ctx, restorepoint.SettingsOf(before, topic.Name))
			if err != nil {
				return err
			}
		}

		r.Rebuild = j.rebuild
		r.Open.Ended = cmp.Or(r.Open.Ended, named.whyFinal())
		r.Know(named.cfg.For(topic.Name))
		return nil
	})
}

// whyFinal returns why the rebuild cannot be undone, or "".
func (p *plan) whyFinal() string {
	if len(p.joining) > 0 {
		return "the rebuild has changed the table's topics"
	}

	for name := range p.connector.effectOf(p.patch) {
		if isSecret(name, valueOf(p.connector.Agreed.Config, name)) { // The lake has other readers than the configuration.
			return "the rebuild has changed the secret " + name
		}
	}
	return ""
}

// withdrawTimeout limits the cleanup after a request that has failed.
const withdrawTimeout = 30 * time.Second

// withdraw takes back what store has done. earlier is the unfinished rebuild that the job was to replace, or nil.
func (j *job) withdraw(ctx context.Context, earlier *restorepoint.Rebuild) error {
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()

	err := forEach(j.tables, func(p *plan) error {
		if p.isSubmitted {
			if err := lifecycle.Submit(ctx, p.lake(), p.path, lifecycle.None); err != nil {
				return err
			}
		}

		order := rebuildlog.Of(p.table).Order()
		return rebuildlog.Edit(ctx, p.table.Table(), func(properties rebuildlog.Properties) {
			properties.SetOrder(order)
			properties.LiftOverdueStop()
		})
	})
	if j.rebuild == nil {
		return err
	}

	return errors.Join(err, j.edit(ctx, func(_ *restorepoint.Status, r *restorepoint.Record) error {
		if r.Rebuild != nil && r.Rebuild.RequestedMs == j.rebuild.RequestedMs {
			r.Rebuild = earlier
		}
		return nil
	}))
}

// storeOrder gives an appended table its order. isAppended reports whether the table that the request names is one.
func (p *plan) storeOrder(ctx context.Context, isAppended bool) error {
	present, next := p.presentConfig(), p.nextConfig()
	if len(p.patch) > 0 && storedrows.CanRebuild(p.table, present) {
		if err := admin.RecordTransformConfigs(ctx, p.table.Table(), present.TransformConfig()); err != nil {
			return err
		}
	}
	if !storedrows.CanRebuild(p.table, next) {
		return nil
	}

	accepted, err := p.acceptedLosses(ctx)
	if err != nil {
		return err
	}
	isRebuilding, err := p.fenceEarlierRebuild(ctx)
	if err != nil {
		return err
	}

	var order rebuildlog.Order
	if isAppended {
		order, err = p.newOrder(ctx, isRebuilding)
		if err != nil {
			return err
		}
	}
	order.Accepted = accepted
	p.awaitsConfig = isAppended

	had := storedrows.PastRetention(p.table, present)
	return rebuildlog.Edit(ctx, p.table.Table(), func(properties rebuildlog.Properties) {
		properties.SetOrder(order)
		properties.WithdrawUndo()
		if _, isRecorded := properties.Retention(); !isRecorded && next.SilverRetention > 0 {
			properties.SetRetention(had)
		}
	})
}

// newOrder returns the order without its accepted losses. isRebuilding reports whether it takes the place of another one.
func (p *plan) newOrder(ctx context.Context, isRebuilding bool) (order rebuildlog.Order, err error) {
	if isRebuilding {
		order = rebuildlog.Of(p.table).Order()
	}

	next := p.nextConfig()
	order.Config = ConfigDigest(next)
	order.StoredMs = p.requestedMs

	switch {
	case p.needsRestorePoint || len(p.connector.effectOf(p.patch)) > 0:
		order.Origin = nil
	case order.Origin == nil:
		order.Origin, err = p.origin(ctx)
	default:
		order.Origin.Config = order.Config
	}
	return order, err
}

// fenceEarlierRebuild keeps a running rebuild from using up the order of this one, and reports whether one was under way.
func (p *plan) fenceEarlierRebuild(ctx context.Context) (bool, error) {
	stored, err := lifecycle.Read(ctx, p.table.Table().Bucket(), p.path)
	if stored.Dir == "" {
		return stored.Rebuilds(), err
	}

	// Dir is where the earlier rebuild writes its new table. After the fence, that can no longer replace the old one.
	hasReplaced, err := rebuildlog.Fence(ctx, p.table.Table(), stored.Dir)
	return stored.Rebuilds() && !hasReplaced, err
}

// acceptedLosses returns what --drop-rows stands for at present, or the zero value without it.
func (p *plan) acceptedLosses(ctx context.Context) (losses rebuildlog.Losses, err error) {
	if !p.dropsRows {
		return losses, nil
	}

	missing, err := MissingFiles(ctx, p.table)
	if err != nil {
		return losses, err
	}

	losses.Retention = rebuildlog.RetentionOf(p.nextConfig())
	losses.MissingRows, err = storedrows.CountRows(ctx, p.table, missing...)
	return losses, err
}
