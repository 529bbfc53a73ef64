package expr

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// sortKey is a member of ORDER BY.
type sortKey struct {
	x                *Expr
	desc, nullsFirst bool
}

// packed returns a binary column that has the order of the keys, and from which unpack gets x back. The value decides
// between equal keys, so that the order of rows does not. The result is NULL if one of the first needed of x and the keys is.
func packed(of string, x *Expr, keys []sortKey, needed int) (*Expr, error) {
	name, args := fmt.Sprint("pack ", needed), []*Expr{x}
	for _, k := range keys {
		name, args = fmt.Sprint(name, k.desc, k.nullsFirst), append(args, k.x)
	}
	for _, a := range args {
		if vec.ClassOf(a.Type) == vec.Nested {
			return nil, fmt.Errorf("%s needs values with an order, not %s: use to_json(x), which works only in the dialect sluice", of, a.Type)
		}
	}

	t := schema.Of(schema.Binary)
	return computed(name, Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v[:needed]...)
		var b []byte
		for i := range n {
			if out.IsNull(i) {
				continue
			}

			b = b[:0]
			for k, key := range keys {
				null := v[k+1].IsNull(i)
				b = append(b, byte(bit(null != key.nullsFirst)))
				if null {
					continue
				}
				from := len(b)
				for b = v[k+1].AppendOrder(b, i); key.desc && from < len(b); from++ {
					b[from] = ^b[from]
				}
			}

			b = appendValue(b, v[0], i)
			out.Strs[i] = string(b)
		}

		return out, nil
	})
}

// appendValue appends a value, and then four bytes with 1 + its length, or 0 for NULL.
func appendValue(b []byte, v *vec.Vec, i int) []byte {
	from := len(b)
	switch {
	case v.IsNull(i):
		from++
	case v.Strs != nil:
		b = append(b, v.Strs[i]...)
	default:
		b = v.AppendOrder(b, i)
	}

	return binary.BigEndian.AppendUint32(b, uint32(1+len(b)-from))
}

// unpack sets value i of out to the one at the end of a packed row.
func unpack(row string, out *vec.Vec, i int) {
	const top = 1 << 63
	end := len(row) - 4
	size := int(binary.BigEndian.Uint32([]byte(row[end:]))) - 1

	word := func(at int) uint64 { return binary.BigEndian.Uint64([]byte(row[end-size+at : end-size+at+8])) }
	switch {
	case size < 0:
		out.SetNull(i)
	case out.Strs != nil:
		out.Strs[i] = row[end-size : end]
	case out.Ints != nil:
		out.Ints[i] = int64(word(0) ^ top)
	case out.Floats != nil:
		out.Floats[i] = math.Float64frombits(word(0) ^ (uint64(int64(^word(0))>>63) | top))
	default:
		out.Decs[i] = decimal128.New(int64(word(0)^top), word(8))
	}
}

// unpackRank sets value i of out to one that agg.Collect has kept as its rank.
func unpackRank(rank string, out *vec.Vec, i int) {
	out.SetRank(i, int64(binary.BigEndian.Uint64([]byte(rank))))
}
