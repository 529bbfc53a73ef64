// Package pgcolumn describes what PostgreSQL knows about a column and Delta's types cannot say. The source sends the descriptions in the
// schema of its events, silver keeps them in the metadata of its columns, and queries read them there.
package pgcolumn

import (
	"encoding/json"

	"sluice.io/sluice/internal/lakeformat"
)

const (
	// Parameter is the parameter of a row's Connect schema that has its Table.
	Parameter = "__sluice.postgres"
	// MetaKey is the key of a column's metadata that has its Column.
	MetaKey = lakeformat.ColumnPostgres

	version = 1
)

// The types that queries understand. Any other name is that of a type whose stored values do not behave as PostgreSQL's.
const (
	Char    = "char"
	Varchar = "varchar"
	Enum    = "enum"
	UUID    = "uuid"
	JSON    = "json"
	JSONB   = "jsonb"
)

// Column describes a column, or the elements of an array.
type Column struct {
	// Type is empty if the Delta type says everything.
	Type string `json:"type,omitempty"`
	// Length is the n of char(n), or 0 if values can have any length.
	Length int `json:"length,omitempty"`
	// Labels are the values of an enum in their order.
	Labels []string `json:"labels,omitempty"`
	// Zone is the time zone of the database.
	Zone string `json:"zone,omitempty"`
}

type storedColumn struct {
	Version int `json:"v"`
	Column
}

// Encode returns the value for MetaKey.
func (c Column) Encode() json.RawMessage {
	raw, _ := json.Marshal(storedColumn{version, c}) // numbers and texts always encode
	return raw
}

// Decode reads the value of MetaKey. ok is false if there is none, or it is of another version.
func Decode(raw json.RawMessage) (c Column, ok bool) {
	var stored storedColumn
	if len(raw) == 0 || json.Unmarshal(raw, &stored) != nil || stored.Version != version {
		return c, false
	}
	return stored.Column, true
}

// Table describes the columns of a table.
type Table struct {
	Zone string `json:"zone"`
	// Columns has those with a Type, by name and without the zone.
	Columns map[string]Column `json:"columns,omitempty"`
	// OID identifies the table, and Numbers has the numbers of its columns. Both are missing if the numbers are not known.
	OID     uint32         `json:"oid,omitempty"`
	Numbers map[string]int `json:"numbers,omitempty"`
}

type storedTable struct {
	Version int `json:"v"`
	Table
}

// Encode returns the value for Parameter.
func (t Table) Encode() string {
	raw, _ := json.Marshal(storedTable{version, t}) // numbers and texts always encode
	return string(raw)
}

// DecodeTable reads the value of Parameter. ok is false if there is none, or it is of another version.
func DecodeTable(text string) (t Table, ok bool) {
	var stored storedTable
	if text == "" || json.Unmarshal([]byte(text), &stored) != nil || stored.Version != version {
		return t, false
	}
	return stored.Table, true
}

// Column returns the description of any column of the table.
func (t Table) Column(name string) Column {
	c := t.Columns[name]
	c.Zone = t.Zone
	return c
}

// ID identifies a column. A rename keeps it, and no other column ever gets it. The zero ID is unknown.
type ID struct {
	Table  uint32 `json:"table"`
	Number int    `json:"number"`
}

// Comparable reports whether two IDs show if their columns are the same. Those of different tables do not, since rows can be copied.
func (id ID) Comparable(other ID) bool { return id.Table != 0 && id.Table == other.Table }

// declaredColumn is a storedColumn with its ID, which Decode leaves out. A table's metadata must not change when only the ID does.
type declaredColumn struct {
	storedColumn
	ID ID `json:"id,omitzero"`
}

// Declaration returns the description of a column for a decoded row. Decode and IDOf read it.
func (t Table) Declaration(name string) string {
	declared := declaredColumn{storedColumn: storedColumn{version, t.Column(name)}}
	if number := t.Numbers[name]; number != 0 {
		declared.ID = ID{t.OID, number}
	}
	raw, _ := json.Marshal(declared) // numbers and texts always encode
	return string(raw)
}

// IDOf returns the ID in a result of Table.Declaration, or the zero ID.
func IDOf(declaration string) ID {
	var declared declaredColumn
	if declaration == "" || json.Unmarshal([]byte(declaration), &declared) != nil {
		return ID{}
	}
	return declared.ID
}

// Retyped returns what remains of a declaration if the column gets other values. IDOf reads it, and Decode does not.
func Retyped(declaration string) string {
	id := IDOf(declaration)
	if id == (ID{}) {
		return ""
	}
	raw, _ := json.Marshal(declaredColumn{ID: id}) // numbers always encode
	return string(raw)
}

// Within reports whether all labels are among others, in the same order. An enum only gains labels, so the others are the newer ones.
func Within(labels, others []string) bool {
	for _, label := range others {
		if len(labels) > 0 && labels[0] == label {
			labels = labels[1:]
		}
	}
	return len(labels) == 0
}
