package js

import (
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
)

// formOfDecimals is the form of a field whose value is a Decimal128.
const formOfDecimals = connectors.FormScale + "any"

// WithForms returns a shape with the names of s and with these forms, which it copies. Equal arguments share one shape.
func (r *Reader) WithForms(s *connectors.Shape, forms []string) *connectors.Shape {
	variants := r.formed[s]
	for _, v := range variants {
		if slices.Equal(v.Forms, forms) {
			return v
		}
	}

	if r.formed == nil || len(r.formed) >= maxShapes || len(variants) >= maxShapes {
		r.formed = map[*connectors.Shape][]*connectors.Shape{}
		variants = nil
	}
	v := &connectors.Shape{Names: s.Names, Forms: slices.Clone(forms)}
	r.formed[s] = append(variants, v)
	return v
}

// documentShape returns the shape of a document with the forms of its fields. decimals has the indexes of those that are a Decimal128.
func (r *Reader) documentShape(row connectors.Row, decimals []int) *connectors.Shape {
	r.forms = append(r.forms[:0], make([]string, len(row.Values))...)
	for _, k := range decimals {
		r.forms[k] = formOfDecimals
	}
	if k := row.Shape.Index("_id"); k >= 0 {
		r.forms[k] = lakeformat.DocumentIDForm(row.Values[k].Str)
	}
	return r.WithForms(row.Shape, r.forms)
}

// isDecimal reports whether a value in extended JSON is a Decimal128.
func isDecimal(raw string) bool {
	name, _, ok := single(raw, 0)
	return ok && name == "$numberDecimal"
}

// maxExponent is the largest magnitude of an exponent in the text of a Decimal128.
const maxExponent = 6176

// PlainDecimal returns the text of a Decimal128 without an exponent, as queries need it: 1.5E+3 becomes 1500. NaN and the infinities
// stay as they are.
func PlainDecimal(text string) string {
	mantissa, power, hasExponent := strings.Cut(text, "E")
	if !hasExponent {
		return text
	}

	exponent, err := strconv.Atoi(power)
	if err != nil || exponent < -maxExponent || exponent > maxExponent {
		return text
	}

	unsigned := strings.TrimPrefix(mantissa, "-")
	sign := mantissa[:len(mantissa)-len(unsigned)]
	whole, fraction, _ := strings.Cut(unsigned, ".")
	digits, point := whole+fraction, len(whole)+exponent
	switch {
	case point <= 0:
		return sign + "0." + strings.Repeat("0", -point) + digits
	case point < len(digits):
		return sign + digits[:point] + "." + digits[point:]
	case digits == "0":
		return sign + digits
	}

	return sign + digits + strings.Repeat("0", point-len(digits))
}
