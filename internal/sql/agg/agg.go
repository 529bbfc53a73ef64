package agg

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
)

// Acc computes one aggregate for groups, which are numbered from 0.
type Acc interface {
	// Type is that of the results.
	Type() schema.Type
	// Grow makes room for n groups.
	Grow(n int)
	// Add adds the value of each row to the row's group (sign 1) or subtracts it (sign -1).
	Add(groups []int32, v *vec.Vec, sign int64) error
	// Result returns the aggregates of some groups.
	Result(groups []int32) (*vec.Vec, error)
	// Bytes returns about how much memory the groups use.
	Bytes() int64
}

// ErrNegative means that more values were subtracted than added.
var ErrNegative = errors.New("more rows were removed from a group than it has")

// GroupError is an error about the result of one group.
type GroupError struct {
	Group int32
	Err   error
}

// Error implements error.
func (e *GroupError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *GroupError) Unwrap() error { return e.Err }

// arguments has the aggregates of SQL, with the least and the most arguments that they take.
var arguments = map[string][2]int{
	"count":            {0, 1},
	"sum":              {1, 1},
	"avg":              {1, 1},
	"min":              {1, 1},
	"max":              {1, 1},
	"bool_and":         {1, 1},
	"bool_or":          {1, 1},
	"count_if":         {1, 1},
	"var_samp":         {1, 1},
	"var_pop":          {1, 1},
	"stddev_samp":      {1, 1},
	"stddev_pop":       {1, 1},
	"min_by":           {2, 2},
	"max_by":           {2, 2},
	"any_value":        {1, 1},
	"first":            {1, 1},
	"last":             {1, 1},
	"string_agg":       {1, 2},
	"list":             {1, 1},
	"median":           {1, 1},
	"quantile_cont":    {2, 2},
	"quantile_disc":    {2, 2},
	"percentile_cont":  {2, 2},
	"percentile_disc":  {2, 2},
	"jsonb_agg":        {1, 1},
	"jsonb_object_agg": {2, 2},
}

var otherNames = map[string]string{
	"every":        "bool_and",
	"variance":     "var_samp",
	"stddev":       "stddev_samp",
	"std":          "stddev_samp",
	"arg_min":      "min_by",
	"arg_max":      "max_by",
	"listagg":      "string_agg",
	"group_concat": "string_agg",
	"array_agg":    "list",
}

// Lookup returns the usual name of an aggregate of SQL, and the least and the most arguments that it takes. most is 0
// if there is no such aggregate.
func Lookup(name string) (usual string, least, most int) {
	usual = cmp.Or(otherNames[name], name)
	return usual, arguments[usual][0], arguments[usual][1]
}

// Names returns the usual names of the aggregates of SQL.
func Names() []string { return slices.Sorted(maps.Keys(arguments)) }

// Is reports whether SQL has an aggregate with this name.
func Is(name string) bool {
	_, _, most := Lookup(name)
	return most > 0
}

// New returns an accumulator for values of a type: count, sum, avg, min, max, var_samp or var_pop of doubles, or
// Collect. Package expr makes the other aggregates of these. keep is the number of smallest or largest different values
// that min and max keep for each group. It is 1 if no rows are ever subtracted.
func New(name string, distinct bool, of schema.Type, keep int) (Acc, error) {
	a, err := plain(name, of, keep)
	if err != nil || !distinct || name == "min" || name == "max" {
		return a, err
	}
	if vec.ClassOf(of) == vec.Nested {
		return nil, fmt.Errorf("values of %s cannot be compared for equality", of)
	}
	return newDistinct(a), nil
}

func plain(name string, of schema.Type, keep int) (Acc, error) {
	switch name {
	case "count":
		return &count{}, nil
	case "var_samp", "var_pop":
		if of.Kind != schema.Double {
			return nil, fmt.Errorf("%s needs doubles, not %s", name, of)
		}
		return &variance{sample: name == "var_samp"}, nil
	case Collect:
		return newCollect(of), nil
	case "min", "max":
		if vec.ClassOf(of) == vec.Nested {
			return nil, fmt.Errorf("%s needs values with an order, not %s", name, of)
		}
		return newExtreme(of, name == "max", keep), nil
	case "sum", "avg":
	default:
		return nil, fmt.Errorf("there is no accumulator %s", name)
	}

	if numeral.Is(of) {
		return &numerals{mean: name == "avg"}, nil
	}
	switch of.Kind {
	case schema.Float, schema.Double:
		return &floats{mean: name == "avg"}, nil
	case schema.Byte, schema.Short, schema.Integer, schema.Long, schema.Decimal, schema.Void:
		return &exacts{of: of, mean: name == "avg"}, nil
	}

	return nil, fmt.Errorf("%s needs numbers, not %s", name, of)
}

// count counts values that are not null.
type count struct{ n []int64 }

func (c *count) Type() schema.Type { return schema.Of(schema.Long) }
func (c *count) Bytes() int64      { return 8 * int64(cap(c.n)) }
func (c *count) Grow(n int)        { c.n = grow(c.n, n) }

func grow[T any](s []T, n int) []T {
	if n > len(s) {
		s = append(s, make([]T, n-len(s))...)
	}
	return s
}

func (c *count) Add(groups []int32, v *vec.Vec, sign int64) error {
	if v.Null == nil {
		for _, g := range groups {
			c.n[g] += sign
		}
		return nil
	}

	for i, g := range groups {
		if !v.Null[i] {
			c.n[g] += sign
		}
	}
	return nil
}

func (c *count) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(c.Type(), len(groups))
	for i, g := range groups {
		out.Ints[i] = c.n[g]
		if c.n[g] < 0 {
			return nil, &GroupError{g, ErrNegative}
		}
	}
	return out, nil
}
