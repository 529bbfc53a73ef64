package silver

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/keyless"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// watermarksAfter returns the watermarks as they are after a merge.
func (m *Merger) watermarksAfter(work *decide.Work) map[fold.PartKey]int64 {
	out := maps.Clone(m.Watermarks)
	for k, p := range work.Partitions {
		out[k] = max(out[k], p.MaxMs)
	}
	return out
}

// advance adopts the state, progress and watermarks of a finished merge, in memory.
func (m *Merger) advance(attempt *mergeAttempt) {
	m.State, m.Watermarks = attempt.State, m.watermarksAfter(&attempt.Work)
	maps.Copy(m.progress.Merged, attempt.Progress)
	if !attempt.Partial {
		attempt.KeepEarlyTombstones()
	}
	m.stats.Merges++
}

// tombstoneFilter returns a function that reports whether a tombstone is still needed: it has not expired, and the index has it or
// work adds it. It reads no runs, so if there are any in use it keeps all tombstones but those that memory shows to have a row again.
func (m *Merger) tombstoneFilter(work *decide.Work) func(*mergestate.Tomb) bool {
	var added map[fold.Seq]bool
	revived := map[fold.Hash]bool{}

	if work != nil {
		added = make(map[fold.Seq]bool, len(work.NewTombs))
		for i := range work.NewTombs {
			added[work.NewTombs[i].Seq] = true
		}
		for i := range work.Winners {
			if n := &work.Winners[i]; n.Replaces && n.Old.File == index.Dead {
				revived[n.Hash] = true
			}
		}
	}

	limit, cold := m.TombstoneExpiry(), m.Runs.HasCold()
	return func(t *mergestate.Tomb) bool {
		if t.AtMs < limit {
			return false
		}
		if added[t.Seq] {
			return true
		}
		if !m.Keyed() {
			return cold || keyless.Knows(m.Index, t.Hash, t.Seq)
		}

		if revived[t.Hash] {
			return false
		}
		if cold {
			e, ok, _ := m.Index.Table.Get(t.Hash)
			return !ok || e.Gone()
		}

		found := false
		var buf [96]byte
		m.Index.Each(t.Hash, func(e index.Entry) bool {
			found = found || (e.File == index.Dead && string(m.Index.Tombstone(e).Stamp.Append(buf[:0])) == string(t.Seq))
			return !found
		})
		return found
	}
}

// expire drops the state that no late event can need any more. It returns the number of tombstones dropped.
func (m *Merger) expire() int {
	limit := m.Expiry()
	if limit == math.MinInt64 {
		return 0
	}

	// A history has all its truncates, and they would pile up. Other tables have only the newest, which stand for tombstones.
	truncateLimit := m.TombstoneExpiry()
	if m.History() {
		truncateLimit = limit
	}

	n := m.Index.Expire(m.TombstoneExpiry())
	st, truncates := m.State, len(m.State.Truncates)
	st.Truncates = slices.DeleteFunc(slices.Clone(st.Truncates), func(x mergestate.Truncate) bool { return x.AtMs < truncateLimit })
	if st.Pending.Expire(limit) || len(st.Truncates) < truncates {
		m.Unsaved = true
	}
	return n
}

// rememberDeletes puts the deletes that may be followed by a tombstone record into the state.
func (a *mergeAttempt) rememberDeletes() {
	for _, p := range a.Partitions {
		old := a.State.Deletes[:0:0]
		for _, d := range a.State.Deletes {
			if d.Topic == p.Key.Topic && d.Partition == p.Key.Partition {
				old = append(old, d)
			}
		}

		if slices.Equal(old, p.Deletes) {
			continue
		}
		a.State.Deletes = slices.DeleteFunc(a.State.Deletes, func(d mergestate.Delete) bool {
			return d.Topic == p.Key.Topic && d.Partition == p.Key.Partition
		})
		a.State.Deletes = append(a.State.Deletes, p.Deletes...)
		a.StateChanged = true
	}

	slices.SortFunc(a.State.Deletes, func(a, b mergestate.Delete) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
}

// settleDeletes keeps in memory the deletes that precede the first row of a partitioned table, which cannot be created until a row
// supplies its columns. The progress also stays in memory, so they are merged again after a crash.
func (a *mergeAttempt) settleDeletes() {
	a.State.Tombs = append(a.State.Tombs, a.NewTombs...)
	for i := range a.Dels {
		a.AddTombstone(&a.Dels[i])
	}
	a.merger.advance(a)
	a.merger.Unsaved = true
}
