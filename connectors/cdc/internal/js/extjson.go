package js

import (
	"math"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// firstMillis and lastMillis are the limits of the years 1 to 9999.
const firstMillis, lastMillis = -62135596800000, 253402300799999

// DocumentRow decodes a MongoDB document in extended JSON (v1 strict, v2 canonical or relaxed) as a row of its fields.
// Scalars become typed values, nested documents and arrays become relaxed extended JSON. The column _id has the form
// that DocumentID returns.
func (r *Reader) DocumentRow(s string, i int, slot *Slot) (connectors.Row, int) {
	decimals, detect := r.Decimals, r.Detect
	r.Decimals, r.Detect = false, false // these are for relational sources
	r.verbatim = true
	row, next := r.PlainRow(s, i, slot)
	r.verbatim = false
	r.Decimals, r.Detect = decimals, detect
	if next < 0 {
		return row, next
	}

	decimalFields := make([]int, 0, 16)
	for k, name := range row.Shape.Names {
		v := &row.Values[k]
		switch raw := v.Str; {
		case name == "_id": // NULL is a valid id
			if !v.IsJSON() {
				raw, _ = memberText(s, i, name)
			}
			*v = connectors.Text(r.DocumentID(raw))
		case v.IsJSON():
			if !usualScalar(raw, v) {
				r.extended(raw, v, k)
			}
			if r.NativeTypes && v.Kind == schema.String && isDecimal(raw) {
				*v = connectors.Text(PlainDecimal(v.Str))
				decimalFields = append(decimalFields, k)
			}
		}
	}

	for _, x := range r.EndRow() {
		row.Rescue(x)
	}
	if r.NativeTypes {
		row.Shape = r.documentShape(row, decimalFields)
	}
	return row, next
}

// memberText returns the text of the last member with this name.
func memberText(s string, i int, name string) (text string, ok bool) {
	i, more := Open(s, i, '}')
	for more {
		n, escaped, at := Member(s, i)
		if at < 0 {
			return "", false
		}
		if escaped {
			n, _ = new(Reader).Unescape(n)
		}

		i = Skip(s, at)
		if i < 0 {
			return "", false
		}
		if n == name {
			text, ok = s[at:i], true
		}

		i, more = Next(s, i, '}')
		if i < 0 {
			return "", false
		}
	}

	return text, ok
}

// DocumentID returns the text that identifies a document by its _id. An ObjectId becomes 24 hex digits; anything else
// becomes relaxed extended JSON. Strings keep their quotes, since "1004" and 1004 are two ids. Package lakeformat has the forms
// in which a table may store this text.
func (r *Reader) DocumentID(ext string) string {
	i := Space(ext, 0)
	if Skip(ext, i) < 0 {
		return ext
	}
	if name, arg, ok := single(ext, i); ok && name == "$oid" && len(arg) == 26 {
		return arg[1:25]
	}
	text := string(AppendRelaxed(nil, ext))

	// Debezium never writes 1.10 for a number, so this is a string of a flattened document
	padded := strings.HasSuffix(text, "0") && !strings.HasSuffix(text, ".0")
	if end, fraction := Number(text, 0); end == len(text) && fraction && !padded {
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return string(appendDouble(nil, f))
		}
	}
	return text
}

// single parses an object with exactly one member.
func single(s string, i int) (name, arg string, ok bool) {
	if i >= len(s) || s[i] != '{' {
		return "", "", false
	}
	i, more := Open(s, i, '}')
	if !more {
		return "", "", false
	}

	name, _, at := Member(s, i)
	if at < 0 {
		return "", "", false
	}

	end := Skip(s, at)
	if end < 0 {
		return "", "", false
	}
	_, more = Next(s, end, '}')
	if more {
		return "", "", false
	}
	return name, s[at:end], true
}

