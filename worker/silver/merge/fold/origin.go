package fold

import (
	"cmp"
	"encoding/binary"
	"strings"
)

// SinceOrigin reports whether t is no older than the key change origin. Older events of the key concern another row. Positions are
// compared only within an epoch (D5).
func SinceOrigin(origin string, t Stamp) bool { return compareOrigin(origin, t) >= 0 }

// compareOrigin compares t with the key change origin; the result is negative if t is older. An origin omits the order among changes at
// its position, so all of those compare as 0.
func compareOrigin(origin string, t Stamp) int {
	epoch := uint32(FirstEpoch)
	if rest, ok := strings.CutPrefix(origin, otherEpoch); ok && len(rest) >= 4 {
		epoch, origin = be32(rest), rest[4:]
	}

	n := len(origin) - originHash
	if n <= 0 || len(t.Pos) < n {
		return 1
	}
	if t.Epoch != epoch {
		return cmp.Compare(t.Epoch, epoch)
	}
	return strings.Compare(t.Pos[:n], origin[:n])
}

// otherEpoch, followed by the epoch, prefixes origins outside the first epoch. No position or text begins with these bytes.
const otherEpoch = "\xff\xff\xff\xff"

// originHash is the length of the old key's hash at the end of an origin.
const originHash = 12

// FromOf returns the old key in an origin, or the zero Hash.
func FromOf(origin string) Hash {
	if len(origin) < originHash {
		return Hash{}
	}
	b := origin[len(origin)-originHash:]
	return Hash{Lo: uint64(be32(b))<<32 | uint64(be32(b[4:])), Hi: be32(b[8:])}
}

// Origin returns an identifier of the key change that e is a half of; from is the old key. Both halves yield the same result, because
// their positions differ only in the last two fields: the order within the transaction and the suborder.
func (e *Event) Origin(from Hash) string {
	var b []byte
	if e.Stamp.Epoch != FirstEpoch {
		b = binary.BigEndian.AppendUint32(append(b, otherEpoch...), e.Stamp.Epoch)
	}
	if n := len(e.Stamp.Pos) - 9; n > 0 {
		b = append(b, e.Stamp.Pos[:n]...)
	} else {
		b = append(b, e.Tx...)
	}

	b = binary.BigEndian.AppendUint64(b, from.Lo)
	return string(binary.BigEndian.AppendUint32(b, from.Hi))
}
