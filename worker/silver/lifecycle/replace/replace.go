// Package replace builds the one commit that replaces all rows of a silver table, for a rebuild or an undo.
package replace

import (
	"context"
	"math"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Contents is what a table has after the commit.
type Contents struct {
	// Name identifies the replacement, so that it is committed only once.
	Name string
	// Files have been committed before, to this table or another one. Their paths are relative to this one.
	Files    []delta.Add
	Metadata *delta.Metadata
	// Progress must have been read from the base of the commit.
	Progress *progress.Progress
	// State is what merges remember besides rows.
	State *mergestate.State
	Info  delta.CommitInfo
}

// AddTo stores the state, and makes a commit replace the table. The commit fails if another writer has moved the progress (D2).
func (next Contents) AddTo(ctx context.Context, c *delta.Commit) error {
	next.swapFiles(c)
	c.SetMetadata(next.Metadata)
	if err := cdf.Complete(ctx, c); err != nil {
		return err
	}

	next.Progress.Put(c, nil)
	next.Progress.Hold(c)
	c.Progress(rebuildlog.ReplacedApp+next.Name, -1, 1)
	c.Info(next.Info)
	return next.saveState(ctx, c)
}

// swapFiles leaves the files alone that the table already has, since Delta forbids removing and adding one in the same commit.
func (next Contents) swapFiles(c *delta.Commit) {
	stays := map[string]bool{}
	for _, f := range next.Files {
		if present, ok := c.Base().File(f.Path); ok && present.DVID() == f.DVID() {
			stays[present.Path] = true
			continue
		}

		if n, ok := f.NumRecords(); ok {
			f.Written = &delta.Written{Size: f.Size, Rows: n} // verified when it was first committed
		}
		c.Append(f)
	}

	for f := range c.Base().Files() {
		if !stays[f.Path] {
			c.Remove(f)
		}
	}
}

func (next Contents) saveState(ctx context.Context, c *delta.Commit) error {
	t, app := c.Base().Table(), next.Progress.StateID()
	newest := c.Base().TxnVersion(app)
	saved, err := mergestate.NewStore(t.Bucket(), t.Path()).Save(ctx, newest+1, next.State, func(*mergestate.Tomb) bool { return true },
		math.MinInt64)
	if err != nil {
		return err
	}

	c.Progress(app, newest, saved)
	return nil
}
