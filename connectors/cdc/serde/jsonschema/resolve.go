package jsonschema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
)

// definition holds the keywords of a JSON Schema that define a type.
type definition struct {
	Type        any                        `json:"type"`
	Title       string                     `json:"title"`
	Ref         string                     `json:"$ref"`
	OneOf       []json.RawMessage          `json:"oneOf"`
	AnyOf       []json.RawMessage          `json:"anyOf"`
	AllOf       []json.RawMessage          `json:"allOf"`
	Enum        []json.RawMessage          `json:"enum"`
	Const       json.RawMessage            `json:"const"`
	Properties  map[string]json.RawMessage `json:"properties"`
	Additional  json.RawMessage            `json:"additionalProperties"`
	Items       json.RawMessage            `json:"items"`
	PrefixItems []json.RawMessage          `json:"prefixItems"`
	MoreItems   json.RawMessage            `json:"additionalItems"`
	MaxItems    *float64                   `json:"maxItems"`
	ConnectType string                     `json:"connect.type"`
	Parameters  map[string]string          `json:"connect.parameters"`
	Index       *int                       `json:"connect.index"`
}

// part is one of the schemas that apply to a value.
type part struct {
	raw json.RawMessage
	// via lists the references that lead here, beginning with the whole schema. The last one has the file.
	via []target
}

// target is what a reference points to.
type target struct{ file, pointer string }

// inner returns a schema that is written inside of p.
func (p part) inner(raw json.RawMessage) part { return part{raw, p.via} }

// kinds is a set of JSON's types.
type kinds uint8

const (
	kindNull kinds = 1 << iota
	kindBoolean
	kindInteger
	kindFraction
	kindString
	kindArray
	kindObject

	kindNumber = kindInteger | kindFraction
	kindAny    = kindObject<<1 - 1
)

var kindNames = map[string]kinds{
	"null":    kindNull,
	"boolean": kindBoolean,
	"integer": kindInteger,
	"number":  kindNumber,
	"string":  kindString,
	"array":   kindArray,
	"object":  kindObject,
}

// kinds returns the types that the definition's own keywords allow.
func (d *definition) kinds() (k kinds) {
	switch t := d.Type.(type) {
	case string:
		return cmp.Or(kindNames[t], kindAny)
	case []any:
		for _, x := range t {
			name, _ := x.(string)
			k |= cmp.Or(kindNames[name], kindAny)
		}
		return k
	}

	for _, value := range d.Enum {
		k |= kindOf(value)
	}
	if d.Const != nil {
		k |= kindOf(d.Const)
	}
	return cmp.Or(k, kindAny)
}

func kindOf(value json.RawMessage) kinds {
	k, ok := map[byte]kinds{'n': kindNull, 't': kindBoolean, 'f': kindBoolean, '"': kindString, '[': kindArray, '{': kindObject}[value[0]]
	if ok {
		return k
	}
	if _, err := strconv.ParseInt(string(value), 10, 64); err == nil {
		return kindInteger
	}
	return kindNumber
}

// merged is what all schemas that apply to a value say together.
type merged struct {
	kinds       kinds
	nullable    bool // a choice has null beside one other type
	undecided   bool // a choice has several types besides null
	recursive   bool // a schema is reached from within itself
	title       string
	connectType string
	parameters  map[string]string
	properties  map[string][]part // nil if no schema has any
	additional  []part
	items       []part
	// tuple has the schemas of an array whose elements differ by position, that of any further ones included.
	tuple []part
}

// add adds a schema to m, and those that it includes by $ref, by allOf, or by a choice between it and null.
func (c *compiler) add(m *merged, p part) error {
	c.nodes++
	if c.nodes > maxParts || len(p.via) > maxDepth {
		return errors.New("it has too many types")
	}
	if t := string(bytes.TrimSpace(p.raw)); t == "true" || t == "false" || t == "" {
		return nil
	}

	var d definition
	if err := json.Unmarshal(p.raw, &d); err != nil {
		return err
	}

	m.own(&d, p)
	var more []part
	for _, raw := range d.AllOf {
		more = append(more, p.inner(raw))
	}

	if d.Ref != "" {
		to, raw, err := c.follow(d.Ref, p.via[len(p.via)-1].file)
		if err != nil {
			return err
		}
		if slices.Contains(p.via, to) {
			m.recursive = true
			return nil
		}
		more = append(more, part{raw, append(slices.Clip(p.via), to)})
	}

	others := slices.DeleteFunc(slices.Concat(d.OneOf, d.AnyOf), isNull)
	null := len(others) < len(d.OneOf)+len(d.AnyOf)
	m.nullable = m.nullable || null

	if len(others) == 1 {
		more = append(more, p.inner(others[0]))
	} else if len(others) > 1 {
		var branches []part
		for _, raw := range others {
			branches = append(branches, p.inner(raw))
		}
		m.kinds, m.undecided = m.kinds&c.either(branches), true
	}

	for _, q := range more {
		if err := c.add(m, q); err != nil {
			return err
		}
	}
	return nil
}

