package columnar

import (
	"fmt"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/sys/guard"
)

// spots are the slots of a node on the way from a record to levels. Slot i is value idx[i] of the node's array, or
// nothing (-1) if something above it is null or empty. If idx is nil, so are defs and reps: slot i is value i, and all
// are present.
type spots struct {
	n    int
	idx  []int32
	defs []uint8
	reps []uint8 // nil: nothing above repeats
}

// shredder converts the arrays of a record to levels and values of leaves.
type shredder struct {
	w        *parquet.FileWriter
	leaf     int
	stats    *statsTree
	parallel int
	same     map[int]string      // see Writer.WriteWith
	first    map[int]arrow.Array // see Writer.RepeatFirst
	times    int                 // if not 0, how often the current row is written
}

// minNullRun is the number of rows from which a column without any value is written as a run.
const minNullRun = 64

// minParallel is the number of rows from which goroutines are worthwhile.
const minParallel = 4096

func (s *shredder) record(rec arrow.Record, fields []schema.Field, root *parquet.Node) error {
	if s.parallel > 1 && rec.NumRows() >= minParallel {
		return s.columns(rec, fields, root)
	}
	at := 0
	s.leaf = 0

	for i := range fields {
		if fields[i].Type.Kind == schema.Void {
			continue
		}
		if err := s.column(root.Children[at], rec, fields, i); err != nil {
			return err
		}
		at++
	}

	return nil
}

// column writes column i of a record.
func (s *shredder) column(n *parquet.Node, rec arrow.Record, fields []schema.Field, i int) (err error) {
	t, rows, st := fields[i].Type, int(rec.NumRows()), s.stats.child(i)
	switch text, same := s.same[i]; {
	case s.first[i] != nil:
		s.times = rows
		err = s.node(n, t, s.first[i], spots{n: 1}, st)
		s.times = 0
	case !same && rows >= minNullRun && rec.Column(i).NullN() == rows && (n.IsLeaf() || st == nil):
		// One null stands for all. The statistics of a nested column would count it only once.
		s.times = rows
		err = s.node(n, t, array.NewSlice(rec.Column(i), 0, 1), spots{n: 1}, st)
		s.times = 0
	case !same:
		err = s.node(n, t, rec.Column(i), spots{n: rows}, st)
	case t.Kind != schema.String:
		err = fmt.Errorf("%w: a text as %s", ErrType, t)
	default:
		err = s.nextLeaf(st).Repeat(&parquet.Vector{N: 1, Values: 1, Offs: []int32{0, int32(len(text))}, Data: []byte(text)}, rows)
	}

	if err != nil {
		return fmt.Errorf("column %q: %w", fields[i].Name, err)
	}
	return nil
}

// nextLeaf returns the writer of the next leaf, whose statistics are st.
func (s *shredder) nextLeaf(st *statsTree) *parquet.ColumnWriter {
	if st != nil {
		st.column = s.leaf
	}
	s.leaf++
	return s.w.Column(s.leaf - 1)
}

// columns is like record, with several columns at a time.
func (s *shredder) columns(rec arrow.Record, fields []schema.Field, root *parquet.Node) error {
	g := guard.New()
	g.SetLimit(s.parallel)
	at, leaf := 0, 0
	for i := range fields {
		if fields[i].Type.Kind == schema.Void {
			continue
		}
		n, part := root.Children[at], &shredder{w: s.w, leaf: leaf, stats: s.stats, same: s.same, first: s.first}
		at, leaf = at+1, leaf+countLeaves(n)
		g.Go(func() error { return part.column(n, rec, fields, i) })
	}

	return g.Wait()
}

func countLeaves(n *parquet.Node) int {
	if n.IsLeaf() {
		return 1
	}
	sum := 0
	for _, k := range n.Children {
		sum += countLeaves(k)
	}
	return sum
}

// node writes the leaves of a node. in has the levels of its parent.
func (s *shredder) node(n *parquet.Node, t schema.Type, a arrow.Array, in spots, st *statsTree) error {
	if n.Rep == parquet.Required && a.NullN() > 0 {
		if err := checkRequired(a, in); err != nil {
			return err
		}
	}

	switch t.Kind {
	case schema.Struct, schema.Variant:
		fields := t.Fields
		if t.Kind == schema.Variant {
			fields = variantFields
		}
		str, ok := a.(*array.Struct)
		if !ok || str.NumField() != len(fields) {
			return fmt.Errorf("%w: Arrow's %s as %s", ErrType, a.DataType(), t)
		}

		out := descend(n, a, in)
		at := 0
		for i := range fields {
			if fields[i].Type.Kind == schema.Void {
				continue
			}
			if err := s.node(n.Children[at], fields[i].Type, str.Field(i), out, st.child(i)); err != nil {
				return fmt.Errorf("field %q: %w", fields[i].Name, err)
			}
			at++
		}

		return nil
	case schema.Array:
		l, ok := a.(*array.List)
		if !ok {
			return fmt.Errorf("%w: Arrow's %s as %s", ErrType, a.DataType(), t)
		}
		out := descend(n, a, in)
		st.countMissing(out)
		rep := n.Children[0]
		return s.node(rep.Children[0], *t.Elem, l.ListValues(), expand(rep, l, out), nil)
	case schema.Map:
		m, ok := a.(*array.Map)
		if !ok {
			return fmt.Errorf("%w: Arrow's %s as %s", ErrType, a.DataType(), t)
		}

		out := descend(n, a, in)
		st.countMissing(out)
		rep := n.Children[0]
		in := expand(rep, m.List, out)
		if err := s.node(rep.Children[0], *t.Key, m.Keys(), in, nil); err != nil {
			return err
		}
		return s.node(rep.Children[1], *t.Elem, m.Items(), in, nil)
	}

	v, err := leafVector(n, t, a, in)
	if err != nil {
		return err
	}
	if s.times > 0 {
		return s.nextLeaf(st).Repeat(v, s.times)
	}
	return s.nextLeaf(st).Write(v)
}

