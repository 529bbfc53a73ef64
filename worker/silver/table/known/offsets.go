package known

import "sluice.io/sluice/worker/silver/merge/fold"

// OffsetRange holds the lowest and the highest offset of some records of a partition.
type OffsetRange struct{ First, Last int64 }

// OffsetRanges describes some records, by partition.
type OffsetRanges map[fold.PartKey]OffsetRange

// Add extends the range of a partition to an offset.
func (r OffsetRanges) Add(partition fold.PartKey, offset int64) {
	old, ok := r[partition]
	if !ok {
		old = OffsetRange{offset, offset}
	}
	r[partition] = OffsetRange{min(old.First, offset), max(old.Last, offset)}
}

// Overlap reports whether the two may have a record in common.
func (r OffsetRanges) Overlap(other OffsetRanges) bool {
	for partition, a := range r {
		if b, ok := other[partition]; ok && a.First <= b.Last && b.First <= a.Last {
			return true
		}
	}
	return false
}

// FileOffsets remembers which records the files of an appended table hold, while it meets repeated records.
type FileOffsets struct {
	ByPath map[string]OffsetRanges
	// UsedMs is the time of the last lookup.
	UsedMs int64
}
