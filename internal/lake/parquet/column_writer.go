package parquet

import (
	"encoding/binary"
	"fmt"
	"math"
)

// ColumnWriter encodes a column of the current row group of its FileWriter. It is owned by one goroutine, but columns
// of a file may be written concurrently.
type ColumnWriter struct {
	leaf  *Node
	opts  *WriterOptions
	order Order

	levels Vector   // Defs and Reps of the current page
	rows   int      // rows in the current page
	plain  []byte   // its encoded values, if there is no dictionary; only growPlain may allocate it
	page   []byte   // the memory of plain, which begins with a gap for the levels
	bit    int      // number of booleans in plain
	idx    []uint32 // its values, if there is a dictionary
	dict   *dictionary
	spare  *dictionary // memory for the next dictionary
	noDict bool
	sizer  pageSizer

	pages       pageList // finished pages
	written     [][2]int // rows and bytes of each finished page
	head        []byte   // header of a page
	codec       Codec    // codec of the row group, set with its first page
	hasCodec    bool
	usedDict    bool
	usedPlain   bool
	usedPacked  bool
	prefixed    bool // strings of the row group without dictionary are DELTA_BYTE_ARRAY
	matching    matching
	entries     int64
	uncomp      int64
	unencoded   int64      // total length of the row group's byte arrays
	work        *workspace // nil unless a page is being encoded
	chunk       Stats      // statistics of the row group
	dictPresent int64
}

// newColumnWriter returns a writer. If old is not nil it must be empty, and is reused.
func newColumnWriter(leaf *Node, opts *WriterOptions, old *ColumnWriter) *ColumnWriter {
	c := old
	if c == nil {
		c = &ColumnWriter{}
	}
	c.leaf, c.opts, c.order = leaf, opts, orderOf(leaf)
	c.noDict = leaf.Type == Boolean || opts.NoDictionary
	c.chunk.Order = c.order
	return c
}

// empty forgets all but the memory that is worth keeping.
func (c *ColumnWriter) empty() {
	c.pages.reset()
	*c = ColumnWriter{
		plain:  c.plain[:0],
		page:   c.page,
		head:   c.head[:0],
		pages:  c.pages,
		idx:    c.idx[:0],
		levels: Vector{Reps: c.levels.Reps[:0]},
		spare:  c.spare,
	}
}

func orderOf(n *Node) Order {
	switch n.Type {
	case Int32, Int64:
		if n.Logical == LogicalInt && !n.Signed {
			return Unordered
		}
		return SignedInt
	case Float, Double:
		return FloatOrder
	case ByteArray:
		if n.Logical == LogicalString {
			return BytesOrder
		}
	case FixedLenByteArray:
		if n.Logical == LogicalDecimal {
			return DecimalOrder
		}
	}

	return Unordered
}

// Write appends complete rows. It does not change or keep v.
func (c *ColumnWriter) Write(v *Vector) error {
	c.sampleKeys(v)

	at, val := 0, 0
	for at < v.N {
		n, rows := c.fit(v, at)
		present := n
		if v.Defs != nil {
			var err error
			present, err = countLevel(v.Defs[at:at+n], c.leaf.MaxDef)
			if err != nil {
				return err
			}
		}

		c.addLevels(v, at, n)
		c.rows += rows
		c.entries += int64(n)
		c.chunk.Nulls += int64(n - present)
		c.chunk.Values += int64(present)
		if err := c.addValues(v, val, present); err != nil {
			return err
		}

		at, val = at+n, val+present
		if c.pageIsFull() {
			if err := c.flushPage(); err != nil {
				return err
			}
		}
	}

	return nil
}

