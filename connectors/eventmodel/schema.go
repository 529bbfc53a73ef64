package eventmodel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

// offline refuses schemas that are elsewhere.
type offline struct{}

func (offline) Load(string) (any, error) {
	return nil, errors.New("a schema must be inline in the model; external schemas are not fetched")
}

const schemaURL = "model:///schema"

// schema parses a JSON Schema. It also returns the parsed document, and nil if there are mistakes.
func (p *page) schema(n *yaml.Node) (s *jsonschema.Schema, doc any) {
	before := len(p.found)
	doc = p.value(n)
	p.keywords(n)
	if len(p.found) > before {
		return nil, nil
	}

	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.AssertFormat()
	c.UseLoader(offline{})
	err := c.AddResource(schemaURL, doc)
	if err == nil {
		s, err = c.Compile(schemaURL)
		if err == nil {
			return s, doc
		}
	}

	var invalid *jsonschema.SchemaValidationError
	var faults *jsonschema.ValidationError
	if errors.As(err, &invalid) && errors.As(invalid.Err, &faults) {
		for _, f := range leaves(faults.DetailedOutput(), nil) {
			p.wrong(nodeAt(n, f.path), "JSON Schema: %s", f.text)
		}
		return nil, nil
	}

	p.wrong(n, "JSON Schema: %s", strings.ReplaceAll(err.Error(), schemaURL, ""))
	return nil, nil
}

// fault is a violation of a schema at a path.
type fault struct{ path, text string }

func (f fault) String() string {
	if f.path == "" {
		return f.text
	}
	return strings.TrimPrefix(f.path, "/") + ": " + f.text
}

// against returns all violations of a schema by data.
func against(s *jsonschema.Schema, data map[string]any) error {
	err := s.Validate(data)
	var faults *jsonschema.ValidationError
	if !errors.As(err, &faults) {
		return err
	}

	var all []string
	for _, f := range leaves(faults.DetailedOutput(), nil) {
		all = append(all, f.String())
	}
	return errors.New(strings.Join(all, "; "))
}

// leaves returns the innermost violations of a schema's output.
func leaves(o *jsonschema.OutputUnit, all []fault) []fault {
	if o.Error != nil {
		if f := (fault{o.InstanceLocation, o.Error.String()}); !slices.Contains(all, f) {
			all = append(all, f)
		}
	}
	for i := range o.Errors {
		all = leaves(&o.Errors[i], all)
	}
	return all
}

// nodeAt follows a JSON pointer as far as possible.
func nodeAt(n *yaml.Node, pointer string) *yaml.Node {
	unescape := strings.NewReplacer("~1", "/", "~0", "~")
	for _, name := range strings.Split(pointer, "/")[1:] {
		var next *yaml.Node
		for i := range n.Content {
			if n.Kind == yaml.MappingNode && i%2 == 0 && n.Content[i].Value == unescape.Replace(name) {
				next = n.Content[i+1]
			}
			if n.Kind == yaml.SequenceNode && fmt.Sprint(i) == name {
				next = n.Content[i]
			}
		}

		if next == nil {
			return n
		}
		n = next
	}

	return n
}

// holds is the kind of value that a keyword of JSON Schema has.
type holds uint8

const (
	plain   holds = iota // no schema
	schemas              // a schema, or a list of them
	named                // schemas by name
)

// keywords has the keywords of all drafts that $schema can name.
var keywords = map[string]holds{
	"$anchor":               plain,
	"$comment":              plain,
	"$defs":                 named,
	"$dynamicAnchor":        plain,
	"$dynamicRef":           plain,
	"$id":                   plain,
	"$recursiveAnchor":      plain,
	"$recursiveRef":         plain,
	"$ref":                  plain,
	"$schema":               plain,
	"$vocabulary":           plain,
	"additionalItems":       schemas,
	"additionalProperties":  schemas,
	"allOf":                 schemas,
	"anyOf":                 schemas,
	"const":                 plain,
	"contains":              schemas,
	"contentEncoding":       plain,
	"contentMediaType":      plain,
	"contentSchema":         schemas,
	"default":               plain,
	"definitions":           named,
	"dependencies":          named,
	"dependentRequired":     plain,
	"dependentSchemas":      named,
	"deprecated":            plain,
	"description":           plain,
	"else":                  schemas,
	"enum":                  plain,
	"example":               plain,
	"examples":              plain,
	"exclusiveMaximum":      plain,
	"exclusiveMinimum":      plain,
	"format":                plain,
	"if":                    schemas,
	"items":                 schemas,
	"maxContains":           plain,
	"maxItems":              plain,
	"maxLength":             plain,
	"maxProperties":         plain,
	"maximum":               plain,
	"minContains":           plain,
	"minItems":              plain,
	"minLength":             plain,
	"minProperties":         plain,
	"minimum":               plain,
	"multipleOf":            plain,
	"not":                   schemas,
	"oneOf":                 schemas,
	"pattern":               plain,
	"patternProperties":     named,
	"prefixItems":           schemas,
	"properties":            named,
	"propertyNames":         schemas,
	"readOnly":              plain,
	"required":              plain,
	"then":                  schemas,
	"title":                 plain,
	"type":                  plain,
	"unevaluatedItems":      schemas,
	"unevaluatedProperties": schemas,
	"uniqueItems":           plain,
	"writeOnly":             plain,
}

// keywords refuses unknown keywords. Validators ignore them, so a misspelled keyword would check nothing.
func (p *page) keywords(n *yaml.Node) {
	if n.Kind == yaml.SequenceNode {
		for _, item := range n.Content {
			p.keywords(item)
		}
	}
	if n.Kind != yaml.MappingNode {
		return
	}

	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		is, known := keywords[key.Value]
		switch {
		case !known && !strings.HasPrefix(key.Value, "x-"):
			p.wrong(key, "JSON Schema has no %q%s", key.Value, cmp.Or(meant(key.Value, slices.Sorted(maps.Keys(keywords))),
				"; the fields of an object belong under properties, and custom keywords must begin with x-"))
		case is == schemas:
			p.keywords(value)
		case is == named && value.Kind == yaml.MappingNode:
			for k := 1; k < len(value.Content); k += 2 {
				if value.Content[k].Kind == yaml.MappingNode {
					p.keywords(value.Content[k])
				}
			}
		}
	}
}
