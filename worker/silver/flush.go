package silver

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/internal/lake/delta"
)

// A merge that changes no row usually makes no commit, and keeps its progress in memory. That is safe, since the same batches are merged
// again after a crash. This file commits such progress later, for example when the table is idle.
//
// The *state* is what merges remember besides rows, such as deleted keys. If it has Unsaved changes, it is written as a numbered object,
// and the commit records that number. A Merger that is not *ready* must load the table again before it goes on.

// Flush commits any progress and state that exist only in memory.
func (m *Merger) Flush(ctx context.Context) error { return m.flush(ctx, &Result{}) }

// flush implements Flush and records the commit, if any, in result.
func (m *Merger) flush(ctx context.Context, result *Result) error {
	for attempt := 1; m.Delta != nil && m.ready && (m.progress.Waits() || m.Unsaved); attempt++ {
		outcome, stateNumber, err := m.commitProgress(ctx)
		switch {
		case err != nil:
			return m.reloadAfter(err)
		case outcome.Kind == delta.Committed:
			// All progress is committed now, so the count of merges since it was last written (Lazy) starts over.
			m.progress.Settle()
			m.Lazy = 0
			m.StateNumber = stateNumber
			m.Unsaved = false
			result.Committed = true
			result.Version = outcome.Version
			if !m.isNextVersion(outcome.Snapshot) {
				m.ready = false // another writer committed first: catch up
				return nil
			}

			m.Snap = outcome.Snapshot
			m.Index.Version = outcome.Snapshot.Version
			return nil
		case errors.Is(outcome.Err, delta.ErrProgress):
			// Another writer has moved the progress, which fails the commit (D2). Unless several nodes share the table, it has a new owner.
			m.discardLoadedTable()
			if m.isShared() { // Its merges have no progress that waits, and what it has found in the rows is found again.
				return nil
			}
			return fmt.Errorf("%w: %w", ErrFenced, outcome.Err)
		case errors.Is(outcome.Err, delta.ErrConflict) && attempt < maxAttempts:
			// Another writer changed the table, for example its columns. The state in memory stays valid after catching up.
			m.ready = false
			if err := m.load(ctx); err != nil {
				return err
			}
		default:
			m.discardLoadedTable()
			return outcome.Err
		}
	}

	return nil
}

// commitProgress commits progress and state.
func (m *Merger) commitProgress(ctx context.Context) (outcome delta.Outcome, stateNumber int64, err error) {
	c := m.Delta.NewCommit(m.Snap)
	stateNumber = m.StateNumber
	if m.Unsaved {
		stateNumber, err = m.Store.Save(ctx, m.StateNumber+1, m.State, m.tombstoneFilter(nil), m.TombstoneExpiry())
		if err != nil {
			return outcome, stateNumber, err
		}
		c.Progress(m.progress.StateID(), m.StateNumber, stateNumber)
	}

	m.progress.Put(c, nil)
	c.Info(delta.CommitInfo{Operation: "STREAMING UPDATE", OperationParameters: map[string]string{"connector": m.options.Connector}})
	return m.commit(ctx, c), stateNumber, nil
}
