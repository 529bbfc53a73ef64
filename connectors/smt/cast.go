package smt

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

var castKinds = map[string]schema.Kind{
	"int8":    schema.Byte,
	"int16":   schema.Short,
	"int32":   schema.Integer,
	"int64":   schema.Long,
	"float32": schema.Float,
	"float64": schema.Double,
	"boolean": schema.Boolean,
	"string":  schema.String,
}

// errWholeKey is the error for a transform without a field that meets a key of several columns.
var errWholeKey = errors.New("the transform names no field, and the key has several")

// newCast returns Cast. Like Java it cuts off fractions and the high bits of integers.
func newCast(s settings, ofKey bool) (editor, error) {
	var fields []string
	var kinds []schema.Kind
	spec := list(s.get("spec"))
	for _, entry := range spec {
		field, name, named := strings.Cut(entry, ":")
		if !named {
			field, name = "", entry
		}

		k, ok := castKinds[strings.ToLower(strings.TrimSpace(name))]
		if !ok {
			return nil, wrong("spec", "%q is not field:type with int8, int16, int32, int64, float32, float64, boolean or string; "+
				"%s has decimals and times", entry, TypesKey)
		}
		if field == "" && (!ofKey || len(spec) > 1) {
			return nil, wrong("spec", "%q names no field, and only a key can be a single value: write field:type", entry)
		}
		fields, kinds = append(fields, strings.TrimSpace(field)), append(kinds, k)
	}

	if fields == nil {
		return nil, wrong("spec", "spec is missing")
	}

	return converting(func(sh *connectors.Shape, i int) (x *conversion, err error) {
		for n, field := range fields {
			if field == "" && len(sh.Names) > 1 {
				return nil, errWholeKey
			}

			if field == "" || means(field, sh, i) {
				x = &conversion{
					to: schema.Of(kinds[n]),
					do: func(_ *connectors.Change, v connectors.Value) (connectors.Value, error) {
						return cast(v, kinds[n], isTimeOfDay(sh, i))
					},
				}
			}
		}

		return x, nil
	}), nil
}

// isTimeOfDay reports whether a column has the type Time of Kafka Connect. Its values are microseconds here.
func isTimeOfDay(s *connectors.Shape, i int) bool {
	return s.Types != nil && s.Forms != nil && s.Types[i].Kind == schema.Long && s.Forms[i] == connectors.FormMillis
}

func cast(v connectors.Value, to schema.Kind, timeOfDay bool) (connectors.Value, error) {
	from := v.Kind
	switch {
	case from >= schema.Array, from == schema.Binary && to != schema.String:
		return v, fmt.Errorf("a value of type %s cannot be cast to %s", from, to)
	case to == schema.String:
		return connectors.Text(javaText(v, timeOfDay)), nil
	case from == schema.Date:
		v = connectors.Int(schema.Integer, v.Int)
	case timeLike(from) || timeOfDay:
		v = connectors.Int(schema.Long, schema.FloorDiv(v.Int, 1000))
	}

	var n int64
	var f float64
	var err error
	switch v.Kind {
	case schema.String:
		if to == schema.Boolean {
			return connectors.Bool(strings.EqualFold(v.Str, "true")), nil
		}

		if integral(to) {
			n, err = strconv.ParseInt(v.Str, 10, bitsOf(to))
		} else {
			f, err = strconv.ParseFloat(strings.TrimSpace(v.Str), 64)
			if errors.Is(err, strconv.ErrRange) {
				err = nil
			}
		}

		if err != nil {
			return v, fmt.Errorf("the text is not a number of type %s", to)
		}
	case schema.Float, schema.Double:
		limit := int64(math.MaxInt32)
		f = v.Float64()
		if to == schema.Long || to == schema.Boolean {
			limit = math.MaxInt64
		}

		switch {
		case f >= float64(limit):
			n = limit
		case f <= float64(-limit-1):
			n = -limit - 1
		case !math.IsNaN(f):
			n = int64(f)
		}
	case schema.Decimal:
		r := rational(&v)
		f, _ = r.Float64()
		whole := new(big.Int).Quo(r.Num(), r.Denom())
		n = int64(whole.And(whole, new(big.Int).SetUint64(math.MaxUint64)).Uint64())
	default:
		n, f = v.Int, float64(v.Int)
	}

	switch {
	case to == schema.Boolean:
		return connectors.Bool(n != 0), nil
	case integral(to):
		return connectors.Int(to, truncated(to, n)), nil
	}
	return floatOf(to, f), nil
}

// javaText returns a scalar as Kafka Connect prints it.
func javaText(v connectors.Value, timeOfDay bool) string {
	switch {
	case timeOfDay:
		return time.UnixMicro(v.Int).UTC().Format("15:04:05.000Z")
	case v.Kind == schema.Timestamp || v.Kind == schema.TimestampNTZ:
		return time.UnixMicro(v.Int).UTC().Format("2006-01-02T15:04:05.000Z")
	case v.Kind != schema.Float && v.Kind != schema.Double:
		return plainText(v, nil)
	}

	f, bits := v.Float64(), 64
	if v.Kind == schema.Float {
		bits = 32
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return strings.NewReplacer("+", "", "Inf", "Infinity").Replace(strconv.FormatFloat(f, 'g', -1, bits))
	}

	format := byte('e')
	if size := math.Abs(f); size == 0 || (size >= 1e-3 && size < 1e7) {
		format = 'f'
	}

	digits, exponent, scientific := strings.Cut(strconv.FormatFloat(f, format, -1, bits), "e")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if n, _ := strconv.Atoi(exponent); scientific {
		digits += "E" + strconv.Itoa(n)
	}
	return digits
}
