package lakeformat

import (
	"slices"
	"strings"
)

// PropertyPrefix begins the names of all table properties of Sluice, so users cannot set such properties.
const PropertyPrefix = "sluice."

// Stored describes a name inside the metadata of tables. A released name never changes. A digit in it is the version of its format, and
// another format needs another name.
type Stored struct {
	Name string
	// Since is the first release that writes it.
	Since string
	Fate  Fate
	// Writer and Meaning are for the manual, in Markdown.
	Writer  string
	Meaning string
}

// Kind is a list of names that are stored in the same way.
type Kind struct {
	Title string
	Names []Stored
}

// Kinds contains every name inside the metadata of tables.
var Kinds = []Kind{
	{"table property", Properties},
	{"txn", Txns},
	{"part of a txn", ProgressKeys},
	{"column metadata", ColumnKeys},
	{"file tag", FileTags},
	{"Iceberg metadata", IcebergKeys},
}

// Outcome is what a commit that replaces all rows of a silver table does with a stored value.
type Outcome string

const (
	// Kept values stay. In a rebuild, a value that the replacement has set itself comes first.
	Kept Outcome = "kept"
	// Replaced values are those of the new rows, which may have none.
	Replaced Outcome = "replaced"
	// Restored values are those of the version to which an undo returns.
	Restored Outcome = "restored"
	// Removed values are absent afterwards.
	Removed Outcome = "removed"
)

// Fate says what a rebuild and an undo do with a stored value.
type Fate struct{ Rebuild, Undo Outcome }

var (
	withRows      = Fate{Replaced, Restored}
	withTable     = Fate{Kept, Kept}
	untilUndo     = Fate{Kept, Restored}
	untilSwitch   = Fate{Removed, Removed}
	afterRebuild  = Fate{Replaced, Removed}
	inReplacement = Fate{Rebuild: Removed}
	notInSilver   = Fate{}
)

// FateOf returns the fate of any property of a silver table, except those that its connector has set (PropManaged).
func FateOf(property string) Fate {
	if i := slices.IndexFunc(Properties, func(p Stored) bool { return p.Name == property }); i >= 0 {
		return Properties[i].Fate
	}

	// What a later release has stored may describe the rows, so it must not outlast them. Column mapping belongs to the schema.
	if strings.HasPrefix(property, PropertyPrefix) || strings.HasPrefix(property, "delta.columnMapping.") {
		return withRows
	}
	return withTable
}
