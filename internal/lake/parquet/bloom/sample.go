package bloom

import (
	"cmp"
	"slices"
)

const (
	// MinKeys is the number of distinct values below which a column gets no filter.
	MinKeys = 64
	// maxSampled limits the keys of a Sample.
	maxSampled = 256
	// minGap is the mean distance between numbers from which they count as random. Serial numbers are closer together, also if they arrive
	// in no order, as updates do.
	minGap = 1024
)

// Kind says how the keys of a column compare.
type Kind uint8

const (
	// Texts are ordered by Key.Text.
	Texts Kind = iota
	// Numbers are ordered by Key.Number.
	Numbers
	// Unordered keys have no minimum and maximum in the statistics, so only a filter can rule one out.
	Unordered
)

// Key is the approximate position of a value in the order of its column. Only one of the fields is set.
type Key struct {
	Number float64
	Text   string
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Text, b.Text))
}

// Sample holds evenly spaced keys of one column of a row group, in the order of the rows.
type Sample struct {
	Kind Kind

	keys  []Key
	seen  int  // the number of keys so far
	shift uint // keys[i] is the key at position i << shift
}

// Add takes note of the next n keys. It calls key for only a few of them.
func (s *Sample) Add(n int, key func(i int) Key) {
	for s.next() < s.seen+n {
		s.keys = append(s.keys, key(s.next()-s.seen))
		if len(s.keys) == maxSampled {
			s.thin()
		}
	}
	s.seen += n
}

// next returns the position of the next key to keep.
func (s *Sample) next() int { return len(s.keys) << s.shift }

// thin drops every second key.
func (s *Sample) thin() {
	for i := range len(s.keys) / 2 {
		s.keys[i] = s.keys[2*i]
	}
	s.keys = s.keys[:len(s.keys)/2]
	s.shift++
}

// Reset empties the sample for the next row group.
func (s *Sample) Reset() { *s = Sample{Kind: s.Kind, keys: s.keys[:0]} }

// Random reports whether the keys are random, so that the range of one row group is much like that of any other.
func (s *Sample) Random() bool {
	switch {
	case s.seen < MinKeys:
		return false
	case s.Kind == Unordered:
		return true
	case s.Kind == Numbers && s.meanGap() < minGap:
		return false
	}

	// Keys that follow the time may come from several Kafka partitions. In long runs (1 3 5 7 2 4 6 8) most are above their predecessor,
	// and in short runs (2 1 4 3 6 5 8 7) they are above a key that is further back. Random keys have no trend at either distance.
	return !s.hasTrend(1) && !s.hasTrend(len(s.keys)/8)
}

func (s *Sample) meanGap() float64 {
	lowest, highest := slices.MinFunc(s.keys, compareKeys), slices.MaxFunc(s.keys, compareKeys)
	return (highest.Number - lowest.Number) / float64(s.seen)
}

// hasTrend reports whether at least three quarters of the steps over a distance go in one direction. Equal keys are no step.
func (s *Sample) hasTrend(distance int) bool {
	var rises, falls int
	for i, later := range s.keys[distance:] {
		switch compareKeys(s.keys[i], later) {
		case -1:
			rises++
		case 1:
			falls++
		}
	}

	return 4*max(rises, falls) >= 3*(rises+falls)
}
