package checks

import (
	"encoding/hex"
	"slices"
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Without a key, the rows of a snapshot cannot replace older ones one by one. With Sluice's own sources, those are removed at its end,
// and the table has both until then. The source reports that while it sends the rows, and the table until it has merged them. With
// schema.follow, another table is built instead.

const kindDoubled = "snapshot-running"

const bothSnapshots = "The table has no key, so it contains both its older rows and those of a new snapshot until that is complete. " +
	"The older rows are then removed."

// checkCopy notes whether a table without a key has rows of an unfinished snapshot of one of Sluice's sources beside older ones.
func (wt *Watcher) checkCopy(w *decide.Work) {
	m := wt.table
	if m.Keyed() {
		return
	}

	wt.checkOverlap(w)
	if len(w.Truncates) > 0 || gather.Keeps(m.Config) != "" { // the end of a snapshot is among the truncates
		markChanged(w, memo.Remove(&w.State.Findings, memo.MergingSnapshot, ""))
		retract(w, kindDoubled)
		return
	}

	wt.checkAddedSnapshot(w)
	c := lastCopied(w)
	if c == nil {
		return
	}
	at := strconv.FormatInt(gather.Micros(c), 10) // all rows of such a table are read at one time
	if merging, _ := memo.MergingSnapshot.Get(w.State.Findings, ""); merging == at {
		return
	}

	markChanged(w, memo.MergingSnapshot.Put(&w.State.Findings, "", at))
	if m.Snap != nil && m.Snap.NumFiles() > 0 {
		note(w, mergestate.Finding{
			Kind:   kindDoubled,
			Text:   bothSnapshots,
			Values: []string{"# To let readers see only one of the two in future, set schema.follow=true on the source."},
		})
	}
}

// checkAddedSnapshot notes that a table without a key is receiving a second snapshot from Debezium's connector for PostgreSQL.
func (wt *Watcher) checkAddedSnapshot(w *decide.Work) {
	if !wt.table.IsKeyless() || w.SeveralSources() {
		return
	}

	snap, last := wt.table.Snap, ""
	for i := range w.Events {
		e := &w.Events[i]
		if e.Op != connectors.Read || e.Stamp.Pos == last {
			continue
		}
		last = e.Stamp.Pos
		c := e.Unpack()
		if !gather.ReadsLate(c) || !c.Snapshot.InitialSnapshot() || hasEnded(w, e) {
			continue
		}

		at := hex.EncodeToString([]byte(last))
		first, isKnown := memo.MergingSnapshot.Get(w.State.Findings, "")
		followsRows := snap != nil && snap.NumFiles() > 0 && (c.Record.TimestampMs > snap.Metadata.CreatedTime || len(w.State.Truncates) > 0)
		if (isKnown && first != at) || (!isKnown && followsRows) {
			note(w, wt.addedSnapshotFinding(c))
			return
		}

		markChanged(w, memo.MergingSnapshot.Put(&w.State.Findings, "", at))
	}
}

// addedSnapshotFinding returns the finding about the second snapshot, to which a row belongs.
func (wt *Watcher) addedSnapshotFinding(c *connectors.Change) mergestate.Finding {
	return mergestate.Finding{
		Kind:   kindDoubled,
		Text:   bothSnapshots,
		Values: []string{"# If that snapshot has failed, take another one.", audit.SnapshotAdvice(wt.table.Config, c.Source)},
	}
}

// hasEnded reports whether the end of a row's snapshot, or a newer truncate, has taken effect.
func hasEnded(w *decide.Work, row *gather.Event) bool {
	return slices.ContainsFunc(w.State.Truncates, func(t mergestate.Truncate) bool {
		return t.Has(row.Stamp) || fold.Compare(row.Stamp, t.Stamp) < 0
	})
}

// lastCopied returns the last row of a merge that one of Sluice's sources has copied without a generation, or nil. The repeated rows of a
// snapshot that has ended do not count.
func lastCopied(w *decide.Work) *connectors.Change {
	for i := len(w.Events) - 1; i >= 0; i-- {
		e := &w.Events[i]
		if e.Op != connectors.Read {
			continue
		}
		c := e.Unpack()
		if _, follows := c.Record.Header(logpos.HeaderGeneration); follows || !logpos.Is(string(c.Position)) || hasEnded(w, e) {
			return nil
		}
		return c
	}

	return nil
}
