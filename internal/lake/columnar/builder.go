package columnar

import (
	"errors"
	"fmt"
	"math"
	"unsafe"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

var (
	// ErrKind means that a value does not have the type of its column. Nothing was appended.
	ErrKind = errors.New("value is not of its column's type")
	// ErrFull means that a column holds 2 GiB of strings: take the record and continue.
	ErrFull = errors.New("batch is full")
)

// Builder collects rows as columns. Append one value to each column, then continue with the next row. A Builder is
// owned by one goroutine.
//
// The typed methods are for the hot path and do not check the column's type: a wrong call results in a wrong record or
// a panic. Append checks.
type Builder struct {
	schema schema.Schema
	arrow  *arrow.Schema
	cols   []column
	err    error
}

// column holds the memory of a column, or of a part of a nested one.
type column struct {
	typ   schema.Type
	arrow arrow.DataType
	n     int
	nulls int
	valid []byte // bitmap; nil while there are no nulls

	bits []byte // boolean
	w1   []int8
	w2   []int16
	w4   []int32 // also the bits of floats
	w8   []int64 // also the bits of doubles
	dec  []decimal128.Num
	offs []int32
	data []byte
	kids []column
}

// NewBuilder returns a builder for a schema. If Arrow has no counterpart for a type, Append and NewRecord return an
// error.
func NewBuilder(s schema.Schema) *Builder {
	b := &Builder{schema: s}
	b.arrow, b.err = ArrowSchema(s)
	if b.err != nil {
		b.arrow = arrow.NewSchema(nil, nil)
		return b
	}

	b.cols = make([]column, len(s.Fields))
	for i, f := range s.Fields {
		b.cols[i] = newColumn(f.Type, b.arrow.Field(i).Type)
	}
	return b
}

func newColumn(t schema.Type, at arrow.DataType) column {
	c := column{typ: t, arrow: at}
	switch t.Kind {
	case schema.Array:
		c.kids = []column{newColumn(*t.Elem, at.(*arrow.ListType).Elem())}
	case schema.Map:
		m := at.(*arrow.MapType)
		c.kids = []column{newColumn(*t.Key, m.KeyType()), newColumn(*t.Elem, m.ItemType())}
	case schema.Struct, schema.Variant:
		fields := t.Fields
		if t.Kind == schema.Variant {
			fields = variantFields
		}
		st := at.(*arrow.StructType)
		for i, f := range fields {
			c.kids = append(c.kids, newColumn(f.Type, st.Field(i).Type))
		}
	}

	return c
}

// Schema returns the schema of the rows.
func (b *Builder) Schema() schema.Schema { return b.schema }

// Len returns the number of rows, which is that of the values in the longest column.
func (b *Builder) Len() int {
	n := 0
	for i := range b.cols {
		n = max(n, b.cols[i].n)
	}
	return n
}

// Bytes returns approximately how much memory the rows take.
func (b *Builder) Bytes() int64 {
	var n int64
	for i := range b.cols {
		n += b.cols[i].bytes()
	}
	return n
}

func (c *column) bytes() int64 {
	n := int64(len(c.bits) + len(c.valid) + len(c.w1) + 2*len(c.w2) + 4*len(c.w4) + 8*len(c.w8) + 16*len(c.dec) + 4*len(c.offs) + len(c.data))
	for i := range c.kids {
		n += c.kids[i].bytes()
	}
	return n
}

// Append appends a value to a column, or a null unless the value is present. An integer fits any integer column whose
// range includes it, a float fits a double column, and a decimal fits a column whose scale and precision can hold it
// exactly.
func (b *Builder) Append(col int, v connectors.Value) error {
	if b.err != nil {
		return b.err
	}
	c := &b.cols[col]
	if err := c.append(v); err != nil {
		return fmt.Errorf("column %q: %w", b.schema.Fields[col].Name, err)
	}
	return nil
}

func (c *column) append(v connectors.Value) error {
	if v.State != connectors.Present {
		c.appendNull()
		return nil
	}

	mismatch := func() error { return fmt.Errorf("%w: %s in a column of %s", ErrKind, v.Kind, c.typ) }
	switch c.typ.Kind {
	case schema.Boolean:
		if v.Kind != schema.Boolean {
			return mismatch()
		}
		c.appendBool(v.Int != 0)
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		if v.Kind < schema.Byte || v.Kind > schema.Long {
			return mismatch()
		}
		if !InRange(c.typ.Kind, v.Int) {
			return fmt.Errorf("%w: %d in a column of %s", ErrKind, v.Int, c.typ)
		}
		c.appendInt(v.Int)
	case schema.Date:
		if v.Kind != schema.Date || !InRange(schema.Integer, v.Int) {
			return mismatch()
		}
		c.appendInt(v.Int)
	case schema.Timestamp, schema.TimestampNTZ:
		if v.Kind != c.typ.Kind {
			return mismatch()
		}
		c.appendInt(v.Int)
	case schema.Float, schema.Double:
		if v.Kind != c.typ.Kind && !(v.Kind == schema.Float && c.typ.Kind == schema.Double) {
			return mismatch()
		}
		c.appendFloat(v.Float64())
	case schema.Decimal:
		if v.Kind != schema.Decimal {
			return mismatch()
		}

		n, ok := parseUnscaled(v.Str)
		if ok {
			n, ok = rescale(n, int(v.Int), c.typ.Scale)
		}
		if !ok || !fitsPrecision(n, c.typ.Precision) {
			return fmt.Errorf("%w: the decimal does not fit %s", ErrKind, c.typ)
		}
		c.appendDecimal(n)
	case schema.String, schema.Binary:
		if v.Kind != c.typ.Kind {
			return mismatch()
		}
		return c.appendString(v.Str)
	case schema.Array, schema.Map, schema.Struct, schema.Variant:
		if v.Kind != c.typ.Kind {
			return mismatch()
		}
		return c.appendNested(v.Kids())
	default:
		return mismatch()
	}

	return nil
}

// appendNested removes what it has appended if a part does not fit.
func (c *column) appendNested(kids []connectors.Value) error {
	marks := make([]int, len(c.kids))
	for i := range c.kids {
		marks[i] = c.kids[i].n
	}

	undo := func(err error) error {
		for i := range c.kids {
			c.kids[i].truncate(marks[i])
		}
		return err
	}

	switch c.typ.Kind {
	case schema.Array:
		for i := range kids {
			if err := c.kids[0].append(kids[i]); err != nil {
				return undo(fmt.Errorf("element %d: %w", i, err))
			}
		}
	case schema.Map:
		if len(kids)%2 != 0 {
			return undo(fmt.Errorf("%w: map of %d parts", ErrKind, len(kids)))
		}

		for i := range kids {
			if i%2 == 0 && kids[i].State != connectors.Present {
				return undo(fmt.Errorf("%w: map with a null key", ErrKind))
			}
			if err := c.kids[i%2].append(kids[i]); err != nil {
				return undo(fmt.Errorf("map entry %d: %w", i/2, err))
			}
		}
	default:
		if len(kids) != len(c.kids) {
			return undo(fmt.Errorf("%w: %d fields, %s has %d", ErrKind, len(kids), c.typ, len(c.kids)))
		}
		for i := range kids {
			if err := c.kids[i].append(kids[i]); err != nil {
				return undo(fmt.Errorf("field %d: %w", i, err))
			}
		}
	}

	c.present()
	if c.typ.Kind == schema.Array || c.typ.Kind == schema.Map {
		c.closeList()
	}
	return nil
}

// closeList records the end of the current list, which c.n already counts.
func (c *column) closeList() {
	if len(c.offs) == 0 {
		c.offs = append(c.offs, 0)
	}
	c.offs = append(c.offs, int32(c.kids[0].n))
}

// present counts one more value that is not null.
func (c *column) present() {
	if c.valid != nil {
		if c.n&7 == 0 {
			c.valid = append(c.valid, 0)
		}
		c.valid[c.n>>3] |= 1 << (c.n & 7)
	}
	c.n++
}

// beginBitmap creates the bitmap of a column that has had no null so far.
func (c *column) beginBitmap() {
	c.valid = make([]byte, (c.n+7)/8, (c.n+7)/8+64)
	for i := range c.valid {
		c.valid[i] = 0xff
	}
	if r := c.n & 7; r != 0 {
		c.valid[len(c.valid)-1] = 1<<r - 1
	}
}

func (c *column) appendNull() {
	if c.valid == nil {
		c.beginBitmap()
	}

	if c.n&7 == 0 {
		c.valid = append(c.valid, 0)
	}
	c.nulls++

	switch c.typ.Kind {
	case schema.Boolean:
		if c.n&7 == 0 {
			c.bits = append(c.bits, 0)
		}
	case schema.Byte:
		c.w1 = append(c.w1, 0)
	case schema.Short:
		c.w2 = append(c.w2, 0)
	case schema.Integer, schema.Float, schema.Date:
		c.w4 = append(c.w4, 0)
	case schema.Long, schema.Double, schema.Timestamp, schema.TimestampNTZ:
		c.w8 = append(c.w8, 0)
	case schema.Decimal:
		c.dec = append(c.dec, decimal128.Num{})
	case schema.String, schema.Binary:
		if len(c.offs) == 0 {
			c.offs = append(c.offs, 0)
		}
		c.offs = append(c.offs, int32(len(c.data)))
	case schema.Array, schema.Map:
		c.closeList()
	case schema.Struct, schema.Variant:
		for i := range c.kids {
			c.kids[i].appendNull()
		}
	}

	c.n++
}

func (c *column) appendBool(v bool) {
	if c.n&7 == 0 {
		c.bits = append(c.bits, 0)
	}
	if v {
		c.bits[c.n>>3] |= 1 << (c.n & 7)
	}
	c.present()
}

func (c *column) appendInt(i int64) {
	switch c.typ.Kind {
	case schema.Byte:
		c.w1 = append(c.w1, int8(i))
	case schema.Short:
		c.w2 = append(c.w2, int16(i))
	case schema.Integer, schema.Date:
		c.w4 = append(c.w4, int32(i))
	default:
		c.w8 = append(c.w8, i)
	}

	c.present()
}

func (c *column) appendFloat(f float64) {
	if c.typ.Kind == schema.Float {
		c.w4 = append(c.w4, int32(math.Float32bits(float32(f))))
	} else {
		c.w8 = append(c.w8, int64(math.Float64bits(f)))
	}
	c.present()
}

func (c *column) appendDecimal(n decimal128.Num) {
	c.dec = append(c.dec, n)
	c.present()
}

// maxDoubled is the size up to which the memory of a column's texts doubles. append adds only a quarter, and so copies them five times.
const maxDoubled = 256 << 10

// doubleData doubles the memory of the texts if it is small and has less than need bytes.
func (c *column) doubleData(need int) {
	if need > cap(c.data) && need < maxDoubled {
		c.data = append(make([]byte, 0, len(c.data)+need), c.data...)
	}
}

func (c *column) appendString(s string) error {
	if len(c.data)+len(s) > math.MaxInt32 {
		return ErrFull
	}
	if len(c.offs) == 0 {
		c.offs = append(c.offs, 0)
	}

	c.doubleData(len(c.data) + len(s))
	c.data = append(c.data, s...)
	c.offs = append(c.offs, int32(len(c.data)))
	c.present()
	return nil
}

// truncate removes everything after the first n values.
func (c *column) truncate(n int) {
	if n >= c.n {
		return
	}

	cut := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		b = b[:(n+7)/8]
		if r := n & 7; r != 0 {
			b[len(b)-1] &= 1<<r - 1
		}
		return b
	}

	if c.valid != nil {
		for i := n; i < c.n; i++ {
			if c.valid[i>>3]>>(i&7)&1 == 0 {
				c.nulls--
			}
		}
	}

	c.valid = cut(c.valid)
	switch c.typ.Kind {
	case schema.Boolean:
		c.bits = cut(c.bits)
	case schema.Byte:
		c.w1 = c.w1[:n]
	case schema.Short:
		c.w2 = c.w2[:n]
	case schema.Integer, schema.Float, schema.Date:
		c.w4 = c.w4[:n]
	case schema.Long, schema.Double, schema.Timestamp, schema.TimestampNTZ:
		c.w8 = c.w8[:n]
	case schema.Decimal:
		c.dec = c.dec[:n]
	case schema.String, schema.Binary:
		c.offs = c.offs[:n+1]
		c.data = c.data[:c.offs[n]]
	case schema.Array, schema.Map:
		c.offs = c.offs[:n+1]
		for i := range c.kids {
			c.kids[i].truncate(int(c.offs[n]))
		}
	case schema.Struct, schema.Variant:
		for i := range c.kids {
			c.kids[i].truncate(n)
		}
	}

	c.n = n
}

