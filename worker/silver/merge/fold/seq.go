package fold

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math/bits"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// Seq is the sequence of a change as stored in column _cdc_sequence:
//
//	epoch u32 | Position | generation and stream u32 | offset u64
//
// All fields are big-endian, so bytes.Compare orders the changes of one source. The generation is the upper 12 bits of the third field:
//
//   - With a position it is 0, or nonzero if the change was lifted to that position.
//   - Without a position it starts at 1 and rises whenever the topic gains partitions, because keys then move between partitions.
//   - Snapshot rows without a position have 0 and rank below every positioned change of their lineage, unless they were read after the
//     changes in their partition.
type Seq string

const (
	seqEpoch = 4
	seqTail  = 12
	// PartitionBits is the number of low bits in the third field of a Seq that hold the stream.
	PartitionBits = 20
	// PartitionMask extracts the stream from the third field.
	PartitionMask = 1<<PartitionBits - 1
	// MaxGeneration is the highest generation that a Seq can hold. The generation saturates there.
	MaxGeneration = 1<<(32-PartitionBits) - 1

	liftedPart = 1 << PartitionBits
)

// ErrSeq is returned for bytes that are not a sequence.
var ErrSeq = errors.New("not a sequence: shorter than epoch, partition and offset")

// Stamp is a decoded Seq. Pos is the position in the source's log, or empty if the event has none.
type Stamp struct {
	Pos   string
	Off   int64
	Epoch uint32
	// Part is generation<<PartitionBits | stream. See Stream.
	Part uint32
	// Exact reports whether an equal position means the same event.
	Exact bool
	// Lifted reports whether Pos is borrowed from the preceding change (see Lift). The stamp sorts directly after that change, and Pos
	// does not identify its transaction.
	Lifted bool
	// Ts is the time of the change in µs, or 0 if unknown. It matters only if one of two changes has no position. It is stored in
	// _cdc_timestamp, not in the Seq.
	Ts int64
}

// Unranked reports whether s belongs to a snapshot row without a position.
func (s Stamp) Unranked() bool { return s.Pos == "" && s.Part>>PartitionBits == 0 }

// Append appends the bytes of the stamp to dst.
func (s Stamp) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, s.Epoch)
	dst = append(dst, s.Pos...)
	part := s.Part
	if s.Lifted {
		part |= liftedPart
	}
	dst = binary.BigEndian.AppendUint32(dst, part)
	return binary.BigEndian.AppendUint64(dst, uint64(s.Off))
}

// SnapshotEnd returns the stamp of the end of the complete snapshot that has a row at s. It sorts directly below the snapshot's rows,
// which share one position.
func (s Stamp) SnapshotEnd() Stamp {
	return Stamp{Epoch: s.Epoch, Pos: s.Pos[:len(s.Pos)-1], Exact: true}
}

// EndsBelow reports whether s is the end of the snapshot that row belongs to. For a SnapshotEnd it ignores epochs, because a partition may
// not have seen a new one yet.
func (s Stamp) EndsBelow(row Stamp) bool {
	if s.Spans(row) {
		return logpos.IsCut(row.Pos)
	}
	n := len(s.Pos)
	return n > 0 && len(row.Pos) == n+1 && row.Pos[:n] == s.Pos && !s.Lifted && !row.Lifted
}

// Seq returns the bytes of the stamp.
func (s Stamp) Seq() Seq {
	var buf [96]byte
	return Seq(s.Append(buf[:0]))
}

// Parse decodes a sequence. Exact is not stored and is left false. Rows from other writers have an empty sequence,
// which is older than every change.
func Parse(q string) (Stamp, error) {
	if q == "" {
		return Stamp{}, nil
	}
	if len(q) < seqEpoch+seqTail {
		return Stamp{}, ErrSeq
	}

	n := len(q) - seqTail
	tail := q[n:]
	s := Stamp{
		Epoch: be32(q),
		Pos:   q[seqEpoch:n],
		Part:  be32(tail),
		Off:   int64(uint64(be32(tail[4:]))<<32 | uint64(be32(tail[8:]))),
	}
	// A stamp with a position has no generation, so Append uses those bits to store Lifted.
	if s.Pos != "" && s.Part&^PartitionMask != 0 {
		s.Part, s.Lifted = s.Part&PartitionMask, true
	}
	return s, nil
}

func be32(s string) uint32 {
	return uint32(s[0])<<24 | uint32(s[1])<<16 | uint32(s[2])<<8 | uint32(s[3])
}

// Compare orders two changes of one key. The result is negative if a is older, and 0 if they are the same event.
//
//   - The later epoch wins.
//   - If both have a position, it decides, and a lifted change follows the one it borrows from. Unless one is exact, ties go by
//     generation, partition and offset (D5).
//   - If neither has one, the offset decides within a partition. Across partitions (a key moves when their number changes) a recreated
//     topic follows the former one (package lakeformat). Otherwise, and across topics, the time decides, then generation and stream.
//   - If only one has, a snapshot row without a position is the older. Other changes compare as if neither had one.
func Compare(a, b Stamp) int {
	if a.Epoch != b.Epoch {
		return cmp.Compare(a.Epoch, b.Epoch)
	}

	if a.Pos != "" && b.Pos != "" {
		if a.Pos != b.Pos {
			if a.Pos < b.Pos {
				return -1
			}
			return 1
		}

		if a.Lifted != b.Lifted {
			if a.Lifted {
				return 1
			}
			return -1
		}

		// One exact stamp is enough, because a stamp that was read from a row never is exact (see Parse). A resent event has a new offset,
		// which must not make it newer.
		if a.Exact || b.Exact {
			return 0
		}
		return compareOffsets(a, b)
	}

	if a.Pos != "" || b.Pos != "" {
		if a.Unranked() {
			return -1
		}
		if b.Unranked() {
			return 1
		}
	}
	return compareOffsets(a, b)
}

