package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/textfile"
)

// A configuration maps flat keys to strings. This file turns the arrays, objects and units of people's files into that form, so that
// the cluster stores only what every release can read.

// member is a member of a JSON object.
type member struct {
	name  string
	value json.RawMessage
}

// membersOf returns the members of a JSON object in their order.
func membersOf(object json.RawMessage) (out []member, err error) {
	d := json.NewDecoder(bytes.NewReader(object))
	if _, err := d.Token(); err != nil {
		return nil, err
	}

	for d.More() {
		name, err := d.Token()
		if err != nil {
			return nil, err
		}
		m := member{name: fmt.Sprint(name)}
		if err := d.Decode(&m.value); err != nil {
			return nil, err
		}
		out = append(out, m)
	}

	return out, nil
}

// isKey reports whether name is one of keys, or its override for a topic.
func isKey(name string, keys ...string) bool {
	if _, key, ok := SplitOverride(name); ok {
		name = key
	}
	return slices.Contains(keys, name)
}

// maxNesting limits the objects inside each other that make up one key.
const maxNesting = 16

// flatten adds the members of an object to config. The names of nested objects are joined by dots.
func flatten(config map[string]string, object json.RawMessage, names ...string) error {
	if len(names) > maxNesting {
		return fmt.Errorf("%s is nested more than %d levels deep: write its keys with dots", clip(names[0], 100), maxNesting)
	}
	members, err := membersOf(object)
	if err != nil {
		return err
	}

	own := map[string]bool{}
	for _, m := range members {
		path := append(slices.Clip(names), m.name)
		key := strings.Join(path, ".")
		text, whole, err := textOf(key, m.value)

		earlier, taken := config[key]
		switch {
		case err != nil:
		case !whole:
			err = flatten(config, m.value, path...)
		case taken && !own[key]:
			err = fmt.Errorf("%s is set twice, in nested and in dotted form: remove one", key)
		case taken && !mayReplace(key, earlier, text):
			err = fmt.Errorf("%s is set twice: %s", key, keepOne)
		default:
			config[key], own[key] = text, true
		}

		if err != nil {
			return err
		}
	}

	return nil
}

// textOf returns the value of a key. whole is false for an object whose members are keys of their own.
func textOf(key string, raw json.RawMessage) (text string, whole bool, err error) {
	switch {
	case raw[0] == '[':
		text, err = listOf(key, raw)
	case raw[0] != '{':
		text, err = scalarOf(key, raw)
	case isKey(key, "format.generic.mapping", "events.model"):
		var b bytes.Buffer
		err = json.Compact(&b, raw)
		text = b.String()
	case isKey(key, smt.TypesKey, smt.RenamesKey, smt.TableRenamesKey):
		text, err = pairsOf(key, raw, "%s:%s", ",")
	case isKey(key, TablePropertiesKey):
		text, err = pairsOf(key, raw, "%s=%s", ",")
	case isKey(key, "silver.columns.computed"):
		text, err = pairsOf(key, raw, "%q: %s", ", ")
		text = "{" + text + "}"
	default:
		return "", false, nil
	}

	return text, true, err
}

// listOf joins the elements of an array by commas.
func listOf(key string, array json.RawMessage) (string, error) {
	var elements []json.RawMessage
	if err := json.Unmarshal(array, &elements); err != nil {
		return "", err
	}

	texts := make([]string, len(elements))
	for i, e := range elements {
		var err error
		texts[i], err = scalarOf(fmt.Sprintf("element %d of %s", i+1, key), e)
		if err != nil {
			return "", err
		}
		if strings.Contains(texts[i], ",") && !isKey(key, smt.TypesKey) { // decimal(10,2)
			return "", fmt.Errorf("element %d of %s has a comma, which would split it in two: write one value in each element", i+1, key)
		}
	}

	if len(texts) > 1 && (strings.HasSuffix(key, ".regex") || strings.HasSuffix(key, ".pattern")) {
		return "", fmt.Errorf("%s is one regular expression, not a list: join the alternatives with |", key)
	}
	return strings.Join(texts, ","), nil
}

// pairsOf formats the name and the value of each member of an object, and joins the results.
func pairsOf(key string, object json.RawMessage, format, separator string) (string, error) {
	members, err := membersOf(object)
	if err != nil {
		return "", err
	}

	pairs := make([]string, len(members))
	for i, m := range members {
		value, err := scalarOf(m.name+" in "+key, m.value)
		if err != nil {
			return "", err
		}
		pairs[i] = fmt.Sprintf(format, m.name, strings.TrimSpace(value))
	}

	return strings.Join(pairs, separator), nil
}

// scalarOf returns the content of a string, and numbers and booleans as they are written.
func scalarOf(what string, raw json.RawMessage) (string, error) {
	var s string
	if len(raw) == 0 || json.Unmarshal(raw, &s) == nil {
		return s, nil
	}
	if raw[0] == '{' || raw[0] == '[' {
		return "", fmt.Errorf("%s is a list or an object: use a string or a number", what)
	}
	return string(raw), nil
}

// WithoutUnit returns the plain number for a size such as 64Mi in a key that ends with .bytes, and for a duration such as 5s or 7d in
// one that ends with .ms. It returns any other value as it is.
func WithoutUnit(key, value string) string {
	text := strings.ReplaceAll(value, " ", "")
	if strings.TrimRight(text, "0123456789") != text {
		return value
	}
	if n, ok := textfile.Size(text); ok && strings.HasSuffix(key, ".bytes") {
		return strconv.FormatInt(n, 10)
	}

	factor := int64(1)
	if days, ok := strings.CutSuffix(text, "d"); ok && strings.Trim(days, "0123456789.") == "" {
		text, factor = days+"h", 24
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 && d%time.Millisecond == 0 && strings.HasSuffix(key, ".ms") {
		return strconv.FormatInt(d.Milliseconds()*factor, 10)
	}
	return value
}
