package expr

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the literals, common types and casts of the PostgreSQL dialect.

var (
	integer     = schema.Of(schema.Integer)
	float       = schema.Of(schema.Float)
	localTime   = schema.Of(schema.TimestampNTZ)
	instantTime = schema.Of(schema.Timestamp)
)

// pgNumber binds a number with an exponent or with too many digits for a decimal, which is a numeric like any other.
func (b *Binder) pgNumber(n *syntax.Literal) (*Expr, error) {
	x, err := numeral.Parse(n.Text)
	if err != nil {
		return nil, b.fail(n, "this number has too many digits")
	}

	l := &syntax.Literal{At: n.At, Kind: syntax.Number, Text: x.String()}
	t, ok := literalType(l)
	if !ok {
		t = numeral.Type
	}
	v, _ := parseAs(l, asDecimal(t)) // the type is made for it
	e := Constant(v)
	e.literal, e.meter = l, b.Meter
	return e, nil
}

// parseAs is the function of that name in the binder's dialect.
func (b *Binder) parseAs(l *syntax.Literal, t schema.Type) (v *vec.Vec, ok bool) {
	switch {
	case !b.Postgres || l.Kind == syntax.Null:
		if l.Kind == syntax.String && t.Kind == schema.Timestamp && !hasOffset(l.Text) {
			b.zoneDiffers()
		}
		return parseAs(l, t)
	case l.Kind == syntax.Number && !numeric(t):
		return nil, false
	case l.Kind == syntax.String && (timed(t) || t.Kind == schema.Boolean || isBytes(t)):
		e, err := b.convert(textConstant(l.Text), t, false)
		if err != nil {
			return nil, false
		}
		return e.Const, true
	}

	return parseAs(l, t)
}

func isBytes(t schema.Type) bool { return t.Kind == schema.Binary && !IsInterval(t) }

// computable refuses values that are stored in a form with which PostgreSQL's answers cannot be computed.
func (b *Binder) computable(n syntax.Node, e *Expr) error {
	if !b.Postgres || !pgtype.Opaque(e.Type) {
		return nil
	}
	way := "use the dialect sluice to compute with the stored value"
	if castsOpaque(e.Type, text) {
		way = "cast it to text"
	} else if castsOpaque(e.Type, numeral.Type) {
		way = "cast it to numeric"
	}

	return b.fail(n, "the PostgreSQL dialect can select and count values of the type %s, but cannot compute with them: %s",
		pgtype.Name(e.Type), way)
}

// castsOpaque reports whether the stored value is PostgreSQL's result of a cast.
func castsOpaque(from, to schema.Type) bool {
	name := pgtype.Name(from)
	if to.Kind == schema.Decimal || numeral.Is(to) {
		return (name == "money" && from.Kind == schema.Decimal) || (name == "numeric" && from.Kind == schema.String)
	}
	return to.Kind == schema.String && from.Kind == schema.String &&
		!slices.Contains([]string{"inet", "timetz", "time", "interval", "hstore", "money", "bytea", "tstzrange", "array", "record"}, name)
}

// Groupable returns an error at n if the dialect cannot tell which values of an expression are equal.
func (b *Binder) Groupable(n syntax.Node, e *Expr) error {
	if b.Postgres && pgtype.Name(e.Type) == "citext" {
		return b.fail(n, "citext ignores case, which the lake's text does not: write lower(x::text)")
	}
	return nil
}

// pgUnify converts expressions to their common type in PostgreSQL. compared is set if they are operands of a comparison, and not the
// values of a CASE or a UNION.
func (b *Binder) pgUnify(nodes []syntax.Node, all []*Expr, compared bool) (schema.Type, error) {
	t, err := b.pgCommonOf(nodes, all, compared)
	if err != nil {
		return t, err
	}

	for i, e := range all {
		if e.literal == nil || e.literal.Kind == syntax.Null {
			continue
		}
		if v, ok := b.parseAs(e.literal, t); ok {
			all[i] = Constant(v)
			all[i].meter = b.Meter
		} else if e.literal.Kind == syntax.String {
			return t, b.noValue(nodes[i], e.literal.Text, t)
		}
	}

	for i := range all {
		all[i], err = b.convert(all[i], t, false)
		if err != nil {
			return t, b.fail(nodes[i], "%s", err)
		}
	}
	return t, nil
}

