package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/internal/text/jsontext"
)

var (
	yamlLine     = regexp.MustCompile(`^(---|%YAML|\[\s*\]|-(\s|$)|("[^"]*"|'[^']*'|[^\s=:]+) *:(\s|$))`)
	propertyLine = regexp.MustCompile(`^[\w.-]+\s*=`)
)

// syntaxOf reports whether a text begins like YAML and has no key=value at the margin. flat reports whether all its lines are
// "key: value", which a properties file may have, too.
func syntaxOf(text string) (isYAML, flat bool) {
	first, flat := true, true
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		content := strings.TrimSpace(line)
		if content == "" || content[0] == '#' {
			continue
		}
		if (first && !yamlLine.MatchString(content)) || propertyLine.MatchString(line) {
			return false, false
		}
		first, flat = false, flat && line[0] != '-' && yamlLine.MatchString(line)
	}

	return !first, flat
}

// yamlDocuments parses the connectors of a YAML stream. Each document has one of the forms of JSON.
func yamlDocuments(text string) (out []Document, err error) {
	d := yaml.NewDecoder(strings.NewReader(text))
	for {
		var root yaml.Node
		err := d.Decode(&root)
		if errors.Is(err, io.EOF) {
			return out, nil
		}

		var plain any
		if err == nil {
			err = root.Decode(&plain) // refuses repeated keys, and aliases that refer to themselves or expand without bounds
		}
		if err != nil {
			return nil, yamlError(err)
		}
		if plain == nil {
			continue
		}

		raw := appendJSON(nil, root.Content[0])
		if err := onlyKnownBesideConfig(raw); err != nil {
			return nil, err
		}
		more, err := jsonDocuments(string(raw))
		if err != nil {
			return nil, err
		}
		out = append(out, more...)
	}
}

var errNotYAML = errors.New("not valid YAML")

// yamlError returns an error of the YAML parser with the usual way out.
func yamlError(err error) error {
	problem := strings.TrimPrefix(err.Error(), "yaml: ")
	if all, ok := errors.AsType[*yaml.TypeError](err); ok {
		problem = all.Errors[0]
	}

	hint := "indent with spaces, and put a value with special characters in single quotes"
	switch {
	case strings.Contains(problem, "already defined"):
		hint = "remove one of them"
	case strings.Contains(problem, "escape"):
		hint = "put a value with backslashes in single quotes"
	case strings.Contains(problem, "cannot start any token"):
		hint = "indent with spaces, not tabs, and put a value that begins with @, % or ` in single quotes"
	case strings.Contains(problem, "invalid map key"):
		problem, hint = "a value begins with {{", "fill in the template, or put the value in single quotes"
	}

	return fmt.Errorf("%w: %s; %s", errNotYAML, problem, hint)
}

// onlyKnownBesideConfig refuses a key that stands beside config, where it would be ignored: its indentation is missing.
func onlyKnownBesideConfig(raw json.RawMessage) error {
	var list []map[string]json.RawMessage
	if isObject(raw) {
		raw = json.RawMessage("[" + string(raw) + "]")
	}
	_ = json.Unmarshal(raw, &list) // jsonDocuments reports other shapes

	for _, doc := range list {
		for _, key := range slices.Sorted(maps.Keys(doc)) {
			if isObject(doc["config"]) && (key == "topics" || key == "transforms" || strings.Contains(key, ".")) {
				return fmt.Errorf("%s is at the same level as config, where it has no effect: indent it below config", key)
			}
		}
	}

	return nil
}

// appendJSON appends a node as JSON. Members keep their order, and scalars their spelling: 007 and 2026-01-31 become strings.
func appendJSON(dst []byte, n *yaml.Node) []byte {
	switch n.Kind {
	case yaml.AliasNode:
		return appendJSON(dst, n.Alias)
	case yaml.SequenceNode:
		dst = append(dst, '[')
		for _, e := range n.Content {
			dst = append(appendJSON(dst, e), ',')
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), ']')
	case yaml.MappingNode:
		dst = appendMembers(append(dst, '{'), n, map[string]bool{})
		return append(bytes.TrimSuffix(dst, []byte(",")), '}')
	}

	switch tag := n.ShortTag(); {
	case tag == "!!null":
		return append(dst, "null"...)
	case tag == "!!bool":
		return append(dst, strings.ToLower(n.Value)...)
	case (tag == "!!int" || tag == "!!float") && json.Valid([]byte(n.Value)):
		return append(dst, n.Value...)
	case tag == "!!str" && n.Style&yaml.TaggedStyle != 0:
		return appendLiteral(dst, n.Value)
	}

	return jsontext.AppendReadable(dst, n.Value)
}

// appendLiteral appends a JSON string in the spelling that Document.Literal recognizes.
func appendLiteral(dst []byte, s string) []byte {
	first, size := utf8.DecodeRuneInString(s)
	if s == "" || first > 0xffff { // Neither is a file or a number.
		return jsontext.AppendReadable(dst, s)
	}
	return fmt.Appendf(dst, `"\u%04x%s`, first, jsontext.AppendReadable(nil, s[size:])[1:])
}

// appendMembers appends the members of a mapping that have not been seen, each with a comma, and then those that << merges into it.
func appendMembers(dst []byte, n *yaml.Node, seen map[string]bool) []byte {
	var merged []*yaml.Node
	switch n.Kind {
	case yaml.AliasNode:
		merged = []*yaml.Node{n.Alias}
	case yaml.SequenceNode:
		merged = n.Content
	default:
		for i := 0; i+1 < len(n.Content); i += 2 {
			if key, value := n.Content[i], n.Content[i+1]; key.ShortTag() == "!!merge" {
				merged = append(merged, value)
			} else if !seen[key.Value] {
				seen[key.Value] = true
				dst = append(appendJSON(append(jsontext.AppendReadable(dst, key.Value), ':'), value), ',')
			}
		}
	}

	for _, m := range merged {
		dst = appendMembers(dst, m, seen)
	}
	return dst
}
