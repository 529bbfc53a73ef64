package optimize

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
)

// input is a file whose rows were rewritten.
type input struct {
	add   *delta.Add // as it was read
	start int64      // position of its first live row in the output
	rows  int64      // including deleted rows
	gone  *roaring64.Bitmap
}

// live returns the number of rows that the input contributes.
func (in *input) live() int64 {
	if in.gone == nil {
		return in.rows
	}
	return in.rows - int64(in.gone.GetCardinality())
}

// carry adds to out the new positions of rows that are deleted in now but were not in the input. If present is false
// the file is gone, and with it all its rows.
func (in *input) carry(now *roaring64.Bitmap, present bool, out *roaring64.Bitmap) error {
	if !present {
		out.AddRange(uint64(in.start), uint64(in.start+in.live()))
		return nil
	}
	if in.gone != nil {
		if now == nil || roaring64.AndNot(in.gone, now).GetCardinality() > 0 {
			return fmt.Errorf("%w: rows of %s were restored", delta.ErrConcurrentRemove, in.add.Path)
		}
	}
	if now == nil {
		return nil
	}

	it := now.Iterator()
	var skip roaring64.IntPeekable64
	if in.gone != nil {
		skip = in.gone.Iterator()
	}

	before := int64(0) // rows of gone before the current position
	for it.HasNext() {
		p := it.Next()
		for skip != nil && skip.HasNext() && skip.PeekNext() < p {
			skip.Next()
			before++
		}

		if skip != nil && skip.HasNext() && skip.PeekNext() == p {
			continue
		}
		if int64(p) >= in.rows {
			return fmt.Errorf("the deletion vector of %s deletes row %d of %d", in.add.Path, p, in.rows)
		}
		out.Add(uint64(in.start + int64(p) - before))
	}

	return nil
}
