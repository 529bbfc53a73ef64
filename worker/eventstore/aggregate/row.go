package aggregate

import (
	"encoding/binary"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// kinds maps the kinds of model columns to their letters in the snapshot.
var kinds = map[schema.Kind]byte{
	schema.String:    's',
	schema.Long:      'l',
	schema.Double:    'd',
	schema.Boolean:   'b',
	schema.Binary:    'x',
	schema.Timestamp: 't',
}

var kindOf = func() map[byte]schema.Kind {
	out := map[byte]schema.Kind{}
	for k, letter := range kinds {
		out[letter] = k
	}
	return out
}()

// The first byte of a row that was encoded.
const noRow, hasRow = 0, 1

// encodeRow encodes the values of a row. The model has their names.
func encodeRow(r connectors.Row) []byte {
	if r.IsZero() {
		return []byte{noRow}
	}

	b := []byte{hasRow}
	for _, v := range r.Values {
		if v.State != connectors.Present {
			b = append(b, 0)
			continue
		}
		b = binary.AppendVarint(append(b, kinds[v.Kind]), v.Int)
		b = append(binary.AppendUvarint(b, uint64(len(v.Str))), v.Str...)
	}

	return b
}

// decodeRow is the inverse of encodeRow. ok is false if b is not a row of that shape.
func decodeRow(b []byte, shape *connectors.Shape) (r connectors.Row, ok bool) {
	if len(b) == 1 && b[0] == noRow {
		return r, true
	}
	if len(b) == 0 || b[0] != hasRow {
		return r, false
	}

	b = b[1:]
	r = connectors.Row{Shape: shape, Values: make([]connectors.Value, len(shape.Names))}
	for i := range r.Values {
		if len(b) == 0 {
			return r, false
		}
		kind, known := kindOf[b[0]]
		if b[0] != 0 && !known {
			return r, false
		}

		b = b[1:]
		if !known {
			r.Values[i] = connectors.NullValue()
			continue
		}

		number, n := binary.Varint(b)
		size, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || size > uint64(len(b)-n-m) {
			return r, false
		}
		b = b[n+m:]
		r.Values[i] = connectors.Value{State: connectors.Present, Kind: kind, Int: number, Str: string(b[:size])}
		b = b[size:]
	}

	return r, len(b) == 0
}
