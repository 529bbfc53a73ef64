package expr

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

var errZeroStep = errors.New("the step of generate_series is zero")

// series returns the values of generate_series as an array, of which unnest makes rows. The memory of the query limits their number.
func (b *Binder) series(n *syntax.Call, args []*Expr) (*Expr, error) {
	if slices.ContainsFunc(args, func(a *Expr) bool { return timed(a.Type) }) {
		return b.timeSeries(n, args)
	}
	if len(args) == 2 {
		args = append(args, Constant(&vec.Vec{Type: schema.Of(schema.Integer), Ints: []int64{1}}))
	}

	t, err := b.unify([]syntax.Node{n, n, n}, args)
	if err != nil {
		return nil, err
	}
	if !exact(t) {
		return nil, fmt.Errorf("generate_series needs integers, decimals or times, not %s: use CAST", t)
	}

	return eachArray("generate_series", t, args, func(v []*vec.Vec, i int, l *list) error {
		number := func(k int) decimal128.Num { // no sum of two such numbers overflows
			if v[k].Decs != nil {
				return v[k].Decs[i]
			}
			return decimal128.FromI64(v[k].Ints[i])
		}

		end, step := number(1), number(2)
		if step.Sign() == 0 {
			return errZeroStep
		}

		one := vec.New(t, 1)
		for x := number(0); x.Cmp(end) != step.Sign() && l.err == nil; x = x.Add(step) {
			if one.Decs != nil {
				one.Decs[0] = x
			} else {
				one.Ints[0] = int64(x.LowBits())
			}
			l.add(one.Value(0))
		}

		return nil
	})
}

// timeSeries is series for times. Like PostgreSQL, it adds the step to the previous value, and takes dates as timestamps with a zone.
func (b *Binder) timeSeries(n *syntax.Call, args []*Expr) (*Expr, error) {
	if len(args) != 3 {
		return nil, errors.New("generate_series needs a step for times: generate_series(a, b, INTERVAL '1 day')")
	}

	t, err := b.unify(n.Args[:2], args[:2])
	if err != nil {
		return nil, err
	}
	if !timed(t) {
		return nil, fmt.Errorf("generate_series needs a time as its start and its end, not %s", t)
	}

	if t.Kind == schema.Date {
		t = schema.Of(schema.Timestamp)
		for i := range 2 {
			args[i], err = b.cast(&syntax.Cast{At: n.At, Type: t, Name: "timestamptz", Size: -1}, args[i])
			if err != nil {
				return nil, err
			}
		}
	}

	args[2], err = toInterval(args[2], false)
	if err != nil {
		return nil, err
	}
	zone, err := b.calendarZone(t)
	if err != nil {
		return nil, err
	}

	return eachArray("generate_series "+zone.String(), t, args, func(v []*vec.Vec, i int, l *list) (err error) {
		end, step := v[1].Ints[i], decodeSpan(v[2].Strs[i])
		if step.length() == 0 {
			return errZeroStep
		}
		rises := step.length() > 0
		for x := v[0].Ints[i]; (x == end || x < end == rises) && l.err == nil && err == nil; x, err = step.after(x, zone) {
			l.add(connectors.Int(t.Kind, x))
		}
		return err
	})
}
