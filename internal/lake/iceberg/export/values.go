package export

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// bound returns a bound in Iceberg's single-value serialization. There are none for floats, since Delta does not count NaN.
func bound(v connectors.Value, t schema.Type) (_ string, ok bool) {
	if v.State != connectors.Present {
		return "", false
	}

	switch t.Kind {
	case schema.Byte, schema.Short, schema.Integer, schema.Date:
		return string(binary.LittleEndian.AppendUint32(nil, uint32(v.Int))), true
	case schema.Long, schema.Timestamp, schema.TimestampNTZ:
		return string(binary.LittleEndian.AppendUint64(nil, uint64(v.Int))), true
	case schema.Decimal:
		n := connectors.Unscaled(v.Str)
		fits := len(strings.TrimPrefix(n.String(), "-")) <= t.Precision // a widened bound may not
		return string(connectors.AppendUnscaled(nil, n)), fits
	case schema.String:
		return v.Str, true
	}

	return "", false
}

// decimalSize returns the number of bytes that a decimal has in Avro.
func decimalSize(t schema.Type) int {
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(t.Precision)), nil).BitLen()/8 + 1
}

// avroType returns the type that a partition value has in a manifest. id makes the names of fixed types unique.
func avroType(t schema.Type, id int) any {
	switch t.Kind {
	case schema.Binary:
		return "bytes"
	case schema.Date:
		return object{"type": "int", "logicalType": "date"}
	case schema.Timestamp, schema.TimestampNTZ:
		return object{"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": t.Kind == schema.Timestamp}
	case schema.Decimal:
		return object{
			"type":        "fixed",
			"name":        fmt.Sprint("decimal_", id),
			"size":        decimalSize(t),
			"logicalType": "decimal",
			"precision":   t.Precision,
			"scale":       t.Scale,
		}
	}

	return typeNames[t.Kind]
}

// optionalValue appends a value of avroType, or null.
func (a *avro) optionalValue(v connectors.Value, t schema.Type) {
	if v.State != connectors.Present {
		a.long(null)
		return
	}
	a.long(present)

	switch t.Kind {
	case schema.Boolean:
		*a = append(*a, byte(v.Int))
	case schema.Float:
		*a = binary.LittleEndian.AppendUint32(*a, math.Float32bits(float32(v.Float64())))
	case schema.Double:
		*a = binary.LittleEndian.AppendUint64(*a, uint64(v.Int))
	case schema.String, schema.Binary:
		a.text(v.Str)
	case schema.Decimal:
		n, size := connectors.Unscaled(v.Str), decimalSize(t)
		n.Mod(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size))) // two's complement
		*a = append(*a, n.FillBytes(make([]byte, size))...)
	default:
		a.long(v.Int)
	}
}
