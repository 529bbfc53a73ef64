package sink

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/tableio"
)

// When a topic is removed from a sink, its records in bronze are still merged. This file finds out whether any remain: if bronze has a
// partition up to offset 120 and silver up to 100, for example, the topic needs a table task for a while longer.

// backlog is what silver lacks of a removed topic's records in bronze.
type backlog struct {
	tables     []string
	hasRecords bool
	// isWholeTopic reports that silver has no progress for the topic, for example because a rebuild has begun.
	isWholeTopic bool
	// obstacle says why the records cannot be merged, or is empty.
	obstacle string
}

// readBacklog compares silver with bronze. It returns an error only if another try may succeed.
func (t removedTopic) readBacklog(ctx context.Context, n class.Node) (backlog, error) {
	left, err := t.compareTables(ctx, n)
	switch {
	case err == nil, ctx.Err() != nil, errors.Is(err, objstore.ErrPermission):
		return left, err
	case errors.Is(err, delta.ErrNotTable):
		return backlog{hasRecords: true, obstacle: "its table does not exist"}, nil
	case errors.Is(err, delta.ErrGap), !tableio.Transient(err):
		return backlog{hasRecords: true, obstacle: "one of its tables is damaged"}, nil
	}

	return left, err
}

func (t removedTopic) compareTables(ctx context.Context, n class.Node) (backlog, error) {
	cfg := t.former.ForTopics(t.name)
	stored, err := t.former.opener(ctx, n)(cfg.BronzeTable(t.name))
	if stored == nil {
		return backlog{}, err
	}

	topic := layout.Of(cfg, t.name)
	merged, err := topic.MergedOffsets(ctx, stored)
	if err != nil {
		return backlog{}, err
	}

	left := backlog{tables: topic.TablesIn(stored)}
	for partition, end := range bronze.Offsets(stored, cfg.Name, t.name) {
		left.hasRecords = left.hasRecords || merged[partition] < end
	}

	if bronze.IsBeingReset(stored, t.name) { // Silver would wait for partition tasks that are gone.
		left.obstacle = "its offsets were being moved back"
	}
	// A topic is finishing if a table task is already merging its remaining records.
	if t.finishing || !left.hasRecords {
		return left, nil
	}

	// A new task would create a table again that was dropped since the removal.
	for _, path := range left.tables {
		if _, err := n.Snapshot(ctx, cfg.LakeURL, path); err != nil {
			return backlog{}, err
		}
	}

	done, err := topic.SilverProgress(ctx, stored)
	if err != nil {
		return backlog{}, err
	}
	left.isWholeTopic = done == nil || !done.HasBegun(stored.Table().Path())
	return left, nil
}
