package follow

import (
	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/record"
)

// Keys is a version of a silver table together with the index of its keys.
type Keys struct {
	// Files is the table version that the index is updated to or compared with.
	Files    *table.Files
	Identity record.Identity
	Index    *index.Index
	Past     *index.Past // the ended versions of a history
}

// Rows returns the number of indexed rows, including ended versions.
func (k *Keys) Rows() (n int64) {
	if !k.Identity.Unindexed {
		return k.Index.LiveRows() + k.Past.Len()
	}
	k.Index.Ordinals(func(_ uint32, f *index.File) { n += f.Live() })
	return n
}

// Agrees reports whether the index has as many rows as the table. It returns true if the log has no exact count.
func (k *Keys) Agrees() bool {
	n, exact := k.Files.Snap.NumRecords()
	return !exact || n == k.Rows()
}

func (k *Keys) reader() *record.KeyReader {
	return record.NewKeyReader(k.Files.Snap.Schema(), k.Identity)
}

func has(b *roaring64.Bitmap, row int64) bool { return b != nil && b.Contains(uint64(row)) }

func equal(a, b *roaring64.Bitmap) bool {
	if a == nil || b == nil {
		return (a == nil || a.IsEmpty()) && (b == nil || b.IsEmpty())
	}
	return a.Equals(b)
}
