package keyindex

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
)

// An OPTIMIZE by another program replaces most files of a table, but adds no row, so its files need no search for duplicates. Their flag
// dataChange=false does not prove that by itself:
//
//   - A checkpoint may clear the flag of every file, so only the commit tells.
//   - The replaced files may have had duplicates that nobody has looked for yet.
//   - A program that ignores deletion vectors brings deleted rows back, whatever it declares.

// mostCommits limits the commits that are read to learn where files come from. Files that are older are searched for duplicates.
const mostCommits = 64

// rearrangedFiles reports, by path, which of some new files hold only rows of files that were checked.
func (c *catchup) rearrangedFiles(ctx context.Context, files []uint32) (map[string]bool, error) {
	rows := int64(0)
	for _, o := range files {
		f := c.Rows.File(o)
		if a, _ := c.snap.File(f.Path); !a.DataChange || a.DeletionVector != nil { // A new deletion vector sets the flag.
			rows += f.Rows
		}
	}

	if rows < c.Threshold() { // Looking so few rows up costs less than reading the log.
		return nil, nil
	}

	// checked has an answer for each file that the commits have added.
	checked := map[string]bool{}
	from := max(c.fromVersion+1, c.snap.Version-mostCommits+1, 1)
	for from <= c.snap.Version {
		err := c.trace(ctx, &from, checked)
		if errors.Is(err, delta.ErrVersionNotFound) { // The log was cleaned up, so its remainder must do.
			from++
			clear(checked)
		} else if err != nil { // The table needs no earlier version, so one that is unreadable must not stop it.
			c.opt.Log.Debug("the log does not show where new files come from; searching them for duplicates", "error", err)
			return nil, ctx.Err()
		}
	}

	return checked, nil
}

// trace enters the files of the commits from a version on into checked. It advances the version as it goes.
func (c *catchup) trace(ctx context.Context, version *int64, checked map[string]bool) error {
	for commit, err := range c.snap.Table().Commits(ctx, *version, c.snap.Version) {
		if err != nil {
			return err
		}
		if err := c.traceCommit(ctx, commit, checked); err != nil {
			return err
		}
		*version++
	}

	*version = c.snap.Version + 1
	return nil
}

func (c *catchup) traceCommit(ctx context.Context, commit delta.CommitEntry, checked map[string]bool) error {
	removed := map[string]*delta.Remove{}
	rearranges := len(commit.Removes) > 0
	for _, r := range commit.Removes {
		removed[r.Path] = r
		rearranges = rearranges && !r.DataChange && c.wasChecked(r.Path, checked)
	}

	var foreign []*delta.Add
	for _, a := range commit.Adds {
		rearranges = rearranges && !a.DataChange
		switch before := removed[a.Path]; {
		case before != nil && deletedCount(a.DeletionVector) > deletedCount(before.DeletionVector): // It has only lost rows.
		case before == nil && hasOwnName(a.Path) && !c.since.Foreign:
			checked[a.Path] = true
		default:
			foreign = append(foreign, a)
		}
	}

	if rearranges && len(foreign) > 0 {
		var err error
		rearranges, err = c.keepsRowCount(ctx, commit.Version)
		if err != nil {
			return err
		}
	}

	for _, a := range foreign {
		checked[a.Path] = rearranges
	}
	return nil
}

func deletedCount(v *dv.Descriptor) int64 {
	if v == nil {
		return 0
	}
	return v.Cardinality
}

// wasChecked reports whether a file is known to duplicate no key.
func (c *catchup) wasChecked(file string, checked map[string]bool) bool {
	if c.unchecked[file] {
		return false
	}
	if answer, traced := checked[file]; traced {
		return answer
	}
	if c.former[file] || (hasOwnName(file) && !c.since.Foreign) {
		return true
	}
	return c.coveredNames()[file]
}

// coveredNames returns the paths of the files that runs have. The writer of a run has checked them, or listed them as unchecked.
func (c *catchup) coveredNames() map[string]bool {
	if c.names == nil {
		c.names = map[string]bool{}
		for id := range c.covered {
			c.names[id.Name] = true
		}
	}
	return c.names
}

// keepsRowCount reports whether a version is known to have as many rows as the one before it.
func (c *catchup) keepsRowCount(ctx context.Context, version int64) (bool, error) {
	var counts [2]int64
	for i := range counts {
		snap, err := c.snap.Table().SnapshotAt(ctx, version-int64(i))
		if err != nil {
			return false, err
		}
		n, exact := snap.NumRecords()
		if !exact {
			return false, nil
		}
		counts[i] = n
	}

	return counts[0] == counts[1], nil
}
