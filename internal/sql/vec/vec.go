package vec

import (
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// Vec is a column of values of one type. The class of the type determines which member has them.
type Vec struct {
	Type schema.Type
	// Null has the nulls; it is nil if there are none. Other members have arbitrary values at these positions.
	Null   []bool
	Ints   []int64            // booleans, whole numbers, dates and timestamps; also void
	Floats []float64          // float and double
	Decs   []decimal128.Num   // decimals, without their scale
	Strs   []string           // string and binary
	Nested []connectors.Value // all that has parts
}

// Class is how values of a type are held.
type Class uint8

// The classes.
const (
	Ints Class = iota
	Floats
	Decs
	Strs
	Nested
)

// ClassOf returns the class of a type.
func ClassOf(t schema.Type) Class {
	switch t.Kind {
	case schema.Float, schema.Double:
		return Floats
	case schema.Decimal:
		return Decs
	case schema.String, schema.Binary:
		return Strs
	case schema.Array, schema.Map, schema.Struct, schema.Variant:
		return Nested
	}

	return Ints
}

// New returns a column of n values that are zero and not null.
func New(t schema.Type, n int) *Vec {
	v := &Vec{Type: t}
	switch ClassOf(t) {
	case Ints:
		v.Ints = make([]int64, n)
	case Floats:
		v.Floats = make([]float64, n)
	case Decs:
		v.Decs = make([]decimal128.Num, n)
	case Strs:
		v.Strs = make([]string, n)
	case Nested:
		v.Nested = make([]connectors.Value, n)
	}

	if t.Kind == schema.Void {
		v.SetNulls(n)
	}
	return v
}

// SetNulls makes all n values null.
func (v *Vec) SetNulls(n int) {
	v.Null = make([]bool, n)
	for i := range v.Null {
		v.Null[i] = true
	}
}

// Len returns the number of values.
func (v *Vec) Len() int {
	return len(v.Ints) + len(v.Floats) + len(v.Decs) + len(v.Strs) + len(v.Nested)
}

// IsNull reports whether a value is null.
func (v *Vec) IsNull(i int) bool { return v.Null != nil && v.Null[i] }

// SetNull makes a value null.
func (v *Vec) SetNull(i int) {
	if v.Null == nil {
		v.Null = make([]bool, v.Len())
	}
	v.Null[i] = true
}

// Take returns the values at some positions; -1 is null.
func (v *Vec) Take(places []int32) *Vec {
	out := &Vec{Type: v.Type}
	switch {
	case v.Ints != nil:
		out.Ints = take(v.Ints, places)
	case v.Floats != nil:
		out.Floats = take(v.Floats, places)
	case v.Decs != nil:
		out.Decs = take(v.Decs, places)
	case v.Strs != nil:
		out.Strs = take(v.Strs, places)
	case v.Nested != nil:
		out.Nested = take(v.Nested, places)
	default: // it is empty
		out = New(v.Type, len(places))
	}

	if v.Null == nil && !slices.Contains(places, -1) {
		return out
	}
	for k, i := range places {
		if i < 0 || v.IsNull(int(i)) {
			out.SetNull(k)
		}
	}
	return out
}

func take[T any](from []T, places []int32) []T {
	out := make([]T, len(places))
	for k, i := range places {
		if i >= 0 {
			out[k] = from[i]
		}
	}
	return out
}

// Append appends value i of another column of the same class, whose memory may be reused.
func (v *Vec) Append(from *Vec, i int) {
	null := from.IsNull(i)
	if null && v.Null == nil {
		v.Null = make([]bool, v.Len(), v.Len()+1)
	}
	if v.Null != nil {
		v.Null = append(v.Null, null)
	}

	switch ClassOf(v.Type) {
	case Ints:
		v.Ints = append(v.Ints, from.Ints[i])
	case Floats:
		v.Floats = append(v.Floats, from.Floats[i])
	case Decs:
		v.Decs = append(v.Decs, from.Decs[i])
	case Strs:
		v.Strs = append(v.Strs, strings.Clone(from.Strs[i]))
	case Nested:
		v.Nested = append(v.Nested, from.Nested[i])
	}
}

// AppendAll appends all n values of another column of the same class, whose memory must not be reused.
func (v *Vec) AppendAll(from *Vec) {
	n := v.Len()
	if from.Null != nil && v.Null == nil {
		v.Null = make([]bool, n)
	}

	if v.Null != nil {
		if from.Null != nil {
			v.Null = append(v.Null, from.Null...)
		} else {
			v.Null = append(v.Null, make([]bool, from.Len())...)
		}
	}

	switch {
	case from.Ints != nil:
		v.Ints = extend(v.Ints, from.Ints)
	case from.Floats != nil:
		v.Floats = extend(v.Floats, from.Floats)
	case from.Decs != nil:
		v.Decs = extend(v.Decs, from.Decs)
	case from.Strs != nil:
		v.Strs = extend(v.Strs, from.Strs)
	default:
		v.Nested = extend(v.Nested, from.Nested)
	}
}

// extend is append, but doubles a full slice. Growing by a quarter would copy a long column five times.
func extend[T any](to, more []T) []T {
	if need := len(to) + len(more); need > cap(to) {
		to = append(make([]T, 0, max(need, 2*len(to))), to...)
	}
	return append(to, more...)
}

// Slice returns the values from from up to to.
func (v *Vec) Slice(from, to int) *Vec {
	out := &Vec{}
	out.SetSlice(v, from, to)
	return out
}

// SetSlice makes v the same as of.Slice(from, to), without allocating.
func (v *Vec) SetSlice(of *Vec, from, to int) {
	*v = Vec{Type: of.Type}
	if of.Null != nil {
		v.Null = of.Null[from:to]
	}

	switch ClassOf(of.Type) {
	case Ints:
		v.Ints = of.Ints[from:to]
	case Floats:
		v.Floats = of.Floats[from:to]
	case Decs:
		v.Decs = of.Decs[from:to]
	case Strs:
		v.Strs = of.Strs[from:to]
	case Nested:
		v.Nested = of.Nested[from:to]
	}
}

// Bytes returns about how much memory the values use.
func (v *Vec) Bytes() int64 {
	n := int64(len(v.Null) + 8*len(v.Ints) + 8*len(v.Floats) + 16*len(v.Decs) + 16*len(v.Strs) + 200*len(v.Nested))
	for _, s := range v.Strs {
		n += int64(len(s))
	}
	return n
}

// Same returns a column with n copies of value i.
func (v *Vec) Same(i, n int) *Vec {
	one := v.Slice(i, i+1)
	out := &Vec{
		Type:   v.Type,
		Ints:   repeat(one.Ints, n),
		Floats: repeat(one.Floats, n),
		Decs:   repeat(one.Decs, n),
		Strs:   repeat(one.Strs, n),
		Nested: repeat(one.Nested, n),
	}
	if v.IsNull(i) {
		out.SetNulls(n)
	}
	return out
}

func repeat[T any](one []T, n int) []T {
	if one == nil {
		return nil
	}
	return slices.Repeat(one, n)
}
