package mysql

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// kind says how the values of a column are encoded.
type kind uint8

const (
	kindText kind = iota // also every unknown type
	kindBinary
	kindInteger
	kindDecimal
	kindFloat
	kindDouble
	kindBit
	kindYear
	kindDate
	kindTime
	kindDatetime
	kindTimestamp
	kindEnum
	kindSet
	kindJSON
	kindGeometry
	kindPoint
	kindVector
	kindUUID
	kindInet
)

// column is a column as both the catalogue and the log describe it.
type column struct {
	name               string
	kind               kind
	nullable, unsigned bool
	// size is the number of bytes of an integer, of bits of a bit field, or of digits of a decimal. scale counts the digits after the point.
	size, scale int
	labels      []string // of an enum or a set
}

// newTable returns the shape of a table, and for each column the function from the server's text to JSON.
func newTable(o *capture.Options, id capture.TableID, columns []column, primary []string) (*capture.Table, []capture.Append, error) {
	shape, appends := make([]capture.Column, len(columns)), make([]capture.Append, len(columns))
	for i, c := range columns {
		shape[i] = capture.Column{Name: c.name, Nullable: c.nullable}
		shape[i].Type, appends[i] = c.encoding(o.Modes)
	}
	t, err := o.NewTable(id, shape, primary)
	return t, appends, err
}

func always(f func(dst, text []byte) []byte) capture.Append {
	return func(dst, text []byte) ([]byte, error) { return f(dst, text), nil }
}

func appendAsIs(dst, text []byte) ([]byte, error) { return append(dst, text...), nil }

func (c *column) encoding(m capture.Modes) (capture.Type, capture.Append) {
	m.Time = cmp.Or(m.Time, "adaptive_time_microseconds")
	text := always(capture.AppendString)
	switch c.kind {
	case kindBinary:
		t, f := m.BinaryOf()
		return t, always(f)
	case kindInteger:
		return c.integerEncoding(m)
	case kindDecimal:
		return m.DecimalOf(c.size, c.scale)
	case kindFloat:
		return capture.Float, floatOf(32)
	case kindDouble:
		return capture.Double, floatOf(64)
	case kindBit:
		if c.size == 1 {
			return capture.Boolean, always(func(dst, raw []byte) []byte { return strconv.AppendBool(dst, bigEndian(raw) != 0) })
		}
		return capture.Named("bytes", "io.debezium.data.Bits", "length", strconv.Itoa(c.size)), always(appendBits)
	case kindYear:
		return capture.Named("int32", "io.debezium.time.Year"), appendAsIs
	case kindDate:
		return m.DateOf()
	case kindTime:
		return m.TimeOf(c.scale)
	case kindDatetime:
		return m.TimestampOf(c.scale)
	case kindTimestamp:
		return capture.ZonedOf(c.scale)
	case kindEnum:
		return capture.Named("string", "io.debezium.data.Enum", "allowed", c.allowed()), text
	case kindSet:
		return capture.Named("string", "io.debezium.data.EnumSet", "allowed", c.allowed()), text
	case kindJSON:
		return capture.Named("string", "io.debezium.data.Json"), text
	case kindUUID:
		return capture.Named("string", "io.debezium.data.Uuid"), text
	case kindGeometry:
		return geometryType, always(appendGeometry)
	case kindPoint:
		return pointType, always(appendPoint)
	case kindVector:
		t := capture.ArrayOf(capture.Float)
		t.Name = "io.debezium.data.FloatVector"
		return t, always(appendVector)
	}

	return capture.String, text
}

func (c *column) integerEncoding(m capture.Modes) (capture.Type, capture.Append) {
	switch {
	case c.size == 1 || (c.size == 2 && !c.unsigned):
		return capture.Int16, appendAsIs
	case c.size < 4 || (c.size == 4 && !c.unsigned):
		return capture.Int32, appendAsIs
	case c.size == 4 || !c.unsigned:
		return capture.Int64, appendAsIs
	case m.UnsignedBigint == "precise":
		return capture.Modes{}.DecimalOf(20, 0)
	}

	return capture.Int64, func(dst, text []byte) ([]byte, error) { // values from 2^63 on wrap around, as with Debezium
		n, err := strconv.ParseUint(string(text), 10, 64)
		if err != nil {
			return dst, errMalformed
		}
		return strconv.AppendInt(dst, int64(n), 10), nil
	}
}

