package lakeformat

import (
	"encoding/json"
	"fmt"
	"strings"
)

// This file identifies a Protobuf field across the versions of its schema, in which it may have different names.
//
// The identifier of a column is one of its aliases, and that of a struct's member is in its metadata. Tables store both, so the form of
// identifiers must not change.

const (
	prefix  = "protobuf("
	metaKey = ColumnField
	// formerKey has the aliases of a member without an identifier, such as one of Avro.
	formerKey = ColumnAliases
)

// NewFieldID returns the identifier of a field of a message. A number that is used again with another encoding is another field. No
// identifier is a prefix of another, so those of nested fields can be concatenated.
func NewFieldID(message string, number, encoding int) string {
	return fmt.Sprintf("%s%s/%d/%d)", prefix, message, number, encoding)
}

// FieldIDAmong returns the identifier among the aliases of a field, or "".
func FieldIDAmong(aliases []string) string {
	for _, alias := range aliases {
		if strings.HasPrefix(alias, prefix) {
			return alias
		}
	}
	return ""
}

// FieldIDMetadata returns the metadata of a member with some aliases. It is nil if there are none.
func FieldIDMetadata(aliases []string) map[string]json.RawMessage {
	if len(aliases) == 0 {
		return nil
	}

	id := FieldIDAmong(aliases)
	if id == "" {
		text, _ := json.Marshal(aliases) // strings cannot fail
		return map[string]json.RawMessage{formerKey: text}
	}
	text, _ := json.Marshal(id) // a string cannot fail
	return map[string]json.RawMessage{metaKey: text}
}

// FieldIDOf returns the identifier in the metadata of a member, or "".
func FieldIDOf(metadata map[string]json.RawMessage) string {
	return strings.Trim(string(metadata[metaKey]), `"`)
}

// FormerFieldNames returns the former names in the metadata of a member.
func FormerFieldNames(metadata map[string]json.RawMessage) (names []string) {
	if text := metadata[formerKey]; text != nil {
		_ = json.Unmarshal(text, &names) // Metadata has written it
	}
	return names
}
