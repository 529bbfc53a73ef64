package expr

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// Aggregate binds the call of an aggregate on single rows. Each is an expression over accumulators of one column: add
// returns the column with the results of agg.New(name, distinct, …) for the rows that pass filter. arg is nil for
// count(*), and filter may be nil.
func (b *Binder) Aggregate(c *syntax.Call, add func(name string, distinct bool, arg, filter *Expr) (*Expr, error)) (*Expr, error) {
	name, least, most := agg.Lookup(c.Name)
	switch {
	case (c.Star && name != "count") || len(c.Args) < least || len(c.Args) > most:
		return nil, b.fail(c, "%s takes %s", c.Name, map[int]string{
			1: "one argument",
			2: "one argument",
			3: "one or two arguments",
			4: "two arguments",
		}[least+most])
	case b.MySQL && (c.Name == "std" || c.Name == "stddev"):
		name = "stddev_pop"
	case b.MySQL && c.Name == "variance":
		name = "var_pop"
	}

	args, err := b.all(c.Args)
	if err != nil {
		return nil, err
	}
	var filter *Expr

	if c.Filter != nil {
		filter, err = b.Condition(c.Filter)
		if err != nil {
			return nil, err
		}
	}

	a := aggregate{name: name, distinct: c.Distinct, args: args}
	a.add = func(name string, distinct bool, arg *Expr) (*Expr, error) { return add(name, distinct, arg, filter) }
	for _, o := range c.OrderBy {
		x, err := b.Bind(o.X)
		if err != nil {
			return nil, err
		}
		a.order = append(a.order, sortKey{x, o.Desc, o.NullsFirst})
	}

	if name == "bool_and" || name == "bool_or" || name == "count_if" {
		args[0], err = b.truth(c.Args[0], args[0])
		if err != nil {
			return nil, err
		}
	}

	if name == "string_agg" && b.MySQL {
		if len(args) > 1 && c.Name == "group_concat" {
			return nil, b.fail(c, "group_concat takes one argument: write group_concat(concat(a, b)), or string_agg(a, separator)")
		}
		args[0], err = mysqlText(args[0])
		if err != nil {
			return b.located(c, nil, err)
		}
	}

	if name == "jsonb_agg" || name == "jsonb_object_agg" {
		e, err := b.jsonAggregate(c, a)
		return b.located(c, e, err)
	}
	e, err := a.bind()
	return b.located(c, e, err)
}

// aggregate is a call whose parts are bound.
type aggregate struct {
	name     string
	distinct bool
	args     []*Expr
	order    []sortKey
	add      func(name string, distinct bool, arg *Expr) (*Expr, error)
}

func (a *aggregate) bind() (*Expr, error) {
	if len(a.args) == 0 {
		return a.add(a.name, a.distinct, nil)
	}

	x := a.args[0]
	switch a.name {
	case "bool_and", "bool_or", "count_if":
		x, err := Cast(x, boolean)
		if err == nil && a.name == "count_if" {
			x, err = Cast(x, long)
		}
		if err != nil {
			return nil, err
		}
		return a.add(map[string]string{"bool_and": "min", "bool_or": "max", "count_if": "sum"}[a.name], a.distinct, x)
	case "var_samp", "var_pop", "stddev_samp", "stddev_pop":
		return a.variance()
	case "min_by", "max_by":
		return a.one(a.name[:3], []sortKey{{x: a.args[1]}}, 2)
	case "any_value":
		return a.one("min", a.order, 1)
	case "first", "last":
		if a.order == nil {
			return nil, fmt.Errorf("rows have no order of their own: write %s(x ORDER BY y), or any_value(x)", a.name)
		}
		return a.one(map[string]string{"first": "min", "last": "max"}[a.name], a.order, 0)
	case "string_agg":
		return a.joined()
	case "list":
		return a.list()
	case "median", "quantile_cont", "quantile_disc":
		return a.quantile()
	case "percentile_cont", "percentile_disc":
		return a.percentile()
	case "sum", "avg":
		if hasInterval(x) {
			return a.totalInterval()
		}
	}

	return a.add(a.name, a.distinct, x)
}

func (a *aggregate) variance() (*Expr, error) {
	if err := asDoubles(a.args); err != nil {
		return nil, fmt.Errorf("%s needs numbers, not %s", a.name, a.args[0].Type)
	}
	name := cmp.Or(map[string]string{"stddev_samp": "var_samp", "stddev_pop": "var_pop"}[a.name], a.name)
	e, err := a.add(name, a.distinct, a.args[0])
	if err != nil || name == a.name {
		return e, err
	}
	return floatFunc("sqrt", []*Expr{e}, func(x, _ float64) float64 { return math.Sqrt(x) })
}

// one returns the value of the row that is the min or the max in an order. See packed for needed.
func (a *aggregate) one(name string, order []sortKey, needed int) (*Expr, error) {
	x := a.args[0]
	e, err := packed(a.name, x, order, needed)
	if err == nil {
		e, err = a.add(name, false, e)
	}
	if err != nil {
		return nil, err
	}

	return computed("unpack", Other, x.Type, []*Expr{e}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(x.Type, n)
		for i, row := range v[0].Strs {
			if v[0].IsNull(i) {
				out.SetNull(i)
			} else {
				unpack(row, out, i)
			}
		}
		return out, nil
	})
}