// Repeat appends n rows that are equal to one, which has a single row.
func (c *ColumnWriter) Repeat(one *Vector, n int) error {
	for n > 0 {
		if err := c.Write(one); err != nil {
			return err
		}
		n--
		if c.rows == 0 || (one.Values > 0 && len(c.idx) == 0) { // The page has ended, or there is no dictionary for the values.
			continue
		}

		k := max(min(n, c.opts.PageRows-c.rows-1, (c.opts.PageBytes-c.size())/4-1), 0) // the next Write may end the page
		c.idx = repeatEnd(c.idx, one.Values, k)
		if one.Reps != nil {
			c.levels.Reps = repeatEnd(c.levels.Reps, one.N, k)
		}
		if c.levels.Defs != nil {
			c.levels.Defs = repeatEnd(c.levels.Defs, one.N, k)
		}

		c.levels.N += k * one.N
		c.rows += k
		c.entries += int64(k * one.N)
		c.chunk.Values += int64(k * one.Values)
		c.chunk.Nulls += int64(k * (one.N - one.Values))
		c.dictPresent += int64(k * one.Values)
		if c.leaf.Type == ByteArray && one.Values > 0 {
			c.unencoded += int64(k) * int64(one.Offs[one.Values]-one.Offs[0])
		}
		n -= k
	}

	return nil
}

// repeatEnd appends the last n elements of s some more times.
func repeatEnd[T uint8 | uint32](s []T, n, times int) []T {
	s = doubled(s, n*times)
	from := len(s) - n
	for end := len(s) + n*times; len(s) < end; {
		s = append(s, s[from:from+min(len(s)-from, end-len(s))]...)
	}
	return s
}

// fit returns how many entries, starting at at, go into the current page, and how many rows they are.
func (c *ColumnWriter) fit(v *Vector, at int) (n, rows int) {
	room, bytes := c.pageRoom()
	room = max(room, 1)
	left := v.N - at
	if c.leaf.Type == ByteArray && left > 0 {
		// Pages of long values have fewer of them, estimated from the mean length in this batch.
		if mean := len(v.Data) / max(v.Values, 1); mean > 0 {
			room = min(room, max(bytes/(mean+4), 1))
		}
	}

	if v.Reps == nil {
		n = min(left, room)
		return n, n
	}

	for n < left {
		if v.Reps[at+n] == 0 {
			if rows == room {
				break
			}
			rows++
		}
		n++
	}

	return n, rows
}

func (c *ColumnWriter) size() int { return len(c.plain) + 4*len(c.idx) }

func (c *ColumnWriter) addLevels(v *Vector, at, n int) {
	l := &c.levels
	if v.Reps != nil {
		l.Reps = append(l.Reps, v.Reps[at:at+n]...)
	}

	switch {
	case c.leaf.MaxDef == 0:
		l.N += n
	case v.Defs == nil:
		l.addFull(n, c.leaf.MaxDef)
	default:
		p := l.openDefs(n, c.leaf.MaxDef)
		copy(l.Defs[p:], v.Defs[at:at+n])
		l.N += n
	}
}

// addValues encodes n values of v, starting at index at.
func (c *ColumnWriter) addValues(v *Vector, at, n int) error {
	if n == 0 {
		return nil
	}

	if c.leaf.Type == ByteArray {
		size := int(v.Offs[at+n] - v.Offs[at])
		c.unencoded += int64(size)
		if size/n > maxDictBytes && c.dict == nil { // a dictionary would copy the value only to drop it
			c.noDict = true
		}
	}

	if !c.noDict {
		if c.dict == nil {
			c.dict, c.spare = renewed(c.spare, c.leaf.Type, int(c.leaf.TypeLength)), nil
		}

		for n > 0 {
			k := min(n, dictTrial)
			if c.dictPresent < dictTrial { // Both trials end at a multiple of shortTrial.
				k = min(n, shortTrial-int(c.dictPresent)%shortTrial)
			}

			c.addDict(v, at, k)
			at, n = at+k, n-k
			if c.dict.poor(c.dictPresent, c.opts.ExpectedRows) {
				c.dropDict()
				break
			}
		}
	}

	if n == 0 {
		return nil
	}
	return c.addPlain(v, at, n)
}

