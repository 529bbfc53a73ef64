package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// maxDepth limits the nesting of schemas, and of values without schema.
const maxDepth = 200

// definition is a schema as it was written: a name, a list of branches, or an object.
type definition struct {
	kind     string // null boolean int long float double bytes string record enum fixed array map union
	name     string // full name of a record, enum or fixed
	props    map[string]any
	fields   []field
	elem     *definition // of arrays and maps
	branches []*definition
	symbols  []string
	size     int
}

type field struct {
	name string
	def  *definition
	// props are the properties of the field, which may have parameters of the type.
	props map[string]any
}

// parser holds the named types of a schema and of its references.
type parser struct {
	named map[string]*definition
}

var primitives = map[string]bool{
	"null":    true,
	"boolean": true,
	"int":     true,
	"long":    true,
	"float":   true,
	"double":  true,
	"bytes":   true,
	"string":  true,
}

func (p *parser) text(s string) (*definition, error) {
	d := json.NewDecoder(strings.NewReader(s))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		if name := strings.TrimSpace(s); primitives[name] { // some writers register the bare name
			return &definition{kind: name}, nil
		}
		return nil, fmt.Errorf("not JSON: %w", err)
	}

	return p.any(v, "", 0)
}

func (p *parser) any(v any, space string, depth int) (*definition, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("nested deeper than %d", maxDepth)
	}

	switch v := v.(type) {
	case string:
		return p.byName(v, space)
	case []any:
		u := &definition{kind: "union"}
		for _, b := range v {
			d, err := p.any(b, space, depth+1)
			if err != nil {
				return nil, err
			}
			u.branches = append(u.branches, d)
		}

		if len(u.branches) == 0 {
			return nil, errors.New("a union without branches")
		}
		return u, nil
	case map[string]any:
		return p.object(v, space, depth)
	}

	return nil, fmt.Errorf("a schema is a name, a list or an object, not %v", v)
}

func (p *parser) byName(name, space string) (*definition, error) {
	if primitives[name] {
		return &definition{kind: name}, nil
	}
	if !strings.Contains(name, ".") && space != "" {
		if d := p.named[space+"."+name]; d != nil {
			return d, nil
		}
	}
	if d := p.named[name]; d != nil {
		return d, nil
	}
	return nil, fmt.Errorf("type %q is not defined", name)
}

func (p *parser) object(o map[string]any, space string, depth int) (*definition, error) {
	kind, ok := o["type"].(string)
	if !ok { // {"type": {…}} and {"type": […]} stand for the inner schema
		inner, there := o["type"]
		if !there {
			return nil, errors.New("a schema without type")
		}
		return p.any(inner, space, depth+1)
	}

	d := &definition{kind: kind, props: o}
	if kind == "record" || kind == "error" || kind == "enum" || kind == "fixed" {
		var err error
		space, err = p.define(d, space)
		if err != nil {
			return nil, err
		}
	}

	switch kind {
	case "array", "map":
		inner, there := o[map[string]string{"array": "items", "map": "values"}[kind]]
		if !there {
			return nil, fmt.Errorf("%s without an element type", kind)
		}
		var err error
		d.elem, err = p.any(inner, space, depth+1)
		return d, err
	case "enum":
		list, _ := o["symbols"].([]any)
		for _, s := range list {
			text, ok := s.(string)
			if !ok {
				return nil, fmt.Errorf("enum %s: a symbol is %v", d.name, s)
			}
			d.symbols = append(d.symbols, text)
		}
		return d, nil
	case "fixed":
		n, ok := number(o["size"])
		if !ok || n < 0 || n > 1<<24 {
			return nil, fmt.Errorf("fixed %s: size is %v", d.name, o["size"])
		}
		d.size = n
		return d, nil
	case "record", "error":
		d.kind = "record"
		return d, p.record(d, space, depth)
	}

	if !primitives[kind] { // a reference with its own properties
		return p.byName(kind, space)
	}
	return d, nil
}

// define registers a type under its full name and returns the namespace for the types inside of it.
func (p *parser) define(d *definition, space string) (string, error) {
	name, _ := d.props["name"].(string)
	if name == "" {
		return "", fmt.Errorf("a type of kind %s has no name", d.kind)
	}
	if ns, ok := d.props["namespace"].(string); ok {
		space = ns
	}
	if before, after, ok := strings.CutLast(name, "."); ok {
		space, name = before, after
	}

	d.name = name
	if space != "" {
		d.name = space + "." + name
	}
	if _, twice := p.named[d.name]; twice {
		return "", fmt.Errorf("type %s is defined twice", d.name)
	}
	p.named[d.name] = d
	return space, nil
}

func (p *parser) record(d *definition, space string, depth int) error {
	list, ok := d.props["fields"].([]any)
	if !ok {
		return fmt.Errorf("record %s has no list of fields", d.name)
	}

	for _, x := range list {
		o, _ := x.(map[string]any)
		name, _ := o["name"].(string)
		if name == "" {
			return fmt.Errorf("record %s: a field without name", d.name)
		}

		t, err := p.any(o["type"], space, depth+1)
		if err != nil {
			return fmt.Errorf("%s.%s: %w", d.name, name, err)
		}
		d.fields = append(d.fields, field{name: name, def: t, props: o})
	}

	return nil
}

func number(v any) (int, bool) {
	switch v := v.(type) {
	case json.Number:
		n, err := v.Int64()
		return int(n), err == nil
	case string:
		n, err := json.Number(v).Int64()
		return int(n), err == nil
	}
	return 0, false
}

// prop returns a property that is a string.
func (d *definition) prop(name string) string {
	s, _ := d.props[name].(string)
	return s
}
