// Package fieldid identifies a Protobuf field across the versions of its schema, in which it may have different names.
//
// The identifier of a column is one of its aliases, and that of a struct's member is in its metadata. Tables store both, so the form of
// identifiers must not change.
package fieldid

import (
	"encoding/json"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

const (
	prefix  = "protobuf("
	metaKey = lakeformat.ColumnField
	// formerKey has the aliases of a member without an identifier, such as one of Avro.
	formerKey = lakeformat.ColumnAliases
)

// New returns the identifier of a field of a message. A number that is used again with another encoding is another field. No identifier
// is a prefix of another, so those of nested fields can be concatenated.
func New(message string, number, encoding int) string {
	return fmt.Sprintf("%s%s/%d/%d)", prefix, message, number, encoding)
}

// Among returns the identifier among the aliases of a field, or "".
func Among(aliases []string) string {
	for _, alias := range aliases {
		if strings.HasPrefix(alias, prefix) {
			return alias
		}
	}
	return ""
}

// Metadata returns the metadata of a member with some aliases. It is nil if there are none.
func Metadata(aliases []string) map[string]json.RawMessage {
	if len(aliases) == 0 {
		return nil
	}

	id := Among(aliases)
	if id == "" {
		text, _ := json.Marshal(aliases) // strings cannot fail
		return map[string]json.RawMessage{formerKey: text}
	}
	text, _ := json.Marshal(id) // a string cannot fail
	return map[string]json.RawMessage{metaKey: text}
}

// Of returns the identifier in the metadata of a member, or "".
func Of(metadata map[string]json.RawMessage) string {
	return strings.Trim(string(metadata[metaKey]), `"`)
}

// FormerNames returns the former names in the metadata of a member.
func FormerNames(metadata map[string]json.RawMessage) (names []string) {
	if text := metadata[formerKey]; text != nil {
		_ = json.Unmarshal(text, &names) // Metadata has written it
	}
	return names
}
