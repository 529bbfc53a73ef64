package eventmodel

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// appendJSON appends the value of an expression as JSON. Members are sorted by name, and a double remains one when it
// is parsed again.
func appendJSON(dst []byte, v ref.Val) ([]byte, error) {
	var err error
	switch x := v.(type) {
	case types.Null:
		return append(dst, "null"...), nil
	case types.Bool:
		return strconv.AppendBool(dst, bool(x)), nil
	case types.Int:
		return strconv.AppendInt(dst, int64(x), 10), nil
	case types.Uint:
		if x > math.MaxInt64 {
			return nil, fmt.Errorf("%d is too large for a number; use a string", uint64(x))
		}
		return strconv.AppendUint(dst, uint64(x), 10), nil
	case types.Double:
		f := float64(x)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return nil, fmt.Errorf("JSON cannot represent the number %v", f)
		}

		start := len(dst)
		dst = strconv.AppendFloat(dst, f, 'g', -1, 64)
		if !bytes.ContainsAny(dst[start:], ".e") {
			dst = append(dst, ".0"...)
		}
		return dst, nil
	case types.String:
		return appendText(dst, string(x)), nil
	case types.Bytes:
		b, err := json.Marshal([]byte(x))
		return append(dst, b...), err
	case types.Timestamp:
		return appendText(dst, x.UTC().Format(time.RFC3339Nano)), nil
	case types.Duration:
		return appendText(dst, strconv.FormatFloat(x.Seconds(), 'f', -1, 64)+"s"), nil
	case traits.Mapper:
		members := map[string]ref.Val{}
		var names []string
		for it := x.Iterator(); it.HasNext() == types.True; {
			key := it.Next()
			name, ok := key.(types.String)
			if !ok {
				return nil, fmt.Errorf("a JSON field name must be a string, not %v", key)
			}
			names, members[string(name)] = append(names, string(name)), x.Get(key)
		}

		slices.Sort(names)
		dst = append(dst, '{')
		for i, name := range names {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst, err = appendJSON(append(appendText(dst, name), ':'), members[name])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}

		return append(dst, '}'), nil
	case traits.Lister:
		dst = append(dst, '[')
		for i, it := 0, x.Iterator(); it.HasNext() == types.True; i++ {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst, err = appendJSON(dst, it.Next())
			if err != nil {
				return nil, err
			}
		}

		return append(dst, ']'), nil
	}

	return nil, fmt.Errorf("JSON cannot represent %s", v.Type().TypeName())
}

func appendText(dst []byte, s string) []byte {
	quoted, _ := jsontext.MarshalReadable(s) // a text has no error
	return append(dst, quoted...)
}

// kindOfColumn returns the kind of a column with values of a type. It is Void if the type depends on the data. ok is
// false if no column can have such values.
func kindOfColumn(t *types.Type) (k schema.Kind, ok bool) {
	if t.Kind() == types.OpaqueKind && t.TypeName() == "optional_type" {
		t = t.Parameters()[0]
	}

	switch t.Kind() {
	case types.DynKind, types.AnyKind, types.NullTypeKind:
		return schema.Void, true
	case types.StringKind, types.ListKind, types.MapKind:
		return schema.String, true
	case types.IntKind, types.UintKind:
		return schema.Long, true
	case types.DoubleKind:
		return schema.Double, true
	case types.BoolKind:
		return schema.Boolean, true
	case types.BytesKind:
		return schema.Binary, true
	case types.TimestampKind:
		return schema.Timestamp, true
	}

	return schema.Void, false
}

// column converts the value of an expression to a column of a kind; Void accepts any. Lists and maps become JSON text.
func column(v ref.Val, want schema.Kind) (connectors.Value, error) {
	var out connectors.Value
	switch x := v.(type) {
	case types.Null:
		return connectors.NullValue(), nil
	case types.String:
		out = connectors.Text(string(x))
	case types.Int:
		if f := float64(x); want == schema.Double && math.Abs(f) < 1<<53 {
			return connectors.Float(f), nil
		}
		out = connectors.Int(schema.Long, int64(x))
	case types.Uint:
		if x > math.MaxInt64 {
			return out, fmt.Errorf("%d is too large for a number; use a string", uint64(x))
		}
		return column(types.Int(x), want)
	case types.Double:
		if f := float64(x); want == schema.Long && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
			return connectors.Int(schema.Long, int64(f)), nil
		}
		out = connectors.Float(float64(x))
	case types.Bool:
		out = connectors.Bool(bool(x))
	case types.Bytes:
		out = connectors.Bytes(string(x))
	case types.Timestamp:
		out = connectors.Int(schema.Timestamp, x.UnixMicro())
	case traits.Mapper, traits.Lister:
		text, err := appendJSON(nil, v)
		if err != nil {
			return out, err
		}
		out = connectors.Text(string(text))
	default:
		return out, fmt.Errorf("a column cannot store a value of type %s", v.Type().TypeName())
	}

	if want != schema.Void && out.Kind != want {
		return out, fmt.Errorf("the column is %s, but the value is %s", want, out.Kind)
	}
	return out, nil
}

// native converts the value of a column for expressions and for encoding/json. A missing value is NULL.
func native(v connectors.Value) any {
	if v.State != connectors.Present {
		return nil
	}

	switch v.Kind {
	case schema.Boolean:
		return v.Int != 0
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		return v.Int
	case schema.Float, schema.Double:
		return v.Float64()
	case schema.Binary:
		return []byte(v.Str)
	case schema.Date:
		return time.Unix(v.Int*86400, 0).UTC()
	case schema.Timestamp, schema.TimestampNTZ:
		return time.UnixMicro(v.Int).UTC()
	}

	return v.Str
}
