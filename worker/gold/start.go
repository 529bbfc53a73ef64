package gold

import (
	"cmp"
	"context"
	"errors"
	"os"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/internal/text/redact"
)

// start resumes or computes the query, and commits the difference to the table. From then on the follower knows the rows.
func (k *Keeper) start(ctx context.Context) (Result, error) {
	base, err := k.open(ctx)
	if err != nil {
		return noCommit, err
	}

	query, err := k.bind(ctx, base)
	if err != nil {
		return noCommit, err
	}
	if !k.sources.forced {
		k.sources.choice = query.Choice()
	}
	if err := k.sources.checkAhead(k.minVersions(base)); err != nil {
		return noCommit, err
	}

	if base == nil {
		base, err = k.create(ctx, query.Schema())
		if err != nil {
			return noCommit, err
		}
	}

	base, err = k.applyProperties(ctx, base)
	if err != nil {
		return noCommit, err
	}

	k.query = query
	k.usesClock = query.Clocked()
	k.advanceClock(base)
	if err := k.checkVisible(base, versionsOf(query.Tables())); err != nil {
		return noCommit, err
	}
	return k.resumeOrCompute(ctx, base)
}

// resumeOrCompute does the first step. On any doubt about the checkpoint, it deletes that and computes all rows.
func (k *Keeper) resumeOrCompute(ctx context.Context, base *delta.Snapshot) (Result, error) {
	f := k.follow(base)
	result, err := k.resume(ctx)
	switch {
	case err == nil:
		k.Logger.Info("the gold table has resumed from its checkpoint", "table", k.Path, "rows", result.Rows)
		result.Resumed = true
		return result, nil
	case ctx.Err() != nil, f.isWhole: // The checkpoint is not at fault.
		return noCommit, err
	case !errors.Is(err, errNoCheckpoint):
		k.Logger.Info("the gold table cannot resume from its checkpoint", "table", k.Path, "reason", redact.Text(err))
		k.deleteCheckpoint(ctx)
		k.Close()
		k.follow(base)
	}

	announceComputation(ctx, k.query.Tables())
	return k.firstCommit(ctx)
}

const noState = "it has no state in memory, as after a restart or an erasure"

// whyNotResumed explains a start that has computed all rows.
func (k *Keeper) whyNotResumed() string {
	if k.follower != nil && !k.follower.isResumable {
		return noState + ", and cannot resume, because " + k.follower.view.WhyNotResumable()
	}
	return noState + ", and no usable checkpoint"
}

func (k *Keeper) memory() int64 {
	if bytes := k.Memory(); bytes > 0 {
		return bytes
	}
	return defaultMemory
}

// bind binds the query for a table, which is nil if it does not exist yet.
func (k *Keeper) bind(ctx context.Context, base *delta.Snapshot) (*sql.Query, error) {
	clock := k.Now()
	k.dialect = DialectFor(base, k.Dialect, k.NewDialect)
	options := sql.Options{
		Memory:     max(k.memory(), minMemory),
		Now:        clock,
		Clock:      &clock,
		Repeatable: true,
		Stored:     true,
		Dialect:    k.dialect,
		States:     k.States,
	}
	if k.sources.forced {
		options.States = nil
	}

	var star func(*delta.Snapshot, string) bool
	options.Star = func(table *delta.Snapshot, column string) bool { return star(table, column) }

	var kept schema.Schema
	k.starColumns = starExpansionOf(base, k.Query)
	if k.starColumns != nil && computedIn(base) == k.dialect { // in another dialect * stands for other columns
		star, kept = k.starColumns.allows(""), base.Schema()
	} else {
		k.starColumns = starExpansion{}
		star = k.starColumns.note
	}

	query, err := k.prepare(ctx, base, options)
	if err == nil && !containsAll(columnNames(query.Schema()), columnNames(kept)) {
		k.starColumns.renew(query.Tables())
		query, err = k.prepare(ctx, base, options)
	}

	star = k.starColumns.allows("") // The view binds the query again when a source gets a column.
	return query, err
}

// follow gives the Keeper a follower without rows.
func (k *Keeper) follow(base *delta.Snapshot) *follower {
	space := spill.NewSpace(cmp.Or(k.Budget, spill.NewBudget(k.memory())), cmp.Or(k.Spill, os.TempDir()))
	k.follower = newFollower(k.query, space, k.recomputeGroups, base)
	k.follower.saved.when = k.Now()
	return k.follower
}

// firstCommit runs the first step of the follower, in which all rows enter the result.
func (k *Keeper) firstCommit(ctx context.Context) (Result, error) {
	base := k.follower.snap
	if base.Schema().Equal(k.query.Schema()) {
		if err := k.follower.readUnclaimed(ctx); err != nil {
			return noCommit, err
		}
	}

	k.advanceClock(base)
	return k.commit(ctx, k.query.Tables(), true)
}
