package admin

import (
	"context"
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/tableio"
)

// EraseState removes the pending events that erased selects from the state of a table. An owner that merges meanwhile loses its commit,
// and may leave a state with these events behind: restart it, and then call PurgeStates.
func EraseState(ctx context.Context, t *delta.Table, erased func(Origin) bool) error {
	return renewState(ctx, t, func(st *mergestate.State, _ int64) (bool, error) {
		changed := st.Pending.Segmented()
		st.Pending.Detach()
		for key, events := range st.Pending.All() {
			rest := slices.DeleteFunc(events, func(e mergestate.Event) bool { return slices.ContainsFunc(originsOf(st, key, &e), erased) })
			if len(rest) < len(events) {
				changed = st.Pending.Set(key, rest) || changed
			}
		}
		return changed, nil
	})
}

// originsOf returns the events whose values a pending event may have. Its own topic is not stored, so that is any of the table.
func originsOf(st *mergestate.State, key fold.Hash, e *mergestate.Event) (out []Origin) {
	for _, row := range []*mergestate.Row{e.Image, e.Before} {
		if row != nil && row.Meta.EventID != "" {
			out = append(out, Origin{Key: key, Event: row.Meta.EventID, Us: row.Meta.TsUs})
		}
	}

	if len(out) > 0 {
		return out
	}
	for _, t := range st.Topics {
		r := connectors.Record{Topic: t.Name, Partition: e.Stamp.Partition(), Offset: e.Stamp.Off}
		out = append(out, Origin{Key: key, Event: r.EventID(), Us: e.TsUs})
	}
	return out
}

// PurgeStates deletes the earlier states of a table, and those whose commits have failed.
func PurgeStates(ctx context.Context, t *delta.Table) error {
	objects := mergestate.NewStore(t.Bucket(), t.Path())
	// Only states below the valid one may be deleted.
	if err := renewState(ctx, t, func(_ *mergestate.State, at int64) (bool, error) { return objects.HasAbove(ctx, at) }); err != nil {
		return err
	}
	s := t.Cached()
	if at, ok := s.Txn(progress.Of(s, "").StateID()); ok {
		return objects.Purge(ctx, at)
	}
	return nil
}

// renewState passes the valid state and its number to change, and commits the state as a new one if that returns true.
func renewState(ctx context.Context, t *delta.Table, change func(*mergestate.State, int64) (bool, error)) error {
	objects := mergestate.NewStore(t.Bucket(), t.Path())
	_, err := tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		id := progress.Of(s, "").StateID()
		at, ok := s.Txn(id)
		if !ok {
			return false, nil
		}

		st, err := objects.Load(ctx, at)
		if err != nil {
			return false, err
		}

		changed, err := change(st, at)
		if err != nil {
			return false, err
		}
		if !changed {
			return false, nil
		}

		c.Info(delta.CommitInfo{Operation: "ERASE"})
		return true, replaceState(ctx, objects, c, id, at, st)
	})
	if err != nil {
		return fmt.Errorf("renew the merge state: %w", err)
	}
	return nil
}

// replaceState saves a changed state with all its tombstones, and makes c move the txn id from the state at to the new one.
func replaceState(ctx context.Context, objects *mergestate.Store, c *delta.Commit, id string, at int64, st *mergestate.State) error {
	to, err := objects.Save(ctx, at+1, st, func(*mergestate.Tomb) bool { return true }, math.MinInt64)
	if err != nil {
		return err
	}
	c.Progress(id, at, to)
	return nil
}
