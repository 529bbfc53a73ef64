package rows

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/columnar"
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

// selector is a columnar.ReadOptions.Select.
type selector = func(first int64, n int) []columnar.Run

// skippingOthers returns a selector that skips the batches without any of some positions, and leaves the rest to next, which may be nil.
func skippingOthers(only *roaring64.Bitmap, next selector) selector {
	return func(first int64, n int) []columnar.Run {
		switch {
		case !hasAny(only, first, int64(n)):
			return nil
		case next == nil:
			return []columnar.Run{{From: 0, To: n}}
		}
		return next(first, n)
	}
}

// hasAny reports whether one of the n positions from first on is in a set.
func hasAny(set *roaring64.Bitmap, first, n int64) bool {
	it := set.Iterator()
	it.AdvanceIfNeeded(uint64(first))
	return it.HasNext() && it.PeekNext() < uint64(first+n)
}
