package admin

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// PurgeIndex removes the keys of the files that a table does not have any more from its key index in the lake, since the hash of a key
// confirms a guess of it. It needs room for a copy of the index in dir, or if that is empty among the temporary files.
func PurgeIndex(ctx context.Context, t *delta.Table, dir string) error {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}
	folder := runs.Folder{Bucket: t.Bucket(), Table: t.Path(), Dir: dir}
	if err := folder.Purge(ctx, inTable(s, nil)); err != nil {
		return fmt.Errorf("erase keys from the key index of %s: %w", t.URL(), err)
	}
	return nil
}

// VacuumIndex deletes the objects of a table's key index that nothing refers to. It also deletes an index that no owner keeps up, as when
// the table has become small or an earlier release merges it.
func VacuumIndex(ctx context.Context, s *delta.Snapshot, now time.Time) error {
	t := s.Table()
	number := s.TxnVersion(progress.Of(s, "").StateID())
	st, err := mergestate.NewStore(t.Bucket(), t.Path()).Peek(ctx, number)
	if err != nil {
		st = nil // The owner has replaced it since s was read, or another connector has written the table.
	}

	folder := runs.Folder{Bucket: t.Bucket(), Table: t.Path()}
	err = folder.DropIfAbandoned(ctx, inTable(s, st), now)
	if err == nil {
		_, err = folder.Vacuum(ctx, now)
	}
	if err != nil {
		return fmt.Errorf("vacuum the key index of %s: %w", t.URL(), err)
	}
	return nil
}

// CheckIndex checks the objects of a table's key index, if it has one in the lake. Unless deep is set, it only compares their sizes.
func CheckIndex(ctx context.Context, t *delta.Table, deep bool) ([]runs.Damage, error) {
	found, err := runs.Folder{Bucket: t.Bucket(), Table: t.Path()}.Check(ctx, deep)
	if err != nil {
		return nil, fmt.Errorf("check the key index of %s: %w", t.URL(), err)
	}
	return found, nil
}

// RepairIndex takes what CheckIndex has found out of the key index. An owner of the table then indexes the affected files again.
func RepairIndex(ctx context.Context, t *delta.Table, found []runs.Damage) error {
	if len(found) == 0 {
		return nil
	}
	folder := runs.Folder{Bucket: t.Bucket(), Table: t.Path()}
	if err := folder.DropDamaged(ctx, found); err != nil {
		return fmt.Errorf("repair the key index of %s: %w", t.URL(), err)
	}
	return nil
}

// inTable returns a function that reports whether a version with a state has a source of runs. Without a state, it accepts all segments.
func inTable(s *delta.Snapshot, st *mergestate.State) func(runs.SourceID) bool {
	segments := map[string]bool{}
	if st != nil {
		for _, g := range st.Segments {
			segments[g.Name] = true
		}
	}

	return func(id runs.SourceID) bool {
		if id.Segment {
			return st == nil || segments[id.Name]
		}
		_, ok := s.File(id.Name)
		return ok
	}
}
