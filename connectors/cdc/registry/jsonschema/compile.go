// Package jsonschema converts JSON values that have a JSON Schema in a registry to the form in which Kafka Connect's
// JsonConverter writes them. Schemas map to Connect types as in Confluent's JsonSchemaData: a title is the name of a
// type, and connect.type and connect.parameters express what JSON Schema cannot.
//
// Values may have members that their schema does not name. Such a member becomes a text column: see Unnamed.
package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors/cdc/registry/connect"
)

const maxDepth = 200

// node describes how the values of a type are read. It is immutable.
type node struct {
	op     op
	fields map[string]int // of a struct: the index of each member
	names  []string       // of a struct, in the order of its columns
	kids   []*node        // members; items; keys and values
	// envelope reports whether the struct is a change event. Its reader knows all members, whether the schema names
	// them or not.
	envelope bool
}

type op uint8

const (
	opPlain op = iota // unchanged
	opText            // any value as text
	opStruct
	opArray
	opMap   // an object
	opPairs // an array of entries with key and value
)

// Program converts the values of one schema. It is immutable.
type Program struct {
	root *node
	// Schema is the Connect schema of the values.
	Schema *connect.Schema
}

// definition holds the parts of a JSON Schema that define a type.
type definition struct {
	Type        any                        `json:"type"`
	Title       string                     `json:"title"`
	Ref         string                     `json:"$ref"`
	OneOf       []json.RawMessage          `json:"oneOf"`
	AnyOf       []json.RawMessage          `json:"anyOf"`
	AllOf       []json.RawMessage          `json:"allOf"`
	Enum        []any                      `json:"enum"`
	Properties  map[string]json.RawMessage `json:"properties"`
	Additional  json.RawMessage            `json:"additionalProperties"`
	Items       json.RawMessage            `json:"items"`
	ConnectType string                     `json:"connect.type"`
	Parameters  map[string]string          `json:"connect.parameters"`
	Index       *int                       `json:"connect.index"`
}

type compiler struct {
	files map[string]string // referenced schemas by name
	also  map[string]bool   // paths of members that values have and the schema does not name
	open  []string          // references that are being compiled
	nodes int
}

// Compile compiles a schema and those that it refers to by name. also has the paths of members that values have and the
// schema does not name.
func Compile(text string, references map[string]string, also []string) (*Program, error) {
	c := compiler{files: references, also: map[string]bool{}}
	for _, p := range also {
		c.also[p] = true
	}
	n, s, err := c.compile(json.RawMessage(text), text, "", 0)
	if err != nil {
		return nil, fmt.Errorf("JSON Schema: %w", err)
	}
	return &Program{root: n, Schema: s}, nil
}

// compile compiles a schema in the text of file.
func (c *compiler) compile(raw json.RawMessage, file, path string, depth int) (*node, *connect.Schema, error) {
	if c.nodes++; depth > maxDepth || c.nodes > connect.MaxNodes {
		return nil, nil, errors.New("it has too many types, or one that contains itself")
	}
	var d definition
	if t := strings.TrimSpace(string(raw)); t == "true" || t == "" { // any value
		return &node{op: opText}, &connect.Schema{Type: "string", Optional: true}, nil
	}
	if err := json.Unmarshal(raw, &d); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", place(path), err)
	}
	if d.Ref != "" {
		return c.reference(d.Ref, file, path, depth)
	}
	if len(d.AllOf) == 1 {
		return c.compile(d.AllOf[0], file, path, depth+1)
	}
	if some := slices.Concat(d.OneOf, d.AnyOf); len(some) > 0 {
		return c.choice(some, file, path, depth)
	}
	typ, optional := typeOf(d)
	s := &connect.Schema{Name: d.Title, Parameters: d.Parameters, Optional: optional}
	n, err := c.fill(s, d, typ, file, path, depth)
	return n, s, err
}

func place(path string) string {
	if path == "" {
		return "at its top"
	}
	return path
}

// typeOf returns the type of a schema, which is empty if it has several, and reports whether it may be null.
func typeOf(d definition) (typ string, optional bool) {
	switch t := d.Type.(type) {
	case string:
		return t, t == "null"
	case []any:
		for _, x := range t {
			name, _ := x.(string)
			if name == "null" {
				optional = true
			} else if typ != "" {
				return "", true
			} else {
				typ = name
			}
		}
		return typ, optional
	}
	if d.Properties != nil {
		return "object", false
	}
	return "", len(d.Enum) == 0
}

// choice compiles oneOf and anyOf. A choice between null and one other type is that type; any other choice is text,
// since a column has one type.
func (c *compiler) choice(some []json.RawMessage, file, path string, depth int) (*node, *connect.Schema, error) {
	var other []json.RawMessage
	null := false
	for _, x := range some {
		var d definition
		if json.Unmarshal(x, &d) == nil && d.Type == "null" {
			null = true
		} else {
			other = append(other, x)
		}
	}
	if len(other) == 1 {
		n, s, err := c.compile(other[0], file, path, depth+1)
		if err == nil && null {
			s = s.OrNull()
		}
		return n, s, err
	}
	return &node{op: opText}, &connect.Schema{Type: "string", Optional: null}, nil
}

