// Package migrations is the one table of migrations that every test of hidden columns runs: those of package succession, of Debezium's
// events and of the mirror.
package migrations

// Column is a column of a table. Its number stays the same when it is renamed.
type Column struct {
	Name   string
	Number int
	// Retyped means that the column has got another type.
	Retyped bool
}

// Hidden is the column that a setting hides by its name.
var Hidden = Column{Name: "secret", Number: 2}

// Before has the columns before each migration.
var Before = []Column{{Name: "a", Number: 1}, Hidden, {Name: "b", Number: 3}}

// Migration is a change of the columns of Before.
type Migration struct {
	Name  string
	After []Column
	// Exposed is the column that has the hidden values under another name, or empty.
	Exposed string
	// Suspect is the column that may have them, for all that names and their order show, or empty. No other column may cause a wait.
	Suspect string
}

// All has the migrations.
var All = []Migration{
	{"rename", []Column{{"a", 1, false}, {"new", 2, false}, {"b", 3, false}}, "new", "new"},
	{"swap", []Column{{"a", 1, false}, {"b", 2, false}, {"secret", 3, false}}, "b", "b"},
	{"drop and add", []Column{{"a", 1, false}, {"b", 3, false}, {"new", 4, false}}, "", "new"},
	{"rename with a new type", []Column{{"a", 1, false}, {"new", 2, true}, {"b", 3, false}}, "new", "new"},
	{"swap with a new type", []Column{{"a", 1, false}, {"b", 2, true}, {"secret", 3, false}}, "b", "b"},
	{"add", []Column{{"a", 1, false}, {"secret", 2, false}, {"b", 3, false}, {"new", 4, false}}, "", ""},
	{"drop", []Column{{"a", 1, false}, {"b", 3, false}}, "", ""},
	{"rename another column", []Column{{"new", 1, false}, {"secret", 2, false}, {"b", 3, false}}, "", ""},
}
