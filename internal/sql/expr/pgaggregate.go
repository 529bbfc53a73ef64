package expr

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
)

// Accumulate returns the column with the results of an accumulator. See Binder.Aggregate.
type Accumulate = func(name string, distinct bool, arg, filter *Expr) (*Expr, error)

// PostgresAggregate is Aggregate for the PostgreSQL dialect. The sum of bigints, and the average, variance and standard deviation of exact
// numbers, are numerics.
func (b *Binder) PostgresAggregate(c *syntax.Call, add Accumulate) (*Expr, error) {
	name, _, _ := agg.Lookup(c.Name)
	spread := strings.HasPrefix(name, "var_") || strings.HasPrefix(name, "stddev_")
	if len(c.Args) != 1 || (!spread && !slices.Contains([]string{"count", "sum", "avg"}, name)) {
		return b.orderedAggregate(c, name, add)
	}
	x, err := b.Bind(c.Args[0])
	if err != nil {
		return nil, err
	}

	if name == "count" {
		err = b.Groupable(c, x)
		if err == nil && pgtype.Opaque(x.Type) {
			x, err = retyped(x, pgtype.Plain(x.Type))
		}
	} else if (x.Type.Kind == schema.Long && !pgtype.Opaque(x.Type)) || (whole(x.Type) && name != "sum") {
		err = b.computable(c, x)
		if err == nil {
			x, err = Cast(x, asDecimal(x.Type))
		}
	}

	if err != nil {
		return b.located(c, nil, err)
	}
	call := *c
	call.Args = []syntax.Node{Given(c.Args[0].Place(), x)}

	if name == "count" || name == "sum" || !isNumeric(x.Type) {
		e, err := b.Aggregate(&call, add)
		if name == "sum" && x.Type.Kind == schema.Float {
			return narrowed(e, float, err)
		}
		return e, err
	}

	call.Name = "sum"
	return b.Aggregate(&call, func(_ string, distinct bool, x, filter *Expr) (*Expr, error) {
		return pgStatistic(name, x, func(of string, arg *Expr) (*Expr, error) { return add(of, distinct, arg, filter) }, distinct)
	})
}

// orderedAggregate is Aggregate, but checks that the keys of ORDER BY have PostgreSQL's order. DISTINCT sorts the values of an array.
func (b *Binder) orderedAggregate(c *syntax.Call, name string, add Accumulate) (*Expr, error) {
	call := *c
	call.OrderBy = slices.Clone(c.OrderBy)
	if name == "list" && c.Distinct && c.OrderBy == nil && len(c.Args) == 1 {
		call.OrderBy = []syntax.Order{{X: c.Args[0]}}
	}

	for i, o := range call.OrderBy {
		key, err := b.Bind(o.X)
		if err == nil {
			err = b.Ordered(o.X, key)
		}
		if err != nil {
			return nil, err
		}
		call.OrderBy[i].X = Given(o.X.Place(), key)
	}

	return b.Aggregate(&call, add)
}

// pgStatistic computes an average, a variance or a standard deviation from exact sums.
func pgStatistic(name string, x *Expr, add func(name string, arg *Expr) (*Expr, error), distinct bool) (*Expr, error) {
	count, err := add("count", x)
	if err != nil {
		return nil, err
	}

	sum, err := add("sum", x)
	if err != nil {
		return nil, err
	}
	if name == "avg" {
		return pgNumerals("/", []*Expr{sum, count})
	}
	if distinct {
		return nil, fmt.Errorf("%s(DISTINCT x) of exact numbers is not supported: select the different values in a query in FROM", name)
	}

	square, err := numerals("*", []*Expr{x, x})
	if err != nil {
		return nil, err
	}
	squares, err := add("sum", square)
	if err != nil {
		return nil, err
	}

	sample := strings.HasSuffix(name, "_samp")
	count, err = numeralFunc(fmt.Sprint("enough for ", name), []*Expr{count}, func(n, _ numeral.Number) (numeral.Number, bool) {
		return n, n.Unscaled.Int64() > bit(sample)
	})
	if err != nil {
		return nil, err
	}

	return checkedNumerals(name, []*Expr{count, sum, squares}, func(v []numeral.Number) (numeral.Number, error) {
		n := v[0]
		deviations := n.Mul(v[2]).Add(v[1].Mul(v[1]).Neg())
		if deviations.Unscaled.Sign() <= 0 {
			return numeral.Whole(0), nil
		}

		variance := deviations.PostgresDiv(n.Mul(n.Add(numeral.Whole(-bit(sample)))))
		if strings.HasPrefix(name, "var_") {
			return variance, nil
		}
		return variance.Sqrt(variance.Scale), nil
	})
}
