package sql

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
)

// compare orders value i of a and value j of b.
func (o ordering) compare(a *vec.Vec, i int, b *vec.Vec, j int) int {
	switch an, bn := a.IsNull(i), b.IsNull(j); {
	case an && bn:
		return 0
	case an != bn && an == o.nullsFirst:
		return -1
	case an != bn:
		return 1
	case o.desc:
		return b.Compare(j, a, i)
	}

	return a.Compare(i, b, j)
}

// compareRows orders row i of a and row j of b by their first columns, one for each ordering.
func compareRows(order []ordering, a []*vec.Vec, i int, b []*vec.Vec, j int) int {
	for k, o := range order {
		if d := o.compare(a[k], i, b[k], j); d != 0 {
			return d
		}
	}
	return 0
}

// sorter collects rows to sort them.
type sorter struct {
	r      *run
	order  []ordering
	exprs  []*expr.Expr // those of order, and then others
	cols   []int
	rows   *expr.Batch
	values *expr.Batch // of exprs
	held   *holding    // the owner frees it

	steps   int
	stopped error
}

func (r *run) newSorter(what string, cols []int, order []ordering, more ...*expr.Expr) *sorter {
	s := &sorter{r: r, order: order, cols: cols, rows: r.gathered(cols), held: r.hold(what)}
	for _, o := range order {
		s.exprs = append(s.exprs, o.expr)
	}
	s.exprs = append(s.exprs, more...)
	s.values = &expr.Batch{Cols: emptyOf(s.exprs)}
	return s
}

func (s *sorter) add(rows, values *expr.Batch) {
	s.held.grow(gather(s.rows, rows) + gather(s.values, values))
}

// sorted returns the positions of the rows in order. Equal rows keep their order, unless the query is repeatable.
func (s *sorter) sorted() ([]int32, error) {
	places := sequence(0, s.rows.N)
	s.sortByRanks(places, make([]uint64, len(places)), 0)
	return places, s.stopped
}

func (s *sorter) sortByValues(places []int32) {
	slices.SortFunc(places, func(a, b int32) int {
		if s.isStopped() {
			return 0
		}

		d := compareRows(s.order, s.values.Cols, int(a), s.values.Cols, int(b))
		if d == 0 && s.r.opts.Repeatable {
			d = s.compareOthers(int(a), int(b))
		}
		return cmp.Or(d, int(a-b))
	})
}

// isStopped counts a step of sorting, and reports whether the query has ended.
func (s *sorter) isStopped() bool {
	s.steps++
	if s.steps%256 == 0 && s.stopped == nil {
		s.stopped = effort.Check(s.r.ctx)
	}
	return s.stopped != nil
}

// compareOthers orders two rows by all that is kept of them.
func (s *sorter) compareOthers(a, b int) int {
	compare := func(v *vec.Vec) int {
		if d := (ordering{}).compare(v, a, v, b); d != 0 || (v.Strs == nil && v.Nested == nil) {
			return d
		}
		return bytes.Compare(v.AppendKey(nil, a), v.AppendKey(nil, b))
	}

	for _, c := range s.cols {
		if d := compare(s.rows.Cols[c]); d != 0 {
			return d
		}
	}

	for _, v := range s.values.Cols[len(s.order):] {
		if d := compare(v); d != 0 {
			return d
		}
	}
	return 0
}

// keep puts the rows in order, and drops those after the first n.
func (s *sorter) keep(n int) error {
	places, err := s.sorted()
	if err != nil {
		return err
	}
	rows, values := s.rows.Take(places[:n]), s.values.Take(places[:n])
	s.rows, s.values = s.r.gathered(s.cols), &expr.Batch{Cols: emptyOf(s.exprs)}
	s.held.free()
	s.add(rows, values)
	return nil
}

// sort passes on the rows in order, within OFFSET and LIMIT.
func (r *run) sort(n *node, in stream, keeps bool, emit func(*expr.Batch) error) error {
	if n.limit == 0 {
		return nil
	}
	if len(n.order) > 0 || (r.opts.Repeatable && len(n.cols) > 0) {
		in = r.ordered(n, in)
	}

	enough := errors.New("the limit is reached") // of this operator, and not of one above it
	skip, left := n.offset, n.limit
	err := in(keeps, func(b *expr.Batch) error {
		from, to := min(int64(b.N), skip), int64(b.N)
		skip -= from
		if left >= 0 {
			to = from + min(to-from, left)
			left -= to - from
		}

		if from < to {
			if err := emit(b.Slice(int(from), int(to))); err != nil {
				return err
			}
		}
		if left == 0 {
			return enough
		}
		return nil
	})
	if errors.Is(err, enough) {
		return nil
	}
	return err
}

// ordered returns the rows of a sort in order. With a limit, it leaves out rows that cannot be within it.
func (r *run) ordered(n *node, in stream) stream {
	return func(_ bool, emit func(*expr.Batch) error) error {
		s := r.newSorter("ordered rows", n.cols, n.order)
		defer s.held.free()

		most, cut := n.limit+n.offset, false // cut: row most-1 is the worst that can be in the result
		ranked := cutoffOf(n)
		err := in(true, func(b *expr.Batch) error {
			return r.meter.Each(b, s.exprs, func(from, count int, by []*vec.Vec) error {
				rows, values := r.narrow(n, b.Slice(from, from+count)), &expr.Batch{N: count, Cols: by}
				if ranked != nil {
					good := ranked.admit(by[0])
					rows, values = rows.Take(good), values.Take(good)
				}

				if cut {
					good := slices.DeleteFunc(sequence(0, rows.N), func(i int32) bool {
						return compareRows(n.order, values.Cols, int(i), s.values.Cols, int(most-1)) > 0
					})
					rows, values = rows.Take(good), values.Take(good)
				}

				s.add(rows, values)
				if have := int64(s.rows.N); n.limit >= 0 && most >= 0 && most < 1<<40 &&
					(have > 4*most+batchRows/2 || (have > 2*most && s.held.bytes > r.opts.Memory/2)) {
					if err := s.keep(int(most)); err != nil {
						return err
					}
					cut = true
				}
				return s.held.set(s.held.bytes)
			})
		})
		if err != nil {
			return err
		}

		places, err := s.sorted()
		for some := range slices.Chunk(places, r.step()) {
			if err == nil {
				err = emit(s.rows.Take(some))
			}
		}

		return err
	}
}
