package sql

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
	"sluice.io/sluice/internal/text/redact"
)

// windowArgs has the functions that need OVER, with the least number of their arguments and one more than the most.
var windowArgs = map[string][2]int{
	"row_number":   {0, 1},
	"rank":         {0, 1},
	"dense_rank":   {0, 1},
	"percent_rank": {0, 1},
	"cume_dist":    {0, 1},
	"ntile":        {1, 2},
	"lag":          {1, 4},
	"lead":         {1, 4},
	"first_value":  {1, 2},
	"last_value":   {1, 2},
	"nth_value":    {2, 3},
}

// computes returns the expressions of a function.
func (f *windowFunc) computes() []*expr.Expr {
	all := append([]*expr.Expr{f.start.key, f.start.upTo, f.end.key, f.end.upTo}, f.args...)
	if f.agg != nil {
		all = append(all, f.agg.arg, f.agg.filter)
	}
	return slices.DeleteFunc(all, func(e *expr.Expr) bool { return e == nil })
}

// windowed binds a function with OVER. Those with the same partition and order share an operator.
func (s *stage) windowed(c *syntax.Call) (*expr.Expr, error) {
	w, f, err := s.windowOf(c.Over)
	if err != nil {
		return nil, err
	}

	add := func(f windowFunc, t schema.Type) (*expr.Expr, error) {
		col := s.p.newColumn(f.name, t)
		uses := columnsOf(w.computes()...).read(f.computes()...)
		if s.phaseOf(uses) > phaseRows {
			return nil, s.p.fail(c.Place(), "a window function cannot use another one, or unnest: compute that in a query in FROM")
		}

		i := slices.IndexFunc(s.windows, func(o *node) bool {
			return slices.EqualFunc(o.keys, w.keys, func(a, b *expr.Expr) bool { return a.ID == b.ID }) &&
				slices.EqualFunc(o.order, w.order, func(a, b ordering) bool {
					return a.expr.ID == b.expr.ID && a.desc == b.desc && a.nullsFirst == b.nullsFirst
				})
		})
		if i < 0 {
			i, s.windows = len(s.windows), append(s.windows, w)
			s.later(phaseWindow, uses, nil, func(rows *node) (*node, error) { return w.over(rows), nil })
		}

		s.windows[i].funcs = append(s.windows[i].funcs, &f)
		s.windows[i].out = append(s.windows[i].out, col)
		s.phases[col] = phaseWindow
		return s.p.ref(col), s.p.countJoin(c.Place())
	}

	if !agg.Is(c.Name) {
		t, err := s.windowArguments(c, &f)
		if err != nil {
			return nil, err
		}
		return add(f, t)
	}

	call := *c
	if name, _, _ := agg.Lookup(c.Name); c.OrderBy == nil && !c.Distinct && hasName([]string{"string_agg", "list", "first", "last"}, name) {
		call.OrderBy = c.Over.OrderBy
	}

	return bindAggregate(s.binder, &call, func(a aggregate) (*expr.Expr, error) {
		acc, err := a.make(1)
		if err != nil {
			return nil, err
		}
		f.name, f.agg = a.name, &a
		return add(f, acc.Type())
	})
}

// windowOf returns the operator for a window, and a function with its frame.
func (s *stage) windowOf(over *syntax.Window) (w *node, f windowFunc, err error) {
	w = &node{op: opWindow, at: over.Place()}
	bind := func(n syntax.Node) *expr.Expr {
		var e *expr.Expr
		if err == nil {
			e, err = s.binder.Bind(n)
		}
		if err == nil && nestedType(e.Type) {
			err = s.p.fail(n.Place(), "values of %s have no order", e.Type)
		}
		return e
	}

	for _, n := range over.PartitionBy {
		w.keys = append(w.keys, bind(n))
	}

	for _, o := range over.OrderBy {
		e := bind(o.X)
		w.order = append(w.order, ordering{e, o.Desc, o.NullsFirst})
		if err == nil {
			err = s.binder.Ordered(o.X, e)
		}
	}

	f = (windowFunc{unit: "RANGE", start: edge{unbounded: true}})
	if err != nil || over.Unit == "" {
		return w, f, err
	}

	f.unit = over.Unit
	f.start, err = s.edgeOf(over, over.Start, w.order)
	if err == nil {
		f.end, err = s.edgeOf(over, over.End, w.order)
	}
	return w, f, err
}

