package postgres

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// The functions of this file turn PostgreSQL's text of a value into Kafka Connect's JSON. Readers call them at the same time.

var errValue = errors.New("the value is not in the form that PostgreSQL prints for its type")

func appendText(dst, text []byte) ([]byte, error)    { return capture.AppendString(dst, text), nil }
func appendInteger(dst, text []byte) ([]byte, error) { return append(dst, text...), nil }
func appendFloat(dst, text []byte) ([]byte, error)   { return capture.AppendFloat(dst, text), nil }

func appendBool(dst, text []byte) ([]byte, error) {
	return strconv.AppendBool(dst, string(text) == "t" || string(text) == "1"), nil
}

func byteaOf(f func(dst, raw []byte) []byte) capture.Append {
	return func(dst, text []byte) ([]byte, error) {
		raw, err := hex.AppendDecode(nil, bytes.TrimPrefix(text, []byte(`\x`)))
		if err != nil {
			return dst, errValue
		}
		return f(dst, raw), nil
	}
}

// shortest drops the zeros at the end of a fraction, as Debezium does for decimals that have their own scale.
func shortest(decimal capture.Append) capture.Append {
	return func(dst, text []byte) ([]byte, error) {
		if bytes.IndexByte(text, '.') >= 0 {
			text = bytes.TrimRight(text, "0")
		}
		return decimal(dst, text)
	}
}

// moneyOf reads only the digits and the sign, since symbols and separators depend on the server's locale.
func moneyOf(scale int, decimal capture.Append) capture.Append {
	return func(dst, text []byte) ([]byte, error) {
		number := make([]byte, 0, 24)
		if bytes.ContainsAny(text, "-(") {
			number = append(number, '-')
		}
		for _, c := range text {
			if '0' <= c && c <= '9' {
				number = append(number, c)
			}
		}

		if scale > 0 && len(number) > scale {
			number = slices.Insert(number, len(number)-scale, '.')
		}
		return decimal(dst, number)
	}
}

// errLeadingZeros comes with a valid result, which does not show how long a bit string is.
var errLeadingZeros = errors.New("a bit string has leading zeros")

// shapeError comes with a valid result, from which shape restores the value. See logpos.HeaderShapes.
type shapeError struct {
	loss  error
	shape []int
}

func (e *shapeError) Error() string { return e.loss.Error() }
func (e *shapeError) Unwrap() error { return e.loss }

// appendVaryingBits is appendBits for values whose type does not give their length.
func appendVaryingBits(dst, text []byte) ([]byte, error) {
	dst, err := appendBits(dst, text)
	switch zeros := len(text) - len(bytes.TrimLeft(text, "0")); {
	case zeros > logpos.MaxLeadingZeros:
		return dst, errLeadingZeros
	case zeros > 0:
		return dst, &shapeError{errLeadingZeros, []int{zeros}}
	}
	return dst, err
}

// appendBits appends the bits as a number whose lowest byte comes first, without zeros at the end.
func appendBits(dst, text []byte) ([]byte, error) {
	raw := make([]byte, (len(text)+7)/8)
	for i := range text {
		raw[i/8] |= text[len(text)-1-i] & 1 << (i % 8)
	}
	return capture.AppendBase64(dst, bytes.TrimRight(raw, "\x00")), nil
}

// appendZonedTime appends a time such as 10:13:58.99+05:30 in UTC.
func appendZonedTime(dst, text []byte) ([]byte, error) {
	i := bytes.IndexAny(text, "+-")
	if i < 0 {
		return dst, errValue
	}

	clock, ok1 := parseClock(text[:i])
	offset, ok2 := parseClock(text[i+1:])
	if !ok1 || !ok2 {
		return dst, errValue
	}
	if text[i] == '+' {
		offset = -offset
	}
	return time.Unix(0, 0).UTC().Add(clock+offset).AppendFormat(dst, `"15:04:05.999999Z"`), nil
}

