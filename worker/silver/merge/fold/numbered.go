package fold

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// Sluice's own sources number their logs, so neither times nor positions are needed to order them. Each log begins an epoch. A log that
// is first seen after a newer one, because its partition lags, finds no free epoch. It shares that of the log before it, with positions
// that rank above that log's (logpos.Late).

// assignNumbered is Assign for a change of a numbered log. Its position must come from PositionOf.
func (s *SourceLineage) assignNumbered(p *PartLineage, c *connectors.Change) uint32 {
	name, pos, ts := string(c.Lineage), string(c.Position), c.SourceTsNs
	epoch, known := s.numberedEpoch(name)
	if known && epoch < p.Epoch && s.newerLog(name) < 0 {
		known = false // another connector's events began an epoch in this partition, and this change follows them
	}

	if !known {
		switch newer := s.newerLog(name); {
		case newer >= 0:
			epoch = s.epochBefore(name)
		case len(s.Names) == 0 && s.MaxPos == "" && p.MaxPos == "":
			epoch, s.FromTs, s.Starts = s.Cur, ts, []EpochStart{{s.Cur, ts}}
		default:
			s.beginEpoch(ts)
			epoch = s.Cur
		}

		s.addName(name, epoch)
	}

	if epoch < p.Epoch {
		return epoch
	}
	if epoch > p.Epoch {
		p.enterEpoch(epoch)
	}

	p.Lineage = name
	p.advance(pos, c.Record.Offset)
	p.MaxTs, s.MaxTs = max(p.MaxTs, ts), max(s.MaxTs, ts)
	if epoch == s.Cur {
		s.MaxPos = max(s.MaxPos, pos)
	}
	return epoch
}

// numberedEpoch returns the epoch that a numbered log was given last.
func (s *SourceLineage) numberedEpoch(name string) (epoch uint32, known bool) {
	for _, v := range slices.Backward(s.Names) {
		if v.Name == name {
			return v.Epoch, true
		}
	}
	return 0, false
}

func isNewerLog(other, name string) bool {
	return other != name && logpos.IsLineage(other) && logpos.CompareLineages(other, name) > 0
}

// newerLog returns the index in Names of the first log that is newer than name, or -1.
func (s *SourceLineage) newerLog(name string) int {
	return slices.IndexFunc(s.Names, func(n LineageName) bool { return isNewerLog(n.Name, name) })
}

// epochBefore returns the epoch directly below that of the first newer log. Late logs do not count, since they began no epoch.
func (s *SourceLineage) epochBefore(name string) uint32 {
	i := slices.IndexFunc(s.Names, func(n LineageName) bool { return isNewerLog(n.Name, name) && !s.isLate(n.Name) })
	return max(s.Names[i].Epoch, FirstEpoch) - 1
}

// isLate reports whether a newer log was seen before the named one.
func (s *SourceLineage) isLate(name string) bool {
	for i := range s.Names {
		if s.Names[i].Name == name {
			return false
		}
		if isNewerLog(s.Names[i].Name, name) {
			return true
		}
	}
	return false
}

// PositionOf returns the position by which a change is ordered within its epoch.
func (s *SourceLineage) PositionOf(c *connectors.Change) connectors.Position {
	if !logpos.Is(string(c.Position)) || !s.isLate(string(c.Lineage)) {
		return c.Position
	}
	return connectors.Position(logpos.Late(string(c.Lineage), string(c.Position)))
}

// CommitOrdered reports whether s is from one of Sluice's own sources, whose positions and epochs order all changes as they were committed.
func (s Stamp) CommitOrdered() bool { return logpos.Is(s.Pos) || logpos.IsEnd(s.Pos) }

// LastRows returns the stamp that a partition has reached when it has all rows of the snapshot whose end is s.
func (s Stamp) LastRows() Stamp {
	if logpos.IsEnd(s.Pos) {
		s.Pos = logpos.LastCut(s.Pos)
	}
	return s
}

// Spans reports whether s is the end of a snapshot that was made of cuts, and at is one of its rows or a change between its cuts.
func (s Stamp) Spans(at Stamp) bool {
	return logpos.IsEnd(s.Pos) && s.Epoch == at.Epoch && !at.Lifted && logpos.Spans(s.Pos, at.Pos)
}

// takeOverNs is how far Debezium may have read beyond the offsets from which a numbered log takes over.
const takeOverNs = 300e9

// overtaken returns the epoch of another connector's change that a numbered log has read again, if the partition has not reached that
// log. The change's time would put it into the log's epoch.
func (s *SourceLineage) overtaken(p *PartLineage, ts int64) (epoch uint32, ok bool) {
	for _, n := range s.Names {
		if n.Epoch > p.Epoch && logpos.IsLineage(n.Name) {
			return n.Epoch - 1, s.epochAt(ts) >= n.Epoch && s.epochAt(ts-takeOverNs) < n.Epoch
		}
	}
	return 0, false
}