// compareOffsets orders two stamps without their positions, as described at Compare (D5).
func compareOffsets(a, b Stamp) int {
	if a.Stream() == b.Stream() {
		return cmp.Compare(a.Off, b.Off)
	}
	if order := cmp.Compare(lakeformat.GenerationFloor(a.Off), lakeformat.GenerationFloor(b.Off)); order != 0 && a.topic() == b.topic() {
		return order
	}

	timed := a.Ts != 0 && b.Ts != 0 && !a.Unranked() && !b.Unranked()
	if timed && a.Ts != b.Ts && !(a.hasOwnPosition() && b.hasOwnPosition()) {
		return cmp.Compare(a.Ts, b.Ts)
	}
	return cmp.Compare(a.Part, b.Part)
}

func (s Stamp) hasOwnPosition() bool { return s.Pos != "" && !s.Lifted }

// Lift returns s with the position of prev, the preceding change of its key. This keeps the order total: the result sorts
// directly after prev, and a repeat of an older positioned event stays older. Lift returns s unchanged if it has a position, is unranked
// or does not follow prev in the same epoch, or if prev has no position.
func (s Stamp) Lift(prev Stamp) Stamp {
	if s.Pos != "" || s.Unranked() || prev.Pos == "" || s.Epoch != prev.Epoch || Compare(s, prev) <= 0 {
		return s
	}
	s.Pos, s.Exact, s.Lifted = prev.Pos, false, true
	s.Part &= PartitionMask
	return s
}

// Mark maps epoch and position to eight bytes in a monotone way: Mark(a) < Mark(b) implies that a is older.
// The upper 4 bits are the epoch (15 stands for all higher ones), then the position with its runs of zero bytes
// shortened: before each three bytes 4 bits that say how few zero bytes precede them. Fixed-width fields are mostly
// leading zeros, so that two fields usually fit.
func Mark(epoch uint32, pos string) uint64 {
	if epoch >= 15 {
		return 15 << 60
	}
	fields, ok := markFields(pos)
	if !ok {
		fields = markRuns(pos)
	}
	return uint64(epoch)<<60 | fields
}

// markRuns is Mark without the epoch.
func markRuns(pos string) (out uint64) {
	left := 60
	for i := 0; left > 0; {
		zeros := 0
		for i < len(pos) && zeros < 15 && pos[i] == 0 {
			zeros++
			i++
		}

		if i >= len(pos) {
			// The end of a position ranks below everything that could follow it.
			break
		}
		left -= 4

		// More leading zeros mean a smaller position, so their number is inverted to keep the order.
		out |= uint64(15-zeros) << left
		for k := 0; k < 3 && left > 0; k++ {
			var b uint64
			if i < len(pos) {
				b = uint64(pos[i])
				i++
			}

			if left >= 8 {
				left -= 8
				out |= b << left
			} else {
				out |= b >> (8 - left)
				left = 0
			}
		}
	}

	return out
}

// markFields computes markRuns in a fifth of the time for the common case: runs of zero bytes are short and do not end the position.
func markFields(pos string) (out uint64, ok bool) {
	// The 60 bits hold two fields of 28 bits (the count of zeros and three bytes), and then the count of a third.
	for shift := 32; ; shift -= 28 {
		if len(pos) < 8 {
			return 0, false
		}

		next := uint64(be32(pos))<<32 | uint64(be32(pos[4:]))
		zeros := bits.LeadingZeros64(next) / 8
		if shift < 0 && zeros < 8 {
			return out | uint64(15-zeros), true
		}
		if zeros > 5 {
			return 0, false
		}

		out |= uint64(15-zeros)<<(shift+24) | next<<(8*zeros)>>40<<shift
		pos = pos[zeros+3:]
	}
}

// StampOf returns the stamp of a change. gen is the partition generation of its topic, starting at 1.
func StampOf(c *connectors.Change, epoch uint32, gen uint32) Stamp {
	s := Stamp{
		Pos:   string(c.Position),
		Epoch: epoch,
		Exact: c.PosQuality == connectors.Exact,
		Part:  uint32(c.Record.Partition) & PartitionMask,
		Off:   c.Record.Offset,
	}
	if c.PosQuality == connectors.OffsetOnly {
		s.Pos, s.Exact = "", false
	}

	// Snapshot rows keep generation 0, which ranks them below changes (Unranked). That includes those that a filter has turned into deletes.
	if s.Pos == "" && c.Op != connectors.Read && !(c.Filtered && c.Snapshot != connectors.NotSnapshot) {
		s.Part |= gen << PartitionBits
	}
	return s
}
