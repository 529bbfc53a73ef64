package fold

import "sluice.io/sluice/connectors"

// Past reports whether every partition of a topic that carries changes from a source has reached at or, if that is the end of a
// snapshot, its last rows.
func (l *Lineages) Past(topic, source string, at Stamp) bool {
	if source == l.First {
		source = ""
	}
	at = at.LastRows()
	for k, p := range l.Parts {
		if k.Topic == topic && k.Source == source && (p.Epoch < at.Epoch || (p.Epoch == at.Epoch && p.MaxPos < at.Pos)) {
			return false
		}
	}

	return true
}

// EpochOf returns the epoch that Assign gave to a change that is already merged, using its lineage name or else its time. Times cannot
// identify an epoch begun by Raise; see Raised.
func (s *SourceLineage) EpochOf(c *connectors.Change) uint32 {
	if name := string(c.Lineage); name != "" && !s.ambiguous(name) {
		for _, n := range s.Names {
			if n.Name == name {
				return n.Epoch
			}
		}
	}

	if c.SourceTsNs == 0 {
		return s.Cur
	}
	return s.epochAt(c.SourceTsNs)
}

// Snapshots maps the LSNs of the complete PostgreSQL snapshots among already merged changes to the times of their rows.
type Snapshots map[string]int64

// See records the snapshot that c belongs to, if any.
func (s *Snapshots) See(c *connectors.Change) {
	if c.Op != connectors.Read || c.Snapshot == connectors.SnapshotIncremental || len(c.Position) != snapshotPosLen {
		return
	}
	if *s == nil {
		*s = Snapshots{}
	}
	(*s)[string(c.Position[:8])] = c.SourceTsNs
}

// PlaceFirst is like PartLineage.PlaceFirst for a change that is already merged.
func (s Snapshots) PlaceFirst(c *connectors.Change) connectors.Position {
	best := ""
	for lsn, ns := range s {
		if lsn >= string(c.Position[8:16]) && ns <= c.SourceTsNs+clockStep && (best == "" || lsn < best) {
			best = lsn
		}
	}

	if best == "" {
		return c.Position
	}
	return connectors.Position(afterSnapshot(best)) + c.Position[8:]
}

// Raised reports whether Raise began an epoch. If so, times do not determine the epoch of a change.
func (l *Lineages) Raised() bool {
	for _, s := range l.Sources {
		if s.Cur > FirstEpoch && len(s.Starts) == 0 {
			return true
		}
	}
	return false
}
