package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// hidden replaces PASSWORD values.
const hidden = "[hidden]"

// value is a parsed configuration value with the text that is shown.
type value struct {
	null bool
	text string
	num  int64
	list []string
}

// invalid returns the text of Kafka's ConfigException. It shows only the first line of a value, and no secrets.
func invalid(v, key, reason string) string {
	if v != "null" {
		v = Hide(key, v)
	}
	if first, _, more := strings.Cut(v, "\n"); more {
		v = first + " …"
	}
	return fmt.Sprintf("Invalid value %s for configuration %s: %s", clip(v, 300), clip(key, 300), clip(reason, 4000))
}

// parse parses the text of a value. problem is the reason why it is invalid, or "".
func (d *Definition) parse(s string) (v value, problem string) {
	switch d.Type {
	case Boolean:
		t := strings.ToLower(strings.TrimSpace(s))
		if t != "true" && t != "false" {
			return value{null: true}, "Expected value to be either true or false"
		}
		v.text = t
		if t == "true" {
			v.num = 1
		}
	case Int, Short, Long:
		n, err := strconv.ParseInt(strings.TrimSpace(s), 10, map[Type]int{Short: 16, Int: 32, Long: 64}[d.Type])
		if err != nil {
			return value{null: true}, "Not a number of type " + string(d.Type)
		}
		v.num, v.text = n, strconv.FormatInt(n, 10)
	case Double:
		t := strings.TrimSpace(s)
		if _, err := strconv.ParseFloat(t, 64); err != nil {
			return value{null: true}, "Not a number of type DOUBLE"
		}
		v.text = t
	case List:
		v.list = splitList(s)
		v.text = strings.Join(v.list, ",")
	case Class:
		t := strings.TrimSpace(s)
		if d.resolve != nil && !d.resolve(t) {
			return value{null: true}, "Class " + t + " could not be found." + classHint(t)
		}
		v.text = t
	case Password:
		v.text = s
	default:
		v.text = strings.TrimSpace(s)
	}

	return v, ""
}

// shown returns the value as REST shows it: nil for a null, and never a password.
func (d *Definition) shown(v value) *string {
	switch {
	case v.null:
		return nil
	case d != nil && d.Type == Password:
		return new(hidden)
	default:
		return new(v.text)
	}
}

// splitList splits a comma-separated list and trims its members. An empty text is an empty list.
func splitList(s string) []string {
	s = strings.TrimSpace(s)
	if s == "" {
		return nil
	}
	parts := strings.Split(s, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// atLeast is Kafka's Range.atLeast.
func atLeast(low int64) check {
	return func(v value) string {
		switch {
		case v.null:
			return "Value must be non-null"
		case v.num < low:
			return "Value must be at least " + strconv.FormatInt(low, 10)
		}
		return ""
	}
}

// oneOf is Kafka's ValidString.in.
func oneOf(allowed ...string) check {
	return func(v value) string {
		for _, a := range allowed {
			if !v.null && v.text == a {
				return ""
			}
		}
		return "String must be one of: " + strings.Join(allowed, ", ")
	}
}

// oneOfAnyCase is Kafka's CaseInsensitiveValidString.
func oneOfAnyCase(allowed ...string) check {
	return func(v value) string {
		for _, a := range allowed {
			if !v.null && strings.EqualFold(v.text, a) {
				return ""
			}
		}
		return "String must be one of (case insensitive): " + strings.Join(allowed, ", ")
	}
}

// connectorName is Kafka's rule for names: not empty, and without invisible characters.
func connectorName(v value) string {
	if v.null {
		return "" // reported already: a required key is missing
	}
	if v.text == "" {
		return "String may not be empty"
	}

	var bad []string
	for _, r := range v.text {
		if unicode.IsControl(r) {
			bad = append(bad, strconv.Itoa(int(r)))
		}
	}

	if len(bad) > 0 {
		return "String may not contain control sequences but had the following ASCII chars: " + strings.Join(bad, ", ")
	}
	return ""
}

// uniqueAliases is Kafka's rule for the lists of transforms and predicates.
func uniqueAliases(v value) string {
	seen := map[string]bool{}
	for _, a := range v.list {
		if seen[a] {
			return "Duplicate alias provided."
		}
		seen[a] = true
	}
	return ""
}

// noEmptyMembers refuses "a,,b".
func noEmptyMembers(v value) string {
	if slices.Contains(v.list, "") {
		return "a list element is empty; remove the extra comma"
	}
	return ""
}

// topicNames refuses names that no topic can have: a connector would wait for such a topic forever.
func topicNames(v value) string {
	if reason := noEmptyMembers(v); reason != "" {
		return reason
	}

	for _, t := range v.list {
		if t == "." || t == ".." || len(t) > 249 || strings.ContainsFunc(t, func(r rune) bool {
			isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
			isDigit := r >= '0' && r <= '9'
			return !isLetter && !isDigit && r != '.' && r != '_' && r != '-'
		}) {
			return fmt.Sprintf("%q cannot be the name of a Kafka topic: topic names consist of up to 249 letters, digits, '.', '_' and '-'; use "+
				"topics.regex for patterns", t)
		}
	}

	return ""
}

// goRegex refuses what Go's regular expressions do not support. They run in linear time and have no look-around and no
// back-references, unlike java.util.regex.
func goRegex(v value) string {
	if v.null || v.text == "" {
		return ""
	}
	if _, err := compileFull(v.text); err != nil {
		return fmt.Sprintf("Invalid regex: %v; look-around, back-references and possessive quantifiers are not supported", err)
	}
	return ""
}

// compileFull compiles an expression that must match the whole text, as in Kafka Connect.
func compileFull(expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil {
		return nil, err
	}
	return regexp.Compile(`^(?:` + expr + `)$`)
}