func (s *stage) edgeOf(over *syntax.Window, b syntax.Bound, order []ordering) (edge, error) {
	if b.Distance == nil {
		return edge{unbounded: b.Side != 0}, nil
	}
	at := b.Distance.Place()
	l, _ := b.Distance.(*syntax.Literal)
	span, _ := b.Distance.(*syntax.Interval)
	if (l == nil || l.Kind != syntax.Number || l.Text[0] == '-') && (span == nil || span.Months < 0 || span.Micros < 0) {
		return edge{}, s.p.fail(at, "a frame needs a number or an interval that is not negative: ROWS 6 PRECEDING")
	}

	if over.Unit != "RANGE" {
		if l == nil || strings.Trim(l.Text, "0123456789") != "" {
			return edge{}, s.p.fail(at, "%s needs a whole number: for a span of time write RANGE", over.Unit)
		}
		n, _ := strconv.ParseInt(l.Text, 10, 32) // the largest number if it is too large, which no partition reaches
		return edge{offset: n * int64(b.Side)}, nil
	}

	if len(order) != 1 {
		return edge{}, s.p.fail(at, "RANGE with a distance needs ORDER BY with one number or time: to count rows write ROWS")
	}
	op := "+"
	if b.Side < 0 != order[0].desc {
		op = "-"
	}

	key := expr.Given(at, order[0].expr)
	moved, err := s.binder.Compose(&syntax.Binary{At: syntax.At(at), Op: op, L: key, R: b.Distance})
	if err != nil {
		return edge{}, err
	}
	both := []*expr.Expr{order[0].expr, moved}
	err = s.binder.Comparable([]syntax.Node{key, b.Distance}, both)
	return edge{key: both[0], upTo: both[1]}, err
}

// windowArguments binds the arguments of a function that is no aggregate, and returns the type of its values.
func (s *stage) windowArguments(c *syntax.Call, f *windowFunc) (t schema.Type, err error) {
	count, ok := windowArgs[c.Name]
	switch {
	case !ok:
		return t, s.p.fail(c.Place(), "%s() cannot have OVER: use an aggregate, or one of %s", c.Name,
			strings.Join(slices.Sorted(maps.Keys(windowArgs)), ", "))
	case len(c.Args) < count[0] || len(c.Args) >= count[1]:
		return t, s.p.fail(c.Place(), "%s() takes at least %d and at most %d arguments", c.Name, count[0], count[1]-1)
	case c.Star || c.Distinct || c.Filter != nil || c.OrderBy != nil:
		return t, s.p.fail(c.Place(), "%s() is no aggregate: remove *, DISTINCT, FILTER or the ORDER BY among its arguments", c.Name)
	}

	f.name, f.args = c.Name, make([]*expr.Expr, len(c.Args))
	for i, n := range c.Args {
		f.args[i], err = s.binder.Bind(n)
		if err != nil {
			return t, err
		}
		if k := f.args[i].Type.Kind; (i == 1 || c.Name == "ntile") && (k < schema.Byte || k > schema.Long) {
			return t, s.p.fail(n.Place(), "%s() needs an integer here, but this is %s", c.Name, f.args[i].Type)
		}
	}

	switch {
	case len(f.args) == 3:
		both := []*expr.Expr{f.args[0], f.args[2]}
		err = s.binder.Unify([]syntax.Node{c.Args[0], c.Args[2]}, both)
		f.args[0], f.args[2] = both[0], both[1]
	case c.Name == "percent_rank" || c.Name == "cume_dist":
		return schema.Of(schema.Double), nil
	case len(f.args) == 0 || c.Name == "ntile":
		return bigint, nil
	}

	return f.args[0].Type, err
}

