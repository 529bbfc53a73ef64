package columnar

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// AppendJSON appends v as JSON: numbers with all their digits, binary as base64, dates and times as ISO strings, NaN and
// infinities as strings. Structs become arrays, since values carry no member names; see AppendTypedJSON.
func AppendJSON(dst []byte, v connectors.Value) []byte { return AppendTypedJSON(dst, v, schema.Type{}) }

// AppendTypedJSON is like AppendJSON for a value of known type: structs become objects.
func AppendTypedJSON(dst []byte, v connectors.Value, t schema.Type) []byte {
	if v.State != connectors.Present {
		return append(dst, "null"...)
	}

	switch v.Kind {
	case schema.Boolean:
		return strconv.AppendBool(dst, v.Int != 0)
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		return strconv.AppendInt(dst, v.Int, 10)
	case schema.Float, schema.Double:
		f, size := v.Float64(), 64
		if v.Kind == schema.Float {
			size = 32
		}
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return appendValidText(dst, strings.TrimPrefix(strconv.FormatFloat(f, 'g', -1, size), "+"))
		}
		return strconv.AppendFloat(dst, f, 'g', -1, size)
	case schema.Decimal:
		return append(dst, DecimalText(connectors.Unscaled(v.Str), int(v.Int))...)
	case schema.Binary:
		return appendValidText(dst, base64.StdEncoding.EncodeToString([]byte(v.Str)))
	case schema.Date:
		return appendValidText(dst, time.Unix(v.Int*86400, 0).UTC().Format("2006-01-02"))
	case schema.Timestamp:
		return appendValidText(dst, time.UnixMicro(v.Int).UTC().Format("2006-01-02T15:04:05.999999Z"))
	case schema.TimestampNTZ:
		return appendValidText(dst, time.UnixMicro(v.Int).UTC().Format("2006-01-02T15:04:05.999999"))
	case schema.Map:
		dst = append(dst, '{')
		for i, kids := 0, v.Kids(); i+1 < len(kids); i += 2 {
			if i > 0 {
				dst = append(dst, ',')
			}
			if kids[i].Kind == schema.String {
				dst = appendValidText(dst, kids[i].Str)
			} else {
				dst = appendValidText(dst, string(AppendJSON(nil, kids[i])))
			}

			dst = append(dst, ':')
			dst = AppendTypedJSON(dst, kids[i+1], elemOf(t))
		}

		return append(dst, '}')
	case schema.Array, schema.Struct:
		if t.Kind == schema.Struct {
			return appendJSONObject(dst, v, t)
		}

		dst = append(dst, '[')
		for i, k := range v.Kids() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = AppendTypedJSON(dst, k, elemOf(t))
		}

		return append(dst, ']')
	}

	return appendValidText(dst, v.Str)
}

func elemOf(t schema.Type) schema.Type {
	if t.Elem == nil {
		return schema.Type{}
	}
	return *t.Elem
}

func appendJSONObject(dst []byte, v connectors.Value, t schema.Type) []byte {
	dst = append(dst, '{')
	for i, k := range v.Kids() {
		if i >= len(t.Fields) {
			break
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendValidText(dst, SourceName(&t.Fields[i])), ':')
		dst = AppendTypedJSON(dst, k, t.Fields[i].Type)
	}

	return append(dst, '}')
}

func appendValidText(dst []byte, s string) []byte {
	b, err := json.Marshal(strings.ToValidUTF8(s, "\uFFFD"))
	if err != nil {
		return append(dst, `""`...)
	}
	return append(dst, b...)
}

// DecimalText returns a decimal of any size with scale digits after the point. n is its unscaled number.
func DecimalText(n *big.Int, scale int) string {
	if scale <= 0 {
		return n.String() + strings.Repeat("0", -scale)
	}

	neg := n.Sign() < 0
	s := n.String()
	if neg {
		s = s[1:]
	}
	if len(s) <= scale {
		s = strings.Repeat("0", scale-len(s)+1) + s
	}

	s = s[:len(s)-scale] + "." + s[len(s)-scale:]
	if neg {
		s = "-" + s
	}
	return s
}

// TextJSON returns text as a JSON string.
func TextJSON(text string) string { return string(appendValidText(nil, text)) }