// poor reports whether the dictionary is not worthwhile: it has become too large, or most values are new and, by the
// expected number, will remain so.
func (d *dictionary) poor(values, expected int64) bool {
	// Long values, such as whole events, are expensive to try. If so few of the first ones repeat, the full trial would fail too.
	hardlyRepeats := values == shortTrial && values-int64(d.n) < shortTrial/16
	if hardlyRepeats && expected == 0 && len(d.plain) > shortTrial*longValue {
		return true
	}

	return len(d.plain) > maxDictBytes || (d.mostlyNew(values) && values >= dictTrial && !d.promising(values, expected))
}

// promising reports whether the number of distinct values seems so small that each will occur many times among the
// expected ones, although most values so far were new. It estimates that from the repeats, like the birthday problem.
// Values that come in order give no hint.
func (d *dictionary) promising(values, expected int64) bool {
	repeats := values - int64(d.n)
	if repeats < enoughRepeats {
		return false
	}

	// The first term counts pairs of equal values. A value that occurs three times makes three pairs but only two repeats, which the second
	// term corrects: 8,192 values out of 6,000 have about 3,720 repeats, from which the terms make 9,020 - 2,730.
	distinct := values*values/(2*repeats) - values/3
	return expected >= promisingUses*distinct && distinct*int64(len(d.plain))/int64(d.n) <= maxDictBytes
}

// mostlyNew reports whether more than half of the values were new.
func (d *dictionary) mostlyNew(values int64) bool { return int64(d.n)*2 > values }

// addDict encodes n values of v, starting at index at, as entries of the dictionary.
func (c *ColumnWriter) addDict(v *Vector, at, n int) {
	c.dictPresent += int64(n)
	if !v.isRun(c.leaf.Type, at, n) {
		c.addEntries(v, at, n)
		return
	}

	c.addEntries(v, at, 1)
	c.idx = repeatEnd(c.idx, 1, n-1)
}

// addEntries looks up each of the values in the dictionary, and adds those that are new.
func (c *ColumnWriter) addEntries(v *Vector, at, n int) {
	d, s := c.dict, &c.chunk
	from := len(c.idx)
	c.idx = doubled(c.idx, n)

	switch c.leaf.Type {
	case Int32, Float:
		for _, x := range v.W4[at : at+n] {
			i, fresh := d.w4(x)
			if fresh {
				c.seen4(s, x)
			}
			c.idx = append(c.idx, i)
		}
	case Int64, Double:
		c.idx = c.idx[:from+n]
		c.findNumbers(c.idx[from:], v.W8[at:at+n])
	case ByteArray:
		c.idx = c.idx[:from+n]
		c.findTexts(c.idx[from:], v.Data, v.Offs[at:])
	case FixedLenByteArray:
		l := int(c.leaf.TypeLength)
		for k := at; k < at+n; k++ {
			b := v.Data[k*l : (k+1)*l]
			i, fresh := d.bytes(b)
			if fresh && c.order == DecimalOrder {
				s.addBytes(b)
			}
			c.idx = append(c.idx, i)
		}
	}
}

func (c *ColumnWriter) seen4(s *Stats, x uint32) {
	if c.order == SignedInt {
		s.addInt(int64(int32(x)))
	} else if c.order == FloatOrder {
		s.addFloat(float64(math.Float32frombits(x)))
	}
}

func (c *ColumnWriter) seen8(s *Stats, x uint64) {
	if c.order == SignedInt {
		s.addInt(int64(x))
	} else if c.order == FloatOrder {
		s.addFloat(math.Float64frombits(x))
	}
}

// dropDict switches to plain values. Finished pages keep their dictionary.
func (c *ColumnWriter) dropDict() {
	c.noDict = true
	size := 0
	for _, i := range c.idx {
		size += 4 + len(c.dict.entry(i))
	}
	c.growPlain(size)

	for _, i := range c.idx {
		e := c.dict.entry(i)
		if c.leaf.Type == ByteArray {
			c.plain = binary.LittleEndian.AppendUint32(c.plain, uint32(len(e)))
		}
		c.plain = append(c.plain, e...)
	}

	c.idx = c.idx[:0]
	if !c.usedDict {
		c.dict, c.spare = nil, c.dict
	}
}

