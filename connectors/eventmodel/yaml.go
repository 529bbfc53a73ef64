package eventmodel

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/internal/text/spelling"
)

var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)

// read parses the text and returns its root, or nil if it is empty or cannot be parsed.
func (p *page) read(text []byte) *yaml.Node {
	if json.Valid(text) {
		text = bytes.ReplaceAll(text, []byte("\t"), []byte(" ")) // JSON may be indented with tabs, and has them nowhere else
	}

	p.lines = strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
	var doc, more yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(text))
	err := dec.Decode(&doc)
	if errors.Is(err, io.EOF) || (err == nil && isNull(doc.Content[0])) {
		p.wrongAt(1, 1, "the model is empty; `sluice events init` writes a sample")
		return nil
	}

	if err == nil {
		if err = dec.Decode(&more); err == nil {
			p.wrong(&more, "unexpected second document; a model must be a single YAML document")
			return nil
		}
	}

	if !errors.Is(err, io.EOF) {
		m := yamlLine.FindStringSubmatch(err.Error())
		line := 1
		if m != nil {
			line, _ = strconv.Atoi(m[1])
		}
		p.wrongAt(line, 1, "not YAML: %s", yamlLine.ReplaceAllString(err.Error(), ""))
		return nil
	}

	return doc.Content[0]
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// member is a name with its value.
type member struct {
	name  string
	key   *yaml.Node
	value *yaml.Node
}

// members returns the members of a mapping in their order. If known is given, other names are mistakes. what describes
// the mapping in messages.
func (p *page) members(n *yaml.Node, what string, known ...string) []member {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		p.wrong(n, "%s must be a mapping, not %s", what, kindOf(n))
		return nil
	}

	var all []member
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		switch {
		case k.Kind != yaml.ScalarNode || k.ShortTag() == "!!merge":
			p.wrong(k, "expected a name")
		case slices.ContainsFunc(all, func(m member) bool { return m.name == k.Value }):
			p.wrong(k, "%s has %q twice", what, k.Value)
		case len(known) > 0 && !slices.Contains(known, k.Value):
			p.wrong(k, "%s has no %q%s", what, k.Value, cmp.Or(meant(k.Value, known), "; it takes "+strings.Join(known, ", ")))
		case v.Kind == yaml.AliasNode:
			p.wrong(v, "aliases are not supported; write out what *%s stands for", v.Value)
		default:
			all = append(all, member{k.Value, k, v})
		}
	}

	return all
}

// items returns the elements of a list.
func (p *page) items(n *yaml.Node, what string) []*yaml.Node {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		p.wrong(n, "%s must be a list, not %s", what, kindOf(n))
		return nil
	}
	return n.Content
}

// text returns the text of a node. An empty text is a mistake.
func (p *page) text(n *yaml.Node, what string) string {
	if n.Kind != yaml.ScalarNode || isNull(n) || strings.TrimSpace(n.Value) == "" {
		p.wrong(n, "%s must be a string, not %s", what, kindOf(n))
		return ""
	}
	return n.Value
}

func kindOf(n *yaml.Node) string {
	switch {
	case isNull(n):
		return "empty"
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Kind == yaml.AliasNode:
		return "an alias"
	case strings.TrimSpace(n.Value) == "":
		return "empty"
	}

	return "a single value"
}

// value returns a node as encoding/json would decode the same JSON, with numbers as json.Number.
func (p *page) value(n *yaml.Node) any {
	switch n.Kind {
	case yaml.MappingNode:
		m := map[string]any{}
		for _, x := range p.members(n, "this mapping") {
			m[x.name] = p.value(x.value)
		}
		return m
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, x := range n.Content {
			list[i] = p.value(x)
		}
		return list
	case yaml.AliasNode:
		p.wrong(n, "aliases are not supported; write out what *%s stands for", n.Value)
		return nil
	}

	switch n.ShortTag() {
	case "!!null":
		return nil
	case "!!bool":
		return strings.EqualFold(n.Value, "true")
	case "!!int", "!!float":
		if json.Valid([]byte(n.Value)) {
			return json.Number(n.Value)
		}
		var i int64
		if n.Decode(&i) == nil {
			return json.Number(strconv.FormatInt(i, 10))
		}
		p.wrong(n, "JSON cannot represent the number %s", n.Value)
		return nil
	}

	return n.Value
}

// meant returns a suggestion for a misspelled name, or "".
func meant(name string, known []string) string {
	if n := spelling.Nearest(name, known, 2); n != "" {
		return "; did you mean " + n + "?"
	}
	return ""
}
