package index

import (
	"math/bits"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// subShared is the last byte (the sub order) of positions that many events may share: the rows of a snapshot, and the changes
// of a transaction if the source does not order them.
const subShared = 1

// Mark returns the digest of a sequence that an Entry stores: eight bytes for ordering and four for equality.
func Mark(s fold.Stamp) (prefix uint64, hash uint32) {
	if s.Pos == "" {
		// The offsets of a topic that was recreated often do not fit into the prefix. Their upper bits make Judge unsure instead of wrong.
		upper := bits.Reverse32(uint32(s.Off >> 44))
		return uint64(s.Part&fold.PartitionMask)<<44 | uint64(s.Off)&(1<<44-1), s.Epoch ^ s.Part>>fold.PartitionBits<<16 ^ upper
	}

	x := xxh3.HashString(s.Pos)
	if s.Pos[len(s.Pos)-1] == subShared { // the rows of a snapshot or a commit may share this position
		x ^= (uint64(s.Part&fold.PartitionMask)<<44 + uint64(s.Off)) * 0x9e3779b97f4a7c15
	}
	return fold.Mark(s.Epoch, s.Pos), uint32(x) ^ uint32(x>>32) ^ s.Epoch
}

// Verdict is the result of comparing a change with an Entry's mark.
type Verdict int8

// The verdicts.
const (
	Older  Verdict = iota - 1 // the change is older than the row
	Same                      // it is the event that made the row
	Newer                     // it is newer
	Unsure                    // read the row's sequence and compare
)

// Judge compares a change with the row of an entry that is not Dead.
func Judge(e Entry, s fold.Stamp) Verdict {
	if e.Unpositioned() != (s.Pos == "") {
		return Unsure
	}
	prefix, hash := Mark(s)

	if s.Pos == "" {
		if hash != e.SeqHash || prefix>>44 != e.Prefix>>44 {
			return Unsure
		}
		switch {
		case prefix < e.Prefix:
			return Older
		case prefix > e.Prefix:
			return Newer
		}

		return Same
	}

	switch {
	case prefix < e.Prefix:
		return Older
	case prefix > e.Prefix:
		return Newer
	case hash != e.SeqHash || !s.Exact:
		return Unsure
	}
	return Same
}

// Marks reports whether the entry's mark is consistent with s, ignoring s.Exact.
func (e Entry) Marks(s fold.Stamp) bool {
	prefix, hash := Mark(s)
	return e.Unpositioned() == (s.Pos == "") && e.Prefix == prefix && e.SeqHash == hash
}