// usualScalar is a shortcut of extended for a date or a decimal in valid JSON, as Debezium spells them. It reports whether it has set v.
func usualScalar(raw string, v *connectors.Value) bool {
	const date, decimal = `{"$date": `, `{"$numberDecimal": `
	switch {
	case strings.HasPrefix(raw, date):
		if ms, end := jsontext.Integer(raw, len(date)); end == len(raw)-1 && ms >= firstMillis && ms <= lastMillis {
			*v = connectors.Int(schema.Timestamp, ms*1000)
			return true
		}
	case strings.HasPrefix(raw, decimal):
		if end, isEscaped := String(raw, len(decimal)); end == len(raw)-1 && !isEscaped {
			*v = connectors.Text(raw[len(decimal)+1 : end-1])
			return true
		}
	}

	return false
}

// extended converts a scalar in extended JSON to its value; other objects and arrays become relaxed text.
func (r *Reader) extended(raw string, v *connectors.Value, col int) {
	if !strings.Contains(raw, "$") {
		*v = connectors.JSON(compact(raw))
		return
	}

	if name, arg, ok := single(raw, 0); ok {
		text := arg
		if arg[0] == '"' {
			text, _, _ = r.Str(arg, 0)
		}

		switch name {
		case "$oid", "$symbol":
			*v = connectors.Text(text)
			return
		case "$numberLong", "$numberInt":
			if n, err := strconv.ParseInt(text, 10, 64); err == nil {
				*v = connectors.Int(schema.Long, n)
				return
			}
		case "$numberDouble":
			if f, err := strconv.ParseFloat(text, 64); err == nil {
				*v = connectors.Float(f)
				return
			}
		case "$numberDecimal":
			*v = connectors.Text(text)
			return
		case "$date":
			if ms, ok := dateMillis(arg); ok {
				if ms >= firstMillis && ms <= lastMillis {
					*v = connectors.Int(schema.Timestamp, ms*1000)
				} else {
					r.Rescued(col, strconv.FormatInt(ms, 10), v)
				}
				return
			}
		case "$binary":
			if b, ok := binaryText(arg); ok {
				if data, ok := r.Base64(b); ok {
					*v = connectors.Bytes(data)
					return
				}
			}
		case "$undefined":
			*v = connectors.NullValue()
			return
		}
	}

	if b, _, ok := legacyBinary(raw, 0); ok {
		if data, ok := r.Base64(b); ok {
			*v = connectors.Bytes(data)
			return
		}
	}
	*v = connectors.JSON(Text(AppendRelaxed(r.Bytes(len(raw))[:0], raw)))
}

// Rescued sets v to NULL and keeps its text.
func (r *Reader) Rescued(col int, text string, v *connectors.Value) {
	r.Rescue(col, text)
	*v = connectors.NullValue()
}

func binaryText(arg string) (string, bool) {
	if arg[0] == '"' {
		return arg[1 : len(arg)-1], true
	}
	t, ok := memberText(arg, 0, "base64")
	if !ok || t[0] != '"' {
		return "", false
	}
	return t[1 : len(t)-1], true
}

// legacyBinary parses binary data in the form of version 1, {"$binary": "…", "$type": "04"}. Debezium uses it in
// documents, and version 2 in keys.
func legacyBinary(s string, i int) (data, subtype string, ok bool) {
	if first, _ := Open(s, i, '}'); !strings.HasPrefix(s[first:], `"$binary"`) {
		return "", "", false
	}
	d, ok1 := memberText(s, i, "$binary")
	t, ok2 := memberText(s, i, "$type")
	if !ok1 || !ok2 || d[0] != '"' || t[0] != '"' {
		return "", "", false
	}
	return d[1 : len(d)-1], t[1 : len(t)-1], true
}

// QuoteDoubles rewrites doubles that JSON does not have, such as {"x": NaN}, as extended JSON. Debezium writes them
// unquoted in documents.
func QuoteDoubles(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); {
		if end, _ := String(s, i); end > 0 {
			b.WriteString(s[i:end])
			i = end
			continue
		}

		word := s[i : i+1]
		for _, w := range [...]string{"NaN", "Infinity", "-Infinity"} {
			if strings.HasPrefix(s[i:], w) {
				word = w
			}
		}

		i += len(word)
		if len(word) > 1 {
			word = `{"$numberDouble":"` + word + `"}`
		}
		b.WriteString(word)
	}

	return b.String()
}

