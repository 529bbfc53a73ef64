package capture

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// TableID names a table or collection. In MySQL and MongoDB, Schema is the database.
type TableID struct {
	Schema, Name string
}

// String returns SCHEMA.NAME, without quotes.
func (id TableID) String() string { return id.Schema + "." + id.Name }

// Compare orders tables by schema and name.
func (id TableID) Compare(o TableID) int {
	return cmp.Or(strings.Compare(id.Schema, o.Schema), strings.Compare(id.Name, o.Name))
}

// Table is the shape of a table's rows at some time. It never changes, and an Encoder prepares its texts once for each pointer: so
// keep using one Table until the shape is another. Options.NewTable makes one.
type Table struct {
	ID      TableID
	Columns []Column
	// Key has the indexes of the key's columns, in the key's order. It is empty for a table without a key.
	Key []int
	// Document marks a collection of MongoDB. It has two columns: the key "id", and the document, which is all of before and after.
	Document bool
	// Parameters are those of the row's struct in the schema of values, as in Type. They describe the columns for queries.
	Parameters []string
	// Identity is that of the table's Entry, or empty if it is not known.
	Identity string
	// Generated names the generated columns that are left out, because the log does not have them. Only a Scan sets it.
	Generated []string
	// Restricted means that the user may select only some of the columns, and that the catalog no longer says which. Only a Log sets it.
	Restricted bool
	// Inherits means that the table is the child of another, as in Inventory.Children. Only a Log sets it.
	Inherits bool
}

// Needs reports whether events hold the values of column i. A Row may have null for the others.
func (t *Table) Needs(i int) bool { return !t.Columns[i].Hidden || slices.Contains(t.Key, i) }

// Column is a column of a Table.
type Column struct {
	Name string
	Type Type
	// Nullable matters only in the key: all other columns are optional in events.
	Nullable bool
	// Hidden means that the column lists leave it out of before and after. It stays in the key.
	Hidden bool
}

// Type is a schema of Kafka Connect.
type Type struct {
	// Base is boolean, int8, int16, int32, int64, float, double, string, bytes, array, map or struct.
	Base string
	// Name is the logical type, such as io.debezium.time.Date, or empty. A type with a name has version 1.
	Name string
	Doc  string
	// Parameters alternates names and values.
	Parameters []string
	// Items is the type of an array's elements, or of a map's values, which are optional. The keys of a map are strings.
	Items *Type
	// Fields are the members of a struct.
	Fields []Field
}

// Field is a member of a struct.
type Field struct {
	Name     string
	Type     Type
	Optional bool
}

// Row holds a value for each column of a Table, as Kafka Connect's JSON. It is reused, so that filling it allocates nothing:
//
//	row.Reset()
//	row.Add(capture.AppendString(row.Buf(), text))
//	row.AddNull()
type Row struct {
	// Ref is set by the log for a new row that has omitted values. It is what Scan.ReadRefs needs to find the row again.
	Ref []byte
	// Losses has the values that the row holds only in part.
	Losses []Loss
	// Shapes has the content of logpos.HeaderShapes, or is empty.
	Shapes map[string][]int

	buf  []byte
	ends []int
}

// Loss says that a column has a value which its type in events cannot hold. It is stored.
type Loss struct {
	Column string `json:"column"`
	// Text describes the value and what is sent for it, such as "NaN, which is sent as NULL".
	Text string `json:"text"`
}

// Reset empties the row.
func (r *Row) Reset() {
	r.buf = r.buf[:0]
	r.ends = r.ends[:0]
	r.Ref = r.Ref[:0]
	r.Losses = r.Losses[:0]
	r.Shapes = nil
}

// SetShape adds a column to Shapes.
func (r *Row) SetShape(column string, shape []int) {
	if r.Shapes == nil {
		r.Shapes = map[string][]int{}
	}
	r.Shapes[column] = shape
}

// Buf returns the buffer to which the next value is to be appended.
func (r *Row) Buf() []byte { return r.buf }

// Add takes the result of Buf with one more value appended.
func (r *Row) Add(buf []byte) { r.buf, r.ends = buf, append(r.ends, len(buf)) }

// AddNull adds NULL.
func (r *Row) AddNull() { r.Add(append(r.buf, "null"...)) }

// AddOmitted adds a value that the log does not have. In a new row that is a large value which did not change: the Encoder takes it
// from the old row, or sends the placeholder. In an old row it is a column outside of the replica identity, and is sent as null.
func (r *Row) AddOmitted() { r.Add(r.buf) }

// Len returns the number of values.
func (r *Row) Len() int { return len(r.ends) }

// Value returns the JSON of value i. It is empty for an omitted value.
func (r *Row) Value(i int) []byte {
	if i == 0 {
		return r.buf[:r.ends[0]]
	}
	return r.buf[r.ends[i-1]:r.ends[i]]
}

// Clone returns a copy that shares no memory with r.
func (r *Row) Clone() *Row {
	return &Row{
		Ref:    slices.Clone(r.Ref),
		Losses: slices.Clone(r.Losses),
		Shapes: maps.Clone(r.Shapes),
		buf:    slices.Clone(r.buf),
		ends:   slices.Clone(r.ends),
	}
}
