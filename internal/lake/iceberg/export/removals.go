package export

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
)

// Old snapshots are usually removed by the commit that adds new ones. A catalog may reserve that for its own maintenance, which must not
// hold up the rows. After a refusal, the removals therefore follow in a commit of their own, which may fail.

// ErrSnapshotsKept is the cause of a RemainsError if the copies belong to snapshots that Sluice cannot remove.
var ErrSnapshotsKept = errors.New("the catalog refuses to remove old snapshots")

// commitRowsFirst is like commit, but postpones the removals that the catalog may not accept.
func commitRowsFirst(ctx context.Context, c catalog.Iceberg, attempts []*attempt) {
	for _, a := range attempts {
		if a.ExpiryErr != nil {
			a.postponeRemovals()
		}
	}
	commit(ctx, c, attempts)

	// All tables of a transaction have the same error, so they are sent together again.
	refused := slices.DeleteFunc(slices.Clone(attempts), func(a *attempt) bool { return !catalog.RefusesUpdate(a.Err) })
	if !slices.ContainsFunc(refused, (*attempt).mayPostponeRemovals) {
		return
	}

	for _, a := range refused {
		a.Err = nil
		a.postponeRemovals()
	}
	commit(ctx, c, refused)
}

func isRemoval(update object) bool { return update["action"] == "remove-snapshots" }

// mayPostponeRemovals is false for a dropped table, whose rows go only with its snapshots, and for Glue, which never sees the updates.
func (a *attempt) mayPostponeRemovals() bool {
	return !a.Dropped && !a.entry.IsInGlue() && slices.ContainsFunc(a.updates, isRemoval)
}

func (a *attempt) postponeRemovals() {
	if a.mayPostponeRemovals() {
		a.removals = slices.DeleteFunc(slices.Clone(a.updates), func(u object) bool { return !isRemoval(u) })
		a.updates = slices.DeleteFunc(a.updates, isRemoval)
	}
}

// commitRemovals sends the postponed removals, and records a refusal in ExpiryErr.
func (a *attempt) commitRemovals(ctx context.Context) error {
	if len(a.removals) == 0 {
		a.ExpiryErr = nil
		return nil
	}

	change := a.changeAfter(a.next.snapshotID)
	change.Updates = a.removals
	err := a.to.Catalog.Commit(ctx, change)
	if err != nil && !catalog.RefusesUpdate(err) {
		return err
	}

	a.ExpiryErr = err
	if err != nil {
		a.doomedTags = nil
	}
	if err != nil && a.copies != nil { // When the platform expires these snapshots, it may delete files that are still in use.
		a.copies.doubts = max(a.copies.doubts, 1)
		clear(a.copies.retired)
	}
	return nil
}
