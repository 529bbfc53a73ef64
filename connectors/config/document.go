package config

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/text/textfile"
)

// Document is a connector in a file or request.
type Document struct {
	Name    string            `json:"name"` // empty if the text does not name it
	Config  map[string]string `json:"config"`
	Initial string            `json:"initial_state,omitempty"` // empty for none
	// State is RUNNING, PAUSED or STOPPED if the text sets a state that an existing connector shall have, too. Initial then has it as well.
	State string `json:"state,omitempty"`

	literal map[string]bool
	// repetition is the error for a property that occurs twice in the lines of a properties file, or nil.
	repetition error
}

// Literal reports whether the value of a key is to be taken as it is, and not as @FILE or as a number with a unit. A file says so by
// escaping the value's first character: with a backslash in properties, and as \uXXXX in JSON. In YAML the value has the tag !!str.
func (d Document) Literal(key string) bool { return d.literal[key] }

// literalKeys returns the members of a JSON object that are strings whose first character is escaped.
func literalKeys(object json.RawMessage) map[string]bool {
	members, _ := membersOf(object) // configOf reports the error.
	literal := map[string]bool{}
	for _, m := range members {
		literal[m.name] = bytes.HasPrefix(m.value, []byte(`"\u`))
	}
	return literal
}

// Documents parses connectors in all forms in which people store them. As JSON or YAML: the body of POST /connectors (name, config,
// initial_state), the answer of GET /connectors/{c}, only the configuration, Strimzi's KafkaConnector, an array or a Kubernetes List
// of these, and the answer of GET /connectors?expand=info. And the properties files of Kafka Connect.
//
// Arrays, objects and units become the strings that their keys take.
//
// A property that is set twice is refused, because one of its values would be lost.
func Documents(text string) ([]Document, error) {
	_, err := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowInvalidUTF8(true)).ReadValue()
	if at, ok := errors.AsType[*jsontext.SyntacticError](err); ok && errors.Is(err, jsontext.ErrDuplicateName) {
		return nil, setTwice(at.JSONPointer.LastToken(), 1+strings.Count(text[:at.ByteOffset], "\n"))
	}

	all, err := FileDocuments("", text)
	if len(all) == 1 && all[0].repetition != nil {
		return nil, all[0].repetition
	}
	return all, err
}

const keepOne = "keep one, and give it all the values that you need"

func setTwice(key string, line int) error {
	return &textfile.Error{Line: line, Column: 1, Problem: key + " is set twice", Hint: keepOne}
}

// mayReplace reports whether a file's later value of a property may replace its earlier one, as in Kafka Connect. A list of hidden columns
// may not, because the columns of the earlier list would be readable. Neither may a list of transforms, or of the fields that one hides.
func mayReplace(key, earlier, later string) bool {
	mayHide := isKey(key, MaskKey, ExcludeKey, BronzeExcludeKey, "column.exclude.list", "field.exclude.list") || transformList.MatchString(key)
	return earlier == later || !mayHide
}

var transformList = regexp.MustCompile(`(^|\.)transforms(\..+\.(fields|exclude|blacklist))?$`)

// FileDocuments is Documents for the text of a file. Its name decides whether lines of "key: value" are YAML or properties. A repeated
// property in JSON or in properties is refused only if mayReplace forbids it.
func FileDocuments(name, text string) ([]Document, error) {
	all, err := parseDocuments(strings.ToLower(filepath.Ext(name)), text)
	for _, d := range all {
		for k, v := range d.Config {
			if !d.Literal(k) {
				d.Config[k] = WithoutUnit(k, v)
			}
		}
	}
	return all, err
}

func parseDocuments(extension, text string) ([]Document, error) {
	content := strings.TrimSpace(text)
	isYAML, flat := syntaxOf(text)
	switch {
	case content == "":
		return nil, errors.New("the file is empty")
	case content[0] == '[' || content[0] == '{':
		return jsonDocuments(content)
	case noBreakSpace.MatchString(text) && extension != ".properties":
		line := 1 + strings.Count(text[:noBreakSpace.FindStringIndex(text)[1]], "\n")
		return nil, &textfile.Error{
			Line:   line,
			Column: 1,
			Problem: "there is a no-break space before or after the property name, possibly " +
				"copied from a web page",
			Hint: "replace it with a normal space",
		}
	case !isYAML || extension == ".properties":
		return propertiesDocument(content)
	}

	all, err := yamlDocuments(text)
	if flat && extension != ".yaml" && extension != ".yml" && (errors.Is(err, errNotYAML) || doubledBackslash.MatchString(text)) {
		return propertiesDocument(content)
	}
	return all, err
}

