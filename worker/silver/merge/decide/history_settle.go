package decide

import (
	"cmp"
	"context"
	"math"
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/record"
)

// cutKeys is the default for known.Table.CutKeys.
const cutKeys = 1 << 16

// truncateHistory finds the versions ended by this merge's truncates, and by complete snapshots that lack their keys: those that were
// current at that point. It reads the keys, sequences and ends of the whole table.
func (w *Work) truncateHistory(ctx context.Context) error {
	tbl := w.Table
	if tbl.Snap == nil {
		return nil
	}

	r, truncates := w.keyReader(), w.stateTruncates()
	n, most := 0, cmp.Or(tbl.CutKeys, cutKeys)
	for _, o := range tbl.IndexedFiles() {
		if n >= most && tbl.Keyed() {
			break // the next commit continues
		}
		f := tbl.Index.File(o)
		if tbl.TruncatedFiles[f.Path] {
			continue
		}

		live := func(row int64) bool { return (n < most || !tbl.Keyed()) && !f.Gone(row) }
		if err := tbl.Files().Keys(ctx, r, f.Path, live, func(k *record.Key) error {
			for _, t := range truncates {
				if !w.takes(t, k) || (k.Ended && (fold.Compare(k.End, t.Stamp) <= 0 || t.Has(k.End))) || (tbl.Keyed() && w.inSnapshot(k.Hash, t)) {
					continue
				}
				n++
				if !tbl.Keyed() {
					w.truncated.Add(k, o)
					return nil
				}
				w.markHistory(k.Hash).changesFrom(t.Stamp)
			}

			return nil
		}); err != nil {
			return err
		}

		if n < most {
			w.TruncatedFiles = append(w.TruncatedFiles, f.Path)
		}
	}

	w.Partial = n >= most && tbl.Keyed()
	return nil
}

// deferEvents leaves the undecided events to the next attempt, which builds on this commit. It is used when a truncate ends too many rows
// for one commit, or omitted values require too much reading.
func (w *Work) deferEvents() {
	// This commit must not record progress, nor what gathering has learned about epochs: the next attempt gathers the same batches again, and
	// has to give their events the same stamps.
	w.Progress = map[string]int64{}
	for i := range w.Groups {
		w.Groups[i].head, w.Groups[i].count = -1, 0
	}
	st := w.Table.State.Clone()
	st.Truncates, w.StateChanged = w.State.Truncates, true

	// The rows of this commit refer to the source tables of the topics. The next attempt counts the new partitions of known topics again.
	topics := slices.Clone(w.State.Topics)
	for i, known := range st.Topics {
		topics[i].Generation = known.Generation
		topics[i].MaxPartition = known.MaxPartition
	}
	st.Topics = topics
	w.KeepFirstRows(st)
	w.State = st
	clear(w.Partitions)
}

// settleHistory turns the result of a key's replay into rows.
func (w *Work) settleHistory(g *historyKey, tracked []int) {
	l := g.line
	w.Counts.Duplicates += l.Duplicates
	if !g.mayChange { // it only supplied values
		w.SetPending(g.h, append(g.left, w.pending(g.h)[len(w.left(g.h)):]...))
		return
	}

	w.Counts.Unfilled += l.Unfilled
	was, back := map[int]*fold.Version{}, map[fold.Seq]int{}
	note := func(v *fold.Version) {
		was[v.Row] = v
		if restored(v.Image) {
			back[v.Image.Stamp.Seq()] = v.Row
		}
	}
	if g.base != nil {
		note(g.base)
	}

	for i := range g.stored {
		note(&g.stored[i])
	}

	versions := g.joinVersions(w.boundTimes(g.versions(back)), tracked)
	kept := make([]bool, len(g.refs))
	for i := range versions {
		v := &versions[i]
		if x := was[v.Row]; x != nil && sameVersion(v, x) {
			kept[v.Row] = true
			continue
		}
		life := &lifetime{FromUs: v.FromUs, EndUs: v.EndUs, End: v.End, Ended: v.Ended}
		if v.Row >= 0 {
			life.storedRow = &g.refs[v.Row]
		}

		w.Winners = append(w.Winners, Winner{
			Hash:    g.h,
			Event:   -1,
			Image:   v.Image,
			Stamp:   v.Image.Stamp,
			Carried: v.Image.Noted(),
			Life:    life,
		})
	}

	for row := range was {
		if !kept[row] {
			w.removeVersion(g.refs[row])
		}
	}
	w.SetPending(g.h, append(g.left, w.unmatchedEvents(g)...))
}

// versions returns the replayed versions of a key, each linked to its stored row. back maps the sequences of restored
// versions to their rows.
func (g *historyKey) versions(back map[fold.Seq]int) []fold.Version {
	out := make([]fold.Version, len(g.line.Rows))
	for i, r := range g.line.Rows {
		v := fold.Version{Image: r.Image, FromUs: r.FromUs, Row: -1}
		if r.By.Kind != replay.New && r.By.Stamp == r.Image.Stamp {
			v.Row = r.By.Ref
		} else if row, ok := back[r.Image.Stamp.Seq()]; ok {
			v.Row = row
		}

		if r.EndBy != nil {
			v.Ended, v.End, v.EndUs = true, r.EndBy.Stamp, r.EndBy.TsUs
		}
		out[i] = v
	}

	return out
}

// boundTimes ends each version no later than any of its successors starts. That depends only on the versions (D7), so a capped end stays
// capped.
//
// If the times come from the ordering column, a delete or an event without that value has only the time of its commit or record, which may
// be far from them. That is moved between the starts of the neighboring versions. If the column is no time, a version that has
// arrived late starts no later than it ends.
func (w *Work) boundTimes(versions []fold.Version) []fold.Version {
	followsColumn := w.Table.TimeColumn() >= 0
	for i := 1; followsColumn && i < len(versions); i++ {
		if _, isOwn := w.OwnStart(versions[i].Image); !isOwn {
			versions[i].FromUs = max(versions[i].FromUs, versions[i-1].FromUs)
		}
	}

	next := int64(math.MaxInt64)
	for i := range slices.Backward(versions) {
		v := &versions[i]
		if followsColumn {
			v.FromUs = min(v.FromUs, next)
			v.EndUs = max(v.EndUs, v.FromUs)
		} else if v.Ended && w.Table.Sequenced() {
			v.FromUs = min(v.FromUs, v.EndUs, next)
		}
		v.EndUs, next = min(v.EndUs, next), min(v.FromUs, next)
	}

	return versions
}

func sameVersion(a, b *fold.Version) bool {
	return a.FromUs == b.FromUs && a.Ended == b.Ended && (!a.Ended || (a.EndUs == b.EndUs && a.End.Seq() == b.End.Seq())) &&
		fold.SameRow(a.Image, b.Image)
}

// removeVersion marks a stored version for removal.
func (w *Work) removeVersion(r rowRef) {
	w.goneRefs = append(w.goneRefs, r)
	w.Gone.add(r.location())
}

// DropRefs takes the removed versions out of the index (D8).
func (w *Work) DropRefs() {
	for _, r := range w.goneRefs {
		if r.ended {
			w.Table.Ended.Remove(r.h, r.spot)
		} else {
			w.Table.Index.Remove(r.entry)
		}
	}
}
