package connectors

import (
	"math"
	"slices"

	"sluice.io/sluice/connectors/schema"
)

// State says what an event knows of a column's value. NULL, absent and unavailable differ: a source that leaves out a
// column or sends a placeholder for it has not said that it is NULL.
type State uint8

const (
	// Absent: the event does not have the column. The zero Value is absent.
	Absent State = iota
	// Null: the value is NULL.
	Null
	// Unavailable: the event has the source's placeholder for a value that did not change and was not sent (PostgreSQL
	// TOAST, Oracle LOB, SQL Server max types).
	Unavailable
	// Present: the event has the value.
	Present
)

// Value is the value of a column in an event. Strings point into the record that they came from.
// A Long or Double that is a record's whole key may have its characters in Str, which a text column takes.
// Kind decides which fields hold it:
//
//	Boolean                     Int 0 or 1
//	Byte Short Integer Long     Int
//	Date                        Int, days since 1970-01-01
//	Timestamp, TimestampNTZ     Int, microseconds since the epoch
//	Float, Double               Int, math.Float64bits (a Float holds the float64 of the float32)
//	Decimal                     Str, unscaled value as big-endian two's complement; Int, the scale
//	String, Binary              Str; a String may be marked in Int (see JSON)
//	Array                       Kids, the elements
//	Map                         Kids, alternating keys and values
//	Struct                      Kids, the members in the order of the column's type
type Value struct {
	State State
	Kind  schema.Kind
	Int   int64
	Str   string
	kids  *[]Value
}

// Bool returns a present Boolean.
func Bool(b bool) Value {
	v := Value{State: Present, Kind: schema.Boolean}
	if b {
		v.Int = 1
	}
	return v
}

// Int returns a present value of an integer kind, Date, Timestamp or TimestampNTZ.
func Int(k schema.Kind, i int64) Value { return Value{State: Present, Kind: k, Int: i} }

// Float returns a present Double.
func Float(f float64) Value {
	return Value{State: Present, Kind: schema.Double, Int: int64(math.Float64bits(f))}
}

// Text returns a present String.
func Text(s string) Value { return Value{State: Present, Kind: schema.String, Str: s} }

// JSON returns a present String with the valid text of an object or array that an event has without a schema. It equals the Text with the
// same characters, but a table may store it as a struct or a list.
func JSON(text string) Value { return Value{State: Present, Kind: schema.String, Str: text, Int: 1} }

// IsJSON reports whether JSON has returned v. A string that merely contains JSON is not such a value.
func (v Value) IsJSON() bool { return v.Kind == schema.String && v.Int == 1 && v.State == Present }

// Bytes returns a present Binary.
func Bytes(s string) Value { return Value{State: Present, Kind: schema.Binary, Str: s} }

// Dec returns a present Decimal. unscaled is a big-endian two's complement number.
func Dec(unscaled string, scale int) Value {
	return Value{State: Present, Kind: schema.Decimal, Str: unscaled, Int: int64(scale)}
}

// Nested returns a present Array, Map or Struct.
func Nested(k schema.Kind, kids []Value) Value {
	return Value{State: Present, Kind: k, kids: &kids}
}

// NullValue returns a NULL.
func NullValue() Value { return Value{State: Null} }

// UnavailableValue returns the value for a placeholder.
func UnavailableValue() Value { return Value{State: Unavailable} }

// Float64 returns the value of a Float or Double.
func (v Value) Float64() float64 { return math.Float64frombits(uint64(v.Int)) }

// Kids returns the parts of an Array, Map or Struct.
func (v Value) Kids() []Value {
	if v.kids == nil {
		return nil
	}
	return *v.kids
}

// Equal reports whether two values are the same, state and kind included. NaN equals NaN.
func (v Value) Equal(o Value) bool {
	if v.State != o.State {
		return false
	}
	if v.State != Present {
		return true
	}
	if v.Kind != o.Kind || (v.Int != o.Int && v.Kind != schema.String) || v.Str != o.Str {
		return false
	}

	a, b := v.Kids(), o.Kids()
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !a[i].Equal(b[i]) {
			return false
		}
	}

	return true
}

// Shape is the list of columns of a Row. Rows of a table usually share a Shape, so consumers may cache what they derive
// from a Shape by its address. A Shape is never changed.
type Shape struct {
	// Names are the columns in the order of the event.
	Names []string
	// Types are the column types if the event, a registry or the configuration declares them. Otherwise it is nil, and
	// only the Kind of each Value is known.
	Types []schema.Type
	// Forms describe how the source encodes the values of a column if it sends no schema, as far as the type does not
	// tell: one of the Form constants, or FormScale followed by the scale of a decimal. It may be nil.
	Forms []string
	// Declared holds, by name, what else is declared about columns. It may be nil.
	Declared map[string]Declaration
	// Record is the name of the row's type in its schema, or empty if that is not known.
	Record string
}

