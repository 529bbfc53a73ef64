package expr

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

const dayMicros = 86_400_000_000

// Cast converts an expression to another type. The query fails if a value does not fit.
func Cast(x *Expr, t schema.Type) (*Expr, error) { return castTo(x, t, false) }

// cast binds CAST.
func (b *Binder) cast(n *syntax.Cast, x *Expr) (e *Expr, err error) {
	if !castsOpaque(x.Type, n.Type) {
		if err := b.computable(n, x); err != nil {
			return nil, err
		}
	}

	e, err = namedCast(n, x)
	switch {
	case err == nil && (n.Name == pgcolumn.JSONB || n.Name == pgcolumn.UUID):
		return retyped(e, pgtype.Text(n.Name))
	case e != nil || err != nil:
		return e, err
	}

	if x.unquoted != nil && n.Type.Kind != schema.String {
		x = x.unquoted
	}
	if exact(n.Type) {
		x = x.precisely()
	}
	b.castDiffers(n, x.Type)

	switch {
	case b.MySQL:
	case n.Name == "json" && b.Postgres && x.Type.Kind == schema.String:
		return retyped(x, pgtype.Text(pgcolumn.JSON))
	case n.Type.Kind == schema.String && n.Name != "json":
		return b.castToText(n, x)
	case b.Postgres:
		return b.pgCast(n, x)
	}

	if (n.Name == "numeric" || n.Name == "decimal") && n.Size < 0 && !b.MySQL && !b.WholeDecimals {
		kept := *n
		n = &kept
		switch {
		case x.Type.Kind == schema.Decimal || numeral.Is(x.Type):
			return x, nil
		case whole(x.Type):
			n.Type = schema.DecimalOf(max(10, asDecimal(x.Type).Precision), 0)
		default:
			n.Type = schema.DecimalOf(28, 10)
		}
	}

	if b.MySQL {
		e, err = mysqlCast(n, x)
	} else {
		e, err = castAt(x, n.Type, n.Try, func(err error) error {
			if x.Const != nil { // it fails while it is bound, which adds the place
				return err
			}
			return redact.Rephrase(b.fail(n, "%s; TRY_CAST returns NULL for it", err).Error(), err) // the fault is the value's, not the query's
		})
	}

	if err != nil || n.Name != "unsigned" {
		return e, err
	}

	return computed("unsigned", Other, e.Type, []*Expr{e}, func(v []*vec.Vec, _ int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: v[0].Ints, Null: anyNull(v...)}
		for i, x := range out.Ints {
			if x < 0 && !out.IsNull(i) {
				out.SetNull(i)
				if !n.Try {
					return nil, redact.Errorf("%d does not fit unsigned: use CAST(x AS signed)", redact.Value(x))
				}
			}
		}

		return out, nil
	})
}

// castTo is Cast. With try, a value that has no place in the type becomes NULL.
func castTo(x *Expr, t schema.Type, try bool) (*Expr, error) {
	return castAt(x, t, try, func(err error) error { return err })
}

// castAt is castTo with a function that completes the error of a value.
func castAt(x *Expr, t schema.Type, try bool, complete func(error) error) (*Expr, error) {
	if x.asText != nil && t.Kind == schema.String {
		x = x.asText
	}

	from := x.Type
	if same(from, t) {
		return x, nil
	}

	if from.Kind == schema.Void {
		return computed("null as "+t.String(), Other, t, []*Expr{x}, func(_ []*vec.Vec, n int) (*vec.Vec, error) {
			out := vec.New(t, n)
			out.SetNulls(n)
			return out, nil
		})
	}

	f := caster(from, t)
	if f == nil {
		return nil, fmt.Errorf("%s can't become %s", from, t)
	}
	name := "CAST"
	if try {
		name = "TRY_CAST"
	}

	widerInteger := whole(from) && whole(t) && from.Kind < t.Kind
	widerDecimal := from.Kind == schema.Decimal && t.Kind == schema.Decimal && from.Scale == t.Scale && from.Precision < t.Precision
	widens := widerInteger || widerDecimal || (numeral.Is(from) && t.Kind == schema.String)
	if numeral.Is(t) {
		name += " numeral"
	} else if pgtype.Collated(t) {
		name += fmt.Sprint(" ", pgtype.Name(t), pgtype.Length(t), pgtype.Labels(t))
	}

	if !widens {
		return converted(name, x, t, try, f, complete)
	}
	return computed(name, Other, t, []*Expr{x}, func(v []*vec.Vec, _ int) (*vec.Vec, error) {
		out := *v[0]
		out.Type = t
		return &out, nil
	})
}

