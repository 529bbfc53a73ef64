package rowcache

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/klauspost/compress/s2"
)

const (
	// blockBytes is about the size of the rows in a block. Smaller blocks are faster to read, but take more space.
	blockBytes = 8 << 10
	// maxBlockRows limits a block of tiny rows, each of which a reader may have to skip.
	maxBlockRows = 64
	// maxBlockBytes limits a block whose rows are much larger than the others in their file. Such a file gets no copy.
	maxBlockBytes = 4 << 20
	// Blocks are read together if at most maxGap others lie between them, up to maxJoinedBytes. A network disk limits the number of reads.
	maxGap, maxJoinedBytes = 4, 256 << 10

	offsetBytes, checksumBytes = 8, 4
)

var (
	errDamaged      = errors.New("the copy is damaged")
	errOtherColumns = errors.New("the columns have changed since the copy was made")
	castagnoli      = crc32.MakeTable(crc32.Castagnoli)
)

// fileCopy has the rows of a data file, including deleted ones, in blocks of equally many rows. It never changes.
//
// The file begins with the offset of each block and of the end, so its size in memory does not depend on the number of rows. A block is a
// checksum, followed by its rows in the encoding of codec.go, compressed with S2.
type fileCopy struct {
	file   *diskFile
	layout *Layout
	// signatures are those of the columns that the table had when the copy was made.
	signatures []string
}

// blockRows returns the number of rows in each block of the file's copy.
func (l *Layout) blockRows() int64 { return min(max(blockBytes/l.largestRow(), 1), maxBlockRows) }

// checksum also covers the number of a block, so it detects a wrong offset.
func checksum(block int64, compressed []byte) uint32 {
	return crc32.Update(uint32(block), castagnoli, compressed)
}

// memory returns about how many bytes describe the copy.
func (c *fileCopy) memory() int64 {
	const perCopy, perColumn, perGroup = 500, 100, 16
	return int64(perCopy + perColumn*(len(c.signatures)+len(c.layout.columns)) + perGroup*len(c.layout.groups))
}

// read returns some ascending rows.
func (c *fileCopy) read(q *Query, rows []int64) (arrow.Record, error) {
	decoders := make([]decoder, len(q.columns))
	for i := range decoders {
		decoders[i] = newDecoder(q.schema.Field(i).Type, len(rows))
	}
	targets, missing, err := c.match(q, decoders)
	if err != nil {
		return nil, err
	}

	err = c.eachRow(rows, func(values []byte) {
		for _, target := range targets {
			var content []byte
			content, values = cutValue(values)
			if target != nil {
				target.add(content)
			}
		}

		for _, target := range missing {
			target.add(nil)
		}
	})
	if err != nil {
		return nil, err
	}

	columns := make([]arrow.Array, len(decoders))
	for i := range decoders {
		columns[i] = array.MakeFromData(decoders[i].finish())
	}
	return array.NewRecord(q.schema, columns, int64(len(rows))), nil
}

// match returns the decoder for each column of the copy, or nil if it is not wanted, and the decoders of columns that the data file lacks.
func (c *fileCopy) match(q *Query, decoders []decoder) (targets, missing []*decoder, _ error) {
	targets = make([]*decoder, len(c.signatures))
	isCopied := make([]bool, len(decoders))
	for column, signature := range c.signatures {
		if i, isWanted := q.signatures[signature]; isWanted {
			targets[column] = &decoders[i]
			isCopied[i] = true
		}
	}

	for i, key := range q.columns {
		switch {
		case isCopied[i]:
		case c.layout.has(key):
			return nil, nil, errOtherColumns
		default:
			missing = append(missing, &decoders[i])
		}
	}

	return targets, missing, nil
}

// eachRow calls use with the values of each of some ascending rows. They are valid during the call.
func (c *fileCopy) eachRow(rows []int64, use func(values []byte)) error {
	blockRows := c.layout.blockRows()
	blocks := blockReader{file: c.file}
	var rest []byte // the rows of the current block from next on

	var next, end int64 // end is the first row after that block
	for i, row := range rows {
		if row < next || row >= c.layout.rows {
			return errors.New("the rows do not ascend within the file")
		}

		if row >= end {
			var err error
			rest, err = blocks.read(rows[i:], blockRows)
			if err != nil {
				return err
			}
			next = row - row%blockRows
			end = next + blockRows
		}

		var values []byte
		for ; next <= row; next++ {
			values, rest = cutValue(rest)
		}
		use(values)
	}

	return nil
}

// blockReader reads ascending blocks of a copy.
type blockReader struct {
	file *diskFile
	// data has the consecutive blocks from first on, and offsets their places in the file, followed by their end.
	first         int64
	offsets, data []byte
	rows          []byte
}

// read returns the rows of the block that has the first of some rows.
func (r *blockReader) read(rows []int64, blockRows int64) ([]byte, error) {
	block := rows[0] / blockRows
	if block >= r.first+r.loaded() {
		if err := r.load(block, lastNeighbor(rows, blockRows)); err != nil {
			return nil, err
		}
	}

	from, to := r.offset(block-r.first)-r.offset(0), r.offset(block-r.first+1)-r.offset(0)
	if from < 0 || to < from+checksumBytes || to > int64(len(r.data)) {
		return nil, errDamaged
	}
	compressed := r.data[from+checksumBytes : to]
	if binary.LittleEndian.Uint32(r.data[from:]) != checksum(block, compressed) {
		return nil, errDamaged
	}

	var err error
	r.rows, err = s2.Decode(r.rows, compressed)
	return r.rows, err
}

// lastNeighbor returns the last block that is worth reading together with that of the first row.
func lastNeighbor(rows []int64, blockRows int64) int64 {
	first := rows[0] / blockRows
	last := first
	for _, row := range rows {
		block := row / blockRows
		if block > last+1+maxGap || block >= first+maxJoinedBytes/blockBytes {
			break
		}
		last = block
	}

	return last
}

// load reads the blocks from first to last, or fewer if they are large.
func (r *blockReader) load(first, last int64) (err error) {
	r.first = first
	r.offsets, err = r.readInto(r.offsets, first*offsetBytes, (last-first+2)*offsetBytes)
	if err != nil {
		return err
	}

	for r.loaded() > 1 && r.offset(r.loaded())-r.offset(0) > maxJoinedBytes {
		r.offsets = r.offsets[:len(r.offsets)-offsetBytes]
	}
	r.data, err = r.readInto(r.data, r.offset(0), r.offset(r.loaded())-r.offset(0))
	return err
}

func (r *blockReader) loaded() int64 { return int64(len(r.offsets)/offsetBytes - 1) }

func (r *blockReader) offset(i int64) int64 {
	return int64(binary.LittleEndian.Uint64(r.offsets[i*offsetBytes:]))
}

func (r *blockReader) readInto(buffer []byte, offset, length int64) ([]byte, error) {
	if length <= 0 || length > 2*maxBlockBytes {
		return nil, errDamaged
	}
	buffer = slices.Grow(buffer[:0], int(length))[:length]
	_, err := r.file.ReadAt(buffer, offset)
	return buffer, err
}
