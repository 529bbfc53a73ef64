package eventmodel

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fastjson"
)

// parseObject parses a JSON object. Integers become int64, and other numbers float64. Numbers that would lose digits
// are refused, since events are stored forever.
func parseObject(text []byte) (map[string]any, error) {
	if len(text) == 0 || string(text) == "{}" { // most metadata
		return map[string]any{}, nil
	}
	if !utf8.Valid(text) {
		return nil, errors.New("it is not UTF-8")
	}
	if m, ok := parseSimple(text); ok {
		return m, nil
	}
	return parseAny(text)
}

var parsers fastjson.ParserPool

// parseSimple is the fast path of parseObject. It leaves errors to parseAny, and also texts with escapes: beside those,
// fastjson accepts control characters.
func parseSimple(text []byte) (m map[string]any, ok bool) {
	if bytes.IndexByte(text, '\\') >= 0 {
		return nil, false
	}
	p := parsers.Get()
	defer parsers.Put(p)

	v, err := p.ParseBytes(text) // it limits the depth, but accepts more than JSON
	if err != nil || fastjson.ValidateBytes(text) != nil {
		return nil, false
	}
	exact := true
	m, ok = copyOf(v, &exact).(map[string]any)
	return m, ok && exact
}

// copyOf converts a parsed value. It clears exact if a number loses digits.
func copyOf(v *fastjson.Value, exact *bool) any {
	switch v.Type() {
	case fastjson.TypeObject:
		m := make(map[string]any, v.GetObject().Len())
		v.GetObject().Visit(func(name []byte, member *fastjson.Value) { m[string(name)] = copyOf(member, exact) })
		return m
	case fastjson.TypeArray:
		list := make([]any, len(v.GetArray()))
		for i, element := range v.GetArray() {
			list[i] = copyOf(element, exact)
		}
		return list
	case fastjson.TypeString:
		return string(v.GetStringBytes())
	case fastjson.TypeNumber:
		n, ok := number(v.String())
		*exact = *exact && ok
		return n
	case fastjson.TypeNull:
		return nil
	}

	return v.GetBool()
}

// parseAny is parseObject for any text in UTF-8.
func parseAny(text []byte) (map[string]any, error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, fmt.Errorf("it is not JSON: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("it is not JSON: unexpected data after the first value")
	}

	m, ok := v.(map[string]any)
	if !ok {
		return nil, errors.New("it must be a JSON object")
	}
	if _, err := numbers(m); err != nil {
		return m, errors.New(err.Error()[1:])
	}
	return m, nil
}

// numbers replaces json.Number in v. The error begins with the position in v.
func numbers(v any) (any, error) {
	var err error
	switch x := v.(type) {
	case map[string]any:
		for k, e := range x {
			x[k], err = numbers(e)
			if err != nil {
				return nil, errors.New("/" + k + err.Error())
			}
		}
	case []any:
		for i, e := range x {
			x[i], err = numbers(e)
			if err != nil {
				return nil, errors.New("/" + strconv.Itoa(i) + err.Error())
			}
		}
	case json.Number:
		if n, exact := number(string(x)); exact {
			return n, nil
		}
		return nil, fmt.Errorf(": %s has more digits than a number can hold; send it as a string", x)
	}

	return v, nil
}

// number converts a number of JSON to int64 or float64, and reports whether that keeps all digits.
func number(text string) (n any, exact bool) {
	if i, err := strconv.ParseInt(text, 10, 64); err == nil {
		return i, true
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil && digits(text) == digits(strconv.FormatFloat(f, 'e', -1, 64))
}

// digits returns the significant digits of a number.
func digits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.ReplaceAll(strings.TrimPrefix(mantissa, "-"), ".", ""), "0")
}
