package logpos

import (
	"cmp"
	"strconv"
	"strings"
)

// A source with schema.follow divides the records of a table into generations. A generation begins when the table's key changes, or one of
// its columns goes or gets another type, and it contains a complete copy of the table. So the records of the newest generation are enough
// to make the table.
const (
	// HeaderGeneration is on the records of a generation: the Place at which that began.
	HeaderGeneration = "__sluice.generation"
	// HeaderTable marks a record with the op m that describes its table. The value is a Description as JSON, and the schema of the record
	// has the table's columns.
	HeaderTable = "__sluice.table"
)

// Description is the value of HeaderTable. Members are only added.
type Description struct {
	// Key has the names of the key's columns.
	Key []string `json:"key,omitempty"`
	// Copied means that the record follows a complete copy. Each partition gets such a record: this is number Part, from 0, of Parts.
	// Parts is 0 if there is only one.
	Copied bool `json:"copied,omitempty"`
	Part   int  `json:"part,omitempty"`
	Parts  int  `json:"parts,omitempty"`
	// Gone means that the table is no longer captured, so that its generation gets no copy. The record has no columns.
	Gone bool `json:"gone,omitempty"`
}

// Place is a value of HeaderPosition or HeaderGeneration. The zero Place precedes all others.
type Place struct {
	Log, Commit, Ordinal uint64
}

// ParsePlace returns the Place that a text stands for, or the zero Place.
func ParsePlace(text string) Place {
	log, commit, ordinal, ok := Parse(text)
	if !ok {
		return Place{}
	}
	number, _ := strconv.ParseUint(log, 10, 64) // Parse has checked it
	return Place{Log: number, Commit: commit, Ordinal: ordinal}
}

// String returns LOG-COMMIT-ORDINAL.
func (p Place) String() string {
	return strings.Join([]string{strconv.FormatUint(p.Log, 10), strconv.FormatUint(p.Commit, 10), strconv.FormatUint(p.Ordinal, 10)}, "-")
}

// Before reports whether p is earlier than o.
func (p Place) Before(o Place) bool {
	return cmp.Or(cmp.Compare(p.Log, o.Log), cmp.Compare(p.Commit, o.Commit), cmp.Compare(p.Ordinal, o.Ordinal)) < 0
}
