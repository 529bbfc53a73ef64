package rebuild

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// If the log of a table is deleted during its rebuild, the replacement is an *orphan*. It may have the only readable copy of its rows, so
// it becomes the table, even if it is incomplete. The writers create no other table meanwhile.

// Orphan returns the replacement in a directory of the table at a path if it is an orphan with copied rows, and otherwise nil.
func (t *Task) Orphan(ctx context.Context, path, dir string) (*delta.Snapshot, error) {
	open := layout.In(ctx, t.Lake)
	table, err := open(path)
	if err != nil {
		return nil, err
	}
	if table != nil && !rebuildlog.IsPlaceholder(table) {
		return nil, nil
	}

	orphan, err := open(path + "/" + dir)
	if lifecycle.IsDamage(err) { // Somebody is deleting the whole directory.
		return nil, nil
	}
	if orphan == nil || progress.Of(orphan, "").At(progress.CopyRowsKey) <= 0 {
		return nil, err
	}
	return orphan, nil
}

// TopicsMissingFrom returns the topics without bronze of whose rows an orphan may lack some. The loss of expired records of other topics is
// reported when the table begins to read bronze.
func (t *Task) TopicsMissingFrom(ctx context.Context, path string, orphan *delta.Snapshot) (topics []string, err error) {
	if progress.Of(orphan, "").At(progress.CopyPositionKey) == storedrows.End {
		return nil, nil
	}

	for _, topic := range t.Topics {
		of := layout.Of(t.Config, topic)
		paths, err := of.Tables(layout.In(ctx, t.Lake))
		if err != nil {
			return nil, err
		}
		if !of.HasRawRecords() && slices.Contains(paths, path) {
			topics = append(topics, topic)
		}
	}

	return topics, nil
}

// Adopt makes an orphan the table at a path. It creates an empty table first, which the usual commit then replaces.
func (t *Task) Adopt(ctx context.Context, path, dir string, orphan *delta.Snapshot, log *slog.Logger) error {
	metadata := orphan.Metadata.Clone()
	metadata.Configuration[admin.PropRebuilding] = rebuildlog.Placeholder

	options := delta.CreateOptions{Schema: orphan.Schema(), PartitionColumns: metadata.PartitionColumns, Configuration: metadata.Configuration}
	if _, err := delta.Create(ctx, t.Lake, path, options); err != nil && !errors.Is(err, delta.ErrTableExists) {
		return err
	}

	// The table that exists need not be ours: its log may have been restored.
	if still, err := t.Orphan(ctx, path, dir); still == nil {
		return err
	}
	_, err := admin.TakePlace(ctx, t.Lake, path, dir, t.Config.Name, log)
	return err
}
