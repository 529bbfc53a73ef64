package tabletask

import (
	"context"
	"time"

	"sluice.io/sluice/worker/sink/sinktask"
)

// maintenanceSpan is about how long tables are maintained before the task looks for changes again.
const maintenanceSpan = 300 * time.Millisecond

// maintenance is the hook that lets open tables write their progress, end snapshots and compact (silver.Merger.Idle).
type maintenance struct {
	span time.Duration
	last string // the table that had the last turn
}

// whenIdle maintains one table after the other until the span is over. It continues where the last call stopped.
func (h *maintenance) whenIdle(ctx context.Context, quiet []*silverTable) error {
	ctx = sinktask.ForCompaction(ctx)
	began := time.Now()
	next, found := searchTables(quiet, h.last)
	if found {
		next++
	}

	for i := range quiet {
		table := quiet[(next+i)%len(quiet)]
		if table.merger == nil {
			continue
		}
		h.last = table.path
		if err := table.merger.Idle(ctx); err != nil || time.Since(began) >= h.span {
			return err
		}
	}

	return nil
}
