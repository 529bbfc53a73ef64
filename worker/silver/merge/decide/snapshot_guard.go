package decide

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// The records of a snapshot with a filter look like those of a complete one. So the end of a snapshot that lacks most rows has no effect
// until an operator confirms it. It waits in the state, and then takes effect like an end that arrives late.

// guardSweeps releases the waiting sweeps that are decided, and holds back the new ones that would delete too much.
func (w *Work) guardSweeps(ctx context.Context) error {
	ends := &w.Truncates
	if w.sweepsGhosts() {
		ends = &w.sweeps
	}
	if len(*ends) == 0 && len(w.State.Sweeps) == 0 {
		return nil
	}
	fresh, waiting := *ends, w.State.Sweeps
	*ends, w.State.Sweeps = nil, nil

	for _, s := range waiting {
		if n := w.arrived(&s); n > 0 {
			s.Missing, w.StateChanged = s.Missing-n, true
		}
		if err := w.settleSweep(ctx, s, ends); err != nil {
			return err
		}
	}

	if len(w.State.Sweeps) < len(waiting) {
		w.Ended, w.StateChanged = true, true
	}

	for _, end := range fresh {
		s, err := w.doubt(ctx, &end)
		switch {
		case err != nil:
			return err
		case s == nil:
			*ends = append(*ends, end)
		default:
			if err := w.settleSweep(ctx, *s, ends); err != nil {
				return err
			}
			w.StateChanged = true
		}
	}

	// A newer truncate or complete snapshot makes the question pointless.
	cuts := w.cuts()
	w.State.Sweeps = slices.DeleteFunc(w.State.Sweeps, func(s mergestate.Sweep) bool {
		return slices.ContainsFunc(cuts,
			func(t *mergestate.Truncate) bool { return w.OfChange(t, &s.End) && fold.Compare(s.Stamp, t.Stamp) <= 0 })
	})
	return nil
}

// sweepsGhosts reports whether sweepGhosts removes and counts the rows that a snapshot lacks. In other tables its end acts as a truncate.
func (w *Work) sweepsGhosts() bool { return w.Table.Keyed() && !w.Table.History() }

// settleSweep adds a confirmed sweep to ends, and one without an answer to the state. Only the newest of a source table waits.
func (w *Work) settleSweep(ctx context.Context, s mergestate.Sweep, ends *[]gather.Truncate) error {
	answer, err := w.Table.Verdict(ctx, &s, w.NowMs)
	if err != nil || answer == mergestate.Reject {
		return err
	}
	if answer == mergestate.Confirm {
		*ends = append(*ends, gather.Truncate{Change: &s.End, Stamp: s.Stamp, After: len(w.Events)})
		return nil
	}

	i := slices.IndexFunc(w.State.Sweeps, func(o mergestate.Sweep) bool { return w.SourceOf(&o.End) == w.SourceOf(&s.End) })
	if i < 0 {
		w.State.Sweeps = append(w.State.Sweeps, s)
	} else if fold.Compare(w.State.Sweeps[i].Stamp, s.Stamp) <= 0 {
		w.State.Sweeps[i] = s
	}

	return nil
}

// doubt returns the sweep for the end of a snapshot if that needs an answer, or has needed one before a rebuild. Otherwise it returns nil.
func (w *Work) doubt(ctx context.Context, end *gather.Truncate) (*mergestate.Sweep, error) {
	if end.Change.Kind != connectors.RowChange {
		return nil, nil
	}
	s := &mergestate.Sweep{Wait: mergestate.NewWait(end.Change, end.Stamp, w.NowMs)}
	if w.sweepsGhosts() || (w.Table.Keyed() && end.Stamp.CommitOrdered()) {
		s.SinceMs = 0 // it has waited for the other partitions
	}

	q, err := w.Table.Questions.Get(ctx, s.ID())
	if err != nil {
		return nil, err
	}
	if q != nil {
		s.Missing, s.Rows = q.Missing, q.Rows
		return s, nil
	}
	if w.Table.Config.SilverSweepSpares == 0 {
		return nil, nil
	}
	if err := w.measure(ctx, s, w.StateTruncate(end)); err != nil {
		return nil, err
	}

	if !w.Table.TooMany(s) {
		if s.Missing > 0 && !w.sweepsGhosts() {
			w.warnOfSweep(end, s.Missing)
		}
		return nil, nil
	}

	return s, w.Table.Questions.Put(ctx, s, "")
}

// cuts returns the truncates and snapshot ends that are in effect, or take effect in this merge.
func (w *Work) cuts() []*mergestate.Truncate {
	out := w.stateTruncates()
	for i := range w.sweeps {
		out = append(out, w.StateTruncate(&w.sweeps[i]))
	}
	for i := range w.State.Truncates {
		out = append(out, &w.State.Truncates[i])
	}
	return out
}