func isNull(raw json.RawMessage) bool {
	var d definition
	return json.Unmarshal(raw, &d) == nil && d.kinds() == kindNull
}

// own adds the keywords of a definition that include no other schema.
func (m *merged) own(d *definition, p part) {
	m.kinds &= d.kinds()
	m.title, m.connectType = cmp.Or(d.Title, m.title), cmp.Or(d.ConnectType, m.connectType)
	if d.Parameters != nil {
		m.parameters = d.Parameters
	}
	if d.Properties != nil && m.properties == nil {
		m.properties = map[string][]part{}
	}

	for name, raw := range d.Properties {
		m.properties[name] = append(m.properties[name], p.inner(raw))
	}
	if len(d.Additional) > 0 && d.Additional[0] == '{' {
		m.additional = append(m.additional, p.inner(d.Additional))
	}

	first, rest := d.PrefixItems, d.Items
	if len(d.Items) > 0 && d.Items[0] == '[' { // a tuple as the drafts before 2020-12 write it
		_ = json.Unmarshal(d.Items, &first) // any array fits
		rest = d.MoreItems
	}
	if first == nil {
		m.items = append(m.items, p.inner(rest))
		return
	}

	for _, raw := range first {
		m.tuple = append(m.tuple, p.inner(raw))
	}
	if string(rest) != "false" && (d.MaxItems == nil || *d.MaxItems > float64(len(first))) {
		m.tuple = append(m.tuple, p.inner(rest))
	}
}

// either returns the types that a value may have if one of the schemas applies to it.
func (c *compiler) either(some []part) (k kinds) {
	for _, p := range some {
		m := merged{kinds: kindAny}
		if c.add(&m, p) != nil || m.recursive || m.connectType == "bytes" {
			return kindAny
		}
		k |= m.kinds
	}
	return k
}

// follow returns the schema that a reference in a file points to.
func (c *compiler) follow(ref, file string) (target, json.RawMessage, error) {
	name, pointer, _ := strings.Cut(ref, "#")
	if name != "" {
		var ok bool
		file, ok = c.file(name)
		if !ok {
			return target{}, nil, fmt.Errorf("the registry has no referenced schema %s", name)
		}
	}

	to := target{file, strings.Trim(pointer, "/")}
	if raw, ok := c.targets[to]; ok {
		return to, raw, nil
	}

	raw := json.RawMessage(file)
	for step := range strings.SplitSeq(to.pointer, "/") {
		if step == "" {
			continue
		}
		raw = member(raw, step)
		if raw == nil {
			return to, nil, fmt.Errorf("there is no %s", ref)
		}
	}

	c.targets[to] = raw
	return to, raw, nil
}

// member returns the member or element that a step of a JSON pointer in a URL names, or nil.
func member(raw json.RawMessage, step string) json.RawMessage {
	var list []json.RawMessage
	if i, err := strconv.Atoi(step); err == nil && json.Unmarshal(raw, &list) == nil && i >= 0 && i < len(list) {
		return list[i]
	}
	var o map[string]json.RawMessage
	if json.Unmarshal(raw, &o) != nil {
		return nil
	}

	step = strings.NewReplacer("~1", "/", "~0", "~").Replace(step)
	if plain, err := url.PathUnescape(step); err == nil && o[step] == nil {
		step = plain
	}
	return o[step]
}

// file returns the schema that the registry has under a name, or else the one whose $id the name is. That is how a
// schema refers to itself.
func (c *compiler) file(name string) (string, bool) {
	if text, ok := c.files[name]; ok {
		return text, true
	}

	for _, text := range append([]string{c.root}, slices.Sorted(maps.Values(c.files))...) {
		var id string
		if json.Unmarshal(member(json.RawMessage(text), "$id"), &id) != nil {
			continue
		}
		id = strings.TrimSuffix(id, "#")
		if id == name || strings.HasSuffix("/"+id, path.Clean("/"+name)) {
			return text, true
		}
	}

	return "", false
}
