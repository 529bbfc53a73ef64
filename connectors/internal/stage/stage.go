// Package stage describes the transforms that connectors/smt runs, so that connectors/config can list and validate them.
package stage

// Class is a class of transforms.
type Class struct {
	// Name is the Java class. Aliases are other classes with the same meaning.
	Name    string
	Aliases []string
	// Since is the version of commands that the class needs, or 0 if the last release has it.
	Since uint32
	Keys  []Key
}

// Key is a property of a transform. Type and Importance have the values of Kafka Connect.
type Key struct {
	Name, Type, Importance, Doc string
	Required                    bool
	Default                     *string
	// OneOf are the allowed values, if they are limited. AnyCase reports whether their case is ignored.
	OneOf   []string
	AnyCase bool
	// Regex reports whether the value is a regular expression.
	Regex bool
}

// The types and importances of keys.
const (
	String  = "STRING"
	List    = "LIST"
	Boolean = "BOOLEAN"
	Int     = "INT"

	High   = "HIGH"
	Medium = "MEDIUM"
	Low    = "LOW"
)

// Required returns a key that must be set.
func Required(name, typ, importance, doc string) Key {
	return Key{Name: name, Type: typ, Importance: importance, Doc: doc, Required: true}
}

// Optional returns a key without a default.
func Optional(name, typ, importance, doc string) Key {
	return Key{Name: name, Type: typ, Importance: importance, Doc: doc}
}

// Or returns the key with a default.
func (k Key) Or(value string) Key { k.Default = &value; return k }

// Among returns the key with its allowed values.
func (k Key) Among(values ...string) Key { k.OneOf = values; return k }

// InAnyCase returns the key with the case of its allowed values ignored.
func (k Key) InAnyCase() Key { k.AnyCase = true; return k }

// AsRegex returns the key as one whose value is a regular expression.
func (k Key) AsRegex() Key { k.Regex = true; return k }
