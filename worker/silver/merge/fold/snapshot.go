package fold

import (
	"slices"

	"sluice.io/sluice/connectors"
)

// Unless it creates its slot for the purpose, the PostgreSQL connector records a snapshot's position first and reads the tables later.
// Changes committed in between are in the snapshot and are also sent after it. That is harmless for events with whole rows. But the
// second half of a key change omits unchanged large values, and the row at the old key is either older than the snapshot or a different
// row that has taken the key since. The right values are in the snapshot's row at the new key.

// snapshotPosLen is the length of the position of a PostgreSQL snapshot row: two LSNs, the order within the transaction, and one byte
// that separates snapshot rows from changes that share those fields.
const snapshotPosLen = 3*8 + 1

// FromSnapshot reports whether a column's value came from a complete PostgreSQL snapshot.
func (m *Image) FromSnapshot(col int) bool {
	s := m.StampAt(col)
	return len(s.Pos) == snapshotPosLen && s.Pos[snapshotPosLen-1] == 1 && !s.Lifted
}

// omits reports whether the image's own event omitted a column: the value is unknown or carried over.
func (m *Image) omits(col int) bool {
	_, carried := m.From[col]
	return carried || Gaps(&m.Vals[col])
}

// Arrived reports whether the snapshot's row at a key is the row that the key change m moves there. moved is the row of the old key, or
// nil if unknown. stays reports whether no delete has removed the snapshot's row. Evidence takes precedence over guesses:
//
//   - A row can only move to a free key. If the snapshot's row still exists, the snapshot was read after the change.
//   - Otherwise the old key's row is the one that moves, provided the snapshot or a later change supplied it. An older row was already
//     gone when the snapshot was read.
func Arrived(m, snapshot, moved *Image, stays bool) bool {
	for i := range m.Vals {
		if v := snapshot.At(i); !m.omits(i) || Unknown(&v) || !snapshot.FromSnapshot(i) {
			continue
		}
		if stays || (moved != nil && moved.StampAt(i).Set() && moved.StampAt(i).before(snapshot.StampAt(i))) {
			return true
		}
	}
	return false
}

// before reports whether s has a lower position than o. It ignores offsets, because the rows of a snapshot share one position.
func (s Stamp) before(o Stamp) bool {
	return s.Epoch < o.Epoch || (s.Epoch == o.Epoch && s.Pos < o.Pos)
}

// HasGaps reports whether the image omits any value or part of one.
func (m *Image) HasGaps() bool {
	return slices.ContainsFunc(m.Vals, func(v connectors.Value) bool { return Gaps(&v) })
}
