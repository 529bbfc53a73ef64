package nestedjson

import (
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/jsontext"
)

// The Reader walks a text together with the column's Layout. A part is *guessed* if it is the element of a list that has only been empty so
// far.

// Findings is a set of the ways in which a value differs from the type of its column.
type Findings uint8

const (
	// Misfit means that the value, or a part of it, is not stored exactly.
	Misfit Findings = 1 << iota
	// NewMember means that an object has a member which is not NULL, and which Grow may add to its struct.
	NewMember
	// Fraction means that an integer has got a number with a fraction or an exponent, which it does not hold.
	Fraction
	// FirstElement means that a list has got its first element.
	FirstElement
	// FirstLarge means that a long has got its first value that a double may not hold.
	FirstLarge
	// Malformed means that the text is not a JSON object or array. It implies Misfit.
	Malformed
)

// Has reports whether f has any of some findings.
func (f Findings) Has(some Findings) bool { return f&some != 0 }

// Reader converts JSON texts to nested values. The zero Reader is ready for use by one goroutine.
type Reader struct {
	text     string
	findings Findings
	pool     pool
	// pending is a stack with the elements of the lists and maps that are not closed yet. After the 3 in [[1], [2, 3]], it has [1], 2 and
	// 3.
	pending []connectors.Value
}

// Recycle lets the Reader reuse the memory of the values that it has returned.
func (r *Reader) Recycle() { r.pool.recycle() }

// Read converts a text to the type of a layout. What does not fit is NULL. Strings point into the text.
//
// For struct<a: long, b: long>, the text {"a": 1, "b": true, "c": 2} gives {a: 1, b: NULL}, with Misfit for b and NewMember for c.
func (r *Reader) Read(l *Layout, text string) (connectors.Value, Findings) {
	r.text, r.findings = text, 0
	v, end := r.value(l.root, jsontext.Space(text, 0))
	r.text = ""

	if !isWhole(text, end) {
		clear(r.pending)
		r.pending = r.pending[:0]
		return connectors.NullValue(), Malformed | Misfit
	}
	return v, r.findings
}

// isWhole reports whether a text consists of one object or array, given the end of its first value.
func isWhole(text string, end int) bool {
	return IsContainer(text) && end >= 0 && jsontext.Space(text, end) == len(text)
}

// IsContainer reports whether a text begins like a JSON object or array.
func IsContainer(text string) bool {
	i := jsontext.Space(text, 0)
	return i < len(text) && (text[i] == '{' || text[i] == '[')
}

// value reads the value at i. Like the other methods, it returns the index after it, or -1 if the text is not JSON.
func (r *Reader) value(p *part, i int) (connectors.Value, int) {
	if i < 0 || i >= len(r.text) {
		return connectors.Value{}, -1
	}

	first := r.text[i]
	if first == 'n' {
		return connectors.NullValue(), jsontext.Null(r.text, i)
	}
	if p.guessed {
		r.findings |= FirstElement
	}

	switch {
	case first == '"':
		return r.string(p, i)
	case first == '{' && p.kind == schema.Struct:
		return r.members(p, i)
	case first == '{' && p.kind == schema.Map:
		return r.entries(p, i)
	case first == '[' && p.kind == schema.Array:
		return r.elements(p, i)
	case (first == '-' || first-'0' <= 9) && (p.kind == schema.Long || p.kind == schema.Double):
		return r.number(p, i)
	}

	end := jsontext.Skip(r.text, i)
	if end < 0 {
		return connectors.Value{}, -1
	}
	return r.other(p, r.text[i:end]), end
}

// other converts a value for which there is no faster way. It is not a string.
func (r *Reader) other(p *part, raw string) connectors.Value {
	isBoolean := raw[0] == 't' || raw[0] == 'f'
	isNumber := raw[0] == '-' || raw[0]-'0' <= 9
	switch {
	case p.kind == schema.String:
		return connectors.Text(raw)
	case p.kind == schema.Boolean && isBoolean:
		return connectors.Bool(raw[0] == 't')
	case p.kind == schema.Binary && (isNumber || isBoolean): // its letters or digits may be valid Base64
		return r.misfit()
	case p.declared && isNumber:
		if n, err := strconv.ParseInt(raw, 10, 64); err == nil {
			return r.convert(p, connectors.Int(schema.Long, n))
		}
	case isBoolean:
		return r.misfit()
	}

	return r.convert(p, connectors.Text(raw))
}

// convert converts a value as a column of the part's type would.
func (r *Reader) convert(p *part, v connectors.Value) connectors.Value {
	var fits bool
	switch {
	case p.kind >= schema.Array: // No scalar fits a list, a map or a struct.
	case p.declared:
		v, fits = p.scalar.Convert(v)
	default:
		v, fits = smt.ConvertExactly(v, p.scalar.Type)
	}

	if !fits {
		return r.misfit()
	}
	return v
}

func (r *Reader) misfit() connectors.Value {
	r.findings |= Misfit
	return connectors.NullValue()
}

func (r *Reader) string(p *part, i int) (connectors.Value, int) {
	end, escaped := jsontext.String(r.text, i)
	if end < 0 {
		return connectors.Value{}, -1
	}

	text := r.text[i+1 : end-1]
	if escaped {
		text = r.unescape(text)
	}
	if p.kind != schema.String {
		return r.convert(p, connectors.Text(text)), end
	}
	return connectors.Text(text), end
}

