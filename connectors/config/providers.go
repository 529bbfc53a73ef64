package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Kafka Connect has further providers of secrets, such as Strimzi's ${secrets:…}. Sluice would use such a reference as plain text, so that
// a salt or a password would be the text in the file. A new value must therefore mark that text as literal with a second dollar sign.

// anyReference matches a reference to any provider, with the dollar sign that may escape it.
var anyReference = regexp.MustCompile(`(\$?)\$\{([A-Za-z][\w.-]*):[^}]*\}`)

func isBuiltInProvider(name string) bool {
	return name == "env" || name == "file" || name == "directory"
}

// unescapeReferences replaces $${provider:…} by ${provider:…}. Before a built-in provider, a dollar sign is ordinary text.
func unescapeReferences(value string) string {
	if !strings.Contains(value, "$${") {
		return value
	}
	return anyReference.ReplaceAllStringFunc(value, func(ref string) string {
		m := anyReference.FindStringSubmatch(ref)
		if isBuiltInProvider(m[2]) {
			return ref
		}
		return ref[len(m[1]):]
	})
}

// unknownProvider returns the first provider in a value that is neither built in nor escaped, or "".
func unknownProvider(value string) string {
	for _, m := range anyReference.FindAllStringSubmatch(value, -1) {
		if m[1] == "" && !isBuiltInProvider(m[2]) {
			return m[2]
		}
	}
	return ""
}

// UnknownReference is a reference to a provider that Sluice does not have. It does not contain the value, which may be a secret.
type UnknownReference struct{ Key, Provider string }

// WayOut returns a sentence that names the alternatives.
func (u UnknownReference) WayOut() string {
	literal := fmt.Sprintf("write $${%s:…} with two dollar signs if you mean the text itself", u.Provider)
	if !MayRefer(u.Key) {
		return "This property cannot refer to a secret: enter its value directly, or " + literal + "."
	}
	return "Use ${env:VARIABLE}, ${file:PATH:KEY} or, for a mounted Kubernetes Secret, ${directory:PATH:KEY}; or " + literal + "."
}

// UnknownReferences returns the references of an accepted configuration that are used as plain text.
func UnknownReferences(props map[string]string, d Defaults) []UnknownReference {
	suspect := false
	pointers := make(map[string]*string, len(props))
	for k, v := range props {
		pointers[k] = &v
		suspect = suspect || unknownProvider(v) != ""
	}
	p := d.registry().Connector(props["connector.class"])
	if p == nil || !suspect {
		return nil
	}
	return evaluate(p, pointers, d.ForTasks()).unknownReferences()
}

// unknownReferences leaves out properties that are ignored, in which people keep notes.
func (e *evaluation) unknownReferences() (all []UnknownReference) {
	for _, key := range slices.Sorted(maps.Keys(e.props)) {
		used := slices.Contains(e.known, key) || MayRefer(key)
		if e.props[key] == nil || !used {
			continue
		}
		if provider := unknownProvider(*e.props[key]); provider != "" {
			all = append(all, UnknownReference{Key: key, Provider: provider})
		}
	}
	return all
}

// refuseUnknownReferences refuses the references to unknown providers in values that are new or changed.
func (e *evaluation) refuseUnknownReferences() {
	for _, u := range e.unknownReferences() {
		if !e.defaults.accepted && *e.props[u.Key] != e.defaults.Current[u.Key] {
			e.message(u.Key, fmt.Sprintf("%s refers to ${%s:…}, but Sluice has no such provider. %s", u.Key, u.Provider, u.WayOut()))
		}
	}
}