// pgCommonOf returns the type for pgUnify. A string has the type of the other values.
func (b *Binder) pgCommonOf(nodes []syntax.Node, all []*Expr, compared bool) (t schema.Type, err error) {
	t = schema.Of(schema.Void)
	var unknown []*syntax.Literal
	for i, e := range all {
		switch {
		case compared && pgtype.Opaque(e.Type):
			return t, b.computable(nodes[i], e)
		case compared && pgtype.IsJSON(e.Type):
			return t, b.fail(nodes[i], "JSON values cannot be compared here: compare the text of x ->> 'a', or write x @> '{\"a\": 1}'")
		case e.literal != nil && e.literal.Kind == syntax.String:
			unknown = append(unknown, e.literal)
			continue
		case compared && e.literal != nil && exact(t): // a column keeps its type, so that scans can filter by it
			if _, fits := b.parseAs(e.literal, t); fits {
				continue
			}
		}

		t, err = b.pgCommon(t, e.Type, compared && len(all) == 2, compared)
		if err != nil {
			return t, b.fail(nodes[i], "%s", err)
		}
	}

	for _, l := range unknown {
		_, fits := parseAs(l, t)
		switch {
		case t.Kind == schema.Void:
			t = text
		case t.Kind == schema.Decimal && (!fits || !compared):
			t = numeral.Type
		case pgtype.IsChar(t) && !fits:
			t = pgtype.Char(0)
		}
	}

	return t, nil
}

// pgCommon is common for PostgreSQL. operator is set for the two operands of an operator, where a real beside another number is a double.
func (b *Binder) pgCommon(x, y schema.Type, operator, compared bool) (schema.Type, error) {
	t, err := common(x, y)
	switch {
	case err != nil || x.Kind == schema.Void || y.Kind == schema.Void:
		return t, err
	case (pgtype.IsEnum(x) || pgtype.IsEnum(y)) && !pgtype.IsEnum(t):
		return t, errors.New("an enum has no common type with text or with another enum: cast it to text")
	case pgtype.IsChar(x) != pgtype.IsChar(y) && !compared:
		return t, errors.New("char(n) and text do not mix here, since their blanks at the end mean different things: cast the char to text")
	case numeral.Is(x) != numeral.Is(y) && x.Equal(y):
		return t, errors.New("numeric and text have no common type: use CAST(x AS type)")
	case t.Kind == schema.Double && x.Kind != schema.Double && y.Kind != schema.Double && !operator:
		return float, nil
	case t.Kind == schema.Decimal:
		x, y = asDecimal(x), asDecimal(y)
		if max(x.Precision-x.Scale, y.Precision-y.Scale)+t.Scale > maxPrecision || (b.spelled && x.Scale != y.Scale && !compared) {
			return numeral.Type, nil
		}
	}

	return t, nil
}

// forText returns the binder for a value that becomes text. In PostgreSQL each numeric has a scale of its own, which shows there:
// coalesce(total, 0) is 0 and not 0.00.
func (b *Binder) forText() *Binder {
	if !b.Postgres || b.spelled {
		return b
	}
	inner := *b
	inner.spelled, inner.bound = true, nil
	return &inner
}

// pgCast binds CAST to a type that is not text.
func (b *Binder) pgCast(n *syntax.Cast, x *Expr) (*Expr, error) {
	t := n.Type
	switch {
	case n.Name == "float":
		t = double
	case timed(t) && n.Name != "" && n.Size >= 0 && n.Size < 6:
		return nil, errors.New("a timestamp type with fewer than 6 digits is not supported: use date_trunc('second', x)")
	case t.Kind == schema.Timestamp && n.Name != "timestamptz":
		t = localTime
	case (n.Name == "numeric" || n.Name == "decimal") && n.Size < 0:
		t = numeral.Type
		if exact(x.Type) {
			t = pgtype.Plain(asDecimal(x.Type))
		}
	}

	e, err := b.convert(x, t, n.Try)
	if err == nil && (e.literal != nil || pgtype.Name(e.Type) != "") { // from now on it has this type
		return retyped(e, t)
	}
	return e, err
}

// toText converts a value to text as a cast does.
func (b *Binder) toText(x *Expr) (*Expr, error) {
	if !b.Postgres && x.Type.Kind == schema.Timestamp {
		b.zoneDiffers()
	}
	return b.convert(x, text, false)
}

// convert is castTo in the binder's dialect.
func (b *Binder) convert(x *Expr, t schema.Type, try bool) (*Expr, error) {
	from := x.Type
	if !b.Postgres || same(from, t) {
		return castTo(x, t, try)
	}

	f, err := b.pgCaster(from, t)
	switch {
	case err != nil:
		return nil, err
	case f == nil:
		return castTo(x, t, try)
	}

	return converted(fmt.Sprint("CAST as PostgreSQL ", try, numeral.Is(t)), x, t, try, f, func(err error) error { return err })
}