func (r *Reader) unescape(raw string) string {
	text, lossy := jsontext.AppendUnescaped(make([]byte, 0, len(raw)), raw)
	if lossy {
		r.findings |= Misfit
	}
	return jsontext.Text(text)
}

// number reads a number into a long or a double.
func (r *Reader) number(p *part, i int) (connectors.Value, int) {
	if digits, scale, end := jsontext.ShortNumber(r.text, i); end >= 0 && p.kind == schema.Double {
		return connectors.Float(jsontext.ShortFloat(digits, scale)), end
	} else if end >= 0 && scale == 0 {
		return connectors.Int(schema.Long, digits), end
	}

	end, fraction := jsontext.Number(r.text, i)
	if end < 0 {
		return connectors.Value{}, -1
	}
	raw := r.text[i:end]

	switch {
	case fraction && p.kind == schema.Double:
		return r.double(raw), end
	case fraction:
	default:
		n, err := strconv.ParseInt(raw, 10, 64)
		if err == nil && p.kind == schema.Long {
			if connectors.IsLargeInteger(n) && !p.large && !p.declared {
				r.findings |= FirstLarge
			}
			return connectors.Int(schema.Long, n), end
		}

		if err == nil && !connectors.IsLargeInteger(n) {
			return connectors.Float(float64(n)), end
		}
	}

	// Even a declared double does not round an integer, which may be an ID.
	v, fits := smt.ConvertExactly(connectors.Text(raw), p.scalar.Type)
	if !fits && fraction && !p.declared {
		r.findings |= Fraction
	}
	if !fits {
		return r.misfit(), end
	}
	return v, end
}

// double returns the nearest double. If that has lost digits, the value is a misfit nevertheless.
func (r *Reader) double(raw string) connectors.Value {
	f, err := strconv.ParseFloat(raw, 64)
	if err != nil {
		return r.misfit()
	}
	if !jsontext.ExactFloat(raw, f) {
		r.findings |= Misfit
	}
	return connectors.Float(f)
}

// members reads an object into a struct. If a name repeats, the last member counts.
func (r *Reader) members(p *part, i int) (connectors.Value, int) {
	object := r.pool.get(schema.Struct, len(p.members))
	kids := object.Kids()
	for k := range kids {
		kids[k].State = connectors.Null
	}

	k := -1
	i, more := jsontext.Open(r.text, i, '}')
	for more {
		k, i = r.member(p, k+1, i)
		if k >= 0 {
			kids[k], i = r.value(p.members[k], i)
		} else {
			i = r.skipUnknown(p, i)
		}

		if i < 0 {
			return connectors.Value{}, -1
		}
		i, more = jsontext.Next(r.text, i, '}')
	}

	return object, i
}

// member reads the name at i. It returns the index of that member in its struct or -1, and the index of its value in the text.
// It tries the expected member first, since most objects have the same order.
func (r *Reader) member(p *part, expected, i int) (member, next int) {
	if expected < len(p.prefixes) && strings.HasPrefix(r.text[i:], p.prefixes[expected]) {
		return expected, jsontext.Space(r.text, i+len(p.prefixes[expected]))
	}

	name, escaped, next := jsontext.Member(r.text, i)
	if escaped && next >= 0 {
		name = r.unescape(name)
	}
	return p.find(name), next
}

// skipUnknown skips a member that its struct does not have.
func (r *Reader) skipUnknown(p *part, i int) int {
	if i < 0 || i >= len(r.text) {
		return -1
	}

	switch {
	case r.text[i] == 'n':
	case p.declared:
		r.findings |= Misfit
	default:
		r.findings |= NewMember
	}
	return jsontext.Skip(r.text, i)
}

// elements reads an array into a list.
func (r *Reader) elements(p *part, i int) (connectors.Value, int) {
	first := len(r.pending)
	i, more := jsontext.Open(r.text, i, ']')
	for more {
		v, end := r.value(p.elem, i)
		if end < 0 {
			return connectors.Value{}, -1
		}
		r.pending = append(r.pending, v)
		i, more = jsontext.Next(r.text, end, ']')
	}

	return r.nestPending(schema.Array, first), i
}

// entries reads an object into a map. If a name repeats, the last member counts, since readers refuse a map with equal keys.
func (r *Reader) entries(p *part, i int) (connectors.Value, int) {
	first := len(r.pending)
	places := map[string]int{} // of the values in pending

	i, more := jsontext.Open(r.text, i, '}')
	for more {
		name, escaped, at := jsontext.Member(r.text, i)
		v, end := r.value(p.elem, at)
		if end < 0 {
			return connectors.Value{}, -1
		}
		if escaped {
			name = r.unescape(name)
		}

		if place, repeats := places[name]; repeats {
			r.pending[place] = v
		} else {
			r.pending = append(r.pending, connectors.Text(name), v)
			places[name] = len(r.pending) - 1
		}
		i, more = jsontext.Next(r.text, end, '}')
	}

	return r.nestPending(schema.Map, first), i
}

// nestPending returns the list or map whose parts begin at an index of pending.
func (r *Reader) nestPending(kind schema.Kind, first int) connectors.Value {
	v := r.pool.get(kind, len(r.pending)-first)
	copy(v.Kids(), r.pending[first:])
	clear(r.pending[first:])
	r.pending = r.pending[:first]
	return v
}