// AppendNull appends a null to a column of any type.
func (b *Builder) AppendNull(col int) { b.cols[col].appendNull() }

// AppendBool appends to a boolean column.
func (b *Builder) AppendBool(col int, v bool) { b.cols[col].appendBool(v) }

// AppendInt appends to a column of integers, dates (days) or timestamps (microseconds). The number must be in the
// column's range.
func (b *Builder) AppendInt(col int, i int64) { b.cols[col].appendInt(i) }

// AppendFloat appends to a float or double column.
func (b *Builder) AppendFloat(col int, f float64) { b.cols[col].appendFloat(f) }

// AppendDecimal appends an unscaled number to a decimal column. It must have the column's scale and fit its precision.
func (b *Builder) AppendDecimal(col int, n decimal128.Num) { b.cols[col].appendDecimal(n) }

// AppendString appends to a string or binary column. If the column would exceed 2 GiB it gets a null instead, and
// NewRecord panics: watch Bytes.
func (b *Builder) AppendString(col int, s string) {
	if err := b.cols[col].appendString(s); err != nil {
		b.err = err
		b.cols[col].appendNull()
	}
}

// AppendBytes appends a copy of s to a string or binary column.
func (b *Builder) AppendBytes(col int, s []byte) {
	b.AppendString(col, unsafe.String(unsafe.SliceData(s), len(s)))
}

