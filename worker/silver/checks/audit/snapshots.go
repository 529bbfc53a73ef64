package audit

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// snapshots is what the table has seen of the snapshots of one source table. Their rows may arrive in any order.
type snapshots struct {
	// Began and BeganMs are the position and the Kafka time of the newest row that is marked as a first one.
	Began   position `json:"began,omitempty"`
	BeganMs int64    `json:"began_ms,omitempty"`
	// NeedsEnd is set once a marker has promised more rows. "first" does not: it is also that of the only row in the first table.
	NeedsEnd bool `json:"needs_end,omitempty"`
	// Covered and CoveredUs are the position and the source time up to which missing changes no longer matter.
	Covered   position `json:"covered,omitempty"`
	CoveredUs int64    `json:"covered_us,omitempty"`
	// Ended reports whether a complete snapshot has ended, or the table was truncated.
	Ended bool `json:"ended,omitempty"`
	// WholeMs is the BeganMs of the newest snapshot of which both ends have arrived.
	WholeMs int64 `json:"whole_ms,omitempty"`
}

func beginsSnapshot(c *connectors.Change) bool {
	return c.Snapshot == connectors.SnapshotFirst || c.Snapshot == connectors.SnapshotFirstInCollection
}

func endsSnapshot(c *connectors.Change) bool {
	return c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection
}

func (n *snapshots) see(m gather.Mark) {
	c, at := m.Change, positionOf(m.Stamp)
	switch {
	case endsSnapshot(c), c.Kind == connectors.TruncateTable:
		n.cover(at, c)
		n.Ended = true
	case c.Snapshot == connectors.SnapshotIncremental:
		// It brings the rows of a table that never had a snapshot. In any other, it would leave the rows whose deletes were lost.
		if !n.Ended {
			n.cover(at, c)
		}
	case beginsSnapshot(c) && at > n.Began:
		n.Began = at
		n.BeganMs = c.Record.TimestampMs
	}

	n.NeedsEnd = n.NeedsEnd || c.Snapshot == connectors.SnapshotTrue || c.Snapshot == connectors.SnapshotFirstInCollection
	if n.Ended && n.Began == n.Covered {
		n.WholeMs = n.BeganMs
	}
}

func (n *snapshots) cover(at position, c *connectors.Change) {
	us := gather.Micros(c)
	if c.CaptureTsNs != 0 { // some connectors give snapshot rows the database's local time
		us = min(us, c.CaptureTsNs/1000)
	}
	n.Covered = max(n.Covered, at)
	n.CoveredUs = max(n.CoveredUs, us)
}

// covers reports whether a snapshot has made up for a suspect. Times count besides positions, because a connector may read the rows later
// than their position says, and then sends changes that they already contain.
func (n snapshots) covers(s suspect) bool {
	switch s.Symptom {
	case unfinished:
		return n.Covered != ""
	case collision: // if the rows still collide, the snapshot itself has a suspect
		return n.Ended && s.After < n.Covered
	}
	return s.At <= n.Covered || s.Us < n.CoveredUs
}

func (n snapshots) isOpen() bool { return n.Began != "" && n.NeedsEnd && n.Covered == "" }

// trackSnapshots adds the snapshots and truncates of the merge to the audit state.
func (x *check) trackSnapshots() {
	l := &x.auditState
	for _, m := range x.w.Marks {
		source := x.sourceOf(m.Change)
		n, known := l.Sources[source]
		if !fromDebezium(m.Change) || (!known && len(l.Sources) == maxSources) {
			continue
		}
		if l.Sources == nil {
			l.Sources = map[string]snapshots{}
		}

		n.see(m)
		l.Sources[source] = n
		for i := range l.Suspects {
			if s := &l.Suspects[i]; s.Symptom == unfinished && s.Source == source && !s.Confirmed {
				s.FoundMs = x.w.NowMs // a partition is still delivering the snapshot
			}
		}
	}

	for source, n := range l.Sources { // a release without the audit may have merged the end
		if n.isOpen() && slices.ContainsFunc(x.table.State.Truncates, func(t mergestate.Truncate) bool { return t.Table == source }) {
			n.Covered = n.Began
			n.Ended = true
			l.Sources[source] = n
		}
	}
}

// findUnfinished looks for a change that follows a table's first snapshot although that has not ended. Debezium streams nothing while it
// takes a snapshot.
func (x *check) findUnfinished() {
	open := map[string]position{}
	for source, n := range x.auditState.Sources {
		if n.isOpen() {
			open[source] = n.Began
		}
	}

	for _, s := range x.auditState.Suspects {
		if s.Symptom == unfinished {
			delete(open, s.Source)
		}
	}

	if len(open) == 0 || !x.wants(unfinished) {
		return
	}

	for i := range x.w.Events {
		e := &x.w.Events[i]
		if e.Op == connectors.Read || e.Prototype().Snapshot != connectors.NotSnapshot || !fromDebezium(e.Prototype()) {
			continue
		}
		source := x.sourceOf(e.Prototype())
		if began, ok := open[source]; ok && positionOf(e.Stamp) > began {
			x.auditState.add(x.suspectOf(unfinished, e))
			delete(open, source)
		}
	}
}
