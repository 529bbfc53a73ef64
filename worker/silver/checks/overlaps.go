package checks

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// A blocking snapshot has the position at which Debezium has paused, but reads its rows later. What is written in between arrives both in
// the snapshot and as a change. Without a key, nothing distinguishes that from two equal rows, so the table keeps both and reports it.

// subjectOverlap is the subject of that finding of kindDoubled.
const subjectOverlap = "overlap"

// keylessSnapshot is what a table without a key remembers of Debezium's snapshots.
type keylessSnapshot struct {
	// Pos and Us are the position and the time of the newest row of a snapshot.
	Pos []byte `json:"pos,omitempty"`
	Us  int64  `json:"us"`
	// EndPos is the position of the last end of a snapshot, and EndNs the time at which Debezium has read it.
	EndPos []byte `json:"end_pos,omitempty"`
	EndNs  int64  `json:"end_ns,omitempty"`
	// IsExact means that the newest snapshot is known to show the table as it was at its position.
	IsExact bool `json:"exact,omitempty"`
	// Doubled is the sequence of the newest row that may be there twice.
	Doubled []byte `json:"doubled,omitempty"`
}

// checkOverlap notes whether one of Debezium's snapshots may have doubled rows of a table without a key.
func (wt *Watcher) checkOverlap(w *decide.Work) {
	if !wt.table.IsKeyless() || wt.table.Sequenced() || gather.Keeps(wt.table.Config) != "" || len(w.State.Topics) != 1 {
		return
	}

	s := memo.Decode[keylessSnapshot](w.State.Findings, memo.KeylessSnapshot, "")
	removesDoubled := func(t gather.Truncate) bool { return !olderThan(s.Doubled)(t.Stamp) }
	if !w.SeveralSources() && slices.ContainsFunc(w.Truncates, removesDoubled) {
		s.Doubled = nil
		markChanged(w, w.State.Findings.Remove(kindDoubled, subjectOverlap))
	}

	doubled := s.findDoubled(w)
	if doubled != nil {
		s.Doubled = doubled.Stamp.Append(nil)
		note(w, overlapFinding(w, doubled.Prototype().Source))
	}
	if s.Pos != nil || doubled != nil {
		markChanged(w, memo.KeylessSnapshot.Put(&w.State.Findings, "", s))
	}
}

// findDoubled adds the snapshot rows of a merge to s, and returns the newest event whose row may be in the table twice, or nil.
func (s *keylessSnapshot) findDoubled(w *decide.Work) (doubled *gather.Event) {
	suspect := func(e *gather.Event) {
		if doubled == nil || fold.Compare(doubled.Stamp, e.Stamp) < 0 {
			doubled = e
		}
	}

	read := map[fold.Hash]bool{}
	for i := range w.Events {
		e := &w.Events[i]
		if e.Op != connectors.Read || !isFromDebezium(e) || !e.Prototype().Snapshot.InitialSnapshot() {
			continue
		}

		read[e.Hash] = true
		if s.addRow(w, e) {
			suspect(e)
		}
	}

	if s.Pos == nil || s.IsExact {
		return doubled
	}

	for i := range w.Events {
		e := &w.Events[i]
		if e.Op == connectors.Read || !isFromDebezium(e) {
			continue
		}

		c := w.Peek(e)
		isBelow, wasCommitted := e.Stamp.Pos < string(s.Pos), gather.Micros(c) < s.Us

		if e.Op == connectors.Delete {
			// Its transaction was open, so the snapshot still has the row. But a removal only matches rows with lower positions.
			isNewer := func(v index.Verdict) bool { return v == index.Older }
			if isBelow && !wasCommitted && gather.ReadsLate(c) && (read[e.Hash] || hasEqualRow(w, e, isNewer)) {
				suspect(e)
			}
			continue
		}

		willBeSwept := isBelow && (gather.CommitOrdered(c.Source) || (wasCommitted && !c.Position.First()))
		if gather.Micros(c) > s.Us || willBeSwept {
			continue
		}

		isAnother := func(v index.Verdict) bool { return v != index.Same }
		if read[e.Hash] || hasEqualRow(w, e, isAnother) {
			suspect(e)
		}
	}

	return doubled
}

// addRow adds a row of a snapshot to s, and reports whether it shows that rows are doubled.
func (s *keylessSnapshot) addRow(w *decide.Work, e *gather.Event) bool {
	c, topic := w.Peek(e), w.State.Topics[0]
	isBlocking := gather.InterruptsBinlog(c)
	if w.SourceOf(c) != topic.Table { // The reader of the log may have put its table's name on the row, and then no delete matches it.
		return isBlocking && isNamedAfterItsTable(topic)
	}

	if us := eventTime(c); us > s.Us {
		s.Pos = []byte(e.Stamp.Pos)
		s.Us = us
		s.IsExact = gather.FromBinlog(c.Source) && !isBlocking
	}

	// An end removes only the rows below its position, and so none of an earlier snapshot that has the same.
	sharesPosition := e.Stamp.Pos == string(s.EndPos) && c.CaptureTsNs > s.EndNs
	if c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection {
		s.EndPos = []byte(e.Stamp.Pos)
		s.EndNs = c.CaptureTsNs
	}

	hasOvertaken := func(v index.Verdict) bool { return v == index.Older }
	return sharesPosition || (isBlocking && hasEqualRow(w, e, hasOvertaken))
}

// isNamedAfterItsTable reports whether a topic has Debezium's default name, which other source tables do not share.
func isNamedAfterItsTable(t mergestate.Topic) bool {
	return strings.HasSuffix(t.Name, "."+t.Table[strings.LastIndexByte(t.Table, 0)+1:])
}

// isFromDebezium reports whether an event counts, and has a position from one of Debezium's relational connectors.
func isFromDebezium(e *gather.Event) bool {
	return !e.Drop && e.Stamp.Pos != "" && !e.Stamp.CommitOrdered() && cdc.Relational(e.Prototype().Source)
}

// hasEqualRow reports whether the table stores a row like that of an event, with an accepted verdict about the event's age.
func hasEqualRow(w *decide.Work, e *gather.Event, accepts func(index.Verdict) bool) (found bool) {
	examined := 0
	w.Table.Index.Each(e.Hash, func(row index.Entry) bool {
		found = found || (!row.Gone() && accepts(index.Judge(row, e.Stamp)))
		examined++
		return !found && examined < sampleRows
	})
	return found
}

func overlapFinding(w *decide.Work, source *connectors.Source) mergestate.Finding {
	f := mergestate.Finding{
		Kind:    kindDoubled,
		Subject: subjectOverlap,
		Text: "The table has no key, and a snapshot has sent rows that Debezium has also sent separately, so they probably appear twice. " +
			"Other rows may be missing, so the table can be wrong even if it has as many rows as the database.",
	}

	const useKeys = "# If some columns are unique, rebuild the table with them as silver.keys."
	if !w.SeveralSources() {
		f.Values = []string{
			audit.SnapshotAdvice(w.Table.Config, source),
			"# Take this snapshot only after the database's next change, while nothing writes to this table.",
			useKeys,
		}
	} else {
		f.Values = []string{useKeys, "# Otherwise give the source table a primary key."}
	}

	return f
}

// describeDoubled returns the notice of a finding of kindDoubled. One about the whole table makes that about an overlap unnecessary.
func (wt *Watcher) describeDoubled(f mergestate.Finding) (text, repair string) {
	if _, isAllDoubled := wt.table.State.Findings.Get(kindDoubled, ""); isAllDoubled && f.Subject == subjectOverlap {
		return "", ""
	}
	return f.Text, strings.Join(f.Values, "\n")
}