func (c *compiler) reference(ref, file, path string, depth int) (*node, *connect.Schema, error) {
	name, pointer, _ := strings.Cut(ref, "#")
	if name != "" {
		text, ok := c.files[name]
		if !ok {
			return nil, nil, fmt.Errorf("%s: the registry has no referenced schema %s", place(path), name)
		}
		file = text
	}
	at := name + "\x00" + pointer + "\x00" + strconv.Itoa(len(file))
	if slices.Contains(c.open, at) {
		return nil, nil, fmt.Errorf("%s: type %s contains itself, but column types cannot be recursive", place(path), ref)
	}
	c.open = append(c.open, at)
	defer func() { c.open = c.open[:len(c.open)-1] }()
	raw := json.RawMessage(file)
	for part := range strings.SplitSeq(strings.Trim(pointer, "/"), "/") {
		if part == "" {
			continue
		}
		var o map[string]json.RawMessage
		part = strings.NewReplacer("~1", "/", "~0", "~").Replace(part)
		if json.Unmarshal(raw, &o) != nil || o[part] == nil {
			return nil, nil, fmt.Errorf("%s: there is no %s", place(path), ref)
		}
		raw = o[part]
	}
	return c.compile(raw, file, path, depth+1)
}

func (c *compiler) fill(s *connect.Schema, d definition, typ, file, path string, depth int) (*node, error) {
	n := &node{}
	switch {
	case typ == "boolean":
		s.Type = "boolean"
	case typ == "integer", typ == "number":
		s.Type = map[string]string{"integer": "int64", "number": "double"}[typ]
		switch d.ConnectType {
		case "int8", "int16", "int32", "int64", "bytes":
			s.Type = d.ConnectType
		case "float32":
			s.Type = "float"
		case "float64":
			s.Type = "double"
		}
	case typ == "string", typ == "" && len(d.Enum) > 0:
		s.Type = "string"
		if d.ConnectType == "bytes" {
			s.Type = "bytes"
		}
	case typ == "array":
		k, e, err := c.compile(d.Items, file, path+"[]", depth+1)
		if err != nil {
			return nil, err
		}
		if d.ConnectType == "map" {
			if k.op != opStruct || !slices.Contains(k.names, "key") || !slices.Contains(k.names, "value") {
				return nil, fmt.Errorf("%s: the entries of a map have no key and value", place(path))
			}
			s.Type = "map"
			for _, f := range e.Fields {
				if f.Field == "key" {
					s.Keys = f.As("")
				} else if f.Field == "value" {
					s.Values = f.As("")
				}
			}
			return &node{op: opPairs, kids: []*node{k.kids[k.fields["key"]], k.kids[k.fields["value"]]}}, nil
		}
		s.Type, s.Items = "array", e
		return &node{op: opArray, kids: []*node{k}}, nil
	case typ == "object" && (d.ConnectType == "map" || d.Properties == nil && len(d.Additional) > 0 && d.Additional[0] == '{'):
		k, e, err := c.compile(d.Additional, file, path+"{}", depth+1)
		if err != nil {
			return nil, err
		}
		s.Type, s.Keys, s.Values = "map", &connect.Schema{Type: "string"}, e
		return &node{op: opMap, kids: []*node{k}}, nil
	case typ == "object" && d.Properties != nil:
		return n, c.structure(n, s, d, file, path, depth)
	default: // null alone, several types, or an object without known members
		*s = connect.Schema{Type: "string", Optional: true}
		n.op = opText
	}
	return n, nil
}

func (c *compiler) structure(n *node, s *connect.Schema, d definition, file, path string, depth int) error {
	type property struct {
		name  string
		index int
	}
	var list []property
	for name, raw := range d.Properties {
		var p definition
		_ = json.Unmarshal(raw, &p) // compile reports the error
		at := 1 << 30
		if p.Index != nil {
			at = *p.Index
		}
		list = append(list, property{name, at})
	}
	slices.SortFunc(list, func(a, b property) int {
		if a.index != b.index {
			return a.index - b.index
		}
		return strings.Compare(a.name, b.name)
	})
	n.op, n.fields, s.Type = opStruct, make(map[string]int, len(list)), "struct"
	add := func(name string, k *node, f *connect.Schema) {
		n.fields[name] = len(n.names)
		n.names, n.kids = append(n.names, name), append(n.kids, k)
		s.Fields = append(s.Fields, f.As(name))
	}
	for _, p := range list {
		k, f, err := c.compile(d.Properties[p.name], file, join(path, p.name), depth+1)
		if err != nil {
			return err
		}
		add(p.name, k, f)
	}
	n.envelope = path == "" && (d.Properties["after"] != nil || d.Properties["before"] != nil)
	var more []string
	for at := range c.also {
		if name, ok := strings.CutPrefix(at, path+"\x1f"); ok && !strings.Contains(name, "\x1f") {
			if _, named := n.fields[name]; !named {
				more = append(more, name)
			}
		}
	}
	slices.Sort(more)
	for _, name := range more {
		add(name, &node{op: opText}, &connect.Schema{Type: "string", Optional: true})
	}
	return nil
}

// join returns the path of a member. The separator is a character that does not occur in names.
func join(path, name string) string { return path + "\x1f" + name }