// converted returns the expression whose values f makes of those of x that are not NULL. If f returns false the value is NULL with try,
// and otherwise complete makes the error. complete may be nil if f never does.
func converted(name string, x *Expr, t schema.Type, try bool, f func(v *vec.Vec, i int, out *vec.Vec) bool,
	complete func(error) error) (*Expr, error) {
	return computed(name, Other, t, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v[0])

		for i := range n {
			if out.IsNull(i) || f(v[0], i, out) {
				continue
			}
			out.SetNull(i)
			if !try {
				return nil, complete(redact.Errorf("%q does not fit %s", redact.Value(Format(v[0], i)), t))
			}
		}

		return out, nil
	})
}

// caster returns the function that converts a value to another type, or nil if there is none.
func caster(from, to schema.Type) func(v *vec.Vec, i int, out *vec.Vec) bool {
	switch {
	case numeral.Is(to) && from.Kind == schema.String:
		return func(v *vec.Vec, i int, out *vec.Vec) bool { out.Strs[i] = numeralOf(v.Strs[i]); return true }
	case pgtype.IsChar(from) && to.Kind == schema.String && !pgtype.IsChar(to):
		return func(v *vec.Vec, i int, out *vec.Vec) bool { out.Strs[i] = pgtype.Trim(v.Strs[i]); return true }
	case numeral.Is(from) && whole(to):
		return numeralIntoWhole(to)
	case to.Kind == schema.String && vec.ClassOf(from) != vec.Nested:
		return func(v *vec.Vec, i int, out *vec.Vec) bool { out.Strs[i] = Format(v, i); return true }
	case from.Kind == schema.String && vec.ClassOf(to) != vec.Nested:
		return parseInto(to)
	case floating(to) && numeric(from):
		return func(v *vec.Vec, i int, out *vec.Vec) bool {
			f := floatAt(v, i)
			if to.Kind == schema.Float {
				f = float64(float32(f))
			}
			out.Floats[i] = f
			return true
		}
	case whole(to) && (numeric(from) || from.Kind == schema.Boolean):
		return func(v *vec.Vec, i int, out *vec.Vec) bool { return intoWhole(v, i, out, to) }
	case to.Kind == schema.Boolean && whole(from):
		return func(v *vec.Vec, i int, out *vec.Vec) bool {
			if v.Ints[i] != 0 {
				out.Ints[i] = 1
			}
			return true
		}
	case to.Kind == schema.Decimal && numeric(from):
		return func(v *vec.Vec, i int, out *vec.Vec) (ok bool) {
			switch {
			case v.Floats != nil:
				out.Decs[i], ok = decimalOf(strconv.FormatFloat(v.Floats[i], 'f', -1, 64), to)
			case v.Ints != nil:
				out.Decs[i], ok = rescaled(decimal128.FromI64(v.Ints[i]), 0, to)
			default:
				out.Decs[i], ok = rescaled(v.Decs[i], from.Scale, to)
			}
			return ok
		}
	case timed(from) && timed(to):
		return func(v *vec.Vec, i int, out *vec.Vec) bool {
			x := v.Ints[i]
			switch {
			case from.Kind == schema.Date:
				out.Ints[i] = x * dayMicros
				return max(x, -x) < math.MaxInt64/dayMicros
			case to.Kind == schema.Date:
				x = schema.FloorDiv(x, dayMicros)
			}

			out.Ints[i] = x
			return true
		}
	}

	return nil
}

// rescaled converts a decimal to a type. The usual case needs no big numbers.
func rescaled(n decimal128.Num, scale int, t schema.Type) (decimal128.Num, bool) {
	if up, x := t.Scale-scale, int64(n.LowBits()); up >= 0 && up <= 18 && n.HighBits() == x>>63 {
		n = product(x, int64(math.Pow10(up)))
		return n, n.FitsInPrecision(int32(t.Precision))
	}
	return toScale(n.BigInt(), scale, t)
}