// checkRequired returns an error for a null in a column that is not nullable. A null below a null does not count.
func checkRequired(a arrow.Array, in spots) error {
	for i := range in.n {
		at := i
		if in.idx != nil {
			at = int(in.idx[i])
			if at < 0 {
				continue
			}
		}

		if a.IsNull(at) {
			return fmt.Errorf("%w: row %d is null in a non-nullable column", ErrKind, i)
		}
	}

	return nil
}

// descend adds the definition level of an optional node.
func descend(n *parquet.Node, a arrow.Array, in spots) spots {
	if n.Rep != parquet.Optional {
		return in
	}
	if a.NullN() == 0 && in.idx == nil {
		return in
	}

	out := spots{n: in.n, reps: in.reps, idx: make([]int32, in.n), defs: make([]uint8, in.n)}
	for i := range in.n {
		at := int32(i)
		if in.idx != nil {
			at = in.idx[i]
		}

		switch {
		case at < 0:
			out.idx[i], out.defs[i] = -1, in.defs[i]
		case a.IsNull(int(at)):
			out.idx[i], out.defs[i] = -1, n.MaxDef-1
		default:
			out.idx[i], out.defs[i] = at, n.MaxDef
		}
	}

	return out
}

// listOffsets returns the offsets of a list array, which may be a slice.
func listOffsets(l *array.List) []int32 {
	if l.Len() == 0 {
		return []int32{0}
	}
	off := l.Data().Offset()
	return l.Offsets()[off : off+l.Len()+1]
}

// expand converts the slots of lists to those of their elements. rep is the repeated node.
func expand(rep *parquet.Node, l *array.List, in spots) spots {
	offs := listOffsets(l)
	size := in.n
	if l.Len() > 0 {
		size += int(offs[l.Len()] - offs[0])
	}

	out := spots{idx: make([]int32, 0, size), defs: make([]uint8, 0, size), reps: make([]uint8, 0, size)}
	for i := range in.n {
		at := int32(i)
		if in.idx != nil {
			at = in.idx[i]
		}
		first := uint8(0)
		if in.reps != nil {
			first = in.reps[i]
		}

		from, to := int32(0), int32(0)
		def := rep.MaxDef - 1
		if at >= 0 {
			from, to = offs[at], offs[at+1]
		} else {
			def = in.defs[i]
		}

		if from == to {
			out.idx = append(out.idx, -1)
			out.defs = append(out.defs, def)
			out.reps = append(out.reps, first)
			continue
		}

		for k := from; k < to; k++ {
			r := first
			if k > from {
				r = rep.MaxRep
			}
			out.idx = append(out.idx, k)
			out.defs = append(out.defs, rep.MaxDef)
			out.reps = append(out.reps, r)
		}
	}

	out.n = len(out.idx)
	return out
}

// leafVector returns the levels and values of a leaf.
func leafVector(n *parquet.Node, t schema.Type, a arrow.Array, in spots) (*parquet.Vector, error) {
	v := &parquet.Vector{N: in.n, Reps: in.reps}
	if in.idx == nil {
		if a.Len() != in.n {
			return nil, fmt.Errorf("%w: %d values, %d rows", ErrType, a.Len(), in.n)
		}
		if a.NullN() == 0 {
			v.Values = in.n
			return v, fillAll(v, t, a)
		}
		v.Defs = flatDefs(a, n.MaxDef)
		return v, fillValid(v, t, a, n.MaxDef)
	}

	out := descend(n, a, in)
	v.Defs = out.defs
	pick := out.idx[:0:0]
	run := true // the values are adjacent, so a slice of the array will do
	for _, at := range out.idx {
		if at >= 0 {
			run = run && (len(pick) == 0 || at == pick[len(pick)-1]+1)
			pick = append(pick, at)
		}
	}

	v.Values = len(pick)
	if len(pick) == 0 {
		return v, nil
	}
	if run {
		s := array.NewSlice(a, int64(pick[0]), int64(pick[len(pick)-1])+1)
		return v, fillAll(v, t, s)
	}
	return v, fillPicked(v, t, a, pick)
}

// flatDefs converts a validity bitmap to levels.
func flatDefs(a arrow.Array, top uint8) []uint8 {
	n := a.Len()
	out := make([]uint8, n)
	valid := a.NullBitmapBytes()
	off := a.Data().Offset()
	for i := range out {
		p := off + i
		out[i] = top - 1 + valid[p>>3]>>(p&7)&1
	}
	return out
}
