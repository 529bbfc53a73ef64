package eventmodel

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"sluice.io/sluice/internal/text/jsontext"
)

// A path names members of an event's data: email, or address.street for a member of an object. It passes through lists, so
// contacts.email is that member of each element. A name may itself have dots in it.

// isPath reports whether a name may be that of an inner member.
func isPath(name string) bool { return strings.Contains(name, ".") }

// members are those of a JSON object.
type members map[string]json.RawMessage

func membersOf(data json.RawMessage) (m members, err error) {
	err = json.Unmarshal(object(data), &m)
	return m, err
}

func (m members) encode() (json.RawMessage, error) { return jsontext.MarshalReadable(m) }

// replacer returns the value that takes the place of another.
type replacer func(json.RawMessage) (json.RawMessage, error)

// replaceMember replaces the value of a member, unless it is null or absent, and reports whether it did.
func (m members) replaceMember(name string, with replacer) (found bool, err error) {
	v := bytes.TrimSpace(m[name])
	if len(v) == 0 || string(v) == "null" {
		return false, nil
	}
	m[name], err = with(v)
	return true, err
}

// replace replaces all values at a path that are not null. nested reports whether one of them was in an inner object.
func (m members) replace(path string, with replacer) (found, nested bool, err error) {
	found, err = m.replaceMember(path, with)
	for i := 0; i < len(path) && err == nil; i++ {
		if path[i] != '.' {
			continue
		}
		_, err = m.replaceMember(path[:i], func(v json.RawMessage) (json.RawMessage, error) {
			v, there, err := replaceIn(v, path[i+1:], with)
			nested = nested || there
			return v, err
		})
	}

	return found || nested, nested, err
}

// replaceIn is replace for any value.
func replaceIn(v json.RawMessage, path string, with replacer) (_ json.RawMessage, found bool, err error) {
	var whole any
	switch v[0] {
	case '{':
		var m members
		m, err = membersOf(v)
		if err == nil {
			found, _, err = m.replace(path, with)
		}
		whole = m
	case '[':
		var list []json.RawMessage
		err = json.Unmarshal(v, &list)
		for i := 0; i < len(list) && err == nil; i++ {
			var there bool
			list[i], there, err = replaceIn(list[i], path, with)
			found = found || there
		}
		whole = list
	}

	if err != nil || !found {
		return v, false, err
	}
	v, err = jsontext.MarshalReadable(whole)
	return v, true, err
}

// misfit returns the beginning of a path at which v has a text, a number or a truth value, although the path goes on.
func misfit(v any, path string) (at string, found bool) {
	switch v := v.(type) {
	case nil:
	case []any:
		for _, element := range v {
			at, found = misfit(element, path)
			if found {
				return at, true
			}
		}
	case map[string]any:
		if _, isName := v[path]; isName {
			break
		}

		for i := range len(path) {
			if path[i] != '.' {
				continue
			}
			at, found = misfit(v[path[:i]], path[i+1:])
			if found {
				return strings.TrimSuffix(path[:i]+"."+at, "."), true
			}
		}
	default:
		return "", true
	}

	return "", false
}

// checkPaths refuses an event in whose data a personal path cannot be followed, since what is there instead would not be encrypted.
func (t *aggregateType) checkPaths(e *Event) error {
	if t == nil || !slices.ContainsFunc(t.personal, isPath) {
		return nil
	}
	var data any
	dec := json.NewDecoder(bytes.NewReader(e.Data))
	dec.UseNumber()
	if err := dec.Decode(&data); err != nil {
		return refuse(Invalid, "the data of %s: %v", e.Type, err)
	}

	for _, path := range t.personal {
		if at, found := misfit(data, path); found && at != "" && !t.covers(at) {
			return refuse(Invalid, "%s of %s must be an object or a list of objects, since %s is personal, and would be stored unencrypted "+
				"forever: to accept any value, list %s under personal", at, e.Type, path, at)
		}
	}

	return nil
}

// blank sets the values at paths to null, and returns the paths that had others.
func (m members) blank(paths []string) (had []string, err error) {
	for _, path := range paths {
		found, _, err := m.replace(path, func(json.RawMessage) (json.RawMessage, error) { return json.RawMessage("null"), nil })
		if err != nil {
			return nil, err
		}
		if found {
			had = append(had, path)
		}
	}

	return had, nil
}

// under returns the rest of a path below another one, and reports whether it is that one or below it.
func under(path, outer string) (rest string, ok bool) {
	if path == outer {
		return "", true
	}
	return strings.CutPrefix(path, outer+".")
}

// covers reports whether what is at a path is encrypted.
func (t *aggregateType) covers(path string) bool {
	return slices.ContainsFunc(t.personal, func(outer string) bool { _, ok := under(path, outer); return ok })
}