func (c *ColumnWriter) addPlain(v *Vector, at, n int) error {
	s := &c.chunk
	switch c.leaf.Type {
	case Boolean:
		c.growPlain(n/8 + 1)
		for _, x := range v.W1[at : at+n] {
			if c.bit&7 == 0 {
				c.plain = append(c.plain, 0)
			}
			c.plain[c.bit>>3] |= x << (c.bit & 7)
			c.bit++
		}
	case Int32, Float:
		w := v.W4[at : at+n]
		if c.order == SignedInt {
			s.addInts4(w)
		} else if c.order == FloatOrder {
			for _, x := range w {
				s.addFloat(float64(math.Float32frombits(x)))
			}
		}
		c.appendPlain(bytesOf(w))
	case Int64, Double:
		w := v.W8[at : at+n]
		if c.order == SignedInt {
			s.addInts8(w)
		} else if c.order == FloatOrder {
			for _, x := range w {
				s.addFloat(math.Float64frombits(x))
			}
		}
		c.appendPlain(bytesOf(w))
	case ByteArray:
		c.appendByteArrays(v.Data, v.Offs[at:at+n+1])
		if c.order == BytesOrder {
			s.addStrings(v.Data, v.Offs[at:at+n+1])
		}
	case FixedLenByteArray:
		l := int(c.leaf.TypeLength)
		c.appendPlain(v.Data[at*l : (at+n)*l])
		if c.order == DecimalOrder {
			for k := at; k < at+n; k++ {
				s.addBytes(v.Data[k*l : (k+1)*l])
			}
		}
	default:
		return fmt.Errorf("%w: %s is not written", ErrUnsupported, c.leaf.Type)
	}

	return nil
}

// buffered returns approximately how many bytes the column takes in the row group.
func (c *ColumnWriter) buffered() int64 { return c.pages.size + int64(c.size())/2 }

// finish ends the column of the row group. It returns its description, and its bytes, which are valid until reset.
func (c *ColumnWriter) finish() (dict, pages [][]byte, cc ColumnChunk, encodings []Encoding, err error) {
	few := c.dict != nil && !c.noDict && !c.usedDict && c.dict.mostlyNew(c.dictPresent)
	if few { // fewer than dictTrial, and hardly any repeats
		c.dropDict()
	}
	if err = c.flushPage(); err != nil {
		return
	}
	if few { // the next row group may be larger
		c.noDict = false
	}

	if c.usedDict {
		c.borrow()
		head, body, err := c.encodePage(c.dict.plain, pageDictionary, int(c.dict.n), PlainDictionary)
		if err != nil {
			return nil, nil, cc, nil, err
		}
		dict = [][]byte{head, body}
		encodings = append(encodings, PlainDictionary)
	}

	if c.usedPacked {
		encodings = append(encodings, DeltaBinaryPacked)
	}
	if c.prefixed {
		encodings = append(encodings, DeltaBytes)
	}
	if c.usedPlain || len(encodings) == 0 {
		encodings = append(encodings, Plain)
	}

	encodings = append(encodings, RLE)
	if !c.hasCodec { // there was no page
		c.codec = c.opts.Codec
	}

	cc = ColumnChunk{
		Codec:        c.codec,
		NumValues:    c.entries,
		Uncompressed: c.uncomp,
		Compressed:   sizeOf(dict) + c.pages.size,
		NullCount:    c.chunk.Nulls,
		unencoded:    c.unencoded,
	}

	cc.Min, cc.Max = c.chunk.encoded(c.leaf.Type)
	return dict, c.pages.blocks(), cc, encodings, nil
}

// reset prepares the writer for the next row group.
func (c *ColumnWriter) reset() {
	c.giveBack()
	c.pages.reset()
	if c.dict != nil {
		c.dict, c.spare = nil, c.dict
	}

	c.dictPresent = 0
	c.hasCodec = false
	c.usedDict = false
	c.usedPlain = false
	c.usedPacked = false
	c.prefixed = false
	c.matching = matchingUntried
	c.entries = 0
	c.uncomp = 0
	c.unencoded = 0
	c.chunk = Stats{Order: c.order}
}
