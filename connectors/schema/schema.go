// Package schema defines column types: exactly those of the Delta protocol (PROTOCOL.md, "Schema Serialization
// Format"). Decoders return values of these types, silver evolves tables over them, internal/lake/delta writes them to the
// log, and internal/lake/columnar maps them to Arrow.
//
// A Type is immutable and may be shared between goroutines.
package schema

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// Kind is a type without its parameters.
type Kind uint8

// The kinds of the Delta protocol. Void is the type of a column that has had only nulls so far.
const (
	Void Kind = iota
	Boolean
	Byte    // int8
	Short   // int16
	Integer // int32
	Long    // int64
	Float   // float32
	Double  // float64
	Decimal // decimal(precision, scale), precision 1..38
	String
	Binary
	Date         // days since 1970-01-01
	Timestamp    // a moment: microseconds since the epoch, UTC
	TimestampNTZ // date and time of day without zone: microseconds since 1970-01-01T00:00:00
	Array
	Map
	Struct
	Variant
)

var kindNames = [...]string{
	"void", "boolean", "byte", "short", "integer", "long", "float", "double", "decimal", "string", "binary",
	"date", "timestamp", "timestamp_ntz", "array", "map", "struct", "variant",
}

// String returns the protocol's name of the kind.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "kind(" + strconv.Itoa(int(k)) + ")"
}

// Type is the type of a column, or of a part of a nested one.
type Type struct {
	Kind Kind
	// Precision and Scale are parameters of Decimal.
	Precision, Scale int
	// Elem is the element type of an Array or the value type of a Map.
	Elem *Type
	// ElemNullable is containsNull of an Array and valueContainsNull of a Map.
	ElemNullable bool
	// Key is the key type of a Map.
	Key *Type
	// Fields are the members of a Struct.
	Fields []Field
}

// Field is a column of a table or a member of a struct.
type Field struct {
	Name     string
	Type     Type
	Nullable bool
	// Metadata is kept unchanged: column mapping, type changes, comments, generation expressions and the like. nil
	// means empty.
	Metadata map[string]json.RawMessage
}

// Schema is the row type of a table.
type Schema struct {
	Fields []Field
}

// Of returns a Type of a kind without parameters.
func Of(k Kind) Type { return Type{Kind: k} }

// DecimalOf returns decimal(precision, scale).
func DecimalOf(precision, scale int) Type {
	return Type{Kind: Decimal, Precision: precision, Scale: scale}
}

// ArrayOf returns array<elem> with nullable elements.
func ArrayOf(elem Type) Type { return Type{Kind: Array, Elem: &elem, ElemNullable: true} }

// MapOf returns map<key, value> with nullable values.
func MapOf(key, value Type) Type {
	return Type{Kind: Map, Key: &key, Elem: &value, ElemNullable: true}
}

// StructOf returns a struct.
func StructOf(fields ...Field) Type { return Type{Kind: Struct, Fields: fields} }

// Equal reports whether two types are the same, ignoring the metadata and nullability of fields.
func (t Type) Equal(o Type) bool {
	if t.Kind != o.Kind {
		return false
	}

	switch t.Kind {
	case Decimal:
		return t.Precision == o.Precision && t.Scale == o.Scale
	case Array:
		return t.Elem.Equal(*o.Elem)
	case Map:
		return t.Key.Equal(*o.Key) && t.Elem.Equal(*o.Elem)
	case Struct:
		if len(t.Fields) != len(o.Fields) {
			return false
		}
		for i := range t.Fields {
			if t.Fields[i].Name != o.Fields[i].Name || !t.Fields[i].Type.Equal(o.Fields[i].Type) {
				return false
			}
		}
	}

	return true
}

// String returns the type in the notation of SQL: decimal(10,2), array<string>, struct<a: long>.
func (t Type) String() string {
	switch t.Kind {
	case Decimal:
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	case Array:
		return "array<" + t.Elem.String() + ">"
	case Map:
		return "map<" + t.Key.String() + ", " + t.Elem.String() + ">"
	case Struct:
		parts := make([]string, len(t.Fields))
		for i, f := range t.Fields {
			parts[i] = f.Name + ": " + f.Type.String()
		}
		return "struct<" + strings.Join(parts, ", ") + ">"
	}

	return t.Kind.String()
}

// Index returns the index of the column with this name, or -1. It distinguishes upper and lower case.
func (s Schema) Index(name string) int {
	for i := range s.Fields {
		if s.Fields[i].Name == name {
			return i
		}
	}
	return -1
}

// IndexFold is like Index but ignores case, as Delta does.
func (s Schema) IndexFold(name string) int {
	for i := range s.Fields {
		if strings.EqualFold(s.Fields[i].Name, name) {
			return i
		}
	}
	return -1
}

// Equal reports whether names, order and types are the same.
func (s Schema) Equal(o Schema) bool {
	return Type{Kind: Struct, Fields: s.Fields}.Equal(Type{Kind: Struct, Fields: o.Fields})
}
