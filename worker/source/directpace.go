package source

import (
	"context"
	"maps"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/checkpoint"
	"sluice.io/sluice/worker/source/pipe"
)

const (
	// While a source is behind, barriers take at most one part in barrierShare of its time, unless that delays them beyond maxCatchUp.
	barrierShare = 10
	maxCatchUp   = 30 * time.Second
	// idleTicks is the number of idle intervals between the checkpoints of a source without changes whose lake charges for requests.
	idleTicks = 30
)

// spacingAfter returns the time from a checkpoint to the next one with changes. tables were committed by it, which has taken some time.
func (r *session) spacingAfter(tables pipe.Tables, took time.Duration) time.Duration {
	spacing := r.pace.idle
	if len(r.queue) > 0 || r.lagMs.Load() > spacing.Milliseconds() {
		spacing = max(spacing, min(barrierShare*took, maxCatchUp))
	}

	commits := map[string]int{}
	for _, of := range tables {
		for _, b := range of {
			commits[b.Sink]++
		}
	}

	for name, sink := range r.Direct.Sinks() {
		if commits[name] == 0 || !class.Costs(sink.LakeURL) {
			continue
		}

		billed := r.billedSpacing(name, sink, commits[name])
		// The spacing counts from the end of the checkpoint, and the minute from its start.
		if sink.CommitCostPerTable && billed >= barrier.FreshnessGoal {
			billed -= took
		}
		spacing = max(spacing, sink.CommitInterval, billed)
	}

	// The first checkpoints come early, or a source that keeps crashing would never advance.
	return min(spacing, barrier.MaxSpacing, max(r.pace.idle, time.Since(r.began)))
}

// billedSpacing returns the time in which a sink's commit.cost.limit pays for a checkpoint that has committed to some tables.
func (r *session) billedSpacing(name string, sink *config.Sink, tables int) time.Duration {
	vectorWrites := 0
	if r.VectorWrites != nil {
		vectorWrites = r.VectorWrites(name, r.synced) // silver has merged the previous checkpoint since
	}
	var written int64
	if r.Written != nil {
		written = r.Written(sink)
	}

	if r.budgets == nil {
		r.budgets = map[string]*barrier.Budget{}
	}
	if r.budgets[name] == nil {
		r.budgets[name] = &barrier.Budget{Accounts: r.Accounts}
	}
	return r.budgets[name].Spacing(sink, tables, vectorWrites, written)
}

// checkpointDue reports whether it is time for a checkpoint.
func (r *session) checkpointDue(now time.Time) bool {
	since := now.Sub(r.checkpointed)
	switch {
	case r.direct == nil:
		return since >= r.pace.idle || (r.unsaved && since >= r.pace.checkpoint)
	case r.unsaved && r.conducted: // the checkpoint usually comes with a mark
		return since >= 2*r.spacing
	case r.unsaved:
		return since >= r.spacing
	case class.Costs(r.direct.store.Lake.URL()):
		return since >= idleTicks*r.pace.idle
	}

	return since >= r.pace.idle
}

// endCut makes the checkpoint after a cut. A direct source waits until one is due or the copies are complete, since each checkpoint
// commits to every busy table.
func (r *session) endCut(ctx context.Context) error {
	r.unsaved = true
	r.prune()
	if r.direct == nil || len(r.queue) == 0 || r.checkpointDue(time.Now()) {
		return r.checkpoint(ctx)
	}
	if r.deferred == nil {
		r.deferred = maps.Clone(r.dirty)
	}

	maps.Copy(r.deferred, r.dirty)
	clear(r.dirty)
	r.showTables()
	return r.tick(time.Now())
}

// tick does for a direct source what cannot wait for its next checkpoint: it notices that the pipe has ended, and reports progress.
func (r *session) tick(now time.Time) error {
	if r.direct == nil || now.Sub(r.ticked) < r.pace.checkpoint {
		return nil
	}

	r.ticked = now
	if err := r.direct.pipe.Check(); err != nil {
		return err
	}
	if r.reading {
		r.reportProgress()
		r.endSinkWait(now)
	}
	return nil
}

// checkOwner fails if another process has taken over a direct source. It takes the place of a checkpoint that has nothing to store.
func (r *session) checkOwner(ctx context.Context) error {
	if r.direct == nil {
		return nil
	}
	superseded, err := timed(ctx, func(ctx context.Context) (bool, error) { return r.direct.store.Superseded(ctx, r.direct.stored) })
	if superseded {
		return checkpoint.ErrSuperseded
	}
	return err
}
