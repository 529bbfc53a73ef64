// Package jsonschema converts JSON values that have a JSON Schema in a registry to the form in which Kafka Connect's
// JsonConverter writes them. Schemas map to Connect types as in Confluent's JsonSchemaData: a title is the name of a
// type, and connect.type and connect.parameters express what JSON Schema cannot.
//
// Values may have members that their schema does not name. Such a member becomes a text column: see Unnamed.
package jsonschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// maxDepth limits the nesting of a schema, and maxParts its size with all references expanded.
const (
	maxDepth = 200
	maxParts = 4 * connect.MaxNodes
)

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
	opWhole           // an integer, which may be written as 1.0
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

type compiler struct {
	root    string
	files   map[string]string // referenced schemas by name
	also    map[string]bool   // paths of members that values have and the schema does not name
	targets map[target]json.RawMessage
	nodes   int
}

// Compile compiles a schema and those that it refers to by name. also has the paths of members that values have and the
// schema does not name.
func Compile(text string, references map[string]string, also []string) (*Program, error) {
	c := compiler{root: text, files: references, also: map[string]bool{}, targets: map[target]json.RawMessage{}}
	for _, p := range also {
		c.also[p] = true
	}
	n, s, err := c.compile([]part{{json.RawMessage(text), []target{{file: text}}}}, "", 0)
	if err != nil {
		return nil, fmt.Errorf("JSON Schema: %w", err)
	}
	return &Program{root: n, Schema: s}, nil
}

// compile compiles the type of values that all of the schemas apply to. Since a column has one type, which cannot
// contain itself, values with several types are text, and so are those of a type within itself.
func (c *compiler) compile(parts []part, path string, depth int) (*node, *connect.Schema, error) {
	if depth > maxDepth {
		return nil, nil, fmt.Errorf("it is nested deeper than %d", maxDepth)
	}
	m := merged{kinds: kindAny}
	for _, p := range parts {
		if err := c.add(&m, p); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", place(path), err)
		}
	}

	if m.kinds == kindAny && m.properties != nil {
		m.kinds = kindObject
	}

	s := &connect.Schema{Name: m.title, Parameters: m.parameters, Optional: m.nullable || m.kinds&kindNull != 0}
	var n *node
	var err error
	switch k := m.kinds &^ kindNull; {
	case m.recursive:
	case k == kindObject && m.properties != nil && m.connectType != "map" && (!m.undecided || path == ""):
		n = &node{}
		err = c.structure(n, s, m.properties, path, depth)
	case k == kindObject && !m.undecided && (m.connectType == "map" || m.additional != nil):
		var kid *node
		kid, s.Values, err = c.compile(m.additional, path+"{}", depth+1)
		n = &node{op: opMap, kids: []*node{kid}}
		s.Type = "map"
		s.Keys = &connect.Schema{Type: "string"}
	case k == kindArray && !m.undecided:
		n, err = c.array(s, &m, path, depth)
	default:
		n = scalar(s, k, m.connectType)
	}

	if n == nil && err == nil {
		return &node{op: opText}, &connect.Schema{Type: "string", Optional: s.Optional}, nil
	}
	return n, s, err
}

func place(path string) string {
	if path == "" {
		return "at its top"
	}
	return dotted(path)
}

// scalar sets the type of s and returns its node, or nil if k is not one scalar type.
func scalar(s *connect.Schema, k kinds, connectType string) *node {
	switch k {
	case kindBoolean:
		s.Type = "boolean"
	case kindInteger, kindNumber:
		s.Type = "double"
		if k == kindInteger {
			s.Type = "int64"
		}

		switch connectType {
		case "int8", "int16", "int32", "int64", "bytes":
			s.Type = connectType
		case "float32":
			s.Type = "float"
		case "float64":
			s.Type = "double"
		}

		if strings.HasPrefix(s.Type, "int") {
			return &node{op: opWhole}
		}
	case kindString:
		if connectType == "bytes" {
			s.Type = "bytes"
			break
		}
		s.Type = "string"
		return &node{op: opText}
	default:
		return nil
	}

	return &node{}
}

// array compiles a list, a tuple, or the list of entries that stands for a map.
func (c *compiler) array(s *connect.Schema, m *merged, path string, depth int) (*node, error) {
	if m.tuple != nil { // the elements have the type that all positions share
		s.Type, s.Items = "array", &connect.Schema{Type: "string", Optional: true}
		k := cmp.Or(scalar(s.Items, c.either(m.tuple)&^kindNull, ""), &node{op: opText})
		return &node{op: opArray, kids: []*node{k}}, nil
	}

	k, e, err := c.compile(m.items, path+"[]", depth+1)
	if err != nil {
		return nil, err
	}
	if m.connectType != "map" {
		s.Type, s.Items = "array", e
		return &node{op: opArray, kids: []*node{k}}, nil
	}

	key, hasKey := k.fields["key"]
	value, hasValue := k.fields["value"]
	if !hasKey || !hasValue {
		return nil, fmt.Errorf("%s: the entries of a map have no key and value", place(path))
	}
	s.Type = "map"
	s.Keys = e.Fields[key].As("")
	s.Values = e.Fields[value].As("")
	return &node{op: opPairs, kids: []*node{k.kids[key], k.kids[value]}}, nil
}

func (c *compiler) structure(n *node, s *connect.Schema, properties map[string][]part, path string, depth int) error {
	type property struct {
		name  string
		index int
	}

	var list []property
	for name, parts := range properties {
		var p definition
		_ = json.Unmarshal(parts[0].raw, &p) // compile reports the error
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

	n.op = opStruct
	n.fields = make(map[string]int, len(list))
	s.Type = "struct"
	add := func(name string, k *node, f *connect.Schema) {
		n.fields[name] = len(n.names)
		n.names, n.kids = append(n.names, name), append(n.kids, k)
		s.Fields = append(s.Fields, f.As(name))
	}

	for _, p := range list {
		k, f, err := c.compile(properties[p.name], join(path, p.name), depth+1)
		if err != nil {
			return err
		}
		add(p.name, k, f)
	}

	n.envelope = path == "" && (properties["after"] != nil || properties["before"] != nil)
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

// dotted returns a path for people.
func dotted(path string) string {
	return strings.TrimPrefix(strings.ReplaceAll(path, "\x1f", "."), ".")
}
