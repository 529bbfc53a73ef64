package sinktask

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
)

// When bronze.enabled changes, one table hands the progress of a topic to the other, before any partition is read. Every step may be
// repeated, by any node. A former writer that commits afterwards does no harm: silver recognizes the records that it has (D5).

// HandOver makes the topic's ProgressTable continue where the other setting of bronze.enabled has stopped. If the reason is not empty, the
// caller must wait and call it again.
func (r *Runner) HandOver(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) (reason string, err error) {
	if !layout.Of(cfg, topic).HasRawRecords() {
		return r.leaveBronze(ctx, lake, cfg, topic)
	}
	if !cfg.Appends() || cfg.OffsetsTable(topic) == "" {
		return "", nil
	}
	return "", r.returnToBronze(ctx, lake, cfg, topic)
}

// FormerBronze returns the bronze table of a topic without bronze, if the connector has written one and has not left it yet.
func (r *Runner) FormerBronze(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) (*delta.Snapshot, error) {
	return layout.Of(cfg, topic).FormerBronze(func(path string) (*delta.Snapshot, error) {
		// The leading table is the topic's only silver table.
		if path == cfg.LeadingTable(topic) {
			return layout.NewestOrNil(delta.Open(ctx, lake, path)) // Tables is only for those that it appends to
		}
		return layout.NewestOrNil(r.Tables.Open(ctx, lake, path))
	})
}

// leaveBronze moves the progress to the offsets table, which has the log of a bronze table but no rows. If bronze has reached offset 900
// and silver only 700, it returns a reason to wait, since continuing at 900 would leave 200 records out of silver.
func (r *Runner) leaveBronze(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) (reason string, err error) {
	former, err := r.FormerBronze(ctx, lake, cfg, topic)
	if err != nil {
		return "", err
	}
	if former != nil {
		reason, err = whyNotMerged(ctx, cfg, former, topic)
	}
	if err != nil {
		return reason, err
	}
	if reason != "" {
		return reason, nil
	}

	offsets, err := r.Tables.OpenOrCreate(ctx, lake, cfg.OffsetsTable(topic), bronze.OffsetsTableOptions(topic))
	if err != nil {
		return "", err
	}

	if former != nil {
		// The marks, which list the topic's silver tables, are copied together with the offsets.
		if err := bronze.TakeOver(ctx, offsets, former, topic, layout.IsMark); err != nil {
			return "", err
		}
	}

	if bronze.IsInUse(offsets.Cached()) {
		return "", nil
	}
	return "", bronze.SetInUse(ctx, offsets, true)
}

// whyNotMerged returns "" if silver has all records of a bronze table. Kafka may not have them any more.
func whyNotMerged(ctx context.Context, cfg *config.Sink, former *delta.Snapshot, topic string) (reason string, err error) {
	path := former.Table().Path()
	if bronze.IsBeingReset(former, topic) {
		return fmt.Sprintf("waiting for a reset of the offsets in %s: set %s=true until that has fetched its records", path,
			config.BronzeEnabledKey), nil
	}
	if former.NumFiles() == 0 {
		return "", nil
	}

	merged, err := layout.Of(cfg, topic).MergedOffsets(ctx, former)
	if err != nil {
		return "", err
	}
	isBehind := bronze.IsAhead(bronze.Offsets(former, cfg.Name, topic), merged)

	misfit, err := firstMisfit(ctx, cfg, former, topic)
	switch {
	case err != nil:
		return "", err
	case misfit != nil && (isBehind || misfit.Key == "cdc.format" || misfit.Key == "silver.keys"): // its rows are not all the events
		return fmt.Sprintf("%sa table that %s needs the records in %s: set %s=true, rebuild the table, and then set it to false again",
			apitypes.WaitingForRebuild, cfg.Reword(misfit.Fact), path, config.BronzeEnabledKey), nil
	case isBehind:
		return "waiting until silver has merged the records in " + path, nil
	}

	return "", nil
}

// firstMisfit returns the first setting that a silver table of a former bronze table contradicts, or nil.
func firstMisfit(ctx context.Context, cfg *config.Sink, former *delta.Snapshot, topic string) (*silver.Misfit, error) {
	for _, path := range layout.Of(cfg, topic).TablesIn(former) {
		table, err := delta.Open(ctx, former.Table().Bucket(), path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if misfit := silver.Fits(table.Cached(), path, cfg.At(path)); misfit != nil {
			return misfit, nil
		}
	}

	return nil, nil
}

// returnToBronze moves the progress from the offsets table back to bronze. If bronze was switched off at offset 900 and silver has since
// reached 1,500, bronze continues at 1,500, and lacks the records in between.
func (r *Runner) returnToBronze(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic string) error {
	offsets, err := layout.NewestOrNil(r.Tables.Open(ctx, lake, cfg.OffsetsTable(topic)))
	if err != nil {
		return err
	}
	if offsets == nil || !bronze.IsInUse(offsets) {
		return nil
	}

	table, err := r.Tables.OpenOrCreate(ctx, lake, cfg.BronzeTable(topic), bronze.TableOptions(topic))
	if err != nil {
		return err
	}
	if err := bronze.TakeOver(ctx, table, offsets, topic, layout.IsMark); err != nil {
		return err
	}

	appended, err := layout.Of(cfg, topic).AppendedOffsets(layout.In(ctx, lake))
	if err != nil {
		return err
	}
	if err := bronze.RaiseOffsets(ctx, table, cfg.Name, topic, appended); err != nil {
		return err
	}

	// This comes last, so that an interrupted handover is repeated.
	return bronze.SetInUse(ctx, offsets.Table(), false)
}
