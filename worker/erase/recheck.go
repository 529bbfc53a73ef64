package erase

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// A commit or an upload that was under way during an erasure can arrive after it. A writer that learns of this deletes what it has written.
// One that is frozen, has died or has given up on its request cannot, so the Eraser looks again after 2 s, 4 s, 8 s and so on.
const (
	firstRecheck, lastRecheck = 2 * time.Second, 24 * time.Hour
	recheckTimeout            = time.Minute
	// maxRechecks limits Eraser.rechecks. The oldest gives way, since it is the least likely to find anything.
	maxRechecks = 256
)

// recheck is the search for late writes in a table that an erasure has cleaned.
type recheck struct {
	lake           objstore.Bucket
	path, tableID  string
	clean          func(context.Context, *delta.Table) error
	cleanedAt, due time.Time
}

// scheduleRechecks has clean called for a table at growing intervals. It replaces the rechecks with the same name.
func (e *Eraser) scheduleRechecks(name string, t *delta.Table, clean func(context.Context, *delta.Table) error) {
	now := time.Now()
	e.rechecks[name] = &recheck{
		lake:      t.Bucket(),
		path:      t.Path(),
		tableID:   t.Cached().Metadata.ID,
		clean:     clean,
		cleanedAt: now,
		due:       now.Add(firstRecheck),
	}

	if len(e.rechecks) > maxRechecks {
		byAge := func(a, b string) int { return e.rechecks[a].cleanedAt.Compare(e.rechecks[b].cleanedAt) }
		delete(e.rechecks, slices.MinFunc(slices.Collect(maps.Keys(e.rechecks)), byAge))
	}
}

// runRechecks runs the rechecks that are due, and returns the time until it must be called again.
func (e *Eraser) runRechecks(ctx context.Context) time.Duration {
	pause := lastRecheck
	for name, r := range e.rechecks {
		if time.Until(r.due) <= 0 {
			if err := r.run(ctx); err != nil && ctx.Err() == nil {
				e.Log.Warn("cannot check for files that have arrived after an erasure; trying again later", "table", r.path, "error", err)
			}
			r.due = time.Now().Add(time.Since(r.cleanedAt))
		}

		if r.due.Sub(r.cleanedAt) > lastRecheck {
			delete(e.rechecks, name)
		}
		pause = min(pause, time.Until(r.due))
	}

	return pause
}

func (r *recheck) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()

	t, err := delta.Open(ctx, r.lake, r.path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if err != nil {
		return err
	}

	if t.Cached().Metadata.ID != r.tableID { // A new table has taken its place.
		return nil
	}
	return r.clean(ctx, t)
}
