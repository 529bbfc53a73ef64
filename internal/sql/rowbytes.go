package sql

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the bytes in which a View holds rows. Those of appendValue are also in saved states: see stateVersion.

// heldRows yields rows as appendRow writes them, each with its number of copies.
type heldRows = iter.Seq2[[]byte, int64]

// heldBatchBytes limits the bytes of the rows that are decoded into one batch.
const heldBatchBytes = 1 << 20

// appendRow appends some columns of row i.
func appendRow(dst []byte, b *expr.Batch, cols []int, i int) []byte {
	for _, c := range cols {
		dst = appendValue(dst, b.Cols[c], i)
	}
	return dst
}

// appendEqual appends bytes that are the same for equal values, such as 1.5 and 1.50, or 0 and -0.
func appendEqual(dst []byte, v *vec.Vec, i int) []byte {
	switch {
	case v.Floats != nil || v.Nested != nil:
		return v.AppendKey(dst, i)
	case v.Strs != nil && (v.Type.Precision != 0 || v.HasSpellings()):
		return appendValue(dst, v.Slice(i, i+1).Canonical(), 0)
	}
	return appendValue(dst, v, i)
}

func appendValue(dst []byte, v *vec.Vec, i int) []byte {
	if v.IsNull(i) {
		return append(dst, 0)
	}

	dst = append(dst, 1)
	switch {
	case v.Ints != nil:
		return binary.AppendVarint(dst, v.Ints[i])
	case v.Floats != nil:
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.Floats[i]))
	case v.Decs != nil:
		low := int64(v.Decs[i].LowBits())
		return binary.AppendVarint(binary.AppendVarint(dst, low), v.Decs[i].HighBits()^low>>63)
	case v.Strs != nil:
		return appendText(dst, v.Strs[i])
	}

	return appendNested(dst, v.Nested[i])
}

func appendText(dst []byte, s string) []byte {
	return append(binary.AppendVarint(dst, int64(len(s))), s...)
}

func appendNested(dst []byte, x connectors.Value) []byte {
	dst = binary.AppendVarint(append(dst, byte(x.State), byte(x.Kind)), int64(len(x.Kids())))
	for _, kid := range x.Kids() {
		dst = appendNested(dst, kid)
	}
	return appendText(binary.AppendVarint(dst, x.Int), x.Str)
}

// rowReader is the rest of a row's bytes.
type rowReader []byte

func (r *rowReader) take(n int) []byte {
	b := (*r)[:n]
	*r = (*r)[n:]
	return b
}

func (r *rowReader) number() int64 {
	x, n := binary.Varint(*r)
	r.take(n)
	return x
}

func (r *rowReader) text() string { return string(r.take(int(r.number()))) }

// value appends the next value to a column.
func (r *rowReader) value(v *vec.Vec) {
	if r.take(1)[0] == 0 {
		null := vec.New(v.Type, 1)
		null.SetNull(0)
		v.Append(null, 0)
		return
	}

	if v.Null != nil {
		v.Null = append(v.Null, false)
	}

	switch {
	case v.Ints != nil:
		v.Ints = push(v.Ints, r.number())
	case v.Floats != nil:
		v.Floats = push(v.Floats, math.Float64frombits(binary.LittleEndian.Uint64(r.take(8))))
	case v.Decs != nil:
		low := r.number()
		v.Decs = push(v.Decs, decimal128.New(r.number()^low>>63, uint64(low)))
	case v.Strs != nil:
		v.Strs = push(v.Strs, r.text())
	default:
		v.Nested = append(v.Nested, r.nested())
	}
}

// push is like append, but doubles the capacity of long slices too.
func push[T any](to []T, x T) []T {
	if len(to) == cap(to) {
		to = append(make([]T, 0, 2*len(to)+1), to...)
	}
	return append(to, x)
}

func (r *rowReader) nested() connectors.Value {
	head := r.take(2)
	x := connectors.Value{Kind: schema.Kind(head[1])}
	if n := r.number(); n > 0 || nestedType(schema.Type{Kind: x.Kind}) {
		kids := make([]connectors.Value, n)
		for i := range kids {
			kids[i] = r.nested()
		}
		x = connectors.Nested(x.Kind, kids)
	}

	x.State = connectors.State(head[0])
	x.Int = r.number()
	x.Str = r.text()
	return x
}

// decoded returns the stream of held rows that have some columns.
func (v *View) decoded(cols []int, parts ...heldRows) stream {
	return func(_ bool, emit func(*expr.Batch) error) (err error) {
		b, bytes, step := v.run.gathered(cols), 0, v.run.step()
		flush := func() error {
			if err := v.check(); err != nil || b.N == 0 {
				return err
			}
			full := b
			b, bytes = v.run.gathered(cols), 0
			return emit(full)
		}

		add := func(row []byte, n int64) bool {
			for ; n > 0 && err == nil; n-- {
				r := rowReader(row)
				for _, c := range cols {
					r.value(b.Cols[c])
				}
				b.N++
				bytes += len(row)
				if b.N >= step || bytes >= heldBatchBytes {
					err = flush()
				}
			}

			return err == nil
		}

		for _, rows := range parts {
			rows(add)
			if err != nil {
				return err
			}
		}

		return flush()
	}
}

// appendOrdered appends bytes that are ordered as ORDER BY orders value i. Those of no other value begin with them.
func appendOrdered(dst []byte, v *vec.Vec, i int, desc, nullsFirst bool) []byte {
	switch {
	case v.IsNull(i) && nullsFirst:
		return append(dst, 0)
	case v.IsNull(i):
		return append(dst, 2)
	}

	from := len(dst) + 1
	dst = v.AppendOrder(append(dst, 1), i)
	for k := from; desc && k < len(dst); k++ {
		dst[k] = ^dst[k]
	}
	return dst
}

// endOrdered ends a held row that begins with the n bytes of its order.
func endOrdered(row []byte, n int) []byte { return binary.LittleEndian.AppendUint32(row, uint32(n)) }

// splitOrdered returns the bytes of the order of such a row, and those of its columns.
func splitOrdered(row []byte) (order, columns []byte) {
	end := len(row) - 4
	n := binary.LittleEndian.Uint32(row[end:])
	return row[:n], row[n:end]
}