func (c *column) allowed() string {
	escaped := make([]string, len(c.labels))
	for i, l := range c.labels {
		escaped[i] = strings.ReplaceAll(l, ",", `\,`)
	}
	return strings.Join(escaped, ",")
}

// floatOf returns the function for the text of a double that holds a float of that many bits.
func floatOf(bits int) capture.Append {
	return func(dst, text []byte) ([]byte, error) {
		f, err := strconv.ParseFloat(string(text), 64)
		if err != nil {
			return dst, errMalformed
		}
		return appendFloat(dst, f, bits), nil
	}
}

// appendFloat appends the shortest digits in Java's form, since a key's bytes select its partition.
func appendFloat(dst []byte, f float64, bits int) []byte {
	var room [32]byte
	switch size := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0): // in a point or a vector
		return append(dst, `"`+strings.NewReplacer("+", "", "Inf", "Infinity").Replace(strconv.FormatFloat(f, 'g', -1, 64))+`"`...)
	case f == 0 || (size >= 1e-3 && size < 1e7):
		return capture.AppendFloat(dst, strconv.AppendFloat(room[:0], f, 'f', -1, bits))
	}
	digits, exponent := scientific(room[:0], f, bits)
	return strconv.AppendInt(append(capture.AppendFloat(dst, digits), 'E'), int64(exponent), 10)
}

// scientific returns the shortest digits of f, with a point after the first unless it is the only one.
func scientific(buf []byte, f float64, bits int) (digits []byte, exponent int) {
	digits, rest, _ := bytes.Cut(strconv.AppendFloat(buf, f, 'e', -1, bits), []byte("e"))
	exponent, _ = strconv.Atoi(string(rest))
	return digits, exponent
}

// appendBits appends a big-endian bit field as little-endian bytes.
func appendBits(dst, raw []byte) []byte {
	var room [8]byte
	out := room[:0]
	for _, r := range slices.Backward(raw) {
		out = append(out, r)
	}
	return capture.AppendBase64(dst, out)
}

func appendVector(dst, raw []byte) []byte {
	dst = append(dst, '[')
	for i := 0; i+4 <= len(raw); i += 4 {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendFloat(dst, float64(math.Float32frombits(uint32(littleEndian(raw[i:i+4])))), 32)
	}
	return append(dst, ']')
}

var (
	sridField    = capture.Field{Name: "srid", Type: capture.Int32, Optional: true}
	geometryType = capture.Type{
		Base:   "struct",
		Name:   "io.debezium.data.geometry.Geometry",
		Doc:    "Geometry",
		Fields: []capture.Field{{Name: "wkb", Type: capture.Bytes}, sridField},
	}
	pointType = capture.Type{
		Base: "struct",
		Name: "io.debezium.data.geometry.Point",
		Doc:  "Geometry (POINT)",
		Fields: []capture.Field{{Name: "x", Type: capture.Double}, {Name: "y", Type: capture.Double},
			{Name: "wkb", Type: capture.Bytes, Optional: true}, sridField},
	}
)

// A geometry is its SRID, then little-endian WKB. A column that was added to existing rows may have no bytes at all.
const sridLen, pointLen = 4, 25

func appendGeometry(dst, raw []byte) []byte {
	if len(raw) <= sridLen {
		return append(dst, "null"...)
	}
	return appendShape(append(dst, '{'), raw)
}

func appendPoint(dst, raw []byte) []byte {
	if len(raw) != pointLen {
		return append(dst, "null"...)
	}
	dst = appendFloat(append(dst, `{"x":`...), math.Float64frombits(littleEndian(raw[9:17])), 64)
	dst = appendFloat(append(dst, `,"y":`...), math.Float64frombits(littleEndian(raw[17:])), 64)
	return appendShape(append(dst, ','), raw)
}

func appendShape(dst, raw []byte) []byte {
	dst = append(capture.AppendBase64(append(dst, `"wkb":`...), raw[sridLen:]), `,"srid":`...)
	if srid := int32(littleEndian(raw[:sridLen])); srid != 0 {
		return append(strconv.AppendInt(dst, int64(srid), 10), '}')
	}
	return append(dst, "null}"...)
}