// NewRecord returns the rows as a record and empties the builder. Columns that are shorter than the longest one are
// filled with nulls.
//
// It panics if a column exceeded 2 GiB of strings, since the rows would be wrong.
func (b *Builder) NewRecord() arrow.Record { return b.record((*column).take) }

// View returns the rows as a record in the builder's own memory, which is valid until the next append, Reset or
// Release. It panics like NewRecord.
func (b *Builder) View() arrow.Record { return b.record((*column).view) }

func (b *Builder) record(data func(*column) *array.Data) arrow.Record {
	if b.err != nil {
		panic("columnar: " + b.err.Error())
	}

	n := b.Len()
	arrs := make([]arrow.Array, len(b.cols))
	for i := range b.cols {
		c := &b.cols[i]
		for c.n < n {
			c.appendNull()
		}
		arrs[i] = array.MakeFromData(data(c))
	}

	return array.NewRecord(b.arrow, arrs, int64(n))
}

// Reset empties the builder and keeps its memory.
func (b *Builder) Reset() {
	if errors.Is(b.err, ErrFull) {
		b.err = nil
	}
	for i := range b.cols {
		b.cols[i].reset()
	}
}

// Release empties the builder and frees its memory. The builder can be used again.
func (b *Builder) Release() {
	for i := range b.cols {
		b.cols[i] = newColumn(b.schema.Fields[i].Type, b.arrow.Field(i).Type)
	}
}

// InRange reports whether a kind of integer can hold i.
func InRange(k schema.Kind, i int64) bool {
	switch k {
	case schema.Byte:
		return i >= math.MinInt8 && i <= math.MaxInt8
	case schema.Short:
		return i >= math.MinInt16 && i <= math.MaxInt16
	case schema.Integer:
		return i >= math.MinInt32 && i <= math.MaxInt32
	}
	return true
}
