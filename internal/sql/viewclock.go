package sql

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// readsClock reports whether an expression has now() or current_date in it.
func readsClock(e *expr.Expr) bool {
	return e.Op == expr.Clock || slices.ContainsFunc(e.Args, readsClock)
}

func readsColumns(e *expr.Expr) bool { return columnsOf(e).list() != nil }

// clockBound splits a comparison of a value of the row with a value of the clock, as in ts > now() - INTERVAL 1 HOUR.
func clockBound(c *expr.Expr) (value, bound *expr.Expr) {
	if c.Op < expr.Eq || c.Op > expr.Ge || len(c.Args) != 2 || !c.Args[0].Type.Equal(c.Args[1].Type) || nestedType(c.Args[0].Type) {
		return nil, nil
	}
	for i, x := range c.Args {
		if y := c.Args[1-i]; !readsClock(x) && readsClock(y) && !readsColumns(y) {
			return x, y
		}
	}
	return nil, nil
}

// clockFlow returns the flow of a node with such a comparison among its conditions, or else nil. It notes other uses of the clock.
func (v *View) clockFlow(n *node, tops map[int]int64) flow {
	if !v.clocked {
		return nil
	}

	at := slices.IndexFunc(n.conds, func(c *expr.Expr) bool {
		value, _ := clockBound(c)
		return value != nil
	})
	if at < 0 || (n.op == opJoin && n.kind != innerJoin) {
		for _, e := range slices.Concat(n.conds, n.computes()) {
			v.noteInstants(e)
		}
		return nil
	}

	below, cond := *n, n.conds[at]
	below.conds, below.cols = slices.Delete(slices.Clone(n.conds), at, at+1), columnsOf(cond).add(n.cols...).list()
	value, bound := clockBound(cond)
	h := v.hold(v.flowOf(&below, tops), below.cols, nil)
	h.order = []ordering{{expr: value}}
	filter := &node{op: opFilter, in: []*node{&below}, cols: n.cols, conds: []*expr.Expr{cond}}
	return v.cancelOpposites(n.cols, func(emit sink) error {
		if err := v.sweep(h, filter, bound, emit); err != nil {
			return err
		}
		return h.flow(func(b *expr.Batch, sign int64) error {
			if err := h.put(h.rows, b, sign); err != nil {
				return err
			}
			return v.apply(filter, sign, emit, streamOf(b))
		})
	})
}

func (v *View) noteInstants(e *expr.Expr) {
	switch {
	case !readsClock(e):
	case readsColumns(e):
		for _, x := range e.Args {
			v.noteInstants(x)
		}
	default:
		v.instants = append(v.instants, e)
		v.noteCost("The time is used other than in a condition like ts > now() - INTERVAL 1 HOUR: the whole table is computed again whenever " +
			"that value changes, which is each second for now() and each day for current_date.")
	}
}

// sweep filters again the held rows whose value lies between the bounds of the last step and of this one.
func (v *View) sweep(h *heldInput, filter *node, bound *expr.Expr, emit sink) error {
	if v.firstStep {
		return nil
	}
	ends, err := v.beforeAndNow(bound)
	if err != nil {
		return err
	}

	from, to := appendOrdered(nil, ends[0], 0, false, false), appendOrdered(nil, ends[1], 0, false, false)
	switch d := bytes.Compare(from, to); {
	case d == 0:
		return nil
	case ends[0].IsNull(0) || ends[1].IsNull(0):
		from, to = nil, []byte{2}
	case d > 0:
		from, to = to, from
	}

	between := v.decoded(h.cols, func(yield func([]byte, int64) bool) {
		h.rows.Each(nil, from, func(row []byte, n int64) bool {
			order, columns := splitOrdered(row)
			return bytes.Compare(order, to) <= 0 && yield(columns, n)
		})
	})
	if err := v.earlier(func() error { return v.apply(filter, -1, emit, between) }); err != nil {
		return err
	}
	return v.apply(filter, 1, emit, between)
}

// earlier calls f with the clock of the last step.
func (v *View) earlier(f func() error) error {
	defer func(now time.Time) { *v.opts.Clock = now }(*v.opts.Clock)
	*v.opts.Clock = v.lastClock
	return f()
}

// beforeAndNow returns the values of an expression without columns in the last step and in this one.
func (v *View) beforeAndNow(e *expr.Expr) (values []*vec.Vec, err error) {
	compute := func() error {
		return v.run.meter.Each(&expr.Batch{N: 1}, []*expr.Expr{e}, func(_, _ int, one []*vec.Vec) error {
			values = append(values, one[0].Take([]int32{0}))
			return nil
		})
	}
	if err := v.earlier(compute); err != nil {
		return nil, err
	}

	err = compute()
	return values, err
}

// advanceClock sets the clock for a step.
func (v *View) advanceClock(now time.Time) error {
	if v.opts.Clock == nil {
		return nil
	}
	v.lastClock = *v.opts.Clock
	*v.opts.Clock = now
	if v.firstStep {
		return nil
	}

	for _, e := range v.instants {
		values, err := v.beforeAndNow(e)
		if err != nil {
			return err
		}
		if !bytes.Equal(values[0].AppendKey(nil, 0), values[1].AppendKey(nil, 0)) {
			return fmt.Errorf("%w: any of its rows may depend on the time", ErrMoved)
		}
	}

	return nil
}