// Declaration is what a schema or the configuration says about a column besides Shape.Types.
type Declaration struct {
	// Aliases are former names of the column, and the identifier that a Protobuf field keeps when it is renamed.
	Aliases []string
	// Required reports whether the column cannot be NULL.
	Required bool
	// Default is the constant value of the column in rows that predate it, or absent.
	Default Value
	// NullableDefault reports whether the column can be NULL and has another default. Older rows may have either.
	NullableDefault bool
	// Type is the type of the column in a shape without Types, or void.
	Type schema.Type
	// Postgres describes a column of PostgreSQL for queries, as the JSON that silver keeps in its metadata. It is empty for others.
	Postgres string
	// Lifted reports whether the column is a copy of the nested member whose dotted path is its name.
	Lifted bool
	// TypedMemberOf names the column with the JSON object from which this one was lifted, if only a declared type has asked for that. The
	// copy is not needed if that column is a struct.
	TypedMemberOf string
	// JSONTypes has the entries of silver.columns.types for a column of JSON text, by the dotted paths of its members. The empty path
	// stands for the column itself, if its type is a struct, a list or a map.
	JSONTypes map[string]string
	// Members are the members of the column that masks, exclusions and include lists have found in it.
	Members []Member
	// MaskedType and MaskedForm are the type and the form that a masked column had before its mask, in a shape with Types.
	MaskedType schema.Type
	MaskedForm string
}

// Member is a nested member that a property names.
type Member struct {
	// Path is the dotted path in the property.
	Path string
	// ID identifies the member within its column even if it is renamed. It is empty unless the schema numbers its fields.
	ID string
}

// Encodings of values without a schema.
const (
	FormDays   = "days"   // a date as days since 1970-01-01
	FormMillis = "ms"     // a time of day or a timestamp as a number of milliseconds
	FormMicros = "us"     // of microseconds
	FormNanos  = "ns"     // of nanoseconds
	FormISO    = "iso"    // a date or a timestamp as ISO text
	FormBase64 = "base64" // bytes
	FormScale  = "scale:" // a decimal as base64 of its unscaled number, or as a number; the scale follows
)

// Index returns the index of a column, or -1.
func (s *Shape) Index(name string) int {
	if s == nil {
		return -1
	}
	for i, n := range s.Names {
		if n == name {
			return i
		}
	}
	return -1
}

// Row is an image of a row, or a key: Values[i] belongs to column Shape.Names[i]. The zero Row means that there is
// none.
type Row struct {
	Shape  *Shape
	Values []Value

	rescued *[]Rescued // usually nil; a pointer keeps the row small
}

// NewRow returns a row. For rescued see Row.Rescued.
func NewRow(shape *Shape, values []Value, rescued []Rescued) Row {
	r := Row{Shape: shape, Values: values}
	r.SetRescued(rescued)
	return r
}

// Rescued returns the texts of values that their columns cannot hold exactly, such as an infinite timestamp, a year
// above 9999, a decimal that is too long or a lone surrogate, so that nothing is lost (D6). It is usually nil.
func (r Row) Rescued() []Rescued {
	if r.rescued == nil {
		return nil
	}
	return *r.rescued
}

// SetRescued replaces Rescued. Copies of the row keep theirs.
func (r *Row) SetRescued(x []Rescued) {
	r.rescued = nil
	if len(x) > 0 {
		r.rescued = new(x) // &x would allocate in every call
	}
}

// Rescue appends to Rescued. Copies of the row keep theirs.
func (r *Row) Rescue(x Rescued) {
	r.SetRescued(append(slices.Clone(r.Rescued()), x))
}

// Rescued is a value that the type of its column cannot hold. Text is what the event had, in readable form. The value
// in the row is NULL or the nearest one that the type can hold.
type Rescued struct {
	Column int // index into Row.Values
	Text   string
}

// IsZero reports whether there is no row.
func (r Row) IsZero() bool { return r.Shape == nil }

// Get returns the value of a column, which is Absent if the row does not have it.
func (r Row) Get(name string) Value {
	if i := r.Shape.Index(name); i >= 0 {
		return r.Values[i]
	}
	return Value{}
}
