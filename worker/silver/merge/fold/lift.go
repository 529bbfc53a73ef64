package fold

import (
	"slices"
)

// LiftAll applies Lift to the stamps of one key, in offset order and starting after prev. If columns is set, positions are column values
// (silver.sequence.by) and a lifted position counts as the change's own, so that the later of two equal ones wins.
func LiftAll(stamps []*Stamp, prev Stamp, columns bool) {
	mixed, bare := prev.Pos != "", false
	for _, s := range stamps {
		bare, mixed = bare || s.Pos == "", mixed || s.Pos != ""
	}
	if !bare || !mixed {
		return
	}
	slices.SortStableFunc(stamps, func(a, b *Stamp) int { return compareOffsets(*a, *b) })

	for _, s := range stamps {
		*s = s.Lift(prev)
		if columns && s.Part == prev.Part {
			s.Lifted = false
		}
		if Compare(*s, prev) > 0 || prev.Pos == "" {
			prev = *s
		}
	}
}

// A delete that arrives as a Kafka tombstone record has no position and borrows that of the preceding change. A restarted connector may
// resend such a record and then the change that followed it. The delete is then lifted to the position of a change that is really newer,
// and must not remove that row.

// ResentDelete reports whether the delete at d was resent: it was lifted to the position of s, a change of the same key
// that follows it in the partition.
func ResentDelete(d, s Stamp) bool {
	return d.Lifted && s.Pos == d.Pos && !s.Lifted && s.Epoch == d.Epoch && s.Part&PartitionMask == d.Part&PartitionMask && s.Off > d.Off
}
