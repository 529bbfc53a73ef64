package debezium

import (
	"encoding/base64"
	"encoding/json"
	"math/big"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// Debezium's form has no place for the dimensions of an array or the leading zeros of a bit string, so Sluice's own source sends them in
// logpos.HeaderShapes. The column keeps the value of Debezium's form, and the whole value is rescued beside it.

// maxInnerDimensions follows from the six dimensions that PostgreSQL allows.
const maxInnerDimensions = 5

// rescueShapes rescues the values in a new row that have a shape. after is the JSON of that row.
func rescueShapes(c *connectors.Change, after string) {
	at := slices.IndexFunc(c.Record.Headers, func(h connectors.Header) bool { return h.Key == logpos.HeaderShapes })
	if at < 0 || c.After.IsZero() {
		return
	}

	var shapes map[string][]int
	var values map[string]json.RawMessage
	if json.Unmarshal(c.Record.Headers[at].Value, &shapes) != nil || json.Unmarshal([]byte(after), &values) != nil {
		return
	}

	for i, name := range c.After.Shape.Names {
		isRescued := slices.ContainsFunc(c.After.Rescued(), func(r connectors.Rescued) bool { return r.Column == i })
		if len(shapes[name]) == 0 || isRescued || c.After.Values[i].State != connectors.Present {
			continue
		}
		if text := withShape(values[name], shapes[name]); text != "" {
			c.After.Rescue(connectors.Rescued{Column: i, Text: text})
		}
	}
}

// withShape returns the digits of a bit string, or the JSON of an array with its dimensions. It returns "" if the shape does not fit.
func withShape(value json.RawMessage, shape []int) string {
	if len(shape) > maxInnerDimensions || slices.Min(shape) < 1 {
		return ""
	}

	var elements []json.RawMessage
	if json.Unmarshal(value, &elements) == nil {
		return nestedArray(elements, shape)
	}

	bits, err := base64.StdEncoding.DecodeString(strings.Trim(string(value), `"`))
	if err != nil {
		return ""
	}
	if shape[0] > logpos.MaxLeadingZeros {
		return ""
	}

	slices.Reverse(bits)
	return strings.Repeat("0", shape[0]) + strings.TrimLeft(new(big.Int).SetBytes(bits).Text(2), "0")
}

func nestedArray(elements []json.RawMessage, sizes []int) string {
	var parts []string
	if len(sizes) == 0 {
		for _, element := range elements {
			parts = append(parts, string(element))
		}
	} else {
		for slice := range slices.Chunk(elements, sizes[len(sizes)-1]) {
			parts = append(parts, nestedArray(slice, sizes[:len(sizes)-1]))
		}
	}

	return "[" + strings.Join(parts, ",") + "]"
}
