package vec

import (
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// FromArrow returns the values of an array with the type columnar.ArrowType(t). They may share its memory.
func FromArrow(a arrow.Array, t schema.Type) *Vec {
	v := &Vec{Type: t}
	n := a.Len()
	switch a := a.(type) {
	case *array.Int64:
		v.Ints = a.Int64Values()
	case *array.Int32:
		v.Ints = widen(a.Int32Values())
	case *array.Int16:
		v.Ints = widen(a.Int16Values())
	case *array.Int8:
		v.Ints = widen(a.Int8Values())
	case *array.Date32:
		v.Ints = widen(a.Date32Values())
	case *array.Timestamp:
		v.Ints = arrow.GetData[int64](arrow.GetBytes(a.TimestampValues()))
	case *array.Boolean:
		v.Ints = make([]int64, n)
		for i := range v.Ints {
			v.Ints[i] = int64(bit(a.Value(i)))
		}
	case *array.Float64:
		v.Floats = a.Float64Values()
	case *array.Float32:
		v.Floats = make([]float64, n)
		for i, f := range a.Float32Values() {
			v.Floats[i] = float64(f)
		}
	case *array.Decimal128:
		v.Decs = a.Values()
	case *array.String:
		v.Strs = make([]string, n)
		for i := range v.Strs {
			v.Strs[i] = a.Value(i)
		}
	case *array.Binary:
		v.Strs = make([]string, n)
		for i := range v.Strs {
			v.Strs[i] = a.ValueString(i)
		}
	default:
		if ClassOf(t) != Nested {
			return New(t, n) // void
		}
		v.Nested = make([]connectors.Value, n)
		for i := range v.Nested {
			v.Nested[i] = columnar.ValueAt(a, t, i)
		}
	}

	if a.NullN() > 0 {
		v.Null = make([]bool, n)
		for i := range v.Null {
			v.Null[i] = a.IsNull(i)
		}
	}
	return v
}

func widen[T ~int8 | ~int16 | ~int32 | ~int64](from []T) []int64 {
	out := make([]int64, len(from))
	for i, x := range from {
		out[i] = int64(x)
	}
	return out
}

// Record returns a record with columns of n rows.
func Record(s schema.Schema, cols []*Vec, n int) (arrow.Record, error) {
	b := columnar.NewBuilder(s)
	for c, v := range cols {
		for i := range n {
			switch {
			case v.IsNull(i):
				b.AppendNull(c)
			case v.Nested != nil:
				if err := b.Append(c, v.Nested[i]); err != nil {
					return nil, err
				}
			case v.Type.Kind == schema.Boolean:
				b.AppendBool(c, v.Ints[i] != 0)
			case v.Ints != nil:
				b.AppendInt(c, v.Ints[i])
			case v.Floats != nil:
				b.AppendFloat(c, v.Floats[i])
			case v.Decs != nil:
				b.AppendDecimal(c, v.Decs[i])
			default:
				b.AppendString(c, v.Strs[i])
			}
		}
	}

	return b.NewRecord(), nil
}

// ValueOf returns a column with a single value. ok is false if a decimal has more than 38 digits.
func ValueOf(x connectors.Value, t schema.Type) (v *Vec, ok bool) {
	v = New(t, 1)
	if x.State != connectors.Present {
		v.SetNull(0)
		return v, true
	}

	switch ClassOf(t) {
	case Ints:
		v.Ints[0] = x.Int
	case Floats:
		v.Floats[0] = x.Float64()
	case Decs:
		n := connectors.Unscaled(x.Str)
		if n.BitLen() > 127 {
			return v, false
		}
		v.Decs[0] = decimal128.FromBigInt(n)
	case Strs:
		v.Strs[0] = x.Str
	case Nested:
		v.Nested[0] = x
	}

	return v, true
}

// Value returns a value in the form that changes have.
func (v *Vec) Value(i int) connectors.Value {
	if v.IsNull(i) {
		return connectors.NullValue()
	}

	switch ClassOf(v.Type) {
	case Floats:
		return connectors.Value{State: connectors.Present, Kind: v.Type.Kind, Int: connectors.Float(v.Floats[i]).Int}
	case Decs:
		return connectors.Dec(string(connectors.AppendUnscaled(nil, v.Decs[i].BigInt())), v.Type.Scale)
	case Strs:
		return connectors.Value{State: connectors.Present, Kind: v.Type.Kind, Str: v.Strs[i]}
	case Nested:
		return v.Nested[i]
	}

	return connectors.Value{State: connectors.Present, Kind: v.Type.Kind, Int: v.Ints[i]}
}
