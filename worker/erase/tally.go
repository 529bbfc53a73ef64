package erase

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/admin"
)

// An erasure reports how many rows it has removed, even if it was interrupted. So before it rewrites a table at version 7, it stores in its
// order that the commits from 8 on are uncounted. After a crash, their metrics give the missing number.

// tally counts the rows that all attempts at an erasure have removed from one table. A later attempt no longer finds them.
type tally struct {
	Rows int64 `json:"rows"`
	// Uncounted is the first version whose erased rows are not in Rows. It is 0 unless an attempt is rewriting the table, or was
	// interrupted at that.
	Uncounted int64 `json:"uncounted,omitempty"`
}

// countRows calls erase, and adds the rows that it has removed from a table to that table's tally. If an earlier call was interrupted, its
// rows are counted from the log.
func (j *job) countRows(ctx context.Context, t *delta.Table, erase func() (int64, error)) error {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}

	earlier, err := j.order.Tallies[t.Path()].upTo(ctx, s)
	if err != nil {
		return err
	}
	if err := j.saveTally(ctx, t, tally{Rows: earlier, Uncounted: s.Version + 1}); err != nil {
		return err
	}

	erased, err := erase()
	if err != nil {
		return err
	}
	return j.saveTally(ctx, t, tally{Rows: earlier + erased})
}

func (j *job) saveTally(ctx context.Context, t *delta.Table, count tally) error {
	if j.order.Tallies == nil {
		j.order.Tallies = map[string]tally{}
	}
	j.order.Tallies[t.Path()] = count
	return put(ctx, j.lake, orderFolder, j.id, j.order)
}

// upTo returns the rows that were erased up to a version.
func (c tally) upTo(ctx context.Context, s *delta.Snapshot) (int64, error) {
	rows := c.Rows
	if c.Uncounted == 0 || c.Uncounted > s.Version {
		return rows, nil
	}

	for e, err := range s.Table().Commits(ctx, c.Uncounted, s.Version) {
		if errors.Is(err, delta.ErrVersionNotFound) { // Another erasure has cut the log meanwhile.
			break
		}
		if err != nil {
			return 0, fmt.Errorf("count the erased rows of %s: %w", s.Table().URL(), err)
		}
		rows += erasedBy(e)
	}

	return rows, nil
}

// erasedBy returns the number of rows that a commit says it has erased.
func erasedBy(e delta.CommitEntry) int64 {
	if e.CommitInfo == nil {
		return 0
	}

	metric := "numErasedRows" // of bronze and the dead letters
	if admin.ErasesRows(e) {
		metric = "numDeletedRows"
	}
	rows, err := strconv.ParseInt(e.CommitInfo.OperationMetrics[metric], 10, 64)
	if err != nil {
		return 0
	}
	return rows
}
