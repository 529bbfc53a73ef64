package mysql

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
)

// The types of columns and parameters.
const (
	typeTiny, typeShort, typeLong, typeFloat, typeDouble = 1, 2, 3, 4, 5
	typeNull, typeTimestamp, typeLongLong, typeInt24     = 6, 7, 8, 9
	typeDate, typeTime, typeDatetime, typeYear           = 10, 11, 12, 13
	typeJSON, typeNewDecimal                             = 245, 246
	typeTinyBlob, typeBlob, typeVarString                = 249, 252, 253
)

// column describes a column to a client.
type column struct {
	name     string
	kind     byte
	charset  uint16
	length   uint32
	flags    uint16
	decimals byte
	of       schema.Type
}

const flagBinary = 1 << 7

func (c column) packet() []byte {
	p := appendText(nil, "def")
	p = append(p, 0, 0, 0) // database, table, and the table's own name
	p = appendText(p, c.name)
	p = append(appendText(p, c.name), 12)
	p = binary.LittleEndian.AppendUint16(p, c.charset)
	p = binary.LittleEndian.AppendUint32(p, c.length)
	p = append(p, c.kind)
	p = binary.LittleEndian.AppendUint16(p, c.flags)
	return append(p, c.decimals, 0, 0)
}

// mostText is the declared length of text columns in characters, which is the maximum of a VARCHAR. Longer texts are
// still sent completely.
const mostText = 16383

// declared returns the type that is sent to clients. Numbers that are stored as text have MySQL's widest decimal, whose
// values are sent as text, too.
func declared(f schema.Field) schema.Type {
	if sql.HasNumbers(f) {
		return schema.DecimalOf(65, 30)
	}
	return f.Type
}

// columnsOf returns the columns of a result.
func columnsOf(s schema.Schema) []column {
	out := make([]column, len(s.Fields))
	for i, f := range s.Fields {
		c := column{name: f.Name, charset: bytesOnly, of: f.Type}
		f.Type = declared(f)
		switch f.Type.Kind {
		case schema.Boolean:
			c.kind, c.length = typeTiny, 1
		case schema.Byte:
			c.kind, c.length = typeTiny, 4
		case schema.Short:
			c.kind, c.length = typeShort, 6
		case schema.Integer:
			c.kind, c.length = typeLong, 11
		case schema.Long:
			c.kind, c.length = typeLongLong, 20
		case schema.Float:
			c.kind, c.length, c.decimals = typeFloat, 12, 31
		case schema.Double:
			c.kind, c.length, c.decimals = typeDouble, 22, 31
		case schema.Decimal:
			c.kind = typeNewDecimal
			c.length = uint32(f.Type.Precision + 2)
			c.decimals = byte(f.Type.Scale)
		case schema.Date:
			c.kind, c.length, c.flags = typeDate, 10, flagBinary
		case schema.Timestamp:
			c.kind = typeTimestamp
			c.length = 26
			c.decimals = 6
			c.flags = flagBinary
		case schema.TimestampNTZ:
			c.kind = typeDatetime
			c.length = 26
			c.decimals = 6
			c.flags = flagBinary
		case schema.Binary:
			c.kind, c.length, c.flags = typeBlob, math.MaxUint32, flagBinary
		case schema.Array, schema.Map, schema.Struct, schema.Variant:
			c.kind, c.length, c.charset = typeJSON, math.MaxUint32, anyText
		default:
			c.kind, c.length, c.charset = typeVarString, 4*mostText, anyText
		}

		out[i] = c
	}

	return out
}

// typeName is how MySQL writes the type of a column.
func typeName(t schema.Type) string {
	switch t.Kind {
	case schema.Boolean:
		return "tinyint(1)"
	case schema.Byte:
		return "tinyint"
	case schema.Short:
		return "smallint"
	case schema.Integer:
		return "int"
	case schema.Long:
		return "bigint"
	case schema.Float:
		return "float"
	case schema.Double:
		return "double"
	case schema.Decimal:
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	case schema.Date:
		return "date"
	case schema.Timestamp:
		return "timestamp(6)"
	case schema.TimestampNTZ:
		return "datetime(6)"
	case schema.Binary:
		return "longblob"
	case schema.Array, schema.Map, schema.Struct, schema.Variant:
		return "json"
	}

	return fmt.Sprintf("varchar(%d)", mostText)
}

// literal reads the value of a parameter.
func literal(in *cursor, kind byte, unsigned bool) (syntax.Literal, error) {
	switch kind {
	case typeNull:
		return syntax.Literal{}, nil
	case typeTiny:
		return whole(in, 1, unsigned), nil
	case typeShort, typeYear:
		return whole(in, 2, unsigned), nil
	case typeLong, typeInt24:
		return whole(in, 4, unsigned), nil
	case typeLongLong:
		return whole(in, 8, unsigned), nil
	case typeFloat:
		return float(float64(math.Float32frombits(uint32(in.whole(4)))), 32), nil
	case typeDouble:
		return float(math.Float64frombits(in.whole(8)), 64), nil
	case 0, typeNewDecimal:
		return number(string(in.take(in.length()))), nil
	case typeDate, typeDatetime, typeTimestamp:
		return syntax.Literal{Kind: syntax.String, Text: moment(in)}, nil
	case typeTime:
		return syntax.Literal{}, failure(1210, "HY000", "a time of day without a date is not supported")
	case typeTinyBlob, typeTinyBlob + 1, typeTinyBlob + 2, typeBlob:
		return syntax.Literal{Kind: syntax.Bytes, Text: string(in.take(in.length()))}, nil
	}

	return syntax.Literal{Kind: syntax.String, Text: string(in.take(in.length()))}, nil
}

func float(f float64, bits int) syntax.Literal {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return syntax.Literal{Kind: syntax.String, Text: strconv.FormatFloat(f, 'g', -1, bits)}
	}
	return number(strconv.FormatFloat(f, 'f', -1, bits))
}

// moment parses a date or a time, whose trailing zero parts may be missing.
func moment(in *cursor) string {
	p := cursor{rest: in.take(in.whole(1))}
	if len(p.rest) == 0 {
		return "0000-00-00"
	}

	text := fmt.Sprintf("%04d-%02d-%02d", p.whole(2), p.whole(1), p.whole(1))
	if len(p.rest) > 0 {
		text += fmt.Sprintf(" %02d:%02d:%02d", p.whole(1), p.whole(1), p.whole(1))
	}
	if len(p.rest) > 0 {
		text += fmt.Sprintf(".%06d", p.whole(4))
	}
	return text
}

// appendMoment appends a date or a time as the rows of prepared statements have it.
func appendMoment(p []byte, t time.Time, date bool) []byte {
	year := t.Year()
	if year < 0 || year > math.MaxUint16 {
		return append(p, 0) // it does not fit
	}

	day := []byte{byte(year), byte(year >> 8), byte(t.Month()), byte(t.Day())}
	if date {
		return append(append(p, 4), day...)
	}
	p = append(append(p, 11), day...)
	p = append(p, byte(t.Hour()), byte(t.Minute()), byte(t.Second()))
	return binary.LittleEndian.AppendUint32(p, uint32(t.Nanosecond()/1000))
}
