package graphql

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/vektah/gqlparser/v2/ast"
)

// object returns the value of a field by its name: nil, string, bool, []string, object or []object. Tools ask for the schema so.
type object func(name string, includeDeprecated bool) any

// object writes the selected fields of an object; nil is null.
func (q *request) object(sets []ast.SelectionSet, o object) ([]byte, error) {
	if o == nil {
		return []byte("null"), nil
	}

	out := []byte{'{'}
	for i, f := range q.collect(sets) {
		v, err := q.value(f, o(f.name, f.arg(q, "includeDeprecated") == true))
		if err != nil {
			return nil, err
		}
		if len(out)+len(v) > maxAnswer {
			return nil, errLarge
		}
		out = appendMember(out, i, f.alias, v)
	}

	return append(out, '}'), nil
}

func (q *request) value(f *field, v any) ([]byte, error) {
	switch v := v.(type) {
	case object:
		return q.object(f.sets, v)
	case []object:
		out := []byte{'['}
		for i, o := range v {
			text, err := q.object(f.sets, o)
			if err != nil {
				return nil, err
			}
			if i > 0 {
				out = append(out, ',')
			}
			out = append(out, text...)
		}

		return append(out, ']'), nil
	}

	return json.Marshal(v)
}

// text returns nil for an empty text.
func text(s string) any {
	if s == "" {
		return nil
	}
	return s
}

func schemaObject(s *ast.Schema) object {
	return func(name string, _ bool) any {
		switch name {
		case "__typename":
			return "__Schema"
		case "types":
			var out []object
			for _, n := range slices.Sorted(maps.Keys(s.Types)) {
				out = append(out, typeObject(s, s.Types[n]))
			}
			return out
		case "queryType":
			return typeObject(s, s.Query)
		case "subscriptionType":
			return typeObject(s, s.Subscription)
		case "directives":
			out := []object{}
			for _, n := range slices.Sorted(maps.Keys(s.Directives)) {
				out = append(out, directiveObject(s, s.Directives[n]))
			}
			return out
		}

		return nil
	}
}

func typeObject(s *ast.Schema, d *ast.Definition) object {
	if d == nil {
		return nil
	}

	return func(name string, _ bool) any {
		switch name {
		case "__typename":
			return "__Type"
		case "kind":
			return string(d.Kind)
		case "name":
			return d.Name
		case "description":
			return text(d.Description)
		case "fields", "interfaces":
			if d.Kind != ast.Object {
				return nil
			}
			out := []object{}
			for _, f := range d.Fields {
				if name == "fields" && (len(f.Name) < 2 || f.Name[:2] != "__") {
					out = append(out, fieldObject(s, "__Field", f.Name, f.Description, f.Type, f.Arguments, nil))
				}
			}

			return out
		case "inputFields":
			if d.Kind != ast.InputObject {
				return nil
			}
			out := []object{}
			for _, f := range d.Fields {
				out = append(out, fieldObject(s, "__InputValue", f.Name, f.Description, f.Type, nil, f.DefaultValue))
			}
			return out
		case "enumValues":
			if d.Kind != ast.Enum {
				return nil
			}
			out := []object{}
			for _, v := range d.EnumValues {
				out = append(out, fieldObject(s, "__EnumValue", v.Name, v.Description, nil, nil, nil))
			}
			return out
		case "isOneOf":
			return false
		}

		return nil
	}
}

// reference describes the use of a type, which may be a list or not null.
func reference(s *ast.Schema, t *ast.Type) object {
	if !t.NonNull && t.Elem == nil {
		return typeObject(s, s.Types[t.NamedType])
	}
	kind, inner := "LIST", t.Elem
	if t.NonNull {
		some := *t
		some.NonNull = false
		kind, inner = "NON_NULL", &some
	}

	return func(name string, _ bool) any {
		switch name {
		case "__typename":
			return "__Type"
		case "kind":
			return kind
		case "ofType":
			return reference(s, inner)
		}
		return nil
	}
}

// fieldObject is a field, an argument, a member of an input object, or a value of an enum.
func fieldObject(s *ast.Schema, is, called, description string, t *ast.Type, args ast.ArgumentDefinitionList, standard *ast.Value) object {
	return func(name string, _ bool) any {
		switch name {
		case "__typename":
			return is
		case "name":
			return called
		case "description":
			return text(description)
		case "type":
			return reference(s, t)
		case "args":
			return arguments(s, args)
		case "defaultValue":
			if standard != nil {
				return standard.String()
			}
		case "isDeprecated":
			return false
		}

		return nil
	}
}

func arguments(s *ast.Schema, args ast.ArgumentDefinitionList) []object {
	out := []object{}
	for _, a := range args {
		out = append(out, fieldObject(s, "__InputValue", a.Name, a.Description, a.Type, nil, a.DefaultValue))
	}
	return out
}

func directiveObject(s *ast.Schema, d *ast.DirectiveDefinition) object {
	return func(name string, _ bool) any {
		switch name {
		case "__typename":
			return "__Directive"
		case "name":
			return d.Name
		case "description":
			return text(d.Description)
		case "locations":
			return d.Locations
		case "args":
			return arguments(s, d.Arguments)
		case "isRepeatable":
			return d.IsRepeatable
		}

		return nil
	}
}
