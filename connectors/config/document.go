package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/textfile"
)

// Document is a connector in a file or request.
type Document struct {
	Name    string            `json:"name"` // empty if the text does not name it
	Config  map[string]string `json:"config"`
	Initial string            `json:"initial_state,omitempty"` // empty for none
}

// Documents parses connectors in all forms in which people store them: the body of POST /connectors (name, config,
// initial_state), the answer of GET /connectors/{c}, only the configuration, a list of these, the answer of GET
// /connectors?expand=info, and the properties files of Kafka Connect.
func Documents(text string) ([]Document, error) {
	text = strings.TrimSpace(text)
	switch {
	case text == "":
		return nil, errors.New("the file is empty")
	case text[0] == '[':
		var list []json.RawMessage
		if err := unmarshal(text, &list); err != nil {
			return nil, err
		}
		var out []Document
		for i, raw := range list {
			d, err := parseObject(raw)
			if err != nil {
				return nil, fmt.Errorf("connector %d of the list: %w", i+1, err)
			}
			out = append(out, d...)
		}
		return out, nil
	case text[0] == '{':
		var whole json.RawMessage
		if err := unmarshal(text, &whole); err != nil {
			return nil, err
		}
		return parseObject(whole)
	}
	ps, err := textfile.Properties(text)
	if err != nil {
		return nil, err
	}
	config := make(map[string]string, len(ps))
	for _, p := range ps {
		if strings.ContainsAny(p.Key, "{}\"`") || strings.HasPrefix(p.Key, "//") {
			return nil, &textfile.Error{Line: p.Line, Column: 1, Problem: "this is neither JSON nor key=value",
				Hint: "a JSON file begins with { and has no comments"}
		}
		if v := strings.TrimSpace(p.Value); len(v) > 1 && v[0] == '"' && strings.IndexByte(v[1:], '"') == len(v)-2 {
			return nil, &textfile.Error{Line: p.Line, Column: 1, Hint: "write it without them",
				Problem: "the quotes around the value of " + p.Key + " would be part of it"}
		}
		config[p.Key] = p.Value
	}
	return []Document{{Name: config["name"], Config: config}}, nil
}

func unmarshal(text string, into any) error {
	err := json.Unmarshal([]byte(text), into)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:min(int(syntax.Offset), len(text))]
		column := max(1, len(before)-strings.LastIndexByte(before, '\n')-1)
		return &textfile.Error{Line: strings.Count(before, "\n") + 1, Column: column, Problem: "not JSON: " + textfile.JSONProblem(syntax)}
	}
	return err
}

func parseObject(raw json.RawMessage) ([]Document, error) {
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(raw, &doc); err != nil {
		return nil, errors.New("a connector must be a JSON object")
	}
	if inner := doc["config"]; isObject(inner) {
		var d Document
		var err error
		if d.Config, err = configOf(inner); err != nil {
			return nil, err
		}
		for _, m := range []struct {
			name string
			to   *string
		}{{"name", &d.Name}, {"initial_state", &d.Initial}} {
			if *m.to, err = scalarOf(m.name, doc[m.name]); err != nil {
				return nil, err
			}
		}
		if d.Name = strings.TrimSpace(d.Name); d.Name == "" {
			d.Name = d.Config["name"]
		} else if d.Config["name"] == "" {
			d.Config["name"] = d.Name
		}
		return []Document{d}, nil
	}
	// By name, like the answer of GET /connectors?expand=info.
	var out []Document
	for _, name := range slices.Sorted(maps.Keys(doc)) {
		var member struct {
			Info json.RawMessage `json:"info"`
		}
		if !isObject(doc[name]) || json.Unmarshal(doc[name], &member) != nil || !isObject(member.Info) {
			out = nil
			break
		}
		d, err := parseObject(member.Info)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		out = append(out, d...)
	}
	if out != nil {
		return out, nil
	}
	config, err := configOf(raw)
	if err != nil {
		return nil, err
	}
	return []Document{{Name: config["name"], Config: config}}, nil
}

func isObject(raw json.RawMessage) bool {
	return bytes.HasPrefix(bytes.TrimSpace(raw), []byte("{"))
}

func configOf(raw json.RawMessage) (map[string]string, error) {
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(raw, &doc); err != nil {
		return nil, err
	}
	out := make(map[string]string, len(doc))
	for k, v := range doc {
		s, err := scalarOf(k, v)
		if err != nil {
			return nil, err
		}
		out[k] = s
	}
	return out, nil
}

// scalarOf returns the content of a string, and numbers and booleans as they are written.
func scalarOf(key string, raw json.RawMessage) (string, error) {
	var s string
	if len(raw) == 0 || json.Unmarshal(raw, &s) == nil {
		return s, nil
	}
	if raw[0] == '{' || raw[0] == '[' {
		return "", fmt.Errorf("%s: a value must be a string or a number, not %s", key, raw)
	}
	return string(raw), nil
}
