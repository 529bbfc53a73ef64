package tableio

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
)

// This file changes a Delta table that others write to at the same time. Callers describe the change, and the package reads the
// table, commits, and starts again after a conflict.

// maxAttempts limits the tries of a change. One that sets metadata conflicts with every commit of the table's owner.
const maxAttempts = 50

// Edit describes a change of the snapshot s in the commit c. It returns false if there is nothing to change. It is called again after
// each conflict, so it must derive the whole change from s.
type Edit func(s *delta.Snapshot, c *delta.Commit) (changed bool, err error)

// Update commits an edit of the newest version of a table. It returns the table with the change, or as edit saw it if there was none.
//
// Only a commit that has lost to another one is repeated. If the outcome is unknown (D3), Update returns the error.
func Update(ctx context.Context, t *delta.Table, edit Edit) (*delta.Snapshot, error) {
	for attempt := 1; ; attempt++ {
		s, err := t.Snapshot(ctx)
		if err != nil {
			return nil, err
		}

		c := t.NewCommit(s)
		changed, err := edit(s, c)
		if err != nil {
			return nil, err
		}
		if !changed {
			return s, nil
		}

		out := c.Do(ctx)
		if out.Kind == delta.Committed {
			return out.Snapshot, nil
		}

		lost := out.Kind == delta.Conflict && errors.Is(out.Err, delta.ErrConflict)
		if !lost || attempt == maxAttempts {
			return nil, out.Err
		}
	}
}
