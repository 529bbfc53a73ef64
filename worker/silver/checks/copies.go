package checks

import (
	"encoding/hex"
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
			Kind: kindDoubled,
			Text: "The table has no key, so it contains both its older rows and those of a new snapshot " +
				"until that is complete. The older rows are then removed.",
			Values: []string{"# To let readers see only one of the two in future, set schema.follow=true on the source."},
		})
	}
}

// checkAddedSnapshot notes that a table without a key has received a second snapshot from Debezium's connector for PostgreSQL. Its
// positions do not show which rows are older, so it removes none.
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
		if !gather.ReadsLate(c) || !c.Snapshot.InitialSnapshot() {
			continue
		}

		at := hex.EncodeToString([]byte(last))
		first, isKnown := memo.MergingSnapshot.Get(w.State.Findings, "")
		followsRows := snap != nil && snap.NumFiles() > 0 && c.Record.TimestampMs > snap.Metadata.CreatedTime
		if (isKnown && first != at) || (!isKnown && followsRows) {
			note(w, wt.addedSnapshotFinding(c))
			return
		}

		markChanged(w, memo.MergingSnapshot.Put(&w.State.Findings, "", at))
	}
}

// addedSnapshotFinding returns the finding about the second snapshot, to which a row belongs.
func (wt *Watcher) addedSnapshotFinding(c *connectors.Change) mergestate.Finding {
	f := mergestate.Finding{
		Kind: kindDoubled,
		Text: "The table has no key, so a new snapshot of PostgreSQL has been added to its older rows, and they appear twice. ",
	}

	switch {
	case wt.table.Requested.Spans(c.Record):
		f.Text += "The sink replaces the table once that snapshot is complete."
		f.Values = []string{"# If the snapshot fails, request another one."}
	case wt.isReplaceable():
		f.Text += "The sink replaces the table only with a snapshot that it has requested, as the command below does."
		f.Values = []string{audit.SnapshotAdvice(wt.table.Config, c.Source)}
	default:
		f.Text += "The sink cannot remove the older rows by itself."
		f.Values = []string{
			"# If some columns are unique, rebuild the table with them as silver.keys.",
			"# Otherwise set up schema.follow, and let the sink request a snapshot, which replaces the older rows (docs/schema-changes.md).",
		}
	}

	return f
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
		if _, follows := c.Record.Header(logpos.HeaderGeneration); follows || !logpos.Is(string(c.Position)) {
			return nil
		}

		for _, t := range w.State.Truncates {
			if t.Has(e.Stamp) || fold.Compare(e.Stamp, t.Stamp) < 0 {
				return nil
			}
		}

		return c
	}

	return nil
}
