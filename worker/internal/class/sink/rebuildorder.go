package sink

import (
	"context"
	"fmt"

	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/sink/storedrows"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

// storeOrder records in an appended table what its task must know about a request, and cannot learn from the new configuration.
func (p *rebuildPlan) storeOrder(ctx context.Context, n class.Node) error {
	present, next := p.connector.ForTopics(p.topics...).At(p.path), p.cfg.ForTopics(p.topics...).At(p.path)
	if !storedrows.CanRebuild(p.table, next) {
		return nil
	}

	accepted, err := p.acceptedLosses(ctx, n)
	if err != nil {
		return err
	}

	had := storedrows.PastRetention(p.table, present)
	return rebuildlog.Edit(ctx, p.table.Table(), func(properties rebuildlog.Properties) {
		properties.SetOrder(rebuildlog.Order{Accepted: accepted})
		if _, isRecorded := properties.Retention(); !isRecorded && next.SilverRetention > 0 {
			properties.SetRetention(had)
		}
	})
}

// withdrawOrder takes back storeOrder for a request that has failed.
func (p *rebuildPlan) withdrawOrder(ctx context.Context) error {
	earlier := rebuildlog.Of(p.table).Order()
	return rebuildlog.Edit(ctx, p.table.Table(), func(properties rebuildlog.Properties) { properties.SetOrder(earlier) })
}

// acceptedLosses returns what --drop-rows stands for at present, or the zero value without it.
func (p *rebuildPlan) acceptedLosses(ctx context.Context, n class.Node) (losses rebuildlog.Losses, err error) {
	if !p.dropsRows {
		return losses, nil
	}
	if err := n.Require(ctx, class.RebuildOrderVersion); err != nil {
		return losses, fmt.Errorf("--drop-rows can be used once all nodes are upgraded: %w", err)
	}

	missing, err := MissingFiles(ctx, p.table)
	if err != nil {
		return losses, err
	}

	losses.Retention = rebuildlog.RetentionOf(p.cfg.ForTopics(p.topics...).At(p.path))
	losses.MissingRows, err = storedrows.CountRows(ctx, p.table, missing...)
	return losses, err
}
