// Package rowsort sorts the rows of Arrow records within a limit of memory. The sort is stable.
//
// Each row becomes an item of two byte strings: a key whose bytes sort as the row should (key.go), and the row's values (codec.go). Items
// are collected and sorted in a buffer (buffer.go). A full buffer is written to a temporary file, and these parts are merged (spill.go).
package rowsort

import (
	"context"
	"errors"
	"iter"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
)

// Options configure a Sorter.
type Options struct {
	Keys []Key
	// Memory is the number of bytes for the rows. Only single rows that are larger can exceed it.
	Memory int
	// Dir is the directory for temporary files.
	Dir string
	// FreeDisk is called before the disk of Dir is measured, so that caches can make room. It may be nil.
	FreeDisk func()
}

// Sorter collects rows and returns them in order. One goroutine uses it, and must close it.
type Sorter struct {
	options Options
	schema  *arrow.Schema
	columns []*column
	buffer  buffer
	spill   *spill // nil while all rows are in the buffer
	// key and row are reused for each row.
	key, row []byte
	next     items // set by Sort
}

// New returns an empty Sorter.
func New(o Options) *Sorter { return &Sorter{options: o, buffer: buffer{limit: o.Memory}} }

// Add copies those rows of a record that are not skipped. All records must have the same schema.
func (s *Sorter) Add(rec arrow.Record, skip func(row int) bool) error {
	if s.schema == nil {
		s.schema = rec.Schema()
		s.columns = newColumns(s.schema.Fields())
	}
	for i, c := range s.columns {
		c.read(rec.Column(i).Data())
	}

	for i := range int(rec.NumRows()) {
		if skip(i) {
			continue
		}

		s.encode(i)
		if !s.buffer.fits(len(s.key) + len(s.row)) {
			if err := s.flush(); err != nil {
				return err
			}
		}
		s.buffer.add(s.key, s.row)
	}

	return nil
}

// encode sets key and row to those of a row in the current record.
func (s *Sorter) encode(i int) {
	key, row := s.key[:0], s.row[:0]
	for k := range s.options.Keys {
		key = s.options.Keys[k].encode(key, s.columns, i)
	}
	for _, c := range s.columns {
		row = c.encode(row, i)
	}
	s.key, s.row = key, row
}

// flush moves the buffer's items to a new part of the temporary file.
func (s *Sorter) flush() (err error) {
	if s.spill == nil {
		s.spill, err = newSpill(s.options.Dir, s.options.FreeDisk)
		if err != nil {
			return err
		}
	}

	defer s.buffer.reset()
	return s.spill.addPart(s.buffer.sorted())
}

// Sort must be called after the last Add, and before Take.
func (s *Sorter) Sort(ctx context.Context) (err error) {
	if s.spill == nil {
		s.next = s.buffer.sorted()
		return nil
	}
	if err := s.flush(); err != nil {
		return err
	}

	s.buffer = buffer{}
	width := max(2, s.options.Memory/(blockBytes+s.spill.largest))
	for len(s.spill.parts) > width {
		fewer, err := s.spill.mergeParts(ctx, width)
		if err != nil {
			return err
		}
		s.spill.close()
		s.spill = fewer
	}

	s.next, err = merge(ctx, s.spill.parts)
	return err
}

// batchBytes is about the size of a record that Take returns.
const batchBytes = 512 << 10

// Take returns the next n rows. Each record is valid only until the next one is requested.
func (s *Sorter) Take(ctx context.Context, n int64) iter.Seq2[arrow.Record, error] {
	return func(yield func(arrow.Record, error) bool) {
		for n > 0 {
			rec, err := s.nextBatch(ctx, n)
			if err != nil {
				yield(nil, err)
				return
			}

			n -= rec.NumRows()
			if !yield(rec, nil) {
				return
			}
		}
	}
}

func (s *Sorter) nextBatch(ctx context.Context, most int64) (arrow.Record, error) {
	for _, c := range s.columns {
		c.resetBuilder()
	}

	var rows int64
	for bytes := 0; rows < most && bytes < batchBytes; rows++ {
		it, err := s.next()
		if err != nil {
			return nil, err
		}
		if it == nil {
			return nil, errors.New("there are fewer rows than expected")
		}

		row := it.row()
		bytes += len(row)
		for _, c := range s.columns {
			row = c.decode(row)
		}
	}

	arrays := make([]arrow.Array, len(s.columns))
	for i, c := range s.columns {
		arrays[i] = array.MakeFromData(c.built())
	}
	return array.NewRecord(s.schema, arrays, rows), ctx.Err()
}

// Close frees the temporary file.
func (s *Sorter) Close() {
	if s.spill != nil {
		s.spill.close()
	}
}
