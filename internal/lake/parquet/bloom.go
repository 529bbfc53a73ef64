package parquet

import (
	"encoding/binary"
	"fmt"
	"io"

	"sluice.io/sluice/internal/lake/parquet/bloom"
)

// Minima and maxima cannot rule out a row group if its keys are random, as UUIDs are. The writer therefore samples each key column, and
// adds a Bloom filter where the sample looks random.

const (
	// minFilteredBytes is the size below which a row group gets no Bloom filter, because reading it costs little more than one request.
	minFilteredBytes = 64 << 10
	// maxFilterShare is the size of a row group's filters, relative to its own, above which they are halved.
	maxFilterShare = 0.045
	// A filter is built from this many rows and bytes at a time.
	filterBatchRows, filterBlockBytes = 1024, 256 << 10
)

// sampleKeys shows the values of a key column to its sample.
func (c *ColumnWriter) sampleKeys(v *Vector) {
	if sample := c.opts.Keys[c.leaf.Column]; sample != nil {
		sample.Add(v.Values, func(i int) bloom.Key { return v.key(c.leaf, i) })
	}
}

// key returns the approximate position of a value in the order of its column.
func (v *Vector) key(leaf *Node, i int) bloom.Key {
	if leaf.Type == Int64 {
		return bloom.Key{Number: float64(int64(v.W8[i]))}
	}

	text := v.plainValue(leaf, i, nil)
	return bloom.Key{Text: string(text[:min(len(text), maxStat)])}
}

// plainValue returns a value in the form that a Bloom filter hashes. It may use the memory of scratch.
//
// Only longs and byte arrays get filters. A Vector keeps longs in W8, and byte arrays one after the other in Data.
func (v *Vector) plainValue(leaf *Node, i int, scratch []byte) []byte {
	if leaf.Type == Int64 {
		return binary.LittleEndian.AppendUint64(scratch[:0], v.W8[i])
	}
	return v.Data[v.Offs[i]:v.Offs[i+1]]
}

// finishFilter returns the Bloom filter of a finished chunk, given its encoded dictionary and pages, or nil if the column needs none.
func (c *ColumnWriter) finishFilter(dict, pages [][]byte, cc ColumnChunk) (bloom.Filter, error) {
	sample := c.opts.Keys[c.leaf.Column]
	if sample == nil {
		return nil, nil
	}
	defer sample.Reset()

	distinct := c.chunk.Values
	if c.usedDict && !c.noDict { // The dictionary has all values.
		distinct = int64(c.dict.n)
	}
	if distinct < bloom.MinKeys || !sample.Random() {
		return nil, nil
	}

	// Decoding the finished pages spares the writer a hash of every row, which most columns would never use.
	cc.Offset = 0
	chunk := NewChunk(blockReader(append(dict, pages...)), c.leaf, &cc, filterBlockBytes, nil)
	defer chunk.Close()

	return buildFilter(chunk, distinct)
}

// buildFilter returns the filter of a chunk's values.
func buildFilter(chunk *Chunk, distinct int64) (bloom.Filter, error) {
	// DuckDB 1.5 looks for a binary value by the hash of its printed form, and would miss the row if the filter had only the bytes.
	alsoPrinted := chunk.leaf.Type == ByteArray && chunk.leaf.Logical != LogicalString
	if alsoPrinted {
		distinct *= 2
	}

	filter := bloom.New(distinct)
	scratch := make([]byte, 0, maxStat)
	for left := chunk.meta.NumValues; left > 0; left -= filterBatchRows {
		var v Vector
		if err := chunk.Read(&v, int(min(left, filterBatchRows))); err != nil {
			return nil, fmt.Errorf("build a Bloom filter: %w", err)
		}

		for i := range v.Values {
			value := v.plainValue(chunk.leaf, i, scratch)
			filter.Add(value)
			if alsoPrinted {
				filter.Add(appendPrinted(scratch, value))
			}
		}
	}

	return filter, nil
}

// appendPrinted appends a binary value as DuckDB prints it, such as ab\x00\xFF.
func appendPrinted(text, value []byte) []byte {
	const digits = "0123456789ABCDEF"
	for _, b := range value {
		if b < ' ' || b > '~' || b == '\\' || b == '\'' || b == '"' {
			text = append(text, '\\', 'x', digits[b>>4], digits[b&15])
		} else {
			text = append(text, b)
		}
	}
	return text
}

// blockReader reads blocks of memory as if they were one.
type blockReader [][]byte

// ReadAt implements io.ReaderAt.
func (r blockReader) ReadAt(p []byte, offset int64) (n int, err error) {
	for _, block := range r {
		skipped := min(offset, int64(len(block)))
		offset -= skipped
		n += copy(p[n:], block[skipped:])
	}

	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// shrinkFilters drops the filters of a small row group, and halves those of narrow rows. Even smaller ones would rule out too few keys.
func (g *writtenGroup) shrinkFilters() {
	size := 0
	for i := range g.columns {
		size += len(g.columns[i].filter)
	}

	for i := range g.columns {
		c := &g.columns[i]
		if g.compressed < minFilteredBytes {
			c.filter = nil
		} else if float64(size) > maxFilterShare*float64(g.compressed) {
			c.filter = c.filter.Halved()
		}
	}
}

// writeFilters writes the filters of all row groups.
func (f *FileWriter) writeFilters() error {
	for _, g := range f.groups {
		g.shrinkFilters()
		for i := range g.columns {
			c := &g.columns[i]
			if c.filter == nil {
				continue
			}

			encoded := append(c.filter.Header(), c.filter...)
			c.BloomFilter = Range{f.pos, int64(len(encoded))}
			if err := f.write(encoded); err != nil {
				return err
			}
		}
	}

	return nil
}
