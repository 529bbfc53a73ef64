package silverwriter

import (
	"context"
	"errors"
	"reflect"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
)

// obstacle is why a table cannot take rows. The records of the whole topic then wait in Kafka, since nothing else would keep them.
type obstacle struct {
	path   string
	reason string
	// conflict is set if the records are the cause. The wait then lasts until the table has other metadata, or the sink other settings.
	conflict  *gather.Conflict
	metadata  *delta.Metadata // nil if there was no table
	table     *delta.Table    // nil until it is examined
	checkedAt time.Time
}

// noteObstacle reports whether an error of a table means that the records must wait, and remembers that. The caller holds w.mu.
func (w *Writer) noteObstacle(path string, err error) bool {
	// A Conflict is a change in the records that the table cannot follow, and a Misfit is a setting that the table contradicts. ErrOutdated
	// means that a rebuild has replaced a table for which this Writer still uses the former properties.
	conflict, isConflict := errors.AsType[*gather.Conflict](err)
	_, isMisfit := errors.AsType[*silver.Misfit](err)
	if !isConflict && !isMisfit && !errors.Is(err, silver.ErrRebuilding) && !errors.Is(err, deferral.ErrOutdated) {
		return false
	}

	if w.obstacle == nil || isConflict {
		w.obstacle = &obstacle{path: path, conflict: conflict}
	}
	return true
}

// Obstacle returns why the records must wait, or "". It reads the table that they wait for, unless its last answer is younger than within.
func (w *Writer) Obstacle(ctx context.Context, within time.Duration) (reason string, err error) {
	if err := w.lock(ctx); err != nil {
		return "", err
	}
	defer w.unlock()

	o := w.obstacle
	switch {
	case o == nil:
		return "", nil
	case time.Since(o.checkedAt) < within:
		return o.reason, nil
	}

	o.reason, err = w.examine(ctx, o)
	if err != nil {
		return "", err
	}

	// A table is usually listed with the offsets of its first rows. If its creator has ended before that, and it can take no more rows,
	// then nobody would ever report or rebuild it.
	if o.table != nil && w.only == "" && o.checkedAt.IsZero() {
		if err := w.opts.List(ctx, o.path); err != nil {
			return "", err
		}
	}

	o.checkedAt = time.Now()
	if o.reason == "" {
		w.obstacle = nil
		w.close(o.path)
	}
	return o.reason, nil
}

// newest returns the newest version of the obstacle's table, or nil if there is none.
func (w *Writer) newest(ctx context.Context, o *obstacle) (s *delta.Snapshot, err error) {
	if o.table == nil {
		o.table, err = delta.Open(ctx, w.opts.Lake, o.path)
	} else {
		_, err = o.table.Snapshot(ctx)
	}

	if errors.Is(err, delta.ErrNotTable) || errors.Is(err, delta.ErrReplaced) {
		o.table = nil
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return o.table.Cached(), nil
}

// examineConflict is like examine for records that conflict with the table. s is nil if there is no table.
//
// Only a merge can tell whether the conflict remains. So the first call remembers the table's metadata, and any later change of it, such as
// a rebuild, ends the wait for another try.
func (w *Writer) examineConflict(o *obstacle, s *delta.Snapshot) (reason string) {
	var metadata *delta.Metadata
	if s != nil {
		metadata = s.Metadata
	}
	if o.checkedAt.IsZero() {
		o.metadata = metadata
	}
	if !reflect.DeepEqual(metadata, o.metadata) { // the next merge finds the conflict again if it remains
		w.opts.Unblocked(o.path)
		return ""
	}

	w.opts.Blocked(o.path, o.conflict) // again and again, since the table's task knows nothing of it and clears the notice
	return apitypes.WaitingForRebuild + o.path + " cannot take the next records; its notice has the fix"
}

// examine returns why the records must still wait, or "".
func (w *Writer) examine(ctx context.Context, o *obstacle) (reason string, err error) {
	s, err := w.newest(ctx, o)
	switch {
	case err != nil:
		return "", err
	case w.opts.Deferred.Check(o.path, s) != nil: // The tasks are about to start over with another Writer.
		return "switching to the new properties of " + o.path, nil
	case o.conflict != nil:
		return w.examineConflict(o, s), nil
	case s == nil:
		return "", nil
	}

	if silver.IsBeingRebuilt(s) {
		return "waiting until " + o.path + " is rebuilt; new records stay in Kafka until then", nil
	}
	if misfit := silver.Fits(s, o.path, w.opts.Deferred.ConfigOf(o.path, w.opts.Config).At(o.path)); misfit != nil {
		return apitypes.WaitingForRebuild + o.path + " " + w.opts.Config.Reword(misfit.Fact), nil
	}
	return "", nil
}
