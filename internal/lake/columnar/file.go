package columnar

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
)

// DefaultBatchRows is the default number of rows in a batch. It is the customary limit for the rows of a page, also in
// Writer, so a batch is usually one page of each column and needs no copying.
const DefaultBatchRows = 20_000

// File is an open Parquet file. It is immutable: any number of goroutines may read it.
type File struct {
	r    io.ReaderAt
	meta *parquet.Meta
	err  error // why Schema is not known
	s    schema.Schema
}

// ReadOptions select what is read from a file, and in which form.
type ReadOptions struct {
	// Columns are the names of top-level columns, in the wanted order; nil: all. With Target they are names in it.
	Columns []string
	// Target is the schema of the result, with logical names. Columns that the file lacks are null, and narrower types
	// are widened. nil: the schema of the file.
	Target *schema.Schema
	// Mapping is the way in which the columns of Target are found.
	Mapping Mapping
	// RowGroups are the indexes of row groups, in ascending order; nil: all.
	RowGroups []int
	// BatchRows limits the rows of a batch. The default is 20 000. Batches of large rows are shorter; see BatchBytes.
	BatchRows int
	// Block is the number of bytes of a column to fetch at once. The default is parquet.DefaultBlock.
	Block int
	// Select returns the wanted ones of the n rows that start at row first of the file, as ascending runs relative to
	// first. The caller must not change them afterwards. It is called in the order of the rows. nil: all rows.
	Select func(first int64, n int) []Run
	// Needs reports whether any of the n rows from row first on is needed. Read skips the other batches with their pages. nil: all are.
	Needs func(first, n int64) bool
	// Pool provides memory, which returns to it with Batch.Done. nil: allocate new memory.
	Pool *parquet.Pool
	// Slots makes columns decode concurrently and ahead of the caller; each goroutine at work holds a place in it. nil:
	// one column after the other.
	Slots chan struct{}
}

// Batch is a part of a file: Rows rows starting at FirstRow, or those of them that Select returned.
type Batch struct {
	Record   arrow.Record
	FirstRow int64
	Rows     int
	// Runs is the result of Select, or nil if all rows are in the record.
	Runs   []Run
	leases []*parquet.Lease
}

// Done returns the memory of the batch to its pool, if there is one. The record must not be used afterwards.
func (b *Batch) Done() {
	for _, l := range b.leases {
		l.Done()
	}
	b.leases = nil
}

// OpenFile reads the footer of a file of size bytes. r must be safe for concurrent use if the File is used
// concurrently.
func OpenFile(ctx context.Context, r io.ReaderAt, size int64) (*File, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	m, err := parquet.ReadMeta(r, size)
	if err != nil {
		return nil, fmt.Errorf("open Parquet file: %w", err)
	}
	f := &File{r: r, meta: m}
	f.s.Fields, f.err = fileFields(m.Root.Children)
	return f, nil
}

// Schema returns the schema of the file.
func (f *File) Schema() (schema.Schema, error) { return f.s, f.err }

// NumRows returns the number of rows.
func (f *File) NumRows() int64 { return f.meta.NumRows }

// Meta returns the footer. The caller must not change it.
func (f *File) Meta() *parquet.Meta { return f.meta }

// plan is the part of a file that ReadOptions select.
type plan struct {
	fields []*readNode
	arrow  *arrow.Schema
}

func (f *File) plan(o ReadOptions) (*plan, error) {
	target := o.Target
	if target == nil {
		if f.err != nil {
			return nil, f.err
		}
		target = &f.s
		o.Mapping = MapNone
	}

	fields := target.Fields
	if o.Columns != nil {
		fields = make([]schema.Field, 0, len(o.Columns))
		for _, c := range o.Columns {
			i := target.Index(c)
			if i < 0 {
				i = target.IndexFold(c)
			}
			if i < 0 {
				return nil, fmt.Errorf("%w: there is no column %q", ErrType, c)
			}
			fields = append(fields, target.Fields[i])
		}
	}

	// A column that is not nullable in the table may be missing or null in the file. Judging that is not the reader's
	// task.
	loose := make([]schema.Field, len(fields))
	for i, fl := range fields {
		fl.Nullable = true
		loose[i] = fl
	}

	p := &plan{}
	var err error
	p.arrow, err = ArrowSchema(schema.Schema{Fields: loose})
	if err != nil {
		return nil, err
	}

	mapping := o.Mapping
	if mapping == MapID && !hasFieldIDs(f.meta.Root) {
		mapping = MapName // the file has no ids at all: its writer only knows names, and other engines read it by name as well
	}
	p.fields, err = (planner{mapping: mapping}).fields(fields, f.meta.Root.Children)
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Readable returns an error if the file cannot be read with these options. It does not read any rows.
func (f *File) Readable(o ReadOptions) error {
	_, err := f.plan(o)
	return err
}

// Read returns the rows in order. The first error ends the sequence.
func (f *File) Read(ctx context.Context, o ReadOptions) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) {
		p, err := f.plan(o)
		if err != nil {
			yield(Batch{}, err)
			return
		}
		rows := o.BatchRows
		if rows <= 0 {
			rows = DefaultBatchRows
		}

		groups := o.RowGroups
		if groups == nil {
			groups = make([]int, len(f.meta.RowGroups))
			for i := range groups {
				groups[i] = i
			}
		}

		for _, g := range groups {
			if g < 0 || g >= len(f.meta.RowGroups) {
				yield(Batch{}, fmt.Errorf("there is no row group %d", g))
				return
			}
			if !f.readGroup(ctx, p, g, o, rows, yield) {
				return
			}
		}
	}
}

// errUnsorted means that the rows of a point read are not in ascending order.
var errUnsorted = errors.New("rows must ascend")

// ReadRowsAt reads single rows, which must be in ascending order, into one record. It skips the pages without any of
// them.
func (f *File) ReadRowsAt(ctx context.Context, o ReadOptions, rows []int64) (arrow.Record, error) {
	p, err := f.plan(o)
	if err != nil {
		return nil, err
	}
	block := o.Block
	if block <= 0 {
		block = 128 << 10
	}

	var parts []arrow.Record
	at := 0
	for g := range f.meta.RowGroups {
		rg := &f.meta.RowGroups[g]
		end := rg.FirstRow + rg.NumRows
		if at == len(rows) || rows[at] >= end {
			continue
		}
		if rows[at] < rg.FirstRow {
			return nil, fmt.Errorf("%w: %d", errUnsorted, rows[at])
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		var runs []Run
		first := at

		for next := rg.FirstRow; at < len(rows) && rows[at] < end; at++ {
			if rows[at] < next {
				return nil, fmt.Errorf("%w: %d", errUnsorted, rows[at])
			}
			row := int(rows[at] - rg.FirstRow)
			if n := len(runs); n > 0 && runs[n-1].To == row {
				runs[n-1].To++
			} else {
				runs = append(runs, Run{row, row + 1})
			}

			next = rows[at] + 1
		}

		cols, err := f.openLane(p, p.all(), g, block, nil).pick(runs, at-first)
		if err != nil {
			return nil, fmt.Errorf("row group %d: %w", g, err)
		}
		parts = append(parts, array.NewRecord(p.arrow, cols, int64(at-first)))
	}

	if at < len(rows) {
		return nil, fmt.Errorf("row %d is beyond the end of the file, which has %d", rows[at], f.meta.NumRows)
	}
	return Concat(p.arrow, parts)
}
