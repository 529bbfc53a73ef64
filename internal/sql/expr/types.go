package expr

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/internal/pgtype"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

const maxPrecision = 38

// literalType returns the type of a literal without context.
func literalType(l *syntax.Literal) (schema.Type, bool) {
	switch l.Kind {
	case syntax.Bool:
		return schema.Of(schema.Boolean), true
	case syntax.String:
		return schema.Of(schema.String), true
	case syntax.Bytes:
		return schema.Of(schema.Binary), true
	case syntax.Null:
		return schema.Of(schema.Void), true
	}

	if strings.ContainsAny(l.Text, "eE") {
		return schema.Of(schema.Double), true
	}
	for _, k := range []schema.Kind{schema.Integer, schema.Long} {
		if _, ok := rows.ParseValue(l.Text, schema.Of(k)); ok {
			return schema.Of(k), true
		}
	}

	whole, frac, _ := strings.Cut(strings.TrimPrefix(l.Text, "-"), ".")
	whole = strings.TrimLeft(whole, "0")
	if p := len(whole) + len(frac); p <= maxPrecision {
		return schema.DecimalOf(max(p, 1), len(frac)), true
	}
	return schema.Type{}, false
}

// parseAs parses a literal as a value of a type. ok is false if the type cannot represent it exactly.
func parseAs(l *syntax.Literal, t schema.Type) (v *vec.Vec, ok bool) {
	switch {
	case l.Kind == syntax.Null:
		return vec.ValueOf(connectors.NullValue(), t)
	case IsInterval(t):
		return parseInterval(l)
	case l.Kind == syntax.Bytes:
		if t.Kind != schema.Binary {
			return nil, false
		}
		return vec.ValueOf(connectors.Bytes(l.Text), t)
	case numeral.Is(t):
		s := numeralOf(l.Text)
		v, _ = vec.ValueOf(connectors.Text(s), t)
		return v, numeral.Valid(s)
	case l.Kind == syntax.Number && t.Kind == schema.Boolean && (l.Text == "0" || l.Text == "1"): // MySQL clients send them like this
		return vec.ValueOf(connectors.Bool(l.Text == "1"), t)
	case l.Kind != syntax.String && (t.Kind == schema.String || t.Kind == schema.Binary),
		l.Kind == syntax.Number && !numeric(t), l.Kind == syntax.Bool && t.Kind != schema.Boolean:
		return nil, false
	case t.Kind == schema.String && pgtype.Name(t) != "":
		s, ok := markedLiteral(l.Text, t)
		return &vec.Vec{Type: t, Strs: []string{s}}, ok
	}

	x, ok := rows.ParseValue(l.Text, t)
	if !ok {
		return nil, false
	}
	return vec.ValueOf(x, t)
}

func whole(t schema.Type) bool {
	return t.Kind == schema.Byte || t.Kind == schema.Short || t.Kind == schema.Integer || t.Kind == schema.Long
}

func floating(t schema.Type) bool { return t.Kind == schema.Float || t.Kind == schema.Double }

func exact(t schema.Type) bool { return whole(t) || t.Kind == schema.Decimal }

func numeric(t schema.Type) bool { return exact(t) || floating(t) || numeral.Is(t) }

func timed(t schema.Type) bool {
	return t.Kind == schema.Date || t.Kind == schema.Timestamp || t.Kind == schema.TimestampNTZ
}

// asDecimal is the decimal type that holds all values of a number's type.
func asDecimal(t schema.Type) schema.Type {
	switch t.Kind {
	case schema.Byte:
		return schema.DecimalOf(3, 0)
	case schema.Short:
		return schema.DecimalOf(5, 0)
	case schema.Integer:
		return schema.DecimalOf(10, 0)
	case schema.Long:
		return schema.DecimalOf(19, 0)
	}

	return t
}

// common is the type that values of two types are compared in.
func common(a, b schema.Type) (schema.Type, error) {
	switch {
	case b.Kind == schema.Void:
		return a, nil
	case a.Equal(b) && numeral.Is(a) == numeral.Is(b) && IsInterval(a) == IsInterval(b):
		return commonMarked(a, b), nil
	case a.Equal(b): // a numeral and text
		return text, nil
	case a.Kind == schema.Void:
		return b, nil
	case numeric(a) && numeric(b):
		switch {
		case floating(a) || floating(b):
			return schema.Of(schema.Double), nil
		case numeral.Is(a) || numeral.Is(b):
			return numeral.Type, nil
		case whole(a) && whole(b):
			return schema.Of(max(a.Kind, b.Kind)), nil
		}

		x, y := asDecimal(a), asDecimal(b)
		s := max(x.Scale, y.Scale)
		return schema.DecimalOf(min(maxPrecision, max(x.Precision-x.Scale, y.Precision-y.Scale)+s), s), nil
	case timed(a) && timed(b):
		if a.Kind == schema.Timestamp || b.Kind == schema.Timestamp {
			return schema.Of(schema.Timestamp), nil
		}
		return schema.Of(schema.TimestampNTZ), nil
	case timed(a) && numeric(b), numeric(a) && timed(b):
		return a, fmt.Errorf("%s and %s have no common type: %s", a, b, timeAdvice)
	}

	return a, fmt.Errorf("%s and %s have no common type: use CAST(x AS type)", a, b)
}

// timeAdvice is for a time in another notation, or without quotes, which makes 2026-01-31 a subtraction.
const timeAdvice = "write a time in quotes, as in '2026-01-31' or '2026-01-31 12:00:00'"

// unify converts expressions to a common type. Literals get the type of the others if they fit.
func (b *Binder) unify(nodes []syntax.Node, all []*Expr) (schema.Type, error) {
	if b.Postgres {
		return b.pgUnify(nodes, all, false)
	}

	t := schema.Of(schema.Void)
	var err error
	for i, e := range all {
		if e.literal != nil {
			continue
		}
		t, err = common(t, e.Type)
		if err != nil {
			return t, b.fail(nodes[i], "%s", err)
		}
	}

	if t.Kind == schema.Void { // there are only literals
		for i, e := range all {
			t, err = common(t, e.Type)
			if err != nil {
				return t, b.fail(nodes[i], "%s", err)
			}
		}
	}

	for i, e := range all {
		if e.literal == nil || (same(e.Type, t) && pgtype.Name(t) == "") {
			continue
		}
		if pgtype.IsChar(t) && !same(e.Type, t) && e.literal.Kind == syntax.String {
			t = pgtype.Char(0)
		}
		if b.MySQL && t.Kind == schema.Boolean && e.literal.Kind == syntax.String {
			return t, b.fail(nodes[i], "booleans are the numbers 1 and 0: write TRUE or FALSE without quotes")
		}

		if v, ok := b.parseAs(e.literal, t); ok {
			all[i] = Constant(v)
			all[i].meter = b.Meter
			continue
		}

		if (e.literal.Kind != syntax.Number || !numeric(t)) && !e.Type.Equal(t) {
			return t, b.noValue(nodes[i], e.literal.Text, t)
		}
		t, err = common(t, e.Type)
		if err != nil {
			return t, b.fail(nodes[i], "%s", err)
		}
	}

	for i := range all {
		if t.Kind == schema.Timestamp && timed(all[i].Type) && all[i].Type.Kind != t.Kind {
			b.zoneDiffers()
		}
		all[i], err = Cast(all[i], t)
		if err != nil {
			return t, b.fail(nodes[i], "%s", err)
		}
	}

	return t, nil
}
