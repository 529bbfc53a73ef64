package silver

import "sluice.io/sluice/internal/lake/delta"

// Final returns the version of the table that has all that was merged, or nil if there is no table yet. ok is false if rows of that version
// may still change without further events: the end of a snapshot waits, a value must be looked up, or another writer has committed.
func (m *Merger) Final() (s *delta.Snapshot, ok bool) {
	if !m.knowsVersion() || len(m.State.Waits) > 0 || len(m.State.Sweeps) > 0 || len(m.State.Unresolved) > 0 {
		return nil, false
	}
	if m.Delta == nil {
		return nil, true
	}
	return m.Snap, true
}

// AtRest reports whether Idle has finished its work, so that until the next merge it only has to check that the table still exists.
func (m *Merger) AtRest() bool {
	s, final := m.Final()
	return final && (s == nil || m.rested == s.Version+1)
}
