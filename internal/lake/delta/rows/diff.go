package rows

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
)

// DiffOptions configure a comparison.
type DiffOptions struct {
	// Columns restricts the comparison; nil: the columns of both tables, which must be the same.
	Columns []string
	// Key names columns by which rows that differ are paired, to find the columns in which they differ. It may be empty.
	Key []string
	// Sample limits the rows of each side in the result. The default is 20.
	Sample int
	// MemoryRows limits the rows that are held in memory because they differ or have no match yet. The default is 8
	// million (about 24 bytes each). Larger tables are read several times.
	MemoryRows int
	// Progress, if not nil, is called from time to time with the number of rows read and the total (0: not known),
	// always from the same goroutine.
	Progress func(done, total int64)
}

// Difference is the difference between two snapshots as multisets of rows.
type Difference struct {
	RowsA, RowsB int64
	// OnlyA and OnlyB are numbers of rows. SampleA and SampleB are some of these rows as canonical JSON.
	OnlyA, OnlyB     int64
	SampleA, SampleB []string
	// Changed is the number of those rows of each side that have a row with the same key among those of the other side. Columns are
	// the columns in which these pairs differ.
	Changed int64
	Columns []ColumnDifference
}

// Equal reports whether there is no difference.
func (d *Difference) Equal() bool { return d.OnlyA == 0 && d.OnlyB == 0 }

// rowHash identifies a row. With 128 bits, different rows practically never have the same hash.
type rowHash [2]uint64

