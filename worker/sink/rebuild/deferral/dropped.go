package deferral

import (
	"context"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// A new table gets the properties of an unfinished rebuild at once, so a cancellation is followed by an undo, which reads the topic again.
// But if the new filter drops all its events, there is no table to show that. A waiting table is then marked as changed in its place.

// ErrEnded reports that the rebuild is complete or cancelled. The writer must store nothing until its task has started over.
var ErrEnded = errors.New("the rebuild has ended")

// NoteDroppedTable must be called before the offsets pass a filtered event of a table that does not exist. It may return ErrEnded.
func (t Tables) NoteDroppedTable(ctx context.Context) error {
	for _, table := range t {
		if w := table.watch; w != nil && w.hasNewFilter {
			return w.requireUndo(ctx)
		}
	}
	return nil
}

// requireUndo marks one of the topic's own tables as changed, unless another one is. The rebuild may also await those of other topics.
func (w *watch) requireUndo(ctx context.Context) error {
	status := w.status // Several tasks share the watch.

	return status.Edit(ctx, func(r *restorepoint.Record) error {
		if r.Rebuild == nil {
			return ErrEnded
		}
		if len(r.Open.Tables) > 0 && !r.Open.HasChangedTables() {
			r.MarkChanged(slices.Min(slices.Collect(maps.Keys(r.Open.Tables))))
		}
		return nil
	})
}
