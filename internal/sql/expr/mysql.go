package expr

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

// This file and its neighbours have what Binder.MySQL changes: the answers of MySQL that depend on the types of values.

// mysqlFunctions take precedence over functions.
var mysqlFunctions = map[string]function{
	"length":           {1, 1, byteLength},
	"octet_length":     {1, 1, byteLength},
	"ascii":            {1, 1, mysqlASCII},
	"char_length":      {1, 1, charLength},
	"character_length": {1, 1, charLength},
	"substring":        {2, 3, mysqlSubstring},
	"substr":           {2, 3, mysqlSubstring},
	"mid":              {2, 3, mysqlSubstring},
	"left":             mysqlEnd("left", leftmost),
	"right":            mysqlEnd("right", rightmost),
	"concat":           {1, -1, mysqlConcat},
	"abs":              {1, 1, mysqlAbs},
	"round":            {1, 2, mysqlRound},
	"exp": {1, 1, func(a []*Expr) (*Expr, error) {
		return finiteFunc("exp", a, func(x, _ float64) float64 { return math.Exp(x) })
	}},
	"log":            logarithm(func(x, _ float64) float64 { return math.Log(x) }),
	"power":          {2, 2, mysqlPower},
	"pow":            {2, 2, mysqlPower},
	"week":           {1, 2, func(a []*Expr) (*Expr, error) { return mysqlWeek(a, false) }},
	"yearweek":       {1, 2, func(a []*Expr) (*Expr, error) { return mysqlWeek(a, true) }},
	"timediff":       {2, 2, timeDiff},
	"time_format":    {2, 2, timeFormat},
	"unix_timestamp": {1, 1, unixTimestamp},
	"from_unixtime":  {1, 1, mysqlFromUnixtime},
	"str_to_date":    {2, 2, strToDate},
	"date_add":       {3, 3, func(a []*Expr) (*Expr, error) { return inCalendar(dateAdd(a)) }},
}

// textArguments has the number of arguments that are text, for the functions that both dialects have.
var textArguments = map[string]int{
	"lower":      1,
	"upper":      1,
	"ascii":      1,
	"reverse":    1,
	"repeat":     1,
	"bit_length": 1,
	"trim":       1,
	"ltrim":      1,
	"rtrim":      1,
	"replace":    3,
	"left":       1,
	"right":      1,
	"strpos":     2,
	"concat_ws":  math.MaxInt,
	"lpad":       1,
	"rpad":       1,
}

// mysqlArguments converts the arguments of a function as MySQL does.
func mysqlArguments(name string, args []*Expr) error {
	if slices.Contains([]string{"sign", "sqrt", "ln", "log10", "floor", "ceil"}, name) {
		args[0] = args[0].Unrounded()
	}
	return asTexts(name, args[:min(len(args), textArguments[name])])
}

// asTexts converts the arguments of a function of characters.
func asTexts(name string, args []*Expr) (err error) {
	for i, a := range args {
		if a.Type.Kind == schema.Binary {
			return fmt.Errorf("%s needs text, not bytes: use CAST(x AS char)", name)
		}
		args[i], err = mysqlText(a)
		if err != nil {
			return err
		}
	}

	return nil
}

// mysqlText converts a value to the text that MySQL writes for it.
func mysqlText(x *Expr) (*Expr, error) {
	var f func(v *vec.Vec, i int) string
	switch x.Type.Kind {
	case schema.Boolean:
		f = func(v *vec.Vec, i int) string { return strconv.FormatInt(v.Ints[i], 10) }
	case schema.Float:
		f = func(v *vec.Vec, i int) string { return string(AppendMySQLFloat(nil, v.Floats[i], 32)) }
	case schema.Double:
		f = func(v *vec.Vec, i int) string { return string(AppendMySQLFloat(nil, v.Floats[i], 64)) }
	case schema.Binary:
		f = func(v *vec.Vec, i int) string { return strings.ToValidUTF8(v.Strs[i], "?") }
	case schema.Timestamp, schema.TimestampNTZ:
		digits := secondDigits(x)
		f = func(v *vec.Vec, i int) string {
			return instant(v.Ints[i]).Format("2006-01-02 15:04:05") + fraction(v.Ints[i], digits)
		}
	default:
		return Cast(x, text)
	}

	return computed("text of MySQL", Other, text, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		out.Null = anyNull(v...)
		for i := range n {
			if !out.IsNull(i) {
				out.Strs[i] = f(v[0], i)
			}
		}
		return out, nil
	})
}

// AppendMySQLFloat appends a float of 32 or 64 bits as MySQL writes it: 1000000, 0.00001, 1e15.
func AppendMySQLFloat(p []byte, f float64, bits int) []byte {
	if size := math.Abs(f); size == 0 || (size >= 1e-15 && size < 1e15) || math.IsInf(f, 0) {
		return strconv.AppendFloat(p, f+0, 'f', -1, bits)
	}
	return append(p, strings.Replace(strconv.FormatFloat(f, 'e', -1, bits), "e+", "e", 1)...)
}

