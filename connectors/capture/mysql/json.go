package mysql

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
)

// MySQL logs JSON in its binary form. This file prints that exactly as the server does, so that a value has the same text in a cut and in
// the log. A table without a key depends on that.

// The types of values in binary JSON.
const (
	jsonSmallObject = iota
	jsonLargeObject
	jsonSmallArray
	jsonLargeArray
	jsonLiteral
	jsonInt16
	jsonUint16
	jsonInt32
	jsonUint32
	jsonInt64
	jsonUint64
	jsonDouble
	jsonString
	jsonOpaque = 15
)

// maxJSONDepth is above the server's limit.
const maxJSONDepth = 128

type jsonPrinter struct {
	out    []byte
	broken bool
}

func appendDocument(buf, raw []byte) ([]byte, error) {
	if len(raw) == 0 { // a NOT NULL column that was given no value
		return append(buf, "null"...), nil
	}
	p := jsonPrinter{out: buf}
	p.value(raw[0], raw[1:], 0)
	if p.broken {
		return nil, errMalformed
	}
	return p.out, nil
}

func (p *jsonPrinter) value(typ byte, data []byte, depth int) {
	r := reader{rest: data}
	switch typ {
	case jsonSmallObject, jsonLargeObject, jsonSmallArray, jsonLargeArray:
		p.container(typ, data, depth)
	case jsonLiteral:
		p.out = append(p.out, [...]string{"null", "true", "false"}[r.fixed(1)%3]...)
	case jsonInt16, jsonInt32, jsonInt64:
		p.out = strconv.AppendInt(p.out, signed(r.take(2<<((typ-jsonInt16)/2))), 10)
	case jsonUint16, jsonUint32, jsonUint64:
		p.out = strconv.AppendUint(p.out, r.fixed(2<<((typ-jsonUint16)/2)), 10)
	case jsonDouble:
		p.double(math.Float64frombits(r.fixed(8)))
	case jsonString:
		p.quote(jsonBytes(&r))
	case jsonOpaque:
		p.opaque(byte(r.fixed(1)), jsonBytes(&r))
	default:
		r.fail()
	}

	p.broken = p.broken || r.short
}

func jsonBytes(r *reader) []byte {
	size, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail()
		return nil
	}
	r.take(n)
	return r.take(int(size))
}

// container prints an object or an array: its count and size, the places of its keys, then the type and the place of each value. A
// value that fits stands there in person.
func (p *jsonPrinter) container(typ byte, data []byte, depth int) {
	width, object, brackets := 2<<(typ&1), typ < jsonSmallArray, "[]"
	values := reader{rest: data}
	count := int(values.fixed(width))
	values.take(width)
	var keys reader
	if object {
		keys.rest, brackets = values.take(count*(width+2)), "{}"
	}

	p.out = append(p.out, brackets[0])
	for i := 0; i < count && !p.broken; i++ {
		if i > 0 {
			p.out = append(p.out, ", "...)
		}
		key, value := reader{rest: data}, reader{rest: data}
		if object {
			key.take(int(keys.fixed(width)))
			p.quote(key.take(int(keys.fixed(2))))
			p.out = append(p.out, ": "...)
		}

		inner, place := byte(values.fixed(1)), values.take(width)
		if (inner >= jsonLiteral && inner <= jsonUint16) || (width == 4 && (inner == jsonInt32 || inner == jsonUint32)) {
			value.rest = place
		} else {
			value.take(int(littleEndian(place)))
		}

		p.broken = values.short || keys.short || key.short || depth > maxJSONDepth
		if !p.broken {
			p.value(inner, value.rest, depth+1)
		}
	}

	p.out, p.broken = append(p.out, brackets[1]), p.broken || values.short
}

func (p *jsonPrinter) double(f float64) {
	var room [32]byte
	digits, exponent := scientific(room[:0], f, 64)
	_, fraction, _ := bytes.Cut(digits, []byte("."))
	if exponent < -15 || (exponent >= 15 && len(fraction) <= exponent) {
		p.out = strconv.AppendInt(append(append(p.out, digits...), 'e'), int64(exponent), 10)
		return
	}

	p.out = strconv.AppendFloat(p.out, f, 'f', -1, 64)
	if f == math.Trunc(f) {
		p.out = append(p.out, ".0"...)
	}
}

func (p *jsonPrinter) quote(text []byte) {
	p.out = append(p.out, '"')
	for _, c := range text {
		if c >= ' ' && c != '"' && c != '\\' {
			p.out = append(p.out, c)
		} else if i := bytes.IndexByte([]byte("\"\\\b\f\n\r\t"), c); i >= 0 {
			p.out = append(p.out, '\\', `"\bfnrt`[i])
		} else {
			p.out = fmt.Appendf(p.out, `\u%04x`, c)
		}
	}

	p.out = append(p.out, '"')
}

// opaque prints a value of one of SQL's types.
func (p *jsonPrinter) opaque(typ byte, data []byte) {
	r := reader{rest: data}
	var room [32]byte
	switch typ {
	case gomysql.MYSQL_TYPE_NEWDECIMAL:
		precision, scale := int(r.fixed(1)), int(r.fixed(1))
		p.broken = precision == 0 || scale > precision || len(r.rest) < decimalLen(precision, scale)
		if !p.broken {
			p.out = appendDecimal(p.out, r.rest, precision, scale)
		}
	case gomysql.MYSQL_TYPE_DATE:
		p.quote(appendPackedDate(room[:0], int64(r.fixed(8))))
	case gomysql.MYSQL_TYPE_TIME:
		p.quote(appendTime(room[:0], int64(r.fixed(8))))
	case gomysql.MYSQL_TYPE_DATETIME, gomysql.MYSQL_TYPE_TIMESTAMP:
		p.quote(appendDatetime(room[:0], int64(r.fixed(8))))
	case gomysql.MYSQL_TYPE_VAR_STRING:
		p.quote(data)
	default:
		const bytesPerLine = 57
		p.out = fmt.Appendf(p.out, `"base64:type%d:`, typ)
		for ; len(data) > bytesPerLine; data = data[bytesPerLine:] {
			p.out = append(base64.StdEncoding.AppendEncode(p.out, data[:bytesPerLine]), `\n`...)
		}
		p.out = append(base64.StdEncoding.AppendEncode(p.out, data), '"')
	}

	p.broken = p.broken || r.short
}