// parseClock reads hours, perhaps followed by minutes and seconds.
func parseClock(text []byte) (time.Duration, bool) {
	var b []byte
	for i, part := range bytes.SplitN(text, []byte(":"), 3) {
		b = append(append(b, part...), "hms"[i])
	}
	d, err := time.ParseDuration(string(b))
	return d, err == nil
}

// parseInterval returns the years, months, days, hours, minutes and seconds of a text such as P1Y-2DT3.5S.
func parseInterval(text []byte) (parts [6]string, ok bool) {
	parts = [6]string{"0", "0", "0", "0", "0", "0"}
	rest, ok := strings.CutPrefix(string(text), "P")
	date, clock, _ := strings.Cut(rest, "T")
	for i := range parts {
		if i == 3 {
			ok, date = ok && date == "", clock
		}
		if number, after, found := strings.Cut(date, "YMDHMS"[i:i+1]); found {
			parts[i], date = number, after
		}
	}

	return parts, ok && date == ""
}

func appendInterval(dst, text []byte) ([]byte, error) {
	p, ok := parseInterval(text)
	if !ok { // infinity or -infinity
		return appendText(dst, text)
	}
	return fmt.Appendf(dst, `"P%sY%sM%sDT%sH%sM%sS"`, p[0], p[1], p[2], p[3], p[4], p[5]), nil
}

// appendDuration appends an interval as microseconds, with months of 365.25 / 12 days. What does not fit is the nearest number that does.
func appendDuration(dst, text []byte) ([]byte, error) {
	const day = 86_400_000_000
	p, finite := parseInterval(text)
	if !finite {
		p = [6]string{strings.TrimSuffix(string(text), "infinity") + "999999999", "0", "0", "0", "0", "0"}
	}

	seconds, err := time.ParseDuration(p[5] + "s")
	exact, rough := seconds.Microseconds(), 0.0
	for i, unit := range []int64{day * 365.25, day * 365.25 / 12, day, day / 24, 60_000_000} {
		n, failed := strconv.ParseInt(p[i], 10, 64)
		exact = exact + n*unit
		rough = rough + float64(n)*float64(unit)
		err = errors.Join(err, failed)
	}

	switch {
	case err != nil:
		return dst, errValue
	case rough > math.MaxInt64-day:
		exact = math.MaxInt64
	case rough < math.MinInt64+day:
		exact = math.MinInt64
	}
	return strconv.AppendInt(dst, exact, 10), nil
}

func appendPoint(dst, text []byte) ([]byte, error) {
	x, y, _ := bytes.Cut(bytes.Trim(text, "()"), []byte(","))
	wkb := []byte{1, 1, 0, 0, 0} // little-endian, a point
	for _, coordinate := range [][]byte{x, y} {
		f, err := strconv.ParseFloat(string(coordinate), 64)
		if err != nil {
			return dst, errValue
		}
		wkb = binary.LittleEndian.AppendUint64(wkb, math.Float64bits(f))
	}

	dst = capture.AppendFloat(append(dst, `{"x":`...), x)
	dst = capture.AppendFloat(append(dst, `,"y":`...), y)
	return append(capture.AppendBase64(append(dst, `,"wkb":`...), wkb), `,"srid":null}`...), nil
}

// appendGeometry appends a value of PostGIS, which prints extended WKB in hex: the byte order, the type with flags, perhaps the SRID.
func appendGeometry(dst, text []byte) ([]byte, error) {
	const hasSRID = 0x20000000
	wkb, err := hex.AppendDecode(nil, text)
	if err != nil || len(wkb) < 9 {
		return dst, errValue
	}

	var order binary.ByteOrder = binary.BigEndian
	if wkb[0] == 1 {
		order = binary.LittleEndian
	}
	dst = append(capture.AppendBase64(append(dst, `{"wkb":`...), wkb), `,"srid":`...)
	if order.Uint32(wkb[1:])&hasSRID == 0 {
		return append(dst, "null}"...), nil
	}
	return append(strconv.AppendInt(dst, int64(int32(order.Uint32(wkb[5:]))), 10), '}'), nil
}

