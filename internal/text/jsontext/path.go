package jsontext

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Path leads to parts of a value.
type Path []step

// step selects members of an object, elements of an array, or whichever there is.
type step struct {
	object, array, all bool
	key                string
	index              int64 // from the end if it is negative
}

// Index returns the path to an element of an array. The first is 0 and the last -1.
func Index(i int64) Path { return Path{{array: true, index: i}} }

// maxPath limits the length of a path, since each step reads the text again.
const maxPath = 1000

var (
	stepText = regexp.MustCompile(`^(?:\."((?:[^"\\]|\\.)*)"|\.([^."\[][^.\[]*)|\[(\*|#|#?-\d+|\d+)\])`)
	escapes  = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
	tildes   = strings.NewReplacer("~1", "/", "~0", "~")
)

// ParsePath parses $.a."b c"[0][*], a pointer such as /a/0, or a single key.
func ParsePath(text string) (p Path, err error) {
	switch {
	case len(text) > maxPath:
		return nil, fmt.Errorf("a JSON path may have %d characters", maxPath)
	case text == "":
		return nil, nil
	case text[0] == '/':
		for key := range strings.SplitSeq(text[1:], "/") {
			i, err := strconv.ParseInt(key, 10, 64)
			p = append(p, step{object: true, key: tildes.Replace(key), array: err == nil && i >= 0 && strconv.FormatInt(i, 10) == key, index: i})
		}
		return p, nil
	case text[0] != '$':
		return Path{{object: true, key: text}}, nil
	}

	for rest := text[1:]; rest != ""; {
		m := stepText.FindStringSubmatch(rest)
		if m == nil || m[2] == "**" {
			return nil, fmt.Errorf(`the JSON path %q is not valid at %q: write $.key, $."a key", $[0], $[-1] or $[*]`, text, rest)
		}

		i, err := strconv.ParseInt(strings.TrimPrefix(m[3], "#"), 10, 64)
		p = append(p, step{
			object: m[3] == "",
			key:    escapes.Replace(m[1]) + m[2],
			array:  err == nil || m[3] == "*",
			index:  i,
			all:    m[2]+m[3] == "*",
		})
		rest = rest[len(m[0]):]
	}

	return p, nil
}

// Wild reports whether the path can lead to several parts.
func (p Path) Wild() bool { return slices.ContainsFunc(p, func(s step) bool { return s.all }) }

// Find calls f with each part of a text that the path leads to. Of equal keys the first counts.
func (p Path) Find(s string, f func(part string)) {
	s = strings.TrimSpace(s)
	if len(p) == 0 {
		f(s)
		return
	}

	st := p[0]
	if (s[0] != '{' || !st.object) && (s[0] != '[' || !st.array) {
		return
	}
	if st.index < 0 && s[0] == '[' {
		st.index += Len(s)
	}

	for key, value := range Members(s) {
		if st.all || (key == "" && st.index == 0) || (key != "" && Unquote(key) == st.key) {
			p[1:].Find(value, f)
			if !st.all {
				return
			}
		}
		st.index--
	}
}
