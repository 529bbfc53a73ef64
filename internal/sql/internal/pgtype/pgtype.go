// Package pgtype marks the types of values with the type that they have in PostgreSQL, such as char(8) or an enum.
//
// The mark is in schema.Type.Fields, which only structs use otherwise, so it follows a value through every operator, and
// schema.Type.Equal ignores it. The first field has the name and the length of the type, and the others are the labels of an enum.
package pgtype

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
)

// PrintedInterval is the name in the mark of text that a query has printed from an interval. A source never sends it.
const PrintedInterval = "printed interval"

// Marked returns a type with the mark for a description. Of an array it marks the elements.
func Marked(t schema.Type, c pgcolumn.Column) schema.Type {
	switch {
	case c.Type == "" || t.Kind == schema.Struct || t.Kind == schema.Map:
		return t
	case t.Kind == schema.Array:
		t.Elem = new(Marked(*t.Elem, c))
		return t
	case understood(c.Type) && (t.Kind != schema.String || t.Precision != 0): // the column has kept an earlier type
		return t
	}

	t.Fields = []schema.Field{{Name: c.Type, Type: schema.Type{Precision: c.Length}}}
	for _, label := range c.Labels {
		t.Fields = append(t.Fields, schema.Field{Name: label})
	}
	return t
}

func understood(name string) bool {
	return slices.Contains([]string{pgcolumn.Char, pgcolumn.Varchar, pgcolumn.Enum, pgcolumn.UUID, pgcolumn.JSON, pgcolumn.JSONB}, name)
}

// Text returns the type of text with the mark of a type that has no parameters.
func Text(name string) schema.Type {
	return Marked(schema.Of(schema.String), pgcolumn.Column{Type: name})
}

// Char returns char(length), whose values are padded with blanks to that length. With length 0 they have any number of blanks.
func Char(length int) schema.Type {
	return Marked(schema.Of(schema.String), pgcolumn.Column{Type: pgcolumn.Char, Length: length})
}

// Plain returns a type without its mark.
func Plain(t schema.Type) schema.Type {
	if t.Kind == schema.Array {
		t.Elem = new(Plain(*t.Elem))
	} else if t.Kind != schema.Struct {
		t.Fields = nil
	}
	return t
}

// Name returns the name in the mark of a type, or "".
func Name(t schema.Type) string {
	if t.Kind == schema.Struct || len(t.Fields) == 0 {
		return ""
	}
	return t.Fields[0].Name
}

// IsChar reports whether blanks at the end of the values have no meaning.
func IsChar(t schema.Type) bool { return Name(t) == pgcolumn.Char }

// IsEnum reports whether the values have the order of the type's labels.
func IsEnum(t schema.Type) bool { return Name(t) == pgcolumn.Enum }

// IsJSON reports whether the values are of json or jsonb.
func IsJSON(t schema.Type) bool { return Name(t) == pgcolumn.JSON || Name(t) == pgcolumn.JSONB }

// Opaque reports whether the values are stored in a form with which PostgreSQL's answers cannot be computed.
func Opaque(t schema.Type) bool { return Name(t) != "" && !understood(Name(t)) }

// Collated reports whether the values are texts that do not have the order of their bytes.
func Collated(t schema.Type) bool { return IsChar(t) || IsEnum(t) }

// Length returns the length of a char.
func Length(t schema.Type) int { return t.Fields[0].Type.Precision }

// Labels returns the labels of an enum in their order.
func Labels(t schema.Type) (labels []string) {
	for _, f := range t.Fields[1:] {
		labels = append(labels, f.Name)
	}
	return labels
}

// Rank returns the position of a label in an enum. A text that is no label comes after all of them, and known is false for it.
func Rank(t schema.Type, label string) (rank int, known bool) {
	labels := t.Fields[1:]
	for i := range labels {
		if labels[i].Name == label {
			return i, true
		}
	}
	return len(labels), false
}

// Same reports whether two types have the same mark.
func Same(a, b schema.Type) bool {
	if Name(a) == "" || Name(b) == "" {
		return Name(a) == Name(b)
	}
	return slices.EqualFunc(a.Fields, b.Fields, func(x, y schema.Field) bool {
		return x.Name == y.Name && x.Type.Precision == y.Type.Precision
	})
}

// Trim returns a value of a char without its padding.
func Trim(s string) string { return strings.TrimRight(s, " ") }

// Compare orders two values of a Collated type.
func Compare(t schema.Type, a, b string) int {
	if IsChar(t) {
		return strings.Compare(Trim(a), Trim(b))
	}
	x, _ := Rank(t, a)
	y, _ := Rank(t, b)
	return cmp.Or(cmp.Compare(x, y), strings.Compare(a, b))
}

// Key returns a text whose bytes have the order of Compare.
func Key(t schema.Type, s string) string {
	if IsChar(t) {
		return Trim(s)
	}
	rank, _ := Rank(t, s)
	return string([]byte{byte(rank >> 16), byte(rank >> 8), byte(rank)}) + s
}

// Schema marks the columns of s that have a description, in place.
func Schema(s schema.Schema) schema.Schema {
	for i, f := range s.Fields {
		if c, ok := pgcolumn.Decode(f.Metadata[pgcolumn.MetaKey]); ok {
			s.Fields[i].Type = Marked(f.Type, c)
		}
	}
	return s
}

// Field returns a column of a result as tables have it: its mark and the time zone, which may be empty, are in its metadata.
func Field(f schema.Field, zone string) schema.Field {
	t := f.Type
	for t.Kind == schema.Array {
		t = *t.Elem
	}

	c := pgcolumn.Column{Type: Name(t), Zone: zone}
	if c.Type == "" && zone == "" {
		return f
	}
	if c.Type != "" {
		c.Length, c.Labels = Length(t), Labels(t)
	}

	metadata := map[string]json.RawMessage{pgcolumn.MetaKey: c.Encode()}
	maps.Copy(metadata, f.Metadata)
	f.Type, f.Metadata = Plain(f.Type), metadata
	return f
}
