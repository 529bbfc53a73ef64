package config

import (
	"cmp"
	"slices"
)

// Type is the type of a configuration value, with the names of Kafka Connect. Clients accept no other names.
type Type string

// Types of Kafka Connect's ConfigDef.
const (
	Boolean  Type = "BOOLEAN"
	String   Type = "STRING"
	Int      Type = "INT"
	Short    Type = "SHORT"
	Long     Type = "LONG"
	Double   Type = "DOUBLE"
	List     Type = "LIST"
	Class    Type = "CLASS"
	Password Type = "PASSWORD"
)

// Importance is how likely it is that a user needs a key.
type Importance string

// Importances of Kafka Connect, in descending order.
const (
	High   Importance = "HIGH"
	Medium Importance = "MEDIUM"
	Low    Importance = "LOW"
)

func (i Importance) rank() int {
	switch i {
	case High:
		return 0
	case Medium:
		return 1
	default:
		return 2
	}
}

// Width is the width of a key's field in a form.
type Width string

// Widths of Kafka Connect.
const (
	WidthNone   Width = "NONE"
	WidthShort  Width = "SHORT"
	WidthMedium Width = "MEDIUM"
	WidthLong   Width = "LONG"
)

// Groups of the framework's keys, in the order of forms.
const (
	groupCommon     = "Common"
	groupTransforms = "Transforms"
	groupPredicates = "Predicates"
	groupErrors     = "Error Handling"
)

// Definition describes one configuration key, as GET /connector-plugins/{p}/config shows it. It is immutable.
type Definition struct {
	Name string
	Type Type
	// Required reports whether the key must be set because there is no default.
	Required bool
	// Default is the value of a missing key as text; nil is a null. It has no meaning if Required is set.
	Default     *string
	Importance  Importance
	Doc         string
	Group       string // empty: none, shown as null
	Order       int    // index in the group; -1 if Group is empty
	Width       Width
	DisplayName string
	// Dependents are always empty, since some clients cannot decode anything else.
	Dependents []string

	// check returns what is wrong with a parsed value, or "".
	check check
	// recommend are the values that a form suggests.
	recommend []string
	// resolve reports whether the class of a CLASS value exists; nil: accept any text.
	resolve func(string) bool
	// since says which values must wait for a rolling upgrade.
	since []since
	// hiding says how the property keeps values out of the lake.
	hiding Hiding
}

// check examines a value with valid syntax. null reports whether there is no value: a parse error, a JSON null or a
// null default. The result is the reason why the value is refused, or "".
type check func(v value) string

// defs is a list of definitions in the order in which they are shown.
type defs []Definition

func (d defs) find(name string) *Definition {
	for i := range d {
		if d[i].Name == name {
			return &d[i]
		}
	}
	return nil
}

// groups returns the groups in the order of their first definition.
func (d defs) groups() []string {
	var out []string
	for _, def := range d {
		if def.Group != "" && !slices.Contains(out, def.Group) {
			out = append(out, def.Group)
		}
	}
	return out
}

// sorted returns the definitions in the order that Kafka Connect uses for the keys of a plugin: by group and order
// within it, required keys first, then by importance and name.
func (d defs) sorted() defs {
	out := slices.Clone(d)
	slices.SortStableFunc(out, func(a, b Definition) int {
		return cmp.Or(
			cmp.Compare(a.Group, b.Group),
			cmp.Compare(orderOf(a), orderOf(b)),
			boolCompare(a.Required, b.Required),
			cmp.Compare(a.Importance.rank(), b.Importance.rank()),
			cmp.Compare(a.Name, b.Name),
		)
	})
	return out
}

func orderOf(d Definition) int {
	if d.Group == "" {
		return -1
	}
	return d.Order
}

// boolCompare sorts true before false.
func boolCompare(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	default:
		return 1
	}
}

// embed returns the definitions with a prefix, numbered in a group of their own.
func (d defs) embed(prefix, group string, from int) defs {
	out := make(defs, 0, len(d))
	for _, def := range d.sorted() {
		def.DisplayName = cmp.Or(def.DisplayName, def.Name)
		def.Name = prefix + def.Name
		def.Group, def.Order = group, from
		from++
		out = append(out, def)
	}
	return out
}

// plain sets the fields of a definition without group.
func plain(d Definition) Definition {
	d.DisplayName = cmp.Or(d.DisplayName, d.Name)
	d.Width = cmp.Or(d.Width, WidthNone)
	if d.Group == "" {
		d.Order = -1
	}
	return d
}

// adder returns a function that appends definitions, for a class whose properties all belong to one group.
func (out *defs) adder(group string) func(name string, t Type, imp Importance, dflt *string, display, doc string, c check) {
	return func(name string, t Type, imp Importance, dflt *string, display, doc string, c check) {
		*out = append(*out, Definition{
			Name:        name,
			Type:        t,
			Importance:  imp,
			Default:     dflt,
			Group:       group,
			Order:       len(*out) + 1,
			Width:       WidthMedium,
			DisplayName: display,
			Doc:         doc,
			check:       c,
		})
	}
}
