package cdc

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/jsontext"
)

// stock returns the converters that ship with Kafka Connect and need no other service.
func stock() map[string]NewConverter {
	m := map[string]NewConverter{
		config.JSONConverter:      newJSON,
		config.StringConverter:    newText,
		config.ByteArrayConverter: newBytes,
	}

	for _, n := range []struct {
		name string
		size int
		text func(b []byte) []byte
	}{
		{"Short", 2, func(b []byte) []byte { return strconv.AppendInt(nil, int64(int16(binary.BigEndian.Uint16(b))), 10) }},
		{"Integer", 4, func(b []byte) []byte { return strconv.AppendInt(nil, int64(int32(binary.BigEndian.Uint32(b))), 10) }},
		{"Long", 8, func(b []byte) []byte { return strconv.AppendInt(nil, int64(binary.BigEndian.Uint64(b)), 10) }},
		{"Float", 4, func(b []byte) []byte {
			return appendFloat(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 32)
		}},
		{"Double", 8, func(b []byte) []byte { return appendFloat(math.Float64frombits(binary.BigEndian.Uint64(b)), 64) }},
		{"Boolean", 1, func(b []byte) []byte { return strconv.AppendBool(nil, b[0] != 0) }},
	} {
		m[config.ConvertersPackage+n.name+"Converter"] = func(config.Converter, bool) (Converter, error) {
			return scalar{name: n.name, size: n.size, text: n.text}, nil
		}
	}

	return m
}

// scalar decodes numbers and booleans as Kafka's serializers write them, in big-endian order.
type scalar struct {
	name string
	size int
	text func([]byte) []byte
}

// Convert implements Converter.
func (s scalar) Convert(_ *connectors.Record, data []byte) ([]byte, error) {
	if len(data) != s.size {
		return nil, connectors.Poison(connectors.ClassMalformed, "%sConverter expects %d bytes, but got %d: %.24q", s.name, s.size,
			len(data), data)
	}
	return s.text(data), nil
}

func appendFloat(f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) { // as Jackson writes them
		return strconv.AppendQuote(nil, strings.Replace(strconv.FormatFloat(f, 'g', -1, bits), "Inf", "Infinity", 1))
	}
	return strconv.AppendFloat(nil, f, 'g', -1, bits)
}

// text decodes keys that are text. Since many applications write JSON with this converter, JSON objects, arrays and
// quoted strings are passed through. So are integers; if the key's column is a string, they become strings again.
type text struct{ latin1 bool }

func newText(c config.Converter, key bool) (Converter, error) {
	t := text{}
	switch enc := c.Options["converter.encoding"]; strings.ToUpper(strings.ReplaceAll(enc, "_", "-")) {
	case "", "UTF-8", "UTF8", "US-ASCII", "ASCII":
	case "ISO-8859-1", "ISO8859-1", "LATIN1", "LATIN-1":
		t.latin1 = true
	default:
		return nil, fmt.Errorf("converter.encoding=%s is not supported; use UTF-8, US-ASCII or ISO-8859-1", enc)
	}

	switch {
	case key:
		return t, nil
	case t.latin1:
		return latin1{}, nil
	}
	return nil, nil // values are JSON
}

// Convert implements Converter.
func (t text) Convert(_ *connectors.Record, data []byte) ([]byte, error) {
	if t.latin1 {
		data = fromLatin1(data)
	}
	if !utf8.Valid(data) {
		return nil, connectors.Poison(connectors.ClassMalformed,
			"the key is not UTF-8 text: %.24q; check its converter (key.converter) and its encoding (key.converter.converter.encoding)",
			data)
	}

	s := js.Text(data)
	if isJSON(s) || integer(s) {
		return data, nil
	}
	if row, ok := structText(s); ok {
		return row, nil
	}
	return jsontext.Quote(s), nil
}

type latin1 struct{}

// Convert implements Converter.
func (latin1) Convert(_ *connectors.Record, data []byte) ([]byte, error) {
	return fromLatin1(data), nil
}

// fromLatin1 converts ISO-8859-1 to UTF-8.
func fromLatin1(data []byte) []byte {
	text, _ := charmap.ISO8859_1.NewDecoder().Bytes(data) // Every byte is a character.
	return text
}

// raw decodes keys that are bytes. JSON is passed through, as with text.
type raw struct{}

func newBytes(_ config.Converter, key bool) (Converter, error) {
	if !key {
		return nil, nil
	}
	return raw{}, nil
}

// Convert implements Converter.
func (raw) Convert(_ *connectors.Record, data []byte) ([]byte, error) {
	if utf8.Valid(data) {
		if s := js.Text(data); isJSON(s) || integer(s) {
			return data, nil
		}
	}
	out := append([]byte(nil), `{"schema":{"type":"bytes"},"payload":"`...)
	return append(base64.StdEncoding.AppendEncode(out, data), `"}`...), nil
}

// isJSON reports whether s is a JSON object, array or string.
func isJSON(s string) bool {
	i := js.Space(s, 0)
	if i >= len(s) || (s[i] != '{' && s[i] != '[' && s[i] != '"') {
		return false
	}
	end := js.Skip(s, i)
	return end >= 0 && js.Space(s, end) == len(s)
}

// integer reports whether s is an int64 in its canonical form.
func integer(s string) bool {
	n, err := strconv.ParseInt(s, 10, 64)
	return err == nil && strconv.FormatInt(n, 10) == s
}

// structText converts what StringConverter writes for a struct, such as Struct{id=1,region=eu}, to JSON. A comma that
// is not followed by a name and an equals sign belongs to the value before it.
func structText(s string) ([]byte, bool) {
	in, ok := strings.CutPrefix(s, "Struct{")
	if !ok || !strings.HasSuffix(in, "}") {
		return nil, false
	}

	in = in[:len(in)-1]
	out := []byte{'{'}
	for in != "" {
		name, rest, ok := strings.Cut(in, "=")
		if !ok || name == "" {
			return nil, false
		}

		end := len(rest)
		for i := 0; i < len(rest); i++ {
			if rest[i] == ',' && named(rest[i+1:]) {
				end = i
				break
			}
		}

		value := rest[:end]
		in = strings.TrimPrefix(rest[end:], ",")
		if len(out) > 1 {
			out = append(out, ',')
		}

		out = append(append(out, jsontext.Quote(name)...), ':')
		if integer(value) {
			out = append(out, value...)
		} else {
			out = append(out, jsontext.Quote(value)...)
		}
	}

	return append(out, '}'), true
}

// named reports whether s begins with a column's name and an equals sign.
func named(s string) bool {
	name, _, ok := strings.Cut(s, "=")
	return ok && name != "" && !strings.ContainsAny(name, ", ")
}
