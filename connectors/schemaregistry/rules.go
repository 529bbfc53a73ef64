package schemaregistry

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/cdc/serde/protobuf"
)

// contract is what Confluent's registry keeps beside a schema.
type contract struct {
	Metadata struct {
		Tags map[string][]string `json:"tags"` // by a pattern for the paths of fields
	}
	RuleSet struct {
		Domain   []rule `json:"domainRules"`
		Encoding []rule `json:"encodingRules"`
	}
}

// contractOf returns what it can read of a schema's contract. Other registries need not have Confluent's form.
func contractOf(a answer) *contract {
	var c contract
	_ = json.Unmarshal(a.Metadata, &c.Metadata)
	_ = json.Unmarshal(a.RuleSet, &c.RuleSet)
	return &c
}

type rule struct {
	Kind     string   `json:"kind"`
	Type     string   `json:"type"`
	Expr     string   `json:"expr"`
	Mode     string   `json:"mode"`
	Tags     []string `json:"tags"`
	Disabled bool     `json:"disabled"`
}

// encryption returns what the rules make writers encrypt in data of the schema d, or nil.
func (c *contract) encryption(d serde.Document) *serde.Encryption {
	var e serde.Encryption
	for _, r := range slices.Concat(c.RuleSet.Domain, c.RuleSet.Encoding) {
		switch {
		case r.Disabled || r.Mode == "READ":
		case r.Type == "ENCRYPT_PAYLOAD":
			e.Whole = true
		case r.Type == "ENCRYPT":
			e.Fields = append(e.Fields, c.fieldsOf(r, d)...)
		}
	}

	e.Fields = slices.Compact(slices.Sorted(slices.Values(e.Fields)))
	if !e.Whole && len(e.Fields) == 0 {
		return nil
	}
	return &e
}

// fieldsOf returns the names of the fields that have one of a rule's tags, or * if it has none.
func (c *contract) fieldsOf(r rule, d serde.Document) (names []string) {
	if len(r.Tags) == 0 {
		return []string{"*"}
	}
	for path, tags := range c.tags(d) {
		if slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(r.Tags, tag) }) {
			names = append(names, path[strings.LastIndexByte(path, '.')+1:])
		}
	}
	return names
}

// namedField matches a comparison in the guard of a rule, as in name == 'ssn' ; '***'.
var namedField = regexp.MustCompile(`\b(?:name|fullName)\s*==\s*['"](?:[\w.]*\.)?(\w+)['"]`)

// maskedFields returns the sorted fields of the schema d that only readers rewrite, so that records have their original values.
func (c *contract) maskedFields(d serde.Document) (names []string) {
	for _, r := range c.RuleSet.Domain {
		if r.Disabled || r.Mode != "READ" || r.Kind != "TRANSFORM" || r.Type != "CEL_FIELD" {
			continue
		}

		named := namedField.FindAllStringSubmatch(r.Expr, -1)
		for _, match := range named {
			if mentions(d, match[1]) {
				names = append(names, match[1])
			}
		}
		if len(named) == 0 {
			names = append(names, c.fieldsOf(r, d)...)
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// tags returns the tags of fields, from the schema's text and from its metadata, by the fields' names or paths.
func (c *contract) tags(d serde.Document) map[string][]string {
	out := map[string][]string{}
	texts := map[string]string{}
	for _, r := range d.References {
		texts[r.Name] = r.Schema
	}

	if d.Type == serde.Protobuf {
		found, _ := protobuf.Tags(d.Schema, texts) // the records' dead letters report a broken schema
		maps.Copy(out, found)
	} else {
		for _, text := range append(slices.Collect(maps.Values(texts)), d.Schema) {
			var v any
			if json.Unmarshal([]byte(text), &v) == nil {
				inlineTags(out, "", v)
			}
		}
	}

	for path, tags := range c.Metadata.Tags {
		if name := path[strings.LastIndexByte(path, '.')+1:]; strings.Contains(name, "*") || mentions(d, name) {
			out[path] = append(out[path], tags...)
		}
	}
	return out
}

// mentions reports whether a name occurs in a schema. A registry may give the same metadata to all schemas.
func mentions(d serde.Document, name string) bool {
	return strings.Contains(d.Schema, name) ||
		slices.ContainsFunc(d.References, func(r serde.Reference) bool { return strings.Contains(r.Schema, name) })
}

// inlineTags adds the tags in a part of an Avro or JSON schema, which is the value of a member. Avro's fields have
// their name inside, and JSON Schema's properties have that of the member.
func inlineTags(out map[string][]string, member string, v any) {
	switch v := v.(type) {
	case []any:
		for _, x := range v {
			inlineTags(out, member, x)
		}
	case map[string]any:
		if name, ok := v["name"].(string); ok && member == "fields" {
			member = name
		}
		tags, _ := v["confluent:tags"].([]any)
		for _, x := range tags {
			if tag, ok := x.(string); ok {
				out[member] = append(out[member], tag)
			}
		}

		for key, x := range v {
			if key == "oneOf" || key == "anyOf" || key == "allOf" || key == "items" { // still the same property
				key = member
			}
			inlineTags(out, key, x)
		}
	}
}
