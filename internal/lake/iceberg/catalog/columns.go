package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// field is a field of a schema in the Delta log.
type field struct {
	Name     string          `json:"name"`
	Type     json.RawMessage `json:"type"`
	Nullable bool            `json:"nullable"`
	Metadata json.RawMessage `json:"metadata"`
}

// deltaType is a type in the Delta log. Type is its name, such as long or struct.
type deltaType struct {
	Type                            string
	Fields                          []field
	ElementType, KeyType, ValueType json.RawMessage
}

func parseType(text json.RawMessage) (t deltaType) {
	if json.Unmarshal(text, &t.Type) != nil {
		_ = json.Unmarshal(text, &t) // the log has been read, so it is valid
	}
	return t
}

func (t Table) columns() []field { return parseType([]byte(t.Schema)).Fields }

var (
	sqlNames  = map[string]string{"byte": "tinyint", "short": "smallint", "integer": "int", "long": "bigint"}
	plainName = regexp.MustCompile(`^\w+$`)
)

// sqlType returns a type as Spark writes it. ntz is the name of timestamps without a zone, which Hive does not tell from others.
func sqlType(text json.RawMessage, ntz string) string {
	switch t := parseType(text); t.Type {
	case "array":
		return fmt.Sprintf("array<%s>", sqlType(t.ElementType, ntz))
	case "map":
		return fmt.Sprintf("map<%s,%s>", sqlType(t.KeyType, ntz), sqlType(t.ValueType, ntz))
	case "struct":
		var members []string
		for _, f := range t.Fields {
			if !plainName.MatchString(f.Name) {
				f.Name = "`" + strings.ReplaceAll(f.Name, "`", "``") + "`"
			}
			members = append(members, f.Name+":"+sqlType(f.Type, ntz))
		}
		return "struct<" + strings.Join(members, ",") + ">"
	case "timestamp_ntz":
		return ntz
	default:
		return cmp.Or(sqlNames[t.Type], t.Type)
	}
}
