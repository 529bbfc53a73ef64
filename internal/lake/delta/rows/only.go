package rows

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/columnar"
)

// restrictTo leaves out all rows except those at some positions, as if they were deleted. It does nothing if only is nil.
func (o *opened) restrictTo(only *roaring64.Bitmap) {
	if only == nil {
		return
	}
	o.deleted = roaring64.Flip(only, 0, uint64(o.file.NumRows()))

	groups := []int{}
	for i, g := range o.file.Meta().RowGroups {
		if hasAny(only, g.FirstRow, g.NumRows) && (o.groups == nil || slices.Contains(o.groups, i)) {
			groups = append(groups, i)
		}
	}
	o.groups = groups
}

// skipOthers makes a read of a file skip the pages without any of some positions.
func (o *opened) skipOthers(opts *columnar.ReadOptions, only *roaring64.Bitmap) {
	opts.Needs = func(first, n int64) bool { return hasAny(only, first, n) }
	if opts.Block > 0 && 2*int64(only.GetCardinality()) < o.file.NumRows() { // The store is local, and most reads are for headers of pages.
		opts.Block = pointBlock
	}
}

// hasAny reports whether one of the n positions from first on is in a set.
func hasAny(set *roaring64.Bitmap, first, n int64) bool {
	it := set.Iterator()
	it.AdvanceIfNeeded(uint64(first))
	return it.HasNext() && it.PeekNext() < uint64(first+n)
}
