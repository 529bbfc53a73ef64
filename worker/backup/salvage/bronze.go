package salvage

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
)

// compactionSearch is the number of commits that are searched for the compaction which wrote a missing file.
const compactionSearch = 2000

// repairBronze leaves a bronze table, or that of the dead letters, with exactly the records that can still be read.
func (r *repair) repairBronze(ctx context.Context, t *table) error {
	if t.Snapshot == nil || t.isSilver() || t.isGoldTable() {
		return nil
	}
	if err := r.undoCompactions(ctx, t); err != nil && !isDamage(err) {
		return err
	}
	if err := r.removeLost(ctx, t); err != nil {
		return err
	}
	return r.appendStranded(ctx, t)
}

// undoCompactions replaces missing files with those from which they were compacted, if these still exist.
func (r *repair) undoCompactions(ctx context.Context, t *table) error {
	newest := t.Version
	for version := newest; version > max(0, newest-compactionSearch) && len(t.lost) > 0; version-- {
		for entry, err := range t.Table().Commits(ctx, version, version) {
			if err != nil {
				return err
			}
			if entry.CommitInfo == nil || entry.CommitInfo.Operation != "OPTIMIZE" || len(entry.Adds) != 1 {
				continue
			}
			if err := r.undoCompaction(ctx, t, entry); err != nil {
				return err
			}
		}
	}

	return nil
}

func (r *repair) undoCompaction(ctx context.Context, t *table, compaction delta.CommitEntry) error {
	i := slices.IndexFunc(t.lost, func(f *delta.Add) bool { return f.Path == compaction.Adds[0].Path })
	if i < 0 {
		return nil
	}
	before, err := t.Table().SnapshotAt(ctx, compaction.Version-1)
	if err != nil {
		return err
	}

	c := t.Table().NewCommit(t.Snapshot)
	c.Rearrange()
	c.Remove(t.lost[i])

	var missing []*delta.Add
	for _, removed := range compaction.Removes {
		input, ok := before.File(removed.Path)
		if !ok {
			return nil
		}

		readable, err := t.has(ctx, input)
		if err != nil {
			return err
		}
		if !readable {
			missing = append(missing, input) // It may be the result of an earlier compaction.
		}
		c.Append(committed(input))
	}

	if len(missing) == len(compaction.Removes) {
		return nil
	}
	if err := r.deleteTruncated(ctx, t, t.lost[i]); err != nil {
		return err
	}
	t.lost = append(slices.Delete(t.lost, i, i+1), missing...)
	return r.commit(ctx, t, c, "a compacted file cannot be read, so the files from which it was made replace it")
}

func (t *table) has(ctx context.Context, f *delta.Add) (bool, error) {
	files, err := lakefiles.Of(t.Table(), f.Path, f.Size, f.DeletionVector)
	if err != nil {
		return false, err
	}
	return t.files.Has(ctx, files)
}

// committed returns the action that adds a file again. The file was verified when it was first committed.
func committed(f *delta.Add) delta.Add {
	again := *f
	rows, _ := f.NumRecords()
	again.Written = &delta.Written{Size: f.Size, Rows: rows}
	return again
}

// deleteTruncated deletes what is left of a file. A task that reads its version gets past a missing file, but not past a damaged one.
func (r *repair) deleteTruncated(ctx context.Context, t *table, f *delta.Add) error {
	key, err := t.Table().ObjectKey(f.Path)
	if err != nil {
		return err
	}
	return r.lake.Delete(ctx, key)
}

// removeLost removes the files that cannot be read.
func (r *repair) removeLost(ctx context.Context, t *table) error {
	if len(t.lost) == 0 {
		return nil
	}
	c := t.Table().NewCommit(t.Snapshot)
	if t.PropertyIs(delta.PropAppendOnly) {
		m := t.Metadata.Clone()
		m.Configuration[delta.PropAppendOnly] = "false"
		c.SetMetadata(m)
	}

	for _, f := range t.lost {
		if err := r.deleteTruncated(ctx, t, f); err != nil {
			return err
		}
		c.Remove(f)
	}

	last := time.UnixMilli(slices.MaxFunc(t.lost, optimize.Age).ModificationTime).UTC().Format(time.RFC3339)
	what := fmt.Sprintf("%s. These records, the last of which was stored at %s, are lost", describeFiles(t.lost), last)
	if len(bronze.Topics(t.Snapshot)) > 0 {
		what += ", so the table is copied from the database"
	}
	return r.commit(ctx, t, c, what)
}

// readStranded keeps the readable commits after the gap in the log of a bronze table.
func (t *table) readStranded(ctx context.Context) error {
	if len(bronze.Topics(t.Snapshot)) == 0 {
		return nil
	}

	for version := t.Version + 1; version <= t.logEnd; version++ {
		for entry, err := range t.Table().Commits(ctx, version, version) {
			if err == nil {
				t.stranded = append(t.stranded, entry.Actions)
			} else if !isDamage(err) {
				return err
			}
		}
	}

	return nil
}

// appendStranded appends the records of the stranded commits, together with their offsets (D1).
func (r *repair) appendStranded(ctx context.Context, t *table) error {
	c := t.Table().NewCommit(t.Snapshot)
	offsets := map[string]int64{}
	records := int64(0)
	for _, stranded := range t.stranded {
		for _, f := range stranded.Adds {
			readable, err := t.has(ctx, f)
			if err != nil {
				return err
			}
			if !readable || !f.DataChange {
				continue
			}

			again := committed(f)
			c.Append(again)
			records += again.Written.Rows
			for _, txn := range stranded.Txns {
				offsets[txn.AppID] = txn.Version
			}
		}
	}

	if records == 0 {
		return nil
	}

	for _, app := range slices.Sorted(maps.Keys(offsets)) {
		from := t.TxnVersion(app)
		if offsets[app] > from {
			c.Progress(app, from, offsets[app])
		}
	}

	return r.commit(ctx, t, c, "it keeps "+count(records, "record")+" of the lost versions")
}
