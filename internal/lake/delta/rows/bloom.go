package rows

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lake/parquet/bloom"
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

// storedForm returns the bytes that a leaf stores for a value of the table's type t. ok is false for the types that get no filters, and
// for a leaf that is older than a widening of the column.
func storedForm(v connectors.Value, t schema.Type, leaf *parquet.Node) (_ []byte, ok bool) {
	switch t.Kind {
	case schema.String, schema.Binary:
		return []byte(v.Str), leaf.Type == parquet.ByteArray
	case schema.Long:
		return binary.LittleEndian.AppendUint64(nil, uint64(v.Int)), leaf.Type == parquet.Int64
	}

	return nil, false
}