// all returns what put makes of the values of x in each group. It gets them in their order, each with its number of rows.
func (a *aggregate) all(name string, t schema.Type, x *Expr, needed int, put func(m *Meter, out *vec.Vec, i int, values *vec.Vec,
	rows []int64) error) (*Expr, error) {
	if a.distinct && slices.ContainsFunc(a.order, func(k sortKey) bool { return k.x.ID != a.args[0].ID }) {
		return nil, fmt.Errorf("%s(DISTINCT x) can only be ordered by x", a.name)
	}

	// Numbers in their own order are collected as they are, which is several times as fast.
	e, decode, err := x, unpackRank, error(nil)
	isOwnOrder := !slices.ContainsFunc(a.order, func(k sortKey) bool { return k.desc || k.x.ID != x.ID })
	if needed == 0 || !isOwnOrder || !vec.HasExactRanks(x.Type) {
		decode = unpack
		e, err = packed(a.name, x, a.order, needed)
	}
	if err == nil {
		e, err = a.add(agg.Collect, a.distinct, e)
	}
	if err != nil {
		return nil, err
	}

	return growing(name, t, []*Expr{e}, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		out, one := vec.New(t, n), vec.New(x.Type, 1)
		for i, group := range v[0].Strs {
			if v[0].IsNull(i) {
				out.SetNull(i)
				continue
			}

			values := vec.New(x.Type, 0)
			var rows []int64
			for row, count := range agg.Collected(group) {
				one.Null = nil
				decode(row, one, 0)
				values.AppendAll(one)
				rows = append(rows, count)
			}

			if err := put(m, out, i, values, rows); err != nil {
				return nil, err
			}
		}

		return out, nil
	})
}

// joined is string_agg.
func (a *aggregate) joined() (*Expr, error) {
	x, err := Cast(a.args[0], text)
	separator := ","
	if err == nil && len(a.args) > 1 {
		separator, err = textOf(a.args[1], "the separator of string_agg")
	}
	if err != nil {
		return nil, err
	}

	return a.all("string_agg "+separator, text, x, 1, func(m *Meter, out *vec.Vec, i int, values *vec.Vec, rows []int64) error {
		size := int64(0)
		for k, s := range values.Strs {
			size += rows[k] * int64(len(s)+len(separator))
		}
		if err := m.take(0, size); err != nil {
			return err
		}

		var b strings.Builder
		b.Grow(int(size))
		for k, s := range values.Strs {
			for range rows[k] {
				b.WriteString(separator)
				b.WriteString(s)
			}
		}

		out.Strs[i] = b.String()[len(separator):]
		return nil
	})
}

func (a *aggregate) list() (*Expr, error) {
	x := a.args[0]
	if hasInterval(x) {
		return nil, errIntervalArray
	}

	if (x.Type.Kind == schema.String && !pgtype.IsChar(x.Type)) || x.Type.Kind == schema.Void { // arrays have no numerals
		var err error
		x, err = Cast(x, text)
		if err != nil {
			return nil, err
		}
	}

	return a.all("list", schema.ArrayOf(x.Type), x, 0, func(m *Meter, out *vec.Vec, i int, values *vec.Vec, rows []int64) error {
		l := list{meter: m}
		for k, n := range rows {
			for range n {
				l.add(values.Value(k))
			}
		}
		return l.put(out, i)
	})
}

// quantile returns the value at a fraction of the sorted values. Between two numbers, all but quantile_disc interpolate.
func (a *aggregate) quantile() (*Expr, error) {
	x, at := a.args[0], 0.5
	if len(a.args) > 1 {
		var ok bool
		at, ok = a.fraction()
		if !ok {
			return nil, fmt.Errorf("%s needs a fraction from 0 to 1: %[1]s(x, 0.95)", a.name)
		}
	}

	between := a.name != "quantile_disc"
	if between && x.Type.Kind != schema.Decimal {
		if asDoubles(a.args[:1]) != nil {
			return nil, fmt.Errorf("%s needs numbers, not %s: write quantile_disc(x, 0.5)", a.name, x.Type)
		}
		x = a.args[0]
	}

	a.order = []sortKey{{x: x}}
	return a.all(fmt.Sprint("quantile ", at, between), x.Type, x, 1, func(_ *Meter, out *vec.Vec, i int, values *vec.Vec, rows []int64) error {
		for k := 1; k < len(rows); k++ {
			rows[k] += rows[k-1]
		}
		nth := func(n float64) int { k, _ := slices.BinarySearch(rows, int64(n)+1); return k } // from 0
		count := float64(rows[len(rows)-1])
		place := (count - 1) * at
		if !between {
			place = max(1, count-math.Floor(count-float64(count*at))) - 1
		}

		low := nth(math.Floor(place))
		high := nth(math.Ceil(place))
		part := place - math.Floor(place)
		switch {
		case low == high:
			unpack(string(appendValue(nil, values, low)), out, i)
		case values.Floats != nil:
			out.Floats[i] = float64(values.Floats[low]*(1-part)) + float64(values.Floats[high]*part)
		default:
			from, to := values.Decs[low].BigInt(), values.Decs[high].BigInt()
			gap := new(big.Float).SetInt(to.Sub(to, from))
			step, _ := new(big.Float).SetPrec(53).Mul(gap, big.NewFloat(part)).Int(nil) // rounded down, as in DuckDB
			out.Decs[i] = decimal128.FromBigInt(from.Add(from, step))
		}

		return nil
	})
}
