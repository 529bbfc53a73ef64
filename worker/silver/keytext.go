package silver

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
)

// paddedKey adds the spaces with which PostgreSQL fills a char(n), since nobody sees them. A text that ends with a space is meant exactly.
func paddedKey(text string, f schema.Field) string {
	column, _ := pgcolumn.Decode(f.Metadata[pgcolumn.MetaKey])
	if column.Type != pgcolumn.Char || strings.HasSuffix(text, " ") {
		return text
	}
	return fmt.Sprintf("%-*s", column.Length, text)
}

// parseKeyValue returns the value of a key column from the text that queries print for it.
func parseKeyValue(text string, t schema.Type) (connectors.Value, bool) {
	switch t.Kind {
	case schema.String:
		return connectors.Text(text), true
	case schema.Binary:
		if b, err := base64.StdEncoding.Strict().DecodeString(text); err == nil {
			return connectors.Bytes(string(b)), true
		}
		return connectors.Bytes(text), true // a text that is not Base64 can only mean its own bytes
	case schema.Array, schema.Struct:
		return parseNestedKey(text, t)
	}

	v, err := rows.ParsePartitionValue(text, t, nil)
	return v, err == nil
}

// parseNestedKey parses the JSON of an array or a struct.
func parseNestedKey(text string, t schema.Type) (v connectors.Value, ok bool) {
	var members []json.RawMessage
	var types []schema.Type

	if t.Kind == schema.Array {
		if json.Unmarshal([]byte(text), &members) != nil {
			return v, false
		}
		types = slices.Repeat([]schema.Type{*t.Elem}, len(members))
	} else {
		var object map[string]json.RawMessage
		if json.Unmarshal([]byte(text), &object) != nil {
			return v, false
		}
		for _, f := range t.Fields {
			members = append(members, object[f.Name])
			types = append(types, f.Type)
			delete(object, f.Name)
		}

		if len(object) > 0 {
			return v, false
		}
	}

	kids := make([]connectors.Value, len(members))
	for i, raw := range members {
		member := string(raw)
		if member == "" || member == "null" {
			kids[i] = connectors.NullValue()
			continue
		}

		_ = json.Unmarshal(raw, &member) // it removes the quotes of a string, and leaves all other values as they are
		kids[i], ok = parseKeyValue(member, types[i])
		if !ok {
			return v, false
		}
	}

	return connectors.Nested(t.Kind, kids), true
}