// parseInto returns the function that parses text as a type. Numbers are rounded to the type's precision.
func parseInto(t schema.Type) func(v *vec.Vec, i int, out *vec.Vec) bool {
	return func(v *vec.Vec, i int, out *vec.Vec) (ok bool) {
		text := v.Strs[i]
		if t.Kind != schema.Binary {
			text = strings.TrimSpace(text)
		}
		if t.Kind == schema.Decimal {
			out.Decs[i], ok = decimalOf(text, t)
			return ok
		}

		x, ok := rows.ParseValue(text, t)
		if !ok {
			return false
		}

		one, _ := vec.ValueOf(x, t)
		switch {
		case one.Ints != nil:
			out.Ints[i] = one.Ints[0]
		case one.Floats != nil:
			out.Floats[i] = one.Floats[0]
		default:
			out.Strs[i] = one.Strs[0]
		}

		return true
	}
}

// decimalOf reads a number with as many digits as it likes, and rounds it.
func decimalOf(text string, t schema.Type) (decimal128.Num, bool) {
	if _, exponent, ok := strings.Cut(strings.ToLower(text), "e"); ok {
		if n, err := strconv.Atoi(exponent); err != nil || max(n, -n) > 400 {
			return decimal128.Num{}, false
		}
	}
	if len(text) > 400 || strings.Trim(text, "+-.0123456789eE") != "" {
		return decimal128.Num{}, false
	}

	r, ok := new(big.Rat).SetString(text)
	if !ok {
		return decimal128.Num{}, false
	}
	x := new(big.Int).Mul(r.Num(), tenTo(t.Scale))
	return toScale(numeral.HalfUp(x, r.Denom()), t.Scale, t)
}

func floatAt(v *vec.Vec, i int) float64 {
	switch {
	case v.Floats != nil:
		return v.Floats[i]
	case v.Ints != nil:
		return float64(v.Ints[i])
	}

	if x, scale := int64(v.Decs[i].LowBits()), v.Type.Scale; v.Decs[i].HighBits() == x>>63 && x > -1<<53 && x < 1<<53 &&
		scale <= 22 { // both are exact, so the quotient is rounded once
		return float64(x) / math.Pow10(scale)
	}
	f, _ := new(big.Rat).SetFrac(v.Decs[i].BigInt(), tenTo(v.Type.Scale)).Float64()
	return f
}

var wholeBits = map[schema.Kind]int{schema.Byte: 8, schema.Short: 16, schema.Integer: 32, schema.Long: 64}

func intoWhole(v *vec.Vec, i int, out *vec.Vec, t schema.Type) bool {
	var x int64
	switch {
	case v.Ints != nil:
		x = v.Ints[i]
	case v.Floats != nil:
		f := math.RoundToEven(v.Floats[i])
		if !(f >= -1<<63 && f < 1<<63) {
			return false
		}
		x = int64(f)
	default:
		n, ok := toScale(v.Decs[i].BigInt(), v.Type.Scale, schema.DecimalOf(maxPrecision, 0))
		if !ok || !n.BigInt().IsInt64() {
			return false
		}
		x = n.BigInt().Int64()
	}

	out.Ints[i] = x
	shift := 64 - wholeBits[t.Kind]
	return x<<shift>>shift == x
}

// Format prints a value that is not null as people read it.
func Format(v *vec.Vec, i int) string {
	switch {
	case IsInterval(v.Type):
		return decodeSpan(v.Strs[i]).String()
	case v.Type.Kind == schema.TimestampNTZ || v.Type.Kind == schema.Timestamp:
		text, frac, _ := strings.Cut(strings.Replace(columnar.FormatValue(v.Value(i), v.Type), "T", " ", 1), ".")
		frac, zone := strings.CutSuffix(frac, "Z")
		frac = strings.TrimRight(frac, "0")
		if frac != "" {
			text += "." + frac
		}
		if zone {
			text += "Z"
		}
		return text
	case v.Type.Kind == schema.Float:
		return strconv.FormatFloat(v.Floats[i], 'g', -1, 32)
	case vec.ClassOf(v.Type) == vec.Nested:
		return v.Type.String()
	}

	return columnar.FormatValue(v.Value(i), v.Type)
}