func byteLength(args []*Expr) (*Expr, error) {
	x, err := args[0], error(nil)
	if x.Type.Kind != schema.Binary {
		x, err = mysqlText(x)
		if err != nil {
			return nil, err
		}
	}

	return computed("bytes", Other, long, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: anyNull(v...)}
		for i, s := range v[0].Strs {
			out.Ints[i] = int64(len(s))
		}
		return out, nil
	})
}

func charLength(args []*Expr) (*Expr, error) {
	if args[0].Type.Kind == schema.Binary {
		return byteLength(args)
	}
	if err := asTexts("char_length", args); err != nil {
		return nil, err
	}
	return textCount("length", args, func(s []string) int { return utf8.RuneCountInString(s[0]) })
}

// mysqlSubstring is empty from position 0, from one before the start of the text, and for a negative length.
func mysqlSubstring(args []*Expr) (*Expr, error) {
	if err := asTexts("substring", args[:1]); err != nil {
		return nil, err
	}
	return textFunc("substring of MySQL", 1, args, func(s []string, n []int64) (string, error) {
		if n[1] == 0 || n[1] < -int64(utf8.RuneCountInString(s[0])) || (len(n) > 2 && n[2] < 0) {
			return "", nil
		}
		return substring(s, n)
	})
}

// mysqlEnd returns left or right, which are empty for a negative length.
func mysqlEnd(name string, f func(s []string, n []int64) (string, error)) function {
	return function{2, 2, func(args []*Expr) (*Expr, error) {
		return textFunc(name+" of MySQL", 1, args, func(s []string, n []int64) (string, error) {
			if n[1] < 0 {
				return "", nil
			}
			return f(s, n)
		})
	}}
}

// mysqlConcat is NULL if an argument is.
func mysqlConcat(args []*Expr) (*Expr, error) {
	if err := asTexts("concat", args); err != nil {
		return nil, err
	}
	return textFunc("concat of MySQL", len(args), args, func(s []string, _ []int64) (string, error) { return strings.Join(s, ""), nil })
}

// mysqlCast is CAST. It observes the length of CHAR(n) and the digits of DATETIME(n).
func mysqlCast(n *syntax.Cast, x *Expr) (*Expr, error) {
	var err error
	switch {
	case n.Type.Kind == schema.String:
		x, err = mysqlText(x)
		if err != nil || n.Size < 0 || (n.Name != "char" && n.Name != "nchar" && n.Name != "varchar") {
			return x, err
		}
		return textFunc(fmt.Sprint("char ", n.Size), 1, []*Expr{x}, func(s []string, _ []int64) (string, error) {
			return substring(s, []int64{0, 1, int64(n.Size)})
		})
	case n.Name == "datetime":
		x, err = castTo(x, n.Type, n.Try)
		if err != nil {
			return nil, err
		}
		return withDigits(x, min(6, max(0, n.Size)))
	case n.Type.Kind == schema.Binary && n.Size >= 0:
		return nil, errors.New("a length is not supported here: use CAST(x AS binary)")
	case floating(n.Type) && x.Type.Kind == schema.String: // MySQL reads no NaN and no 1_000
		x, err = textFunc("digits", 1, []*Expr{x}, func(s []string, _ []int64) (string, error) {
			if strings.Trim(s[0], " +-.0123456789eE") != "" && !n.Try {
				return "", redact.Errorf("%q does not fit %s", redact.Value(s[0]), n.Type)
			}
			return s[0], nil
		})
		if err != nil {
			return nil, err
		}
	case numeric(n.Type):
		x = x.Unrounded()
	}

	return castTo(x, n.Type, n.Try)
}

// Unrounded returns the expression with the digits that MySQL computes with but does not show: 1/3 is shown as 0.3333,
// and 1/3*3 is 1.0000.
func (e *Expr) Unrounded() *Expr {
	if e.unrounded != nil {
		return e.unrounded
	}
	return e
}

// Shown rounds a decimal to a scale, and keeps it for Unrounded.
func Shown(x *Expr, scale int) (*Expr, error) {
	if x.Type.Kind != schema.Decimal || x.Type.Scale <= scale {
		return x, nil
	}
	e, err := Cast(x, schema.DecimalOf(min(maxPrecision, x.Type.Precision-x.Type.Scale+1+scale), scale))
	if err == nil {
		e.unrounded = x
	}
	return e, err
}

// oneOf returns the expression that build makes of values with a common type, of which it returns one for each row. The
// digits that the values do not show are passed on.
func (b *Binder) oneOf(nodes []syntax.Node, build func(t schema.Type, values []*Expr) (*Expr, error)) (*Expr, error) {
	values, err := b.all(nodes)
	if err != nil {
		return nil, err
	}
	shown := 0
	for i, v := range values {
		shown, values[i] = max(shown, v.Type.Scale), v.Unrounded()
	}

	t, err := b.unify(nodes, values)
	if err != nil {
		return nil, err
	}
	e, err := build(t, values)
	if err != nil || !b.MySQL {
		return e, err
	}
	return Shown(e, shown)
}

