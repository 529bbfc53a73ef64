package rebuildlog

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// A rebuild ends with one of these txns in the old table, followed by the name of its directory.
const (
	ReplacedApp = lakeformat.TxnReplaced
	fencedApp   = lakeformat.TxnFenced
)

// Fence makes sure that the rebuild in a directory never replaces a table, unless it already has, which it reports. Only then may the files
// in that directory be deleted (D3).
//
// Suppose that a task has sent the replacement as version 8, and has ended without an answer. That request may still arrive. So the fence
// competes for version 8: either it wins and the late commit is refused, or it loses and finds the table replaced.
func Fence(ctx context.Context, t *delta.Table, dir string) (hasReplaced bool, err error) {
	_, err = tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		_, hasReplaced = s.Txn(ReplacedApp + dir)
		takesCommits := s.CheckWritable() == nil

		c.Progress(fencedApp+dir, -1, 1)
		c.SetMetadata(s.Metadata) // No commit is rebased past this.
		c.Rearrange()
		c.Info(delta.CommitInfo{Operation: "DISCARD REPLACEMENT"})
		return takesCommits && !IsPlaceholder(s) && !hasReplaced && !IsFenced(s, dir), nil
	})
	if err != nil {
		return false, fmt.Errorf("end the earlier rebuild of %s: %w", t.URL(), err)
	}
	return hasReplaced, nil
}

// IsFenced reports whether Fence has ended the rebuild in a directory.
func IsFenced(s *delta.Snapshot, dir string) bool {
	_, isFenced := s.Txn(fencedApp + dir)
	return isFenced
}

// HasFence reports whether Fence has ended any rebuild of a table.
func HasFence(s *delta.Snapshot) bool {
	for txn := range s.Txns() {
		if strings.HasPrefix(txn.AppID, fencedApp) {
			return true
		}
	}
	return false
}

// Placeholder is the lakeformat.PropRebuilding of an empty table that stands in for one whose log was deleted, until it is replaced.
const Placeholder = "placeholder"

// IsPlaceholder reports whether a table is such a one.
func IsPlaceholder(s *delta.Snapshot) bool { return Of(s)[lakeformat.PropRebuilding] == Placeholder }