// appendVector appends a value of pgvector, which prints a JSON array.
func appendVector(dst, text []byte) ([]byte, error) {
	if !json.Valid(text) {
		return dst, errValue
	}
	return append(dst, text...), nil
}

// unquote returns the content of the quoted string that text starts with, and what follows it. A backslash escapes any byte.
func unquote(text []byte) (value, rest []byte, ok bool) {
	if len(text) == 0 || text[0] != '"' {
		return nil, nil, false
	}

	for i := 1; i < len(text); i++ {
		if text[i] == '"' {
			return value, text[i+1:], true
		}
		if text[i] == '\\' && i+1 < len(text) {
			i++
		}
		value = append(value, text[i])
	}

	return nil, nil, false
}

// appendHstore appends "a"=>"1", "b"=>NULL as an object.
func appendHstore(dst, text []byte) ([]byte, error) {
	dst = append(dst, '{')
	for len(text) > 0 {
		key, rest, ok := unquote(text)
		if rest, found := bytes.CutPrefix(rest, []byte("=>")); ok && found {
			dst, text = append(capture.AppendString(dst, key), ':'), rest
		} else {
			return dst, errValue
		}

		if value, rest, ok := unquote(text); ok {
			dst, text = capture.AppendString(dst, value), rest
		} else {
			text, ok = bytes.CutPrefix(text, []byte("NULL"))
			if ok {
				dst = append(dst, "null"...)
			} else {
				return dst, errValue
			}
		}

		text, ok = bytes.CutPrefix(text, []byte(", "))
		if ok {
			dst = append(dst, ',')
		}
	}

	return append(dst, '}'), nil
}

func appendHstoreText(dst, text []byte) ([]byte, error) {
	object, err := appendHstore(nil, text)
	return capture.AppendString(dst, object), err
}

// errFlattened comes with a valid result, which has the elements of an array in their order, but not its dimensions and bounds.
var errFlattened = errors.New("an array is not a plain list")

// arrayOf returns the function for arrays. PostgreSQL lets any array column hold several dimensions and other lower bounds.
func arrayOf(element capture.Append) capture.Append {
	return func(dst, text []byte) (_ []byte, err error) {
		var loss error
		if start := bytes.IndexByte(text, '{'); start > 0 { // after bounds such as [0:2]=
			text, loss = text[start:], errFlattened
		}

		var sizes []int // of the slices of each dimension, up to the whole array
		dst = append(dst, '[')
		for n := 0; ; n++ {
			for closed := len(text) - len(bytes.TrimLeft(text, "}")); closed > len(sizes); {
				sizes = append(sizes, n)
			}

			text = bytes.TrimLeft(text, "{},")
			if len(text) == 0 && loss == nil && len(sizes) > 1 {
				loss = &shapeError{errFlattened, sizes[:len(sizes)-1]}
			}
			if len(text) == 0 {
				return append(dst, ']'), loss
			}
			if n > 0 {
				dst = append(dst, ',')
			}

			value, rest, quoted := unquote(text)
			if !quoted {
				end := bytes.IndexAny(text, ",}")
				if end < 0 {
					return dst, errValue
				}
				value, rest = text[:end], text[end:]
			}

			text = rest
			if !quoted && string(value) == "NULL" {
				dst = append(dst, "null"...)
			} else {
				dst, err = element(dst, value)
				if inner, hasShape := errors.AsType[*shapeError](err); hasShape {
					loss = inner.loss // Only a whole value has a shape.
				} else if errors.Is(err, capture.ErrNotFinite) || errors.Is(err, errFlattened) || errors.Is(err, errLeadingZeros) {
					loss = err
				} else if err != nil {
					return dst, err
				}
			}
		}
	}
}
