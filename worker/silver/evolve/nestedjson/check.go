package nestedjson

import (
	"regexp"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// Findings say how a JSON text differs from that type. With a Misfit, some of it cannot be stored exactly, so the table keeps the text as a
// rescued value.

// Check returns the findings of Read. It is faster, because it builds no structs and lists.
func (l *Layout) Check(text string) Findings {
	r := Reader{text: text}
	if !isWhole(text, r.check(l.root, jsontext.Space(text, 0))) {
		return Malformed | Misfit
	}
	return r.findings
}

// check is like Reader.value, but only notes the findings of the value at i. It returns the index after it, or -1 if the text is not JSON.
// It leaves all but the most common values to that method, including the first element of a list, whose type was only guessed.
func (r *Reader) check(p *part, i int) int {
	if i < 0 || i >= len(r.text) {
		return -1
	}

	switch first := r.text[i]; {
	case p.kind == schema.String && first == '"' && !p.guessed:
		if end, escaped := jsontext.String(r.text, i); !escaped {
			return end
		}
	case p.kind == schema.Long || p.kind == schema.Double:
		if _, scale, end := jsontext.ShortNumber(r.text, i); end >= 0 && (scale == 0 || p.kind == schema.Double) {
			return end
		}
	case p.kind == schema.Struct && first == '{':
		return r.checkMembers(p, i)
	case p.kind == schema.Array && first == '[':
		return r.checkElements(p, i)
	}

	_, end := r.value(p, i)
	return end
}

func (r *Reader) checkMembers(p *part, i int) int {
	k := -1
	i, more := jsontext.Open(r.text, i, '}')
	for more {
		k, i = r.member(p, k+1, i)
		if k >= 0 {
			i = r.check(p.members[k], i)
		} else {
			i = r.skipUnknown(p, i)
		}

		if i < 0 {
			return -1
		}
		i, more = jsontext.Next(r.text, i, '}')
	}

	return i
}

func (r *Reader) checkElements(p *part, i int) int {
	i, more := jsontext.Open(r.text, i, ']')
	for more {
		i = r.check(p.elem, i)
		if i < 0 {
			return -1
		}
		i, more = jsontext.Next(r.text, i, ']')
	}

	return i
}

// Fixes has the types that the parts of a column need for their rescued values, by paths such as address.zip. The column's own is empty.
type Fixes map[string]string

const (
	// AnyValue is the type that holds every value, and anyElements the one that holds every list.
	AnyValue    = "string"
	anyElements = "array<string>"
	// maxFixes limits the members that a table remembers for a column (D9). The rebuild for these finds the next ones.
	maxFixes = 32
)

// unfitName matches the name of a member that a setting cannot spell, or that may be a personal ID, which no notice may contain.
var unfitName = regexp.MustCompile(`^$|[^\pL\d_ $-]|\d{4}|^[\d ]| $`)

// AddFixes adds the innermost parts that must change for a value to fit. If {"status":"-","path":"/"} arrives and status is a long, that
// member needs AnyValue. text must be valid JSON.
func (l *Layout) AddFixes(fixes Fixes, text string) { fixes.add(l.root, text, "", AnyValue) }

// add looks at one value of a part. The path gets the type fix if no member can change instead.
func (f Fixes) add(p *part, raw, path, fix string) {
	switch {
	case p.holds(raw):
	case p.kind == schema.String: // The text is not valid Unicode, which only the JSON of the whole column keeps.
		f.put("", AnyValue)
	case p.kind == schema.Array && raw[0] == '[':
		for _, element := range jsontext.Members(raw) {
			f.add(p.elem, element, path, anyElements)
		}
	case p.kind == schema.Struct && raw[0] == '{' && !p.declared: // The entry for a struct overrides those for its members.
		for quoted, value := range jsontext.Members(raw) {
			name := jsontext.Unquote(quoted)
			switch k := p.find(name); {
			case k < 0 || p.members[k].holds(value):
			case unfitName.MatchString(name):
				f.put(path, fix)
			default:
				f.add(p.members[k], value, join(path, name), AnyValue)
			}
		}
	case raw == `""` && fix == AnyValue && (p.kind == schema.Long || p.kind == schema.Double): // A declared type reads it as NULL.
		f.put(path, p.kind.String())
	default:
		f.put(path, fix)
	}
}

// EachText calls visit with the path and the JSON of each member whose type was inferred as text. It skips names that no notice may have.
func (l *Layout) EachText(column, text string, visit func(path, raw string)) {
	l.root.eachText(column, text, visit)
}

func (p *part) eachText(path, raw string, visit func(path, raw string)) {
	switch {
	case p.declared || raw == "null":
	case p.kind == schema.String:
		visit(path, raw)
	case p.kind == schema.Array && p.elem.kind == schema.Struct && strings.HasPrefix(raw, "["):
		for _, element := range jsontext.Members(raw) {
			p.elem.eachText(path, element, visit)
		}
	case p.kind == schema.Struct && strings.HasPrefix(raw, "{"):
		for quoted, value := range jsontext.Members(raw) {
			name := jsontext.Unquote(quoted)
			if k := p.find(name); k >= 0 && !unfitName.MatchString(name) {
				p.members[k].eachText(join(path, name), value, visit)
			}
		}
	}
}

func (f Fixes) put(path, fix string) {
	if f[path] != AnyValue && len(f) < maxFixes {
		f[path] = fix
	}
}

// Declaration returns a column's type with the fixes applied, such as struct<status:string,at:timestamp>. It reports false if the name of
// a member must not appear in a notice.
func (f Fixes) Declaration(t schema.Type) (string, bool) { return f.declare(t, "") }

func (f Fixes) declare(t schema.Type, path string) (string, bool) {
	switch {
	case f[path] != "":
		return f[path], true
	case t.Kind == schema.Array:
		element, ok := f.declare(*t.Elem, path)
		return "array<" + element + ">", ok
	case t.Kind != schema.Struct:
		return t.String(), true
	}

	var members []string
	for _, member := range t.Fields {
		text, ok := f.declare(member.Type, join(path, member.Name))
		if !ok || unfitName.MatchString(member.Name) {
			return "", false
		}
		members = append(members, member.Name+":"+text)
	}
	return "struct<" + strings.Join(members, ",") + ">", true
}

// holds reports whether a part stores a value exactly, apart from new members.
func (p *part) holds(raw string) bool { return !p.check(raw).Has(Misfit) }

func (p *part) check(raw string) Findings {
	r := Reader{text: raw}
	r.check(p, 0)
	return r.findings
}
