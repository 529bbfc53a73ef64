package expr

import (
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

var text = schema.Of(schema.String)

// function is a scalar function: least and most arguments, and how it is made of them. most -1: any number.
type function struct {
	least, most int
	bind        func(args []*Expr) (*Expr, error)
}

var functions = map[string]function{
	"abs": {1, 1, absolute},
	"sign": {1, 1, func(a []*Expr) (*Expr, error) {
		return floatFunc("sign", a, func(x, _ float64) float64 { return sign(x) })
	}},
	"ceil":  {1, 1, func(a []*Expr) (*Expr, error) { return rounded("ceil", a, math.Ceil) }},
	"floor": {1, 1, func(a []*Expr) (*Expr, error) { return rounded("floor", a, math.Floor) }},
	"round": {1, 2, round},
	"sqrt": {1, 1, func(a []*Expr) (*Expr, error) {
		return floatFunc("sqrt", a, func(x, _ float64) float64 { return math.Sqrt(x) })
	}},
	"exp": {1, 1, func(a []*Expr) (*Expr, error) {
		return floatFunc("exp", a, func(x, _ float64) float64 { return math.Exp(x) })
	}},
	"ln": {1, 1, func(a []*Expr) (*Expr, error) {
		return floatFunc("ln", a, func(x, _ float64) float64 { return math.Log(x) })
	}},
	"log10": {1, 1, func(a []*Expr) (*Expr, error) { return floatFunc("log10", a, log10) }},
	"power": {2, 2, func(a []*Expr) (*Expr, error) { return floatFunc("power", a, math.Pow) }},
	"lower": {1, 1, lower},
	"upper": {1, 1, func(a []*Expr) (*Expr, error) {
		return textFunc("upper", 1, a, func(s []string, _ []int64) (string, error) { return strings.ToUpper(s[0]), nil })
	}},
	"trim":      trimming("trim", strings.Trim),
	"ltrim":     trimming("ltrim", strings.TrimLeft),
	"rtrim":     trimming("rtrim", strings.TrimRight),
	"replace":   {3, 3, func(a []*Expr) (*Expr, error) { return texts("replace", text, 3, a, replace) }},
	"substring": {2, 3, func(a []*Expr) (*Expr, error) { return textFunc("substring", 1, a, substring) }},
	"left":      {2, 2, func(a []*Expr) (*Expr, error) { return textFunc("left", 1, a, leftmost) }},
	"right":     {2, 2, func(a []*Expr) (*Expr, error) { return textFunc("right", 1, a, rightmost) }},
	"length": {1, 1, func(a []*Expr) (*Expr, error) {
		if a[0].Type.Kind == schema.Array {
			return listLength(a)
		}
		return textCount("length", a, func(s []string) int { return utf8.RuneCountInString(s[0]) })
	}},
	"strpos":        {2, 2, func(a []*Expr) (*Expr, error) { return textCount("strpos", a, position) }},
	"starts_with":   {2, 2, func(a []*Expr) (*Expr, error) { return textTest("starts_with", a, strings.HasPrefix) }},
	"ends_with":     {2, 2, func(a []*Expr) (*Expr, error) { return textTest("ends_with", a, strings.HasSuffix) }},
	"contains":      {2, 2, containsText},
	"concat":        {1, -1, concatSkippingNull},
	"date_trunc":    {2, 3, dateTrunc},
	"date_part":     {2, 2, datePart},
	"date_diff":     {3, 3, dateDiff},
	"date_add":      {3, 3, dateAdd},
	"date_format":   {2, 2, dateFormat},
	"date_parse":    {2, 2, dateParse},
	"from_unixtime": {1, 1, fromUnixtime},
	"strftime":      {2, 2, strftime},
	"epoch_ms":      {1, 1, epochMillis},
	"dayname":       named("%W"),
	"monthname":     named("%M"),

	"log2": {1, 1, func(a []*Expr) (*Expr, error) {
		return floatFunc("log2", a, func(x, _ float64) float64 { return math.Log2(x) })
	}},
	"log": logarithm(log10),

	"strlen": {1, 1, func(a []*Expr) (*Expr, error) {
		return textCount("strlen", a, func(s []string) int { return len(s[0]) })
	}},
	"md5":          {1, 1, digest},
	"concat_ws":    {2, -1, concatWith},
	"split_part":   {3, 3, func(a []*Expr) (*Expr, error) { return textFunc("split_part", 2, a, splitPart) }},
	"string_split": {2, 2, func(a []*Expr) (*Expr, error) { return texts("string_split", textList, 2, a, split) }},
	"lpad":         padding("lpad"),
	"rpad":         padding("rpad"),
	"ascii":        {1, 1, func(a []*Expr) (*Expr, error) { return textCount("ascii", a, firstCodePoint) }},
	"chr":          {1, 1, func(a []*Expr) (*Expr, error) { return textFunc("chr", 0, a, character) }},
	"initcap":      {1, 1, func(a []*Expr) (*Expr, error) { return textFunc("initcap", 1, a, capitalize) }},
	"reverse":      {1, 1, func(a []*Expr) (*Expr, error) { return textFunc("reverse", 1, a, reverseText) }},
	"repeat":       {2, 2, func(a []*Expr) (*Expr, error) { return texts("repeat", text, 1, a, repeatText) }},
	"translate":    {3, 3, func(a []*Expr) (*Expr, error) { return textFunc("translate", 3, a, translate) }},
	"octet_length": {1, 1, octetLength},
	"bit_length":   {1, 1, func(a []*Expr) (*Expr, error) { return sizeIn("bit_length", 8, a[0]) }},

	"regexp_matches":     matching("regexp_matches"),
	"regexp_full_match":  matching("regexp_full_match"),
	"regexp_replace":     {3, 4, regexpReplace},
	"regexp_extract":     extracting("regexp_extract", text),
	"regexp_extract_all": extracting("regexp_extract_all", textList),

	"json_extract":        {2, 2, jsonExtract},
	"json_extract_string": {2, 2, jsonExtractString},
	"json_exists":         {2, 2, jsonExists},
	"json_valid":          {1, 1, jsonValid},
	"json_type":           {1, 2, jsonType},
	"json_array_length":   {1, 2, jsonLength},
	"json_keys":           {1, 2, jsonKeys},
	"json_has_all":        {2, 2, jsonHasAll},
	"json_has_any":        {2, 2, jsonHasAny},
	"json_unquote":        {1, 1, jsonUnquote},
	"to_json":             {1, 1, func(a []*Expr) (*Expr, error) { return toJSON(a[0]) }},

	"array_length": {1, 1, listLength},
}

// otherNames are second names of functions.
var otherNames = map[string]string{
	"ceiling":                "ceil",
	"pow":                    "power",
	"lcase":                  "lower",
	"ucase":                  "upper",
	"substr":                 "substring",
	"char_length":            "length",
	"character_length":       "length",
	"instr":                  "strpos",
	"datediff":               "date_diff",
	"ifnull":                 "coalesce",
	"nvl":                    "coalesce",
	"current_timestamp":      "now",
	"len":                    "length",
	"to_timestamp":           "from_unixtime",
	"regexp_like":            "regexp_matches",
	"json_extract_path":      "json_extract",
	"json_extract_path_text": "json_extract_string",
	"split":                  "string_split",
	"string_to_array":        "string_split",
	"array_contains":         "list_contains",
	"btrim":                  "trim",
	"cardinality":            "array_length",
	"jsonb_array_length":     "json_array_length",
}

// special are the functions that the Binder handles itself.
var special = []string{"coalesce", "nullif", "if", "greatest", "least", "mod", "now", "current_date", "time_bucket", "list_contains",
	"date", "timezone", "trunc", "age", "array_to_string", "jsonb_build_object"}

func (b *Binder) call(n *syntax.Call) (*Expr, error) {
	name := n.Name
	if o := otherNames[name]; o != "" {
		name = o
	}
	if name == "json_agg" || name == "json_object_agg" {
		return nil, b.fail(n, "there is no function %s; use jsonb%s", name, strings.TrimPrefix(name, "json"))
	}
	if n.Distinct || n.Star || n.Filter != nil || n.OrderBy != nil {
		return nil, b.fail(n, "%s takes no DISTINCT, *, ORDER BY or FILTER", n.Name)
	}
	if f, ok := mysqlFunctions[n.Name]; ok && b.MySQL {
		return b.apply(n, n.Name, f)
	}

	switch name {
	case "now", "current_date":
		return b.now(n, name)
	case "coalesce":
		return b.coalesce(n)
	case "if":
		if len(n.Args) == 3 {
			c, err := b.Condition(n.Args[0])
			if err != nil {
				return nil, err
			}
			return b.choice("CASE", []*Expr{c}, n.Args[1:])
		}
	case "nullif":
		if len(n.Args) == 2 {
			return b.nullif(n)
		}
	case "time_bucket":
		return b.timeBucket(n)
	case "list_contains":
		if len(n.Args) == 2 {
			return b.listContains(n)
		}
	case "greatest", "least":
		return b.extreme(n, name == "greatest")
	case "mod":
		if len(n.Args) == 2 {
			return b.binary(&syntax.Binary{At: n.At, Op: "%", L: n.Args[0], R: n.Args[1]})
		}
	case "year", "quarter", "month", "week", "day", "hour", "minute", "second", "dayofweek", "dayofyear", "isodow", "epoch":
		if len(n.Args) == 1 {
			x, err := b.Bind(n.Args[0])
			if err != nil {
				return nil, err
			}

			part := exactPartOf
			if b.Coarse {
				part = partOf
			}
			e, err := part(name, x)
			return b.located(n, e, err)
		}
	}

	if f, ok := b.contextual(n); ok {
		return b.apply(n, name, f)
	}
	f, ok := functions[name]
	if !ok && !slices.Contains(special, name) {
		return nil, b.fail(n, "there is no function %s%s", n.Name, nearest(n.Name))
	}
	return b.apply(n, name, f)
}

// apply binds the arguments of a function, and then the function.
func (b *Binder) apply(n *syntax.Call, name string, f function) (*Expr, error) {
	if f.bind == nil || len(n.Args) < f.least || (f.most >= 0 && len(n.Args) > f.most) {
		return nil, b.fail(n, "%s has the wrong number of arguments", strings.TrimSuffix(n.Name, "[]"))
	}

	args, err := b.all(n.Args)
	if err != nil {
		return nil, err
	}
	if b.MySQL {
		if err := mysqlArguments(name, args); err != nil {
			return b.located(n, nil, err)
		}
	}

	if strings.HasPrefix(name, "regexp_") && args[1].Const == nil { // a row can have the largest pattern
		if err := b.Meter.Count(maxSteps/stepsOfNode, 0); err != nil {
			return nil, err
		}
	}
	if name == "date_part" && hasInterval(args[1]) {
		e, err := intervalPart(args[0], args[1], n.Extract)
		return b.located(n, e, err)
	}

	if name == "date_part" && b.Coarse {
		e, err := datePartWith(partOf, args)
		return b.located(n, e, err)
	}

	e, err := f.bind(args)
	return b.located(n, e, err)
}

// nearest names a function that begins like one that is not there.
func nearest(name string) string {
	if way := map[string]string{
		"to_jsonb":          asJSONB,
		"json_build_object": "jsonb_build_object",
		"last_day":          "date_trunc('month', x) + INTERVAL 1 MONTH - INTERVAL 1 DAY",
	}[name]; way != "" {
		return "; use " + way
	}

	for n := min(len(name), 6); n >= 3; n-- {
		var near []string
		for _, f := range slices.Concat(slices.Collect(maps.Keys(functions)), special, agg.Names()) {
			if strings.HasPrefix(f, name[:n]) {
				near = append(near, f)
			}
		}

		if len(near) > 0 {
			slices.Sort(near)
			return "; there is " + strings.Join(near, ", ")
		}
	}

	return ""
}

// AsksClock reports whether a function returns the current time.
func AsksClock(name string) bool {
	return name == "now" || name == "current_date" || otherNames[name] == "now"
}

func (b *Binder) now(n *syntax.Call, name string) (*Expr, error) {
	if clock := b.Clock; clock != nil {
		t := schema.Of(schema.Timestamp)
		e := &Expr{
			Type: t,
			Op:   Clock,
			ID:   idOf("clock", t, nil, ""),
			run: func(batch *Batch) (*vec.Vec, error) {
				return &vec.Vec{Type: t, Ints: slices.Repeat([]int64{clock.UnixMicro()}, batch.N)}, batch.meter.take(8*int64(batch.N), 0)
			},
		}
		if name == "current_date" {
			return Cast(e, schema.Of(schema.Date))
		}
		return e, nil
	}

	if b.Now.IsZero() {
		return nil, b.fail(n, "%s() changes without a change of a table, so no table can follow it: remove it here, and put it in WHERE when "+
			"you read the table", n.Name)
	}

	t, us := schema.Of(schema.Timestamp), b.Now.UnixMicro()
	if name == "current_date" {
		t, us = schema.Of(schema.Date), schema.FloorDiv(us, dayMicros)
	}
	v := vec.New(t, 1)
	v.Ints[0] = us
	return Constant(v), nil
}

func (b *Binder) coalesce(n *syntax.Call) (*Expr, error) {
	if len(n.Args) == 0 {
		return nil, b.fail(n, "%s wants arguments", n.Name)
	}
	return b.oneOf(n.Args, func(t schema.Type, values []*Expr) (*Expr, error) {
		return node("coalesce", Other, t, values, func(batch *Batch) (*vec.Vec, error) { return firstThere(batch, t, values) })
	})
}

// firstThere returns the first value of each row that is not NULL. Each argument is computed only for the remaining
// rows.
func firstThere(batch *Batch, t schema.Type, values []*Expr) (*vec.Vec, error) {
	open := sequence(batch.N)
	from := make([]int32, batch.N) // the position of each row's value in all
	all := vec.New(t, 0)
	for _, x := range values {
		v, err := x.Eval(batch)
		if err != nil {
			return nil, err
		}

		var still, places []int32
		for j, row := range open {
			from[row] = int32(all.Len() + j)
			if v.IsNull(j) {
				still, places = append(still, row), append(places, int32(j))
			}
		}

		all.AppendAll(v)
		open = still
		if len(open) == 0 {
			break
		}
		batch = batch.Take(places)
	}

	return all.Take(from), nil
}

// nullif returns the first value, or NULL if it equals the second.
func (b *Binder) nullif(n *syntax.Call) (*Expr, error) {
	sides, err := b.all(n.Args)
	if err != nil {
		return nil, err
	}

	x := sides[0]
	if _, err := b.comparable(n.Args, sides); err != nil {
		return nil, err
	}
	args := sides
	if sides[0] != x { // it is computed in both types
		args = []*Expr{x, sides[0], sides[1]}
	}

	return node("nullif", Other, x.Type, args, func(batch *Batch) (*vec.Vec, error) {
		v, err := x.Eval(batch)
		if err != nil {
			return nil, err
		}
		l := v

		if sides[0] != x {
			l, err = sides[0].Eval(batch)
			if err != nil {
				return nil, err
			}
		}

		r, err := sides[1].Eval(batch)
		if err != nil {
			return nil, err
		}

		same, err := batch.meter.apply("=", boolean, []*vec.Vec{l, r}, batch.N, func([]*vec.Vec, int) (*vec.Vec, error) {
			return compare(l, r, Eq), nil
		})
		if err != nil {
			return nil, err
		}

		out := v.Take(sequence(batch.N))
		for i, yes := range same.Ints {
			if yes != 0 && !same.IsNull(i) {
				out.SetNull(i)
			}
		}

		return out, nil
	})
}

// extreme implements greatest and least, which ignore NULL. In MySQL they are NULL if an argument is.
func (b *Binder) extreme(n *syntax.Call, greatest bool) (*Expr, error) {
	if len(n.Args) == 0 {
		return nil, b.fail(n, "%s wants arguments", n.Name)
	}
	return b.oneOf(n.Args, func(t schema.Type, args []*Expr) (*Expr, error) { return b.best(n.Name, t, args, greatest) })
}

func (b *Binder) best(name string, t schema.Type, args []*Expr, greatest bool) (*Expr, error) {
	return computed(name, Other, t, args, func(v []*vec.Vec, count int) (*vec.Vec, error) {
		all := vec.New(t, 0)
		for _, c := range v {
			all.AppendAll(c)
		}

		best := make([]int32, count)
		for i := range best {
			best[i] = int32(i)
			for k := 1; k < len(v); k++ {
				at, was := i+k*count, int(best[i])
				if all.IsNull(at) {
					continue
				}
				if all.IsNull(was) || (all.Compare(at, all, was) > 0 == greatest && all.Compare(at, all, was) != 0) {
					best[i] = int32(at)
				}
			}
		}

		out := all.Take(best)
		if b.MySQL {
			out.Null = anyNull(v...)
		}
		return out, nil
	})
}