// Diff compares the rows of two snapshots, which may belong to different tables. Files and order do not matter.
func Diff(ctx context.Context, a, b *delta.Snapshot, o DiffOptions) (*Difference, error) {
	if o.Sample <= 0 {
		o.Sample = 20
	}
	if o.MemoryRows <= 0 {
		o.MemoryRows = 8 << 20
	}

	if o.Columns == nil {
		if err := sameColumns(a.Schema(), b.Schema()); err != nil {
			return nil, err
		}
		for _, f := range a.Schema().Fields {
			o.Columns = append(o.Columns, f.Name)
		}
	}

	for _, name := range o.Key {
		if !slices.Contains(o.Columns, name) {
			return nil, fmt.Errorf("column %q of the key is not among those that are compared", name)
		}
	}

	rows := int64(0)
	for _, s := range []*delta.Snapshot{a, b} {
		n, err := countRows(ctx, s, o.Columns)
		if err != nil {
			return nil, err
		}
		rows += n
	}

	x := &differ{
		a:      a,
		b:      b,
		o:      o,
		passes: uint64(rows/int64(o.MemoryRows)) + 1,
		seeds:  [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
	}

	x.progress, x.o.Progress = inAll(o.Progress, a, b, int(x.passes)), nil
	if len(o.Key) > 0 {
		x.pairs = newPairs(newCells(o.Columns, o.Key))
	}
	for pass := range x.passes {
		if err := x.compare(ctx, pass); err != nil {
			return nil, err
		}
	}

	if p := x.pairs; p != nil && len(p.wanted) > 0 {
		if err := eachLine(ctx, a, x.o, func(line []byte) { p.complete(x.hash(line), line) }); err != nil {
			return nil, err
		}
		x.Changed, x.Columns = p.changed, p.result()
	}
	slices.Sort(x.SampleA)
	slices.Sort(x.SampleB)
	return &x.Difference, nil
}

// countRows returns the number of rows. It reads them only if the log does not tell.
func countRows(ctx context.Context, s *delta.Snapshot, columns []string) (int64, error) {
	n, known := s.NumRecords()
	if known {
		return n, nil
	}

	n = 0
	for batch, err := range Scan(ctx, s, Options{Columns: columns[:min(len(columns), 1)], Reuse: true}) {
		if err != nil {
			return 0, err
		}
		n += batch.Record.NumRows()
	}

	return n, nil
}

// differ compares two snapshots in passes, each of which takes the rows of some keys.
type differ struct {
	Difference
	a, b     *delta.Snapshot
	o        DiffOptions
	progress func(n, _ int64)
	seeds    [2]maphash.Seed
	passes   uint64
	pairs    *pairs // nil without a key
}

func (x *differ) hash(text []byte) rowHash {
	return rowHash{maphash.Bytes(x.seeds[0], text), maphash.Bytes(x.seeds[1], text)}
}

// each calls fn with the rows of a pass. Without a key, the whole row is the key.
func (x *differ) each(ctx context.Context, s *delta.Snapshot, o DiffOptions, pass uint64, fn func(key, row rowHash, line []byte)) error {
	return eachLine(ctx, s, o, func(line []byte) {
		row := x.hash(line)
		key := row
		if x.pairs != nil {
			x.pairs.split(line)
			key = x.hash(x.pairs.keyText())
		}
		if key[0]%x.passes == pass {
			fn(key, row, line)
		}
	})
}

// compare counts the rows of a pass that differ, and reads them again for what else is wanted of them.
func (x *differ) compare(ctx context.Context, pass uint64) error {
	counts, o := map[rowHash]int64{}, x.o
	o.Progress = x.progress
	if err := x.each(ctx, x.a, o, pass, func(_, row rowHash, _ []byte) { x.RowsA++; counts[row]++ }); err != nil {
		return err
	}

	err := x.each(ctx, x.b, o, pass, func(_, row rowHash, _ []byte) {
		x.RowsB++
		counts[row]--
		if counts[row] == 0 {
			delete(counts, row)
		}
	})
	if err != nil {
		return err
	}

	var onlyA, onlyB int64
	for _, n := range counts {
		onlyA, onlyB = onlyA+max(n, 0), onlyB+max(-n, 0)
	}
	x.OnlyA, x.OnlyB = x.OnlyA+onlyA, x.OnlyB+onlyB
	pair, parts := x.pairs != nil && onlyA > 0 && onlyB > 0, uint64(1)
	if pair {
		parts += uint64(onlyA * x.pairs.rowsEach() / int64(o.MemoryRows))
	}

	for part := range parts {
		again := func(s *delta.Snapshot, sign, rows int64, sample *[]string, fn func(key, row rowHash)) error {
			if !pair && (rows == 0 || len(*sample) >= o.Sample) {
				return nil
			}

			return x.each(ctx, s, x.o, pass, func(key, row rowHash, line []byte) {
				if key[1]%parts != part || counts[row]*sign <= 0 {
					return
				}

				counts[row] -= sign
				if len(*sample) < o.Sample {
					*sample = append(*sample, string(line))
				}
				if pair {
					fn(key, row)
				}
			})
		}
		if err := again(x.a, 1, onlyA, &x.SampleA, func(key, row rowHash) { x.pairs.add(key, row) }); err != nil {
			return err
		}

		if err := again(x.b, -1, onlyB, &x.SampleB, func(key, _ rowHash) { x.pairs.match(key) }); err != nil {
			return err
		}
		if pair {
			clear(x.pairs.waiting)
		}
	}

	return nil
}

// inAll returns a function to call after each batch of n rows. It reports the progress of all passes over both sides to
// fn.
func inAll(fn func(done, total int64), a, b *delta.Snapshot, passes int) func(n, _ int64) {
	if fn == nil {
		return nil
	}
	na, exactA := a.NumRecords()
	nb, exactB := b.NumRecords()
	total := (na + nb) * int64(passes)
	if !exactA || !exactB {
		total = 0
	}

	done := int64(0)
	return func(n, _ int64) {
		done += n
		fn(done, total)
	}
}

func sameColumns(a, b schema.Schema) error {
	for _, f := range a.Fields {
		i := b.Index(f.Name)
		if i < 0 {
			return fmt.Errorf("column %q is in the first table only: name the columns to compare", f.Name)
		}
		if !b.Fields[i].Type.Equal(f.Type) {
			return fmt.Errorf("column %q is %s in the first table and %s in the second", f.Name, f.Type, b.Fields[i].Type)
		}
	}

	for _, f := range b.Fields {
		if a.Index(f.Name) < 0 {
			return fmt.Errorf("column %q is in the second table only: name the columns to compare", f.Name)
		}
	}
	return nil
}

// eachLine calls fn with each row as canonical JSON. fn must not keep the line.
func eachLine(ctx context.Context, s *delta.Snapshot, o DiffOptions, fn func([]byte)) error {
	opts := Options{Columns: o.Columns}
	sc, err := opts.Schema(s)
	if err != nil {
		return err
	}
	var line []byte
	opts.Reuse = true

	for b, err := range Scan(ctx, s, opts) {
		if err != nil {
			return err
		}

		for i := range int(b.Record.NumRows()) {
			line, err = columnar.AppendCanonicalJSON(line[:0], b.Record, sc, i)
			if err != nil {
				return err
			}
			fn(line)
		}

		if o.Progress != nil {
			o.Progress(b.Record.NumRows(), 0)
		}
	}

	return nil
}
