package rows

import (
	"context"
	"encoding/binary"
	"math/big"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/columnar/parquet"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/internal/bloom"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/store/cache"
)

// writtenBySluice reports whether a file is ours. Only then are its Bloom filters and its bounds of decimals and floats trusted, since a
// writer that computes them in another way would make us miss rows.
func writtenBySluice(m *parquet.Meta) bool { return strings.HasPrefix(m.CreatedBy, "sluice version ") }

// probeGroups returns those wanted row groups of a file that their Bloom filters do not rule out. It holds the filters of one at a time.
//
// For the condition id = 7, a row group is skipped if its filter proves that it lacks 7. A leaf is the Parquet column that stores a column
// of the table, and each has its own filter.
func (k *skipper) probeGroups(ctx context.Context, t *delta.Table, o *opened) []int {
	m := o.file.Meta()
	if o.add.Size <= wholeFile || !writtenBySluice(m) { // A small file is in memory already.
		return o.groups
	}

	return slices.DeleteFunc(o.groups, func(g int) bool {
		filters := map[*parquet.Node]bloom.Filter{}
		lacks := func(c *boundColumn, values []connectors.Value) bool {
			leaf := k.leaf(c, m)
			if leaf == nil {
				return false
			}
			if _, known := filters[leaf]; !known {
				filters[leaf] = readFilter(ctx, t, o.add, m.RowGroups[g].Columns[leaf.Column].BloomFilter)
			}
			return rulesOut(filters[leaf], values, c.typ, leaf)
		}

		// The scan's condition is evaluated with both the minima and maxima in the footer and the answers of the filters.
		return !k.keepWithout(func(c *boundColumn) bounds { return k.footer(c, m, g) }, lacks)
	})
}

// readFilter returns a Bloom filter of a file, or nil if there is no usable one. The scan then reads the rows, and so reports any lasting
// problem with the file.
func readFilter(ctx context.Context, t *delta.Table, a *delta.Add, at parquet.Range) bloom.Filter {
	if at.Length <= 0 || at.Length > bloom.MaxEncoded {
		return nil
	}
	key, err := t.ObjectKey(a.Path)
	if err != nil {
		return nil
	}

	object := cache.Object{Bucket: t.Bucket(), Key: key, Version: cache.Version{Size: a.Size, Modified: a.ModificationTime}}
	encoded, err := object.ReadRanges(ctx, at)
	if err != nil {
		return nil
	}
	return bloom.Parse(encoded[0])
}

// soughtValues returns the only values for which a test is true, or nil if it is no equality.
func soughtValues(t test) []connectors.Value {
	// An among is a list of alternatives, as in id IN (1, 2).
	if list, ok := t.(*among); ok {
		return list.values
	}
	if term := t.term(); term.Op == Eq && term.Value.State == connectors.Present {
		return []connectors.Value{term.Value}
	}
	return nil
}

// rulesOut reports whether a filter, which may be nil, proves that its leaf has none of the values.
func rulesOut(filter bloom.Filter, values []connectors.Value, t schema.Type, leaf *parquet.Node) bool {
	return filter != nil && !slices.ContainsFunc(values, func(v connectors.Value) bool {
		stored, ok := storedForm(v, t, leaf)
		return !ok || filter.MayContain(stored)
	})
}

// storedForm returns the bytes that a leaf stores for a value of the table's type t. ok is false if they are not known.
//
// The leaf may be older than a widening of the column: the long 7 has four bytes in a file of integers. A value that does not fit the
// leaf is cut off. No row of the file can equal it, so any answer of the filter is safe.
func storedForm(v connectors.Value, t schema.Type, leaf *parquet.Node) (_ []byte, ok bool) {
	switch t.Kind {
	case schema.String, schema.Binary:
		return []byte(v.Str), leaf.Type == parquet.ByteArray
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		return storedInteger(v.Int, leaf)
	case schema.Decimal:
		return storedDecimal(v, leaf)
	}

	return nil, false
}

func storedInteger(n int64, leaf *parquet.Node) (_ []byte, ok bool) {
	if leaf.Type == parquet.Int32 {
		return binary.LittleEndian.AppendUint32(nil, uint32(n)), true
	}
	return binary.LittleEndian.AppendUint64(nil, uint64(n)), leaf.Type == parquet.Int64
}

// These are the limits of a decimal in a table.
const maxDecimalScale, maxDecimalBytes = 38, 16

// storedDecimal converts a decimal to the scale of a leaf, which is 0 for integers: 1.500 is stored as 150 in a decimal(9,2).
func storedDecimal(v connectors.Value, leaf *parquet.Node) (_ []byte, ok bool) {
	// A decimal value has its scale in Int, and its unscaled number in Str.
	from, to := v.Int, int64(leaf.Scale)
	if min(from, to) < 0 || max(from, to) > maxDecimalScale || leaf.TypeLength > maxDecimalBytes {
		return nil, false
	}

	n := connectors.Unscaled(v.Str)
	n.Mul(n, power(10, to))
	n.Quo(n, power(10, from))
	if leaf.Type != parquet.FixedLenByteArray {
		return storedInteger(n.Int64(), leaf)
	}

	n.Mod(n, power(256, int64(leaf.TypeLength))) // This is the two's complement of a negative number.
	return n.FillBytes(make([]byte, leaf.TypeLength)), true
}

func power(base, exponent int64) *big.Int {
	return new(big.Int).Exp(big.NewInt(base), big.NewInt(exponent), nil)
}
