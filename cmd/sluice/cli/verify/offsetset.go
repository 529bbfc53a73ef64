package verify

import (
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

type partitionKey struct {
	topic     string
	partition int32
}

type offsetSets map[partitionKey]*offsetSet

// of returns the set of a partition, which it adds if necessary.
func (sets offsetSets) of(topic string, partition int32) *offsetSet {
	set := sets[partitionKey{topic, partition}]
	if set == nil {
		set = &offsetSet{}
		sets[partitionKey{strings.Clone(topic), partition}] = set
	}
	return set
}

// offsetSet is the set of offsets that a table has of a partition. Without large gaps an offset takes about one bit, so
// a table of 10^9 rows can be verified in a few hundred megabytes. Scattered offsets take a few bytes each.
type offsetSet struct {
	bits    roaring64.Bitmap
	doubled int64 // rows of offsets that were there
}

// add adds the offset of a row.
func (s *offsetSet) add(offset int64) {
	if !s.bits.CheckedAdd(uint64(offset)) {
		s.doubled++
	}
}

// explain adds the offsets of another set that are below next, and returns how many of them were missing.
func (s *offsetSet) explain(other *offsetSet, next int64) (added int64) {
	if other == nil {
		return 0
	}
	for it := other.bits.Iterator(); it.HasNext(); {
		if offset := it.Next(); int64(offset) < next && s.bits.CheckedAdd(offset) {
			added++
		}
	}
	return added
}

// report compares the offsets with the progress next.
func (s *offsetSet) report(next int64) Partition {
	n := int64(s.bits.GetCardinality())
	p := Partition{Next: next, Rows: n + s.doubled, Doubled: s.doubled, Missing: []Range{}, Lost: -1}
	if n > 0 {
		p.First = int64(s.bits.Minimum())
	}
	if next <= 0 {
		p.Beyond = n
		return p
	}

	p.Beyond = n - int64(s.bits.Rank(uint64(next-1)))
	at := p.First
	for it := s.bits.Iterator(); it.HasNext(); {
		o := int64(it.Next())
		if o >= next {
			break
		}
		if o > at {
			p.Missing = append(p.Missing, Range{at, o})
		}
		at = o + 1
	}

	if at < next {
		p.Missing = append(p.Missing, Range{at, next})
	}
	return p
}