// noBreakSpace finds one where YAML needs a space. It would become a part of the key or of the value.
var noBreakSpace = regexp.MustCompile(`(?m)^ *([\w.-]+:\x{a0}|\x{a0}[\x{a0} ]*[\w.-]+:)`)

// doubledBackslash finds a value without quotes in which a backslash is escaped. Only properties need that.
var doubledBackslash = regexp.MustCompile(`(?m)^[^\s#]+ *: +([^"'\s\[{].*)?\\\\`)

func jsonDocuments(text string) ([]Document, error) {
	var whole json.RawMessage
	if err := unmarshal(text, &whole); err != nil {
		return nil, err
	}
	var list []json.RawMessage
	if json.Unmarshal(whole, &list) != nil {
		return parseObject(whole)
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
}

func propertiesDocument(text string) ([]Document, error) {
	ps, err := textfile.Properties(text)
	if err != nil {
		return nil, err
	}

	config := make(map[string]string, len(ps))
	literal := map[string]bool{}
	var repetition error
	for _, p := range ps {
		if earlier, isRepeated := config[p.Key]; isRepeated {
			repetition = setTwice(p.Key, p.Line)
			if !mayReplace(p.Key, earlier, p.Value) {
				return nil, repetition
			}
		}

		literal[p.Key] = strings.HasPrefix(p.RawValue, `\`)
		if strings.ContainsAny(p.RawKey, "{}\"`") || strings.HasPrefix(p.RawKey, "//") {
			return nil, &textfile.Error{
				Line:    p.Line,
				Column:  1,
				Problem: "this is neither JSON nor key=value",
				Hint:    "a JSON file begins with { and has no comments",
			}
		}

		if v := strings.TrimSpace(p.Value); !literal[p.Key] && len(v) > 1 && v[0] == '"' && strings.IndexByte(v[1:], '"') == len(v)-2 {
			return nil, &textfile.Error{
				Line:    p.Line,
				Column:  1,
				Hint:    "write it without them",
				Problem: "the quotes around the value of " + p.Key + " would be part of it",
			}
		}
		config[p.Key] = p.Value
	}

	return []Document{{Name: config["name"], Config: config, literal: literal, repetition: repetition}}, nil
}

func unmarshal(text string, into any) error {
	err := json.Unmarshal([]byte(text), into)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:min(int(syntax.Offset), len(text))]
		column := max(1, len(before)-strings.LastIndexByte(before, '\n')-1)
		return &textfile.Error{Line: strings.Count(before, "\n") + 1, Column: column, Problem: "not JSON: " + syntax.Error()}
	}
	return err
}

func parseObject(raw json.RawMessage) ([]Document, error) {
	var doc map[string]json.RawMessage
	if err := json.Unmarshal(raw, &doc); err != nil {
		return nil, errors.New("a connector must be an object of properties and values")
	}
	if isResourceList(doc) {
		return jsonDocuments(string(doc["items"]))
	}
	if isObject(doc["spec"]) && doc["kind"] != nil {
		return resourceDocument(raw)
	}

	if inner := doc["config"]; isObject(inner) {
		if err := refuseTypos(doc); err != nil {
			return nil, err
		}
		d := Document{literal: literalKeys(inner)}
		var err error
		d.Config, err = configOf(inner)
		if err != nil {
			return nil, err
		}

		for _, m := range []struct {
			name string
			to   *string
		}{{"name", &d.Name}, {"initial_state", &d.Initial}} {
			*m.to, err = scalarOf(m.name, doc[m.name])
			if err != nil {
				return nil, err
			}
		}

		_ = d.setState("state", doc["state"]) // other tools store their own values there, such as present
		d.Name = strings.TrimSpace(d.Name)
		if d.Name == "" {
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
	return []Document{{Name: config["name"], Config: config, literal: literalKeys(raw)}}, nil
}

func isObject(raw json.RawMessage) bool {
	return bytes.HasPrefix(bytes.TrimSpace(raw), []byte("{"))
}

func configOf(object json.RawMessage) (map[string]string, error) {
	config := map[string]string{}
	return config, flatten(config, object)
}

// setState sets the state to the value of a member, which may be missing.
func (d *Document) setState(member string, raw json.RawMessage) error {
	text, err := scalarOf(member, raw)
	if err != nil || text == "" {
		return err
	}

	state := strings.ToUpper(text)
	if !slices.Contains([]string{"RUNNING", "PAUSED", "STOPPED"}, state) {
		return fmt.Errorf("%s is %q: use running, paused or stopped", member, text)
	}
	d.State = state
	d.Initial = state
	return nil
}
