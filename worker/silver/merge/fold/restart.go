package fold

import (
	"encoding/binary"

	"sluice.io/sluice/connectors"
)

// A source's log can restart, for example after RESET MASTER or a restore. The sign is a change with a lower position than its partition
// has seen, but a later source time than all before it. A late change from before the source's clock was set back looks similar. It
// differs in that its position is close to the others and its time is only slightly later.

// clockStep is how far a source's clock may be set back, in ns.
const clockStep = 60e9

// restarted reports whether c shows that its log has restarted.
func (s *SourceLineage) restarted(p *PartLineage, c *connectors.Change) bool {
	pos, ts := string(c.Position), c.SourceTsNs
	if p.MaxPos == "" || pos >= p.MaxPos || p.MaxTs == 0 || ts <= p.MaxTs {
		return false
	}
	known := s.Cur > p.Epoch && ts >= s.FromTs // another partition has seen the restart
	// A complete snapshot is taken at the end of the log and changes resume from there, so neither can be merely late. Nor can the first
	// transaction of a connector that has started afresh, whose position PlaceFirst may have moved close to those of the old log.
	return known || c.Op == connectors.Read || p.atSnapshot() || c.Position.First() || !p.lateAfterClockStep(pos, ts)
}

// lateAfterClockStep reports whether a change is slightly later than all before it, at a slightly lower position.
func (p *PartLineage) lateAfterClockStep(pos string, ts int64) bool {
	return p.MaxTs != 0 && ts > p.MaxTs && ts-p.MaxTs < clockStep && pos < p.MaxPos && near(pos, p.MaxPos)
}

// atSnapshot reports whether at most one transaction has followed the last PostgreSQL snapshot.
func (p *PartLineage) atSnapshot() bool {
	n := len(p.Snapshots) - 8
	return n >= 0 && len(p.MaxPos) >= 8 && (p.MaxPos[:8] == p.Snapshots[n:] || p.MaxPos[:8] == afterSnapshot(p.Snapshots[n:]))
}

// afterSnapshot returns the position prefix of the first transaction after the snapshot at lsn. No log record begins there.
func afterSnapshot(lsn string) string {
	return string(binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64([]byte(lsn))+1))
}

// near reports whether pos is not far below reached. A restarted log is far below: it has a low file number and a low offset.
func near(pos, reached string) bool {
	for len(pos) >= 8 && len(reached) >= 8 {
		a, b := binary.BigEndian.Uint64([]byte(pos)), binary.BigEndian.Uint64([]byte(reached))
		if a != b {
			return a >= b/8
		}
		pos, reached = pos[8:], reached[8:]
	}
	return true
}
