package expr

import (
	"errors"
	"fmt"
	"math"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// contextual returns a function that needs the Binder or its call. Most of them are operators of PostgreSQL, which the parser
// turns into calls with the operator as their name.
func (b *Binder) contextual(n *syntax.Call) (f function, ok bool) {
	with := func(least, most int, bind func(*syntax.Call, []*Expr) (*Expr, error)) (function, bool) {
		return function{least, most, func(args []*Expr) (*Expr, error) { return bind(n, args) }}, true
	}
	if b.MySQL && (n.Name == "^" || n.Name == "&&") { // they are XOR and AND there
		return with(2, 2, func(*syntax.Call, []*Expr) (*Expr, error) {
			return nil, fmt.Errorf("%s is not supported: write AND for conditions, and power(x, y) for powers", n.Name)
		})
	}

	switch n.Name {
	case "^":
		if b.Postgres {
			return pgFunctions["power"], true
		}
		return functions["power"], true
	case "decode_record":
		return b.decoding(n.Name, connectors.RecordViewer.Record), true
	case "decode_row":
		return b.decoding(n.Name, connectors.RecordViewer.Row), true
	case "search_record":
		return function{2, 2, searchRecord}, true
	case "jsonb =":
		return function{2, 2, jsonEqual}, true
	case "?":
		return function{2, 2, hasKey}, true
	case "~", "~*", "^~$":
		return with(2, 2, b.matches)
	case "@>", "&&":
		return with(2, 2, b.containment)
	case "#>", "#>>":
		return with(1, -1, b.atKeys)
	case "= ANY":
		return with(2, 2, b.equalsAny)
	case "array[]":
		return with(0, -1, b.arrayOf)
	case "generate_series[]":
		return with(2, 3, b.series)
	case "timezone":
		return with(2, 2, b.atTimeZone)
	case "date":
		return with(1, 1, b.dateOf)
	case "age":
		return with(2, 2, b.age)
	case "array_to_string":
		return with(2, 2, b.arrayToString)
	case "jsonb_build_object":
		return with(2, -1, b.jsonObject)
	case "trunc":
		return with(1, 2, b.trunc)
	}

	return f, false
}

// matches is x ~ pattern, and x ~* pattern, which ignores case. The parser names ~ "^~$" if the pattern covers the whole text.
func (b *Binder) matches(n *syntax.Call, args []*Expr) (*Expr, error) {
	if n.Name == "~" && !b.Postgres {
		return nil, errors.New("dialects differ in what ~ means without ^ and $ around the pattern: write regexp_matches(x, pattern) to find " +
			"it anywhere as PostgreSQL does, or regexp_full_match(x, pattern)")
	}

	options := ""
	if n.Name == "~*" {
		options = "i"
	}
	if args[1].Const == nil { // a row can have the largest pattern
		if err := b.Meter.Count(maxSteps/stepsOfNode, 0); err != nil {
			return nil, err
		}
	}
	return functions["regexp_matches"].bind(append(args, textConstant(options)))
}

// namedCast binds the casts to types that Delta does not have. It returns nil for other casts.
func namedCast(n *syntax.Cast, x *Expr) (*Expr, error) {
	switch {
	case n.Type.Kind == schema.Array:
		return castArray(x, n.Type)
	case n.Name == "interval":
		return toInterval(x, n.Try)
	case n.Name == "jsonb":
		return toJSONB(x, n.Try)
	case n.Name == "uuid":
		return toUUID(x, n.Try)
	case hasInterval(x) && n.Type.Kind != schema.String:
		return nil, fmt.Errorf("an interval can't become %s: extract(epoch FROM x) returns its seconds", n.Type)
	}

	return nil, nil
}

// trunc cuts off the digits of a number after a place, which is the point unless a second argument gives another one.
func (b *Binder) trunc(_ *syntax.Call, args []*Expr) (*Expr, error) {
	x := args[0]
	digits, err := roundDigits(args)
	switch {
	case err != nil || digits > maxPrecision:
		return nil, errors.New("trunc needs a constant number of digits from -30 to 38: trunc(x, 2)")
	case !numeric(x.Type) && x.Type.Kind != schema.Void:
		return nil, fmt.Errorf("trunc needs a number, not %s: for a time write date_trunc('day', x)", x.Type)
	case floating(x.Type) && len(args) > 1:
		return nil, errors.New("a double has no exact digits to cut off: write trunc(CAST(x AS decimal(38,10)), 2)")
	case whole(x.Type) && digits >= 0 && !b.Postgres:
		return x, nil
	case len(args) == 1 && x.Type.Kind != schema.Decimal && !numeral.Is(x.Type), x.Type.Kind == schema.Void:
		return floatFunc("trunc", args[:1], func(x, _ float64) float64 { return math.Trunc(x) })
	}

	name, scale := fmt.Sprint("trunc ", digits), int(max(digits, 0))
	unit := numeral.Number{Unscaled: tenTo(scale - int(digits)), Scale: scale}
	cut := func(x numeral.Number) numeral.Number {
		units, _ := x.QuoRem(unit)
		return units.Mul(unit)
	}
	if numeral.Is(x.Type) {
		return ofNumeral(name, x, cut)
	}

	from := asDecimal(x.Type)
	x, err = Cast(x, from)
	if err != nil {
		return nil, err
	}

	t := schema.DecimalOf(min(maxPrecision, max(1, from.Precision-from.Scale+scale)), scale)
	return eachRow(name, t, []*Expr{x}, func(v []*vec.Vec, i int, out *vec.Vec) error {
		y := cut(numeral.Number{Unscaled: v[0].Decs[i].BigInt(), Scale: from.Scale})
		var ok bool
		out.Decs[i], ok = toScale(y.Unscaled, y.Scale, t)
		if !ok {
			return errTooLarge
		}
		return nil
	})
}
