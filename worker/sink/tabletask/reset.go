package tabletask

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/worker/bronze"
)

// awaitsReset reports whether an input must wait, because a reset of offsets is still adding old records to its bronze table. A table
// that then starts at the beginning reads a backlog, which returns those records in their turn.
//
// Only a stopped connector can be reset, so a run stops checking once it has found no reset.
func (run *tableRun) awaitsReset(ctx context.Context, input *bronzeInput) (bool, error) {
	if input.table == nil || input.resetChecked {
		return false, nil
	}
	if _, ask := run.pollIntervals(); input.awaitsReset && time.Since(input.askedAt) >= ask {
		if _, err := input.table.Snapshot(ctx); err != nil {
			return false, err
		}
		input.askedAt = time.Now()
	}

	s := input.table.Cached()
	input.awaitsReset = slices.ContainsFunc(run.env.Task.Topics, func(topic string) bool { return bronze.IsBeingReset(s, topic) })
	if input.awaitsReset {
		run.env.Watchdog.ExcuseUntil(time.Now()) // it waits on purpose
		return true, nil
	}

	input.resetChecked = true
	input.newest = max(input.newest, s.Version)
	input.needsBacklog = input.needsBacklog || (input.Merged.Load() < 0 && bronze.HasRefetched(s))
	return false, nil
}