// measure counts the rows of the source table of the snapshot t, and those that it lacks. Events that follow the snapshot do not count,
// so that the size of the merge does not matter.
func (w *Work) measure(ctx context.Context, s *mergestate.Sweep, t *mergestate.Truncate) error {
	tbl := w.Table
	isInSnapshot := w.SnapshotRows(s.End.Record, t)
	earlier := slices.DeleteFunc(w.cuts(), func(c *mergestate.Truncate) bool {
		return !gather.OfTable(c, t.Table, t.Topic) || fold.Compare(c.Stamp, t.Stamp) > 0
	})

	// The count is of the table as it would be at the snapshot: the stored rows together with the events of this merge. Rows that an earlier
	// truncate or snapshot removes do not count at all.
	var older, kept int64
	count := func(at fold.Stamp, us, n int64) {
		takes := func(c *mergestate.Truncate) bool {
			return at.Pos != "" && fold.Compare(at, c.Stamp) < 0 && c.Takes(at, us)
		}

		switch {
		case slices.ContainsFunc(earlier, takes):
		case takes(t):
			older += n
		case tbl.Keyed() || isInSnapshot(at):
			kept += n
		}
	}

	newest := map[fold.Hash]*gather.Event{}
	suspects := 0
	for i := range w.Events {
		e := &w.Events[i]
		before := fold.Compare(e.Stamp, t.Stamp) < 0
		if (!before && !isInSnapshot(e.Stamp) && !t.Stamp.Spans(e.Stamp)) || !w.OfChange(t, e.Prototype()) {
			continue
		}
		if before {
			suspects++
		}

		switch was := newest[e.Hash]; {
		case !tbl.Keyed() && e.Op == connectors.Delete:
			count(e.Stamp, gather.Micros(w.Peek(e)), -1)
		case !tbl.Keyed():
			count(e.Stamp, gather.Micros(w.Peek(e)), 1)
		case was == nil || fold.Compare(was.Stamp, e.Stamp) <= 0:
			newest[e.Hash] = e
		}
	}

	// An exact count reads the keys of the whole table. The index gives an upper bound of the missing rows, which often makes that
	// unnecessary.
	tbl.Index.All(func(e *index.Entry) bool {
		if !e.Gone() && newest[e.Hash] == nil && isOlder(*e, t.Stamp) {
			suspects++
		}
		return suspects <= known.FewRows
	})
	if suspects == 0 || (suspects <= known.FewRows && w.sweepsGhosts()) {
		return nil
	}

	for _, o := range tbl.IndexedFiles() {
		f := tbl.Index.File(o)
		live := func(row int64) bool { return !f.Gone(row) }
		if err := tbl.Files().Keys(ctx, w.keyReader(), f.Path, live, func(k *record.Key) error {
			// Each key counts once, by its stored row or by its newest event, whichever is newer.
			if e := newest[k.Hash]; k.Ended || (e != nil && fold.Compare(k.Stamp, e.Stamp) <= 0) {
				return nil
			}
			delete(newest, k.Hash)
			if !k.Deleted && w.OfRows(t, k.Topic, k.Source) {
				count(k.Stamp, k.Us, 1)
			}
			return nil
		}); err != nil {
			return fmt.Errorf("count the rows that are missing from a snapshot: %w", err)
		}
	}

	for _, e := range newest {
		if e.Op != connectors.Delete {
			count(e.Stamp, gather.Micros(w.Peek(e)), 1)
		}
	}

	s.Missing = older
	s.Rows = older + kept
	if !tbl.Keyed() { // the snapshot's rows replace the older ones
		s.Missing, s.Rows = older-kept, older
	}
	return nil
}

// isOlder reports whether the row of an index entry may be older than at.
func isOlder(e index.Entry, at fold.Stamp) bool {
	v := index.Judge(e, at)
	return v == index.Newer || v == index.Unsure
}

// arrived counts the rows of a waiting sweep's snapshot that this merge has, and that were missing.
func (w *Work) arrived(s *mergestate.Sweep) (n int64) {
	t := w.StateTruncate(&gather.Truncate{Change: &s.End, Stamp: s.Stamp})
	isInSnapshot := w.SnapshotRows(s.End.Record, t)
	seen := map[fold.Hash]bool{}
	for i := range w.Events {
		e := &w.Events[i]
		if !isInSnapshot(e.Stamp) || !w.OfChange(t, e.Prototype()) {
			continue
		}

		if !w.Table.Keyed() {
			n++
		} else if row, ok, _ := w.Table.Index.Get(e.Hash); ok && !row.Gone() && !seen[e.Hash] && index.Judge(row, s.Stamp) == index.Newer {
			seen[e.Hash] = true
			n++
		}
	}

	return n
}