// dateMillis parses the argument of $date: a number, {"$numberLong": "…"}, or an ISO timestamp.
func dateMillis(arg string) (int64, bool) {
	if name, inner, ok := single(arg, 0); ok && name == "$numberLong" && len(inner) > 2 {
		arg = inner[1 : len(inner)-1]
	} else if arg[0] == '"' {
		t, err := time.Parse(time.RFC3339Nano, arg[1:len(arg)-1])
		if err != nil {
			return 0, false
		}
		return t.UnixMilli(), true
	}

	n, err := strconv.ParseInt(arg, 10, 64)
	return n, err == nil
}

func appendDouble(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `{"$numberDouble": "NaN"}`...)
	case math.IsInf(f, 0):
		if f > 0 {
			return append(dst, `{"$numberDouble": "Infinity"}`...)
		}
		return append(dst, `{"$numberDouble": "-Infinity"}`...)
	case f == math.Trunc(f) && math.Abs(f) < 1e15:
		return strconv.AppendInt(dst, int64(f), 10) // 1004.0 and 1004 are the same key for MongoDB
	}

	return strconv.AppendFloat(dst, f, 'g', -1, 64)
}

// AppendRelaxed appends extended JSON in its relaxed form: numbers as numbers, dates as ISO timestamps, binary data in
// the form of version 2, and no white space. What it does not know stays unchanged.
func AppendRelaxed(dst []byte, s string) []byte {
	i := Space(s, 0)
	if i >= len(s) {
		return dst
	}

	switch s[i] {
	case '{':
		if name, arg, ok := single(s, i); ok && strings.HasPrefix(name, "$") {
			if d, ok := relaxedScalar(dst, name, arg); ok {
				return d
			}
		}
		if data, subtype, ok := legacyBinary(s, i); ok {
			return append(dst, `{"$binary":{"base64":"`+data+`","subType":"`+subtype+`"}}`...)
		}

		dst = append(dst, '{')
		i, more := Open(s, i, '}')
		for n := 0; more; n++ {
			name, _, at := Member(s, i)
			if at < 0 {
				return dst
			}
			if n > 0 {
				dst = append(dst, ',')
			}

			dst = append(append(append(dst, '"'), name...), '"', ':')
			i = Skip(s, at)
			if i < 0 {
				return dst
			}

			dst = AppendRelaxed(dst, s[at:i])
			i, more = Next(s, i, '}')
			if i < 0 {
				return dst
			}
		}

		return append(dst, '}')
	case '[':
		dst = append(dst, '[')
		i, more := Open(s, i, ']')
		for n := 0; more; n++ {
			at := i
			if n > 0 {
				dst = append(dst, ',')
			}
			i = Skip(s, at)
			if i < 0 {
				return dst
			}

			dst = AppendRelaxed(dst, s[at:i])
			i, more = Next(s, i, ']')
			if i < 0 {
				return dst
			}
		}

		return append(dst, ']')
	}

	return append(dst, strings.TrimSpace(s)...)
}

func relaxedScalar(dst []byte, name, arg string) ([]byte, bool) {
	text := arg
	if len(arg) >= 2 && arg[0] == '"' {
		text = arg[1 : len(arg)-1]
	}

	switch name {
	case "$numberLong", "$numberInt":
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return strconv.AppendInt(dst, n, 10), true
		}
	case "$numberDouble":
		if f, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(f) && !math.IsInf(f, 0) {
			return strconv.AppendFloat(dst, f, 'g', -1, 64), true
		}
	case "$date":
		if ms, ok := dateMillis(arg); ok {
			if ms < 0 || ms > lastMillis {
				dst = append(dst, `{"$date":{"$numberLong":"`...)
				dst = strconv.AppendInt(dst, ms, 10)
				return append(dst, `"}}`...), true
			}
			dst = append(dst, `{"$date":"`...)
			dst = time.UnixMilli(ms).UTC().AppendFormat(dst, "2006-01-02T15:04:05.999Z07:00")
			return append(dst, `"}`...), true
		}
	}

	return dst, false
}
