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
func (m *Maintainer) start(ctx context.Context) (Result, error) {
	base, err := m.open(ctx)
	if err != nil {
		return noCommit, err
	}

	query, err := m.bind(ctx, base)
	if err != nil {
		return noCommit, err
	}
	if !m.sources.forced {
		m.sources.choice = query.Choice()
	}
	if err := m.sources.checkAhead(m.minVersions(base)); err != nil {
		return noCommit, err
	}

	m.query = query
	if err := m.checkLostColumns(ctx, base); err != nil {
		return noCommit, err
	}

	if base == nil {
		base, err = m.create(ctx, query.Schema())
		if err != nil {
			return noCommit, err
		}
	}

	base, err = m.applyProperties(ctx, base)
	if err != nil {
		return noCommit, err
	}

	m.usesClock = query.Clocked()
	m.advanceClock(base)
	if err := m.checkVisible(base, versionsOf(query.Tables())); err != nil {
		return noCommit, err
	}
	return m.resumeOrCompute(ctx, base)
}

// resumeOrCompute does the first step. On any doubt about the checkpoint, it deletes that and computes all rows.
func (m *Maintainer) resumeOrCompute(ctx context.Context, base *delta.Snapshot) (Result, error) {
	f := m.follow(base)
	result, err := m.resume(ctx)
	switch {
	case err == nil:
		m.Logger.Info("the gold table has resumed from its checkpoint", "table", m.Path, "rows", result.Rows)
		result.Resumed = true
		return result, nil
	case ctx.Err() != nil, f.isWhole: // The checkpoint is not at fault.
		return noCommit, err
	case !errors.Is(err, errNoCheckpoint):
		m.Logger.Info("the gold table cannot resume from its checkpoint", "table", m.Path, "reason", redact.Text(err))
		m.deleteCheckpoint(ctx)
		m.Close()
		m.follow(base)
	}

	announceComputation(ctx, m.query.Tables())
	return m.firstCommit(ctx)
}

const noState = "it has no state in memory, as after a restart or an erasure"

// whyNotResumed explains a start that has computed all rows.
func (m *Maintainer) whyNotResumed() string {
	if m.follower != nil && !m.follower.isResumable {
		return noState + ", and cannot resume, because " + m.follower.view.WhyNotResumable()
	}
	return noState + ", and no usable checkpoint"
}

func (m *Maintainer) memory() int64 {
	if bytes := m.Memory(); bytes > 0 {
		return bytes
	}
	return defaultMemory
}

// bind binds the query for a table, which is nil if it does not exist yet.
func (m *Maintainer) bind(ctx context.Context, base *delta.Snapshot) (*sql.Query, error) {
	clock := m.Now()
	m.dialect = DialectFor(base, m.Dialect, m.NewDialect)
	options := sql.Options{
		Memory:     max(m.memory(), minMemory),
		Now:        clock,
		Clock:      &clock,
		Repeatable: true,
		Stored:     true,
		Dialect:    m.dialect,
		States:     m.States,
	}
	if m.sources.forced {
		options.States = nil
	}

	var star func(*delta.Snapshot, string) bool
	options.Star = func(table *delta.Snapshot, column string) bool { return star(table, column) }

	var kept schema.Schema
	m.starColumns = starExpansionOf(base, m.Query)
	if m.starColumns != nil && computedIn(base) == m.dialect { // in another dialect * stands for other columns
		star, kept = m.starColumns.allows(""), base.Schema()
	} else {
		m.starColumns = starExpansion{}
		star = m.starColumns.note
	}

	query, err := m.prepare(ctx, base, options)
	if err == nil && !containsAll(columnNames(query.Schema()), columnNames(kept)) {
		m.starColumns.renew(query.Tables())
		query, err = m.prepare(ctx, base, options)
	}

	star = m.starColumns.allows("") // The view binds the query again when a source gets a column.
	return query, err
}

// follow gives the Maintainer a follower without rows.
func (m *Maintainer) follow(base *delta.Snapshot) *follower {
	space := spill.NewSpace(cmp.Or(m.Budget, spill.NewBudget(m.memory())), cmp.Or(m.Spill, os.TempDir()))
	m.follower = newFollower(m.query, space, m.recomputeGroups, base)
	m.follower.saved.when = m.Now()
	return m.follower
}

// firstCommit runs the first step of the follower, in which all rows enter the result.
func (m *Maintainer) firstCommit(ctx context.Context) (Result, error) {
	base := m.follower.snap
	if base.Schema().Equal(m.query.Schema()) {
		if err := m.follower.readUnclaimed(ctx); err != nil {
			return noCommit, err
		}
	}

	m.advanceClock(base)
	return m.commit(ctx, m.query.Tables(), true)
}
