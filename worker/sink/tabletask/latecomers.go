package tabletask

import (
	"context"
	"fmt"
)

// latecomers is the hook that asks once for each table whether it has missed a rebuild or an undo of its topic. It follows the start of
// all listed tables, since the first of those decides whether an undo begins.
type latecomers struct {
	run       *tableRun
	unchecked []*silverTable
}

func (h *latecomers) tableAdded(table *silverTable) { h.unchecked = append(h.unchecked, table) }

func (h *latecomers) afterStep(ctx context.Context, _ []*silverTable) error {
	if err := h.run.forEach(h.unchecked, func(table *silverTable) error { return h.check(ctx, table.path) }); err != nil {
		return err
	}

	h.unchecked = nil
	return nil
}

func (h *latecomers) check(ctx context.Context, path string) error {
	isRequested, err := h.run.rebuilds.CoverLatecomer(ctx, path)
	if err != nil {
		return fmt.Errorf("%w: give %s the properties of its topic: %w", errRestart, path, err)
	}
	if isRequested {
		h.run.env.Log.Info("the table was created during the request for a rebuild or an undo, which now covers it too", "table", path)
		return errRestart
	}

	h.run.env.Watchdog.Moved()
	return nil
}
