package columnar

import (
	"slices"

	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lake/parquet/bloom"
)

// randomKeyRows is the number of rows after which a row group with random keys ends, since a lookup reads the whole group of its key.
// A Bloom filter of 256 KiB is wrong for 1 % of the lookups in such a group.
const randomKeyRows = 200_000

// keySamples has a sample of the current row group for each key column that may get a Bloom filter, by the index of its leaf.
type keySamples map[int]*bloom.Sample

// add adds the columns of a finished schema that have one of the names.
func (k keySamples) add(root *parquet.Node, names []string) {
	for _, n := range root.Children {
		if !n.IsLeaf() || !slices.Contains(names, n.Name) {
			continue
		}

		// A reader that hashes a value in another form than the stored one misses its row without an error. Released engines do so with
		// decimals, and with integers whose column has been widened since. Equal floats can have different hashes, and engines convert
		// dates and times between calendars and zones. That leaves text, bytes and longs. Silver widens a long key only by a rewrite.
		switch {
		case n.Logical == parquet.LogicalString:
			k[n.Column] = &bloom.Sample{Kind: bloom.Texts}
		case n.Type == parquet.ByteArray:
			k[n.Column] = &bloom.Sample{Kind: bloom.Unordered}
		case n.Type == parquet.Int64 && n.Logical == parquet.NoLogical:
			k[n.Column] = &bloom.Sample{Kind: bloom.Numbers}
		}
	}
}

// room returns how many rows a row group may grow by before full must be asked.
func (k keySamples) room(rows int64) int64 {
	if len(k) == 0 {
		return maxSlice
	}
	return randomKeyRows - rows%randomKeyRows
}

// full reports whether a row group of this many rows should end because its keys are random.
func (k keySamples) full(rows int64) bool {
	for _, sample := range k {
		if rows >= randomKeyRows && sample.Random() {
			return true
		}
	}
	return false
}
