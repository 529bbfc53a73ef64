package expr

import (
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/internal/sql/vec"
)

// fraction returns the second argument of an aggregate, which must be a constant from 0 to 1.
func (a *aggregate) fraction() (at float64, ok bool) {
	if asDoubles(a.args[1:]) != nil || a.args[1].Const == nil || a.args[1].Const.IsNull(0) {
		return 0, false
	}
	at = a.args[1].Const.Floats[0]
	return at, at >= 0 && at <= 1
}

// percentile is percentile_cont and percentile_disc. They round as PostgreSQL does, while the quantiles follow DuckDB.
func (a *aggregate) percentile() (*Expr, error) {
	at, ok := a.fraction()
	if !ok {
		return nil, fmt.Errorf("%s needs one constant fraction from 0 to 1: %[1]s(0.95) WITHIN GROUP (ORDER BY x)", a.name)
	}
	between := a.name == "percentile_cont"
	if t := a.args[0].Type; between && !IsInterval(t) && asDoubles(a.args[:1]) != nil {
		return nil, fmt.Errorf("percentile_cont needs numbers or intervals, not %s: use percentile_disc", t)
	}

	x := a.args[0]
	a.order[0].x = x // The conversion has kept the order.
	return a.all(fmt.Sprint(a.name, at), x.Type, x, 1, func(_ *Meter, out *vec.Vec, i int, values *vec.Vec, rows []int64) error {
		for k := 1; k < len(rows); k++ {
			rows[k] += rows[k-1]
		}
		nth := func(n float64) int { // from 0
			k, _ := slices.BinarySearch(rows, int64(n)+1)
			return k
		}

		count := float64(rows[len(rows)-1])
		place := float64(at * (count - 1))
		if !between {
			place = max(1, math.Ceil(at*count)) - 1
		}

		low, high := nth(math.Floor(place)), nth(math.Ceil(place))
		part := place - math.Floor(place)
		switch {
		case low == high:
			unpack(string(appendValue(nil, values, low)), out, i)
		case values.Floats != nil:
			out.Floats[i] = values.Floats[low] + float64(part*(values.Floats[high]-values.Floats[low]))
		default:
			from := decodeSpan(values.Strs[low])
			step, err := decodeSpan(values.Strs[high]).plus(from, -1).scaled(func(x float64) float64 { return x * part })
			out.Strs[i] = from.plus(step, 1).encode()
			return err
		}

		return nil
	})
}