func mysqlAbs(args []*Expr) (*Expr, error) {
	e, err := absolute([]*Expr{args[0].Unrounded()})
	if err != nil {
		return nil, err
	}
	return Shown(e, args[0].Type.Scale)
}

// mysqlScale is the number of digits after the point that a result keeps if its type would exceed 38 digits.
const mysqlScale = 18

func (b *Binder) mysqlArithmetic(n *syntax.Binary, args []*Expr) (*Expr, error) {
	l, r := args[0].Type, args[1].Type
	switch {
	case timed(l) || timed(r):
		return nil, fmt.Errorf("%s %s %s is not supported: add or subtract INTERVAL 1 DAY, or use datediff(a, b)", l, n.Op, r)
	case !exact(l) || !exact(r) || (whole(l) && whole(r) && n.Op != "/"):
		return b.arithmetic(n, []*Expr{args[0].Unrounded(), args[1].Unrounded()})
	case n.Op == "/":
		return Quotient(args[0], args[1])
	}

	e, err := decimals(n.Op, []*Expr{args[0].Unrounded(), args[1].Unrounded()}, mysqlScale)
	if err != nil {
		return nil, err
	}
	if n.Op == "*" {
		return Shown(e, l.Scale+r.Scale)
	}
	return Shown(e, max(l.Scale, r.Scale))
}

// Quotient divides integers or decimals as MySQL does. The result shows four more digits than x. It is computed in
// groups of nine digits, and cut off after the last.
func Quotient(x, y *Expr) (*Expr, error) {
	shown := min(x.Type.Scale+4, maxPrecision)
	args := []*Expr{x.Unrounded(), y.Unrounded()}
	l, r := asDecimal(args[0].Type), asDecimal(args[1].Type)
	nines := func(n int) int { return (n + 8) / 9 * 9 }
	scale := max(nines(l.Scale)+nines(r.Scale), nines(l.Scale+r.Scale+4))
	scale = min(scale, max(mysqlScale, min(shown+1, maxPrecision)))
	t := schema.DecimalOf(min(maxPrecision, l.Precision-l.Scale+r.Scale+scale), scale)

	for i, d := range []schema.Type{l, r} {
		var err error
		args[i], err = Cast(args[i], d)
		if err != nil {
			return nil, err
		}
	}

	e, err := computed("/ of MySQL", Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v...)

		for i, x := range v[0].Decs {
			if out.IsNull(i) || v[1].Decs[i].Sign() == 0 {
				out.SetNull(i)
				continue
			}
			var ok bool
			out.Decs[i], ok = toScale(bigOp("DIV", x.BigInt(), v[1].Decs[i].BigInt(), l.Scale, r.Scale, 0, scale), scale, t)
			if !ok {
				return nil, errors.New("a quotient is too large for a decimal: use CAST(x AS double)")
			}
		}

		return out, nil
	})
	if err != nil {
		return nil, err
	}
	return Shown(e, shown)
}

// mysqlRound rounds half of a float to the even neighbour, and gives a decimal all the digits that were asked for.
func mysqlRound(args []*Expr) (*Expr, error) {
	digits, err := roundDigits(args)
	if err != nil {
		return nil, err
	}

	switch x := args[0].Unrounded(); {
	case floating(x.Type):
		return roundFloat(x, digits, math.RoundToEven)
	case !exact(x.Type) || (whole(x.Type) && digits >= 0):
		return round(args)
	case digits >= 0:
		ahead := min(maxPrecision, x.Type.Precision-x.Type.Scale+1)
		scale := min(int(digits), max(x.Type.Scale, maxPrecision-ahead))
		return Cast(x, schema.DecimalOf(min(maxPrecision, ahead+scale), scale))
	default:
		e, err := ofNumeral(fmt.Sprint("round ", digits), x, func(x numeral.Number) numeral.Number { return x.Round(int(digits)) })
		if err != nil {
			return nil, err
		}
		return Cast(e, schema.DecimalOf(maxPrecision, 0))
	}
}

func mysqlPower(args []*Expr) (*Expr, error) { return finiteFunc("power", args, math.Pow) }

// finiteFunc is floatFunc, except that it is an error if there is no result.
func finiteFunc(name string, args []*Expr, f func(x, y float64) float64) (*Expr, error) {
	for i := range args {
		args[i] = args[i].Unrounded()
	}
	if err := asDoubles(args); err != nil {
		return nil, err
	}

	return computed(name, Other, double, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Floats: make([]float64, n), Null: anyNull(v...)}
		for i, x := range v[0].Floats {
			out.Floats[i] = f(x, v[len(v)-1].Floats[i])
			if !finite(out.Floats[i]) && finite(x) && !out.IsNull(i) {
				return nil, redact.Errorf("%s of %g has no result that a double can hold: exclude such values with WHERE", name, redact.Value(x))
			}
		}
		return out, nil
	})
}
