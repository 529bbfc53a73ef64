package columnar

import (
	"math"
	"math/bits"
	"slices"

	"sluice.io/sluice/connectors"
)

// A processor cannot predict which values of an optional column are null, and each wrong guess costs more than appending a value. So this
// file first collects the present values of a group in a bit set, and then visits only those.

// groupSize is the most values in such a group. Their bits must fit into a word together with the last byte of a bitmap.
const groupSize = 32

// AppendLongs appends values to a column of longs or timestamps, with a null for each that is not present. It does not check their kinds.
func (b *Builder) AppendLongs(col int, values []*connectors.Value) {
	c := &b.cols[col]
	for group := range slices.Chunk(values, groupSize) {
		c.appendLongs(group)
	}
}

// AppendStrings is like AppendLongs for a string or binary column, and has the limit of AppendString.
func (b *Builder) AppendStrings(col int, values []*connectors.Value) {
	c := &b.cols[col]
	for group := range slices.Chunk(values, groupSize) {
		if err := c.appendStrings(group); err != nil {
			b.err = err
		}
	}
}

// presence returns 1 for a present value, and otherwise 0.
func presence(v *connectors.Value) (bit int) {
	if v.State == connectors.Present {
		bit = 1
	}
	return bit
}

func (c *column) appendLongs(group []*connectors.Value) {
	c.w8 = slices.Grow(c.w8, len(group))[:c.n+len(group)]
	longs := c.w8[c.n:][:len(group)]

	var present uint64
	for i, v := range group {
		bit := presence(v)
		present |= uint64(bit) << (i & 63)
		longs[i] = v.Int * int64(bit)
	}
	c.countGroup(present, len(group))
}

func (c *column) appendStrings(group []*connectors.Value) error {
	if len(c.offs) == 0 {
		c.offs = append(c.offs, 0)
	}
	offs := slices.Grow(c.offs, len(group))[:c.n+1+len(group)]
	bounds := offs[c.n:]

	var present uint64
	end := len(c.data)
	for i, v := range group {
		bit := presence(v)
		present |= uint64(bit) << (i & 63)
		end += len(v.Str) * bit
		bounds[i+1] = int32(end)
	}

	if end > math.MaxInt32 {
		return ErrFull
	}

	c.doubleData(end)
	data := slices.Grow(c.data, end-len(c.data))[:end]
	for left := present; left != 0; left &= left - 1 {
		i := bits.TrailingZeros64(left)
		copy(data[bounds[i]:], group[i].Str)
	}

	c.offs, c.data = offs, data
	c.countGroup(present, len(group))
	return nil
}

// countGroup counts n more values, of which those in a bit set are present.
func (c *column) countGroup(present uint64, n int) {
	c.nulls += n - bits.OnesCount64(present)
	if c.nulls > 0 && c.valid == nil {
		c.beginBitmap()
	}

	if c.valid != nil {
		present <<= c.n & 7
		for at := c.n / 8; 8*at < c.n+n; at++ {
			if at == len(c.valid) {
				c.valid = append(c.valid, 0)
			}
			c.valid[at] |= byte(present)
			present >>= 8
		}
	}

	c.n += n
}