// window adds the values of window functions to the rows.
func (r *run) window(n *node, in stream, emit func(*expr.Batch) error) error {
	var order []ordering
	for _, k := range n.keys {
		order = append(order, ordering{expr: k})
	}

	order = append(order, n.order...)
	var more []*expr.Expr
	for _, f := range n.funcs {
		more = append(more, f.computes()...)
	}
	cols := slices.DeleteFunc(slices.Clone(n.cols), func(c int) bool { return slices.Contains(n.out, c) })
	s := r.newSorter("rows of windows", cols, order, more...)
	defer s.held.free()

	err := in(true, func(b *expr.Batch) error {
		return r.meter.Each(b, s.exprs, func(from, count int, values []*vec.Vec) error {
			s.add(b.Slice(from, from+count), &expr.Batch{N: count, Cols: values})
			return s.held.set(s.held.bytes + int64(count*(8+16*len(n.funcs))))
		})
	})
	if err != nil {
		return err
	}

	places, err := s.sorted()
	if err != nil {
		return err
	}
	by := s.values.Take(places).Cols
	p := &partition{r: r, n: n, held: s.held, values: map[*expr.Expr]*vec.Vec{}, zeros: []int32{0}}
	for i, e := range s.exprs {
		p.values[e] = by[i]
	}

	results := emptyOf(r.refs(n.out))
	for p.to < len(places) {
		p.from, p.peers = p.to, append(p.peers[:0], p.to)
		for p.to++; p.to < len(places) && compareRows(order[:len(n.keys)], by, p.to-1, by, p.to) == 0; p.to++ {
			if compareRows(n.order, by[len(n.keys):], p.to-1, by[len(n.keys):], p.to) != 0 {
				p.peers = append(p.peers, p.to)
			}
		}

		p.peers = append(p.peers, p.to)
		for i, f := range n.funcs {
			if err := p.compute(f, results[i]); err != nil {
				return err
			}
		}
	}

	for from := 0; from < len(places) && err == nil; from += r.step() {
		to := min(len(places), from+r.step())
		b := s.rows.Take(places[from:to])
		for i, c := range n.out {
			b.Cols[c] = results[i].Slice(from, to)
		}
		err = emit(b)
	}
	return err
}

// partition is the sorted rows of a window that have the same keys.
type partition struct {
	r        *run
	n        *node
	held     *holding
	values   map[*expr.Expr]*vec.Vec // of all partitions
	from, to int
	peers    []int // where each group of rows starts that ORDER BY cannot tell apart, and then to

	// The aggregate that is being computed, which has the rows from lo up to hi.
	acc    agg.Acc
	lo, hi int
	result *vec.Vec

	// The arguments of the accumulator's calls are reused, since a running total makes two for each row. Its only group is 0.
	fed   vec.Vec
	zeros []int32
}

// compute appends the values of a function to out.
func (p *partition) compute(f *windowFunc, out *vec.Vec) error {
	p.acc = nil
	size := p.to - p.from
	for i, group := p.from, 0; i < p.to; i++ {
		if i == p.peers[group+1] {
			group++
		}
		if i%256 == 0 && effort.Check(p.r.ctx) != nil {
			return p.r.ctx.Err()
		}

		switch f.name {
		case "row_number":
			out.Ints = append(out.Ints, int64(i-p.from+1))
		case "rank":
			out.Ints = append(out.Ints, int64(p.peers[group]-p.from+1))
		case "dense_rank":
			out.Ints = append(out.Ints, int64(group+1))
		case "percent_rank":
			out.Floats = append(out.Floats, float64(p.peers[group]-p.from)/float64(max(size-1, 1)))
		case "cume_dist":
			out.Floats = append(out.Floats, float64(p.peers[group+1]-p.from)/float64(size))
		default:
			v, err := p.value(f, i, group)
			if err != nil {
				return err
			}
			if v == nil {
				v = vec.New(out.Type, 1)
				v.SetNull(0)
			}
			out.AppendAll(v)
		}
	}

	return nil
}

