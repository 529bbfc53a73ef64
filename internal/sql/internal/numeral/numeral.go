// Package numeral computes with numbers that tables store as text because no decimal type holds them: Oracle's NUMBER
// and PostgreSQL's numeric without a precision, and decimals of more than 38 digits.
//
// A value keeps its text, so 1.50 is shown as 1.50, but it equals 1.5. A column can also have text that is no number,
// if its type at the source has changed. Such text is greater than all numbers, and arithmetic refuses it.
package numeral

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// Type is the type of such values inside a query: a string with a precision. It equals string for schema.Type.Equal.
var Type = schema.Type{Kind: schema.String, Precision: MaxDigits}

// MaxDigits limits the numbers that arithmetic accepts.
const MaxDigits = 4000

// Is reports whether a type is Type.
func Is(t schema.Type) bool { return t.Kind == schema.String && t.Precision != 0 }

// metaForm is the key of a field's metadata under which silver records how the source encodes the column.
const metaForm = lakeformat.ColumnForm

// Marked reports whether a column of a table is text that the source sends as decimals, or has the integers of MongoDB's _id.
func Marked(f schema.Field) bool {
	isDecimals := strings.HasPrefix(string(f.Metadata[metaForm]), `"`+connectors.FormScale)
	return f.Type.Kind == schema.String && (isDecimals || f.Metadata[lakeformat.ColumnNumberID] != nil)
}

// Field returns a column of a result as tables have it.
func Field(name string, t schema.Type) schema.Field {
	f := schema.Field{Name: name, Type: t, Nullable: true}
	if Is(t) {
		f.Type = schema.Of(schema.String)
		f.Metadata = map[string]json.RawMessage{metaForm: json.RawMessage(`"` + connectors.FormScale + `any"`)}
	}
	return f
}

// Schema returns a copy of s in which the marked columns have Type.
func Schema(s schema.Schema) schema.Schema {
	out := schema.Schema{Fields: make([]schema.Field, len(s.Fields))}
	for i, f := range s.Fields {
		out.Fields[i] = f
		if Marked(f) {
			out.Fields[i].Type = Type
		}
	}
	return out
}

// digits are the parts of a number, without zeros that have no effect.
type digits struct {
	sign        int
	whole, frac string
	scale       int // digits after the point, as written
}

func split(text string) (d digits, ok bool) {
	d.sign = 1
	if text != "" && (text[0] == '-' || text[0] == '+') {
		if text[0] == '-' {
			d.sign = -1
		}
		text = text[1:]
	}

	whole, frac, _ := strings.Cut(text, ".")
	if len(whole)+len(frac) == 0 || !allDigits(whole) || !allDigits(frac) {
		return d, false
	}

	d.whole = strings.TrimLeft(whole, "0")
	d.frac = strings.TrimRight(frac, "0")
	d.scale = len(frac)
	if d.whole == "" && d.frac == "" {
		d.sign = 0
	}
	return d, true
}

func allDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return true
}

// Valid reports whether a text is a number.
func Valid(text string) bool {
	_, ok := split(text)
	return ok
}

// Compare orders two values.
func Compare(a, b string) int {
	x, xok := split(a)
	y, yok := split(b)
	switch {
	case !xok && !yok:
		return strings.Compare(a, b)
	case !xok:
		return 1
	case !yok:
		return -1
	case x.sign != y.sign:
		return cmp.Compare(x.sign, y.sign)
	}

	return x.sign * cmp.Or(cmp.Compare(len(x.whole), len(y.whole)), strings.Compare(x.whole, y.whole), strings.Compare(x.frac, y.frac))
}

// Canonical returns the same text for all values that are equal.
func Canonical(text string) string {
	d, ok := split(text)
	if !ok || (d.whole != "" && d.whole == text) {
		return text
	}

	text = cmp.Or(d.whole, "0")
	if d.frac != "" {
		text += "." + d.frac
	}
	if d.sign < 0 {
		return "-" + text
	}
	return text
}

// AllCanonical returns the canonical form of each value.
func AllCanonical(texts []string) []string {
	out := make([]string, len(texts))
	for i, s := range texts {
		out[i] = Canonical(s)
	}
	return out
}

// Key returns a text whose bytes have the order of Compare.
func Key(text string) string {
	d, ok := split(text)
	if !ok {
		return "\x03" + text
	}

	key := binary.BigEndian.AppendUint32([]byte{byte(1 + d.sign)}, uint32(len(d.whole)))
	key = append(append(append(key, d.whole...), d.frac...), 0)
	for i := 1; d.sign < 0 && i < len(key); i++ {
		key[i] = ^key[i]
	}
	return string(key)
}
