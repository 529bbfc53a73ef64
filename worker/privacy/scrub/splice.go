package scrub

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/text/jsontext"
)

// Every record of a topic with an excluded column is edited. The general code reads and copies a record once for each level of its nesting,
// so this file has a shortcut that reads and copies a usual record only once.

// splicer copies a text, and replaces some of its values.
type splicer struct {
	envelope
	text string
	// isInitial marks the results of initial for the paths.
	isInitial [256]bool
	// out has the result for the first copied bytes of the text.
	out    []byte
	copied int
}

// spliced returns what inPayload would make of a text. It reports false unless that is a single JSON object without a schema, in which the
// columns have exactly their listed names.
func (e envelope) spliced(text string) (_ []byte, ok bool) {
	if !strings.HasPrefix(text, "{") || mayBeWrapped(text) {
		return nil, false
	}

	s := splicer{envelope: e, text: text, out: make([]byte, 0, len(text))}
	for _, p := range e.paths {
		s.isInitial[initial(p.text)] = true
	}

	if s.object(0, 0, len(e.images) == 0) != len(text) {
		return nil, false
	}
	return append(s.out, text[s.copied:]...), true
}

// object edits the row or other object at i. It returns the index after it, or -1 if that takes the general code.
func (s *splicer) object(i, depth int, isRow bool) int {
	for image := range s.images {
		isRow = isRow || strings.HasPrefix(s.text[i:], image)
	}

	i, more := jsontext.Open(s.text, i, '}')
	for more {
		name, isEscaped, at := jsontext.Member(s.text, i)
		if at < 0 || isEscaped {
			return -1
		}

		if !isRow && depth == 0 && strings.HasPrefix(s.text[at:], "{") {
			i = s.object(at, depth+1, slices.Contains(rowMembers, name))
		} else {
			i = s.member(name, at, depth+1, isRow)
		}
		if i < 0 {
			return -1
		}
		i, more = jsontext.Next(s.text, i, '}')
	}

	return i
}

// member is like object for the value of a member.
func (s *splicer) member(name string, at, depth int, inRow bool) int {
	v := jsontext.ValueAt(s.text, at)
	if v.End < 0 || depth+v.Depth > jsontext.MaxDepth {
		return -1
	}

	if !inRow {
		if v.Depth > 0 || s.text[at] == '"' {
			s.replace(v, s.inMember(name, v.In(s.text)))
		}
		return v.End
	}
	if describesUpdate(name) {
		return -1
	}

	if first := initial(name); first != 0 && !s.isInitial[first] && !s.isInitial[0] { // No path may touch it.
		return v.End
	}

	for _, p := range s.paths {
		if name == p.text {
			s.replace(v, null)
			break
		}
		if p.mayTouch(name) && p.touches(name, nil) { // The result depends on the other members.
			return -1
		}
	}

	return v.End
}

func (s *splicer) replace(v jsontext.Span, edited string) {
	if edited != v.In(s.text) {
		s.out = append(append(s.out, s.text[s.copied:v.Start]...), edited...)
		s.copied = v.End
	}
}