// pgCaster is caster for the conversions in which PostgreSQL differs, and nil for the others.
func (b *Binder) pgCaster(from, to schema.Type) (func(v *vec.Vec, i int, out *vec.Vec) bool, error) {
	isText := func(t schema.Type) bool { return t.Kind == schema.String && !numeral.Is(t) }
	switch {
	case timed(from) && (timed(to) || isText(to)), isText(from) && timed(to):
		return b.pgTimeCaster(from, to)
	case floating(from) && isText(to):
		return func(v *vec.Vec, i int, out *vec.Vec) bool { out.Strs[i] = pgFloat(v.Floats[i], from); return true }, nil
	case floating(from) && (numeral.Is(to) || to.Kind == schema.Decimal):
		return func(v *vec.Vec, i int, out *vec.Vec) bool { return intoNumeric(significant(v.Floats[i], from), i, out) }, nil
	case isText(from) && numeral.Is(to):
		return func(v *vec.Vec, i int, out *vec.Vec) bool { return intoNumeric(strings.TrimSpace(v.Strs[i]), i, out) }, nil
	case from.Kind == schema.Double && to.Kind == schema.Float:
		return func(v *vec.Vec, i int, out *vec.Vec) bool {
			x := v.Floats[i]
			out.Floats[i] = float64(float32(x))
			return finite(out.Floats[i]) == finite(x) && (out.Floats[i] == 0) == (x == 0)
		}, nil
	case isText(from) && to.Kind == schema.Boolean:
		return func(v *vec.Vec, i int, out *vec.Vec) (ok bool) {
			out.Ints[i], ok = pgTruths[strings.ToLower(strings.TrimSpace(v.Strs[i]))]
			return ok
		}, nil
	case isBytes(from) && isText(to):
		return func(v *vec.Vec, i int, out *vec.Vec) bool {
			out.Strs[i] = `\x` + hex.EncodeToString([]byte(v.Strs[i]))
			return true
		}, nil
	case isText(from) && isBytes(to):
		return intoBytea, nil
	}

	return nil, nil
}

var pgTruths = map[string]int64{"t": 1, "true": 1, "y": 1, "yes": 1, "on": 1, "1": 1, "f": 0, "false": 0, "n": 0, "no": 0, "off": 0, "0": 0}

// intoBytea reads hexadecimal digits after \x, or a text without escapes.
func intoBytea(v *vec.Vec, i int, out *vec.Vec) bool {
	digits, hexadecimal := strings.CutPrefix(v.Strs[i], `\x`)
	if !hexadecimal {
		out.Strs[i] = digits
		return !strings.Contains(digits, `\`)
	}
	bytes, err := hex.DecodeString(digits)
	out.Strs[i] = string(bytes)
	return err == nil
}

// floatDigits returns the number of decimal digits that a real or a double always keeps.
func floatDigits(t schema.Type) int {
	if t.Kind == schema.Float {
		return 6
	}
	return 15
}

// significant returns the digits that a float keeps when it becomes a numeric.
func significant(x float64, t schema.Type) string {
	return strconv.FormatFloat(x, 'g', floatDigits(t), 64)
}

// intoNumeric stores a number in a column of decimals or numerals.
func intoNumeric(number string, i int, out *vec.Vec) (ok bool) {
	if out.Type.Kind == schema.Decimal {
		out.Decs[i], ok = decimalOf(number, out.Type)
		return ok
	}
	x, err := numeral.Parse(number)
	if err == nil {
		out.Strs[i] = x.String()
	}
	return err == nil
}

// pgFloat prints a float with the fewest digits that identify it.
func pgFloat(x float64, t schema.Type) string {
	bits := 64
	if t.Kind == schema.Float {
		bits = 32
	}

	switch {
	case math.IsInf(x, 1):
		return "Infinity"
	case math.IsInf(x, -1):
		return "-Infinity"
	}

	scientific := strconv.FormatFloat(x, 'e', -1, bits)
	_, after, _ := strings.Cut(scientific, "e")
	if exponent, _ := strconv.Atoi(after); exponent < -4 || exponent >= floatDigits(t) {
		return scientific
	}
	return strconv.FormatFloat(x, 'f', -1, bits)
}

// printed converts a value to text as concat does: a char keeps its blanks, and in PostgreSQL a boolean is t or f.
func (b *Binder) printed(x *Expr) (*Expr, error) {
	switch {
	case b.Postgres && x.Type.Kind == schema.Boolean:
		return converted("t or f", x, text, false, func(v *vec.Vec, i int, out *vec.Vec) bool {
			out.Strs[i] = []string{"f", "t"}[v.Ints[i]]
			return true
		}, nil)
	case pgtype.IsChar(x.Type) || vec.ClassOf(x.Type) == vec.Nested:
		return withPadding(x)
	}

	return b.toText(x)
}

// pgConcat binds ||.
func (b *Binder) pgConcat(args []*Expr) (_ *Expr, err error) {
	l, r := args[0].Type, args[1].Type
	switch {
	case pgtype.Name(l) == pgcolumn.JSONB || pgtype.Name(r) == pgcolumn.JSONB:
		return nil, errors.New("|| of jsonb is not supported: cast it to text to join texts")
	case isBytes(l) || isBytes(r):
		return nil, errors.New("|| of bytea is not supported: cast it to text to join texts")
	}

	for i, a := range args {
		if vec.ClassOf(a.Type) == vec.Nested {
			continue
		}
		args[i], err = b.toText(a)
		if err != nil {
			return nil, err
		}
	}

	return concat(args)
}