// value returns the value of a function for row i, or nil for NULL.
func (p *partition) value(f *windowFunc, i, group int) (*vec.Vec, error) {
	lo := p.position(f.unit, f.start, i, group, 0)
	hi := max(lo, p.position(f.unit, f.end, i, group, 1))
	if f.agg != nil {
		return p.aggregate(f, lo, hi)
	}
	n := 1

	if at := min(1, len(f.args)-1); at == 1 || f.name == "ntile" {
		v := p.values[f.args[at]]
		if v.IsNull(i) {
			return nil, nil
		}
		n = int(max(-1<<40, min(v.Ints[i], 1<<40)))
	}

	row := lo + n - 1
	switch f.name {
	case "ntile":
		if n < 1 {
			return nil, expr.Fault(redact.Errorf("ntile needs a positive number, not %d", redact.Value(n)))
		}
		size, larger := (p.to-p.from)/n, (p.to-p.from)%n // the first tiles have one row more
		tile := (i - p.from) / (size + 1)
		if tile >= larger {
			tile = (i - p.from - larger) / size
		}
		return &vec.Vec{Type: bigint, Ints: []int64{int64(tile + 1)}}, nil
	case "lag":
		lo, hi, row = p.from, p.to, i-n
	case "lead":
		lo, hi, row = p.from, p.to, i+n
	case "last_value":
		row = hi - 1
	}

	switch {
	case row >= lo && row < hi:
		return p.values[f.args[0]].Slice(row, row+1), nil
	case len(f.args) == 3:
		return p.values[f.args[2]].Slice(i, i+1), nil
	}
	return nil, nil
}

// position returns the first row of the frame of row i if end is 0, and the row after its last if end is 1.
func (p *partition) position(unit string, e edge, i, group, end int) int {
	switch {
	case e.unbounded:
		return p.from + end*(p.to-p.from)
	case e.key != nil:
		keys, upTo := p.values[e.key], p.values[e.upTo]
		return p.from + sort.Search(p.to-p.from, func(k int) bool { return p.n.order[0].compare(keys, p.from+k, upTo, i) >= end })
	case unit == "ROWS":
		return max(p.from, min(p.to, i+int(e.offset)+end))
	}

	return p.peers[max(0, min(len(p.peers)-1, group+int(e.offset)+end))]
}

// framesKept is the number of minima or maxima that a moving frame remembers, in case the first ones leave it.
const framesKept = 64

// aggregate returns the aggregate of the rows from lo up to hi. It adds and subtracts the rows in which the frame differs
// from the one before.
func (p *partition) aggregate(f *windowFunc, lo, hi int) (_ *vec.Vec, err error) {
	fresh := p.acc == nil || lo < p.lo || hi < p.hi || lo > p.hi
	if !fresh && lo == p.lo && hi == p.hi {
		return p.result, nil
	}

	if fresh {
		keep := framesKept
		if f.start.unbounded {
			keep = 1
		}

		p.acc, err = f.agg.make(keep)
		if err != nil {
			return nil, err
		}
		p.acc.Grow(1)
		p.lo, p.hi = lo, lo
	}

	if err = cmp.Or(p.feed(f.agg, p.hi, hi, 1), p.feed(f.agg, p.lo, lo, -1)); err == nil {
		p.result, err = p.acc.Result(p.zeros[:1])
	}

	p.lo = lo
	p.hi = hi
	if errors.Is(err, agg.ErrSpent) && !fresh {
		p.acc = nil
		return p.aggregate(f, lo, hi)
	}
	if err != nil {
		return nil, expr.Fault(fmt.Errorf("%s of a window: %w", f.name, err))
	}
	return p.result, p.held.set(p.held.bytes + p.result.Weight(p.r.opts.Memory))
}

// feed adds the rows from from up to to to the aggregate, or subtracts them.
func (p *partition) feed(a *aggregate, from, to int, sign int64) error {
	if from == to {
		return nil
	}
	if to-from > len(p.zeros) {
		p.zeros = make([]int32, to-from)
	}

	values, count := &p.fed, to-from
	if a.arg == nil {
		*values = vec.Vec{}
	} else {
		values.SetSlice(p.values[a.arg], from, to)
	}

	if a.filter != nil {
		filter := p.values[a.filter].Slice(from, to)
		rows := slices.DeleteFunc(sequence(0, count), func(i int32) bool { return filter.Ints[i] == 0 || filter.IsNull(int(i)) })
		count = len(rows)
		if a.arg != nil {
			values = values.Take(rows)
		}
	}
	return p.acc.Add(p.zeros[:count], values, sign)
}
