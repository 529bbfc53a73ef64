package gold

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/effort"
)

// announceComputation tells the task that all rows of some sources are about to be read. It may wait for the turns of smaller tables.
func announceComputation(ctx context.Context, sources []*delta.Snapshot) {
	var total int64
	for _, s := range sources {
		rows, _ := s.NumRecords() // It is only an estimate.
		total += rows
	}
	effort.Begin(ctx, total)
}
