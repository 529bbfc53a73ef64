package evolve

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// Restore converts a rescued value to the type t of a column that has been widened, if t can hold it. Unlike FromJSON it also accepts times
// and nested values, since the new type says what the source has sent. It is the inverse of AppendTyped.
func Restore(raw string, t schema.Type) (connectors.Value, bool) {
	switch {
	case raw == "null":
		return connectors.NullValue(), true
	case t.Kind == schema.Array:
		return restoreArray(raw, t)
	case t.Kind == schema.Map:
		return restoreMap(raw, t)
	case t.Kind == schema.Struct:
		return restoreStruct(raw, t)
	case strings.HasPrefix(raw, `"`):
		var s string
		if json.Unmarshal([]byte(raw), &s) != nil {
			return connectors.Value{}, false
		}
		return restoreText(s, t)
	case t.Kind == schema.Float: // its shortest digits are not those of the equal double
		f, err := strconv.ParseFloat(raw, 32)
		v, _ := Convert(connectors.Float(f), t)
		return v, err == nil && string(columnar.AppendJSON(nil, v)) == raw
	}

	return FromJSON(raw, t)
}

// restoreText is Restore for the values that JSON holds as strings.
func restoreText(s string, t schema.Type) (connectors.Value, bool) {
	switch t.Kind {
	case schema.String:
		return connectors.Text(s), true
	case schema.Binary:
		b, err := base64.StdEncoding.DecodeString(s)
		return connectors.Value{State: connectors.Present, Kind: schema.Binary, Str: string(b)}, err == nil
	case schema.Float, schema.Double:
		if f, ok := map[string]float64{"NaN": math.NaN(), "Inf": math.Inf(1), "-Inf": math.Inf(-1)}[s]; ok {
			return Convert(connectors.Float(f), t)
		}
	case schema.Date, schema.Timestamp, schema.TimestampNTZ:
		for _, layout := range []string{"2006-01-02T15:04:05.999999Z", "2006-01-02T15:04:05.999999", time.DateOnly} {
			if at, err := time.Parse(layout, s); err == nil && at.Year() >= 1 && at.Nanosecond()%1000 == 0 {
				return Convert(connectors.Int(schema.Timestamp, at.UnixMicro()), t)
			}
		}
	}

	return connectors.Value{}, false
}

func restoreArray(raw string, t schema.Type) (connectors.Value, bool) {
	var elements []json.RawMessage
	ok := json.Unmarshal([]byte(raw), &elements) == nil
	kids := make([]connectors.Value, len(elements))
	for i := 0; ok && i < len(kids); i++ {
		kids[i], ok = Restore(string(elements[i]), *t.Elem)
	}
	return connectors.Nested(schema.Array, kids), ok
}

// restoreMap keeps the order of the entries.
func restoreMap(raw string, t schema.Type) (connectors.Value, bool) {
	dec := json.NewDecoder(strings.NewReader(raw))
	if open, err := dec.Token(); err != nil || open != json.Delim('{') {
		return connectors.Value{}, false
	}

	var kids []connectors.Value
	for dec.More() {
		token, _ := dec.Token()
		name, isName := token.(string)
		var element json.RawMessage
		if !isName || dec.Decode(&element) != nil {
			return connectors.Value{}, false
		}

		key, keyFits := connectors.Text(name), true
		if t.Key.Kind != schema.String { // the name is the key's own JSON
			key, keyFits = Restore(name, *t.Key)
		}
		value, valueFits := Restore(string(element), *t.Elem)
		if !keyFits || !valueFits {
			return connectors.Value{}, false
		}
		kids = append(kids, key, value)
	}

	return connectors.Nested(schema.Map, kids), true
}

func restoreStruct(raw string, t schema.Type) (connectors.Value, bool) {
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(raw), &object) != nil {
		return connectors.Value{}, false
	}
	var source []schema.Field
	for _, name := range slices.Sorted(maps.Keys(object)) {
		source = append(source, schema.Field{Name: name})
	}

	kids := slices.Repeat([]connectors.Value{connectors.NullValue()}, len(t.Fields))
	for k, i := range members(t.Fields, source) {
		member := string(object[source[k].Name])
		ok := member == "null"
		if i >= 0 {
			kids[i], ok = Restore(member, t.Fields[i].Type)
		}
		if !ok {
			return connectors.Value{}, false
		}
	}

	return connectors.Nested(schema.Struct, kids), true
}
