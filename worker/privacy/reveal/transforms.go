package reveal

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
)

// This file compares chains of transforms. It does not know what a transform does, except that some of them only hide.

// step is a transform.
type step struct {
	// kind is its class without the package and the side, such as MaskField.
	alias, kind string
	// hidden has the fields that it blanks or removes, and included the only ones that it keeps.
	hidden, included []string
	// rest describes all else, with the predicate, but without any alias.
	rest      string
	onlyHides bool
}

func (s step) hidesFields() bool { return len(s.hidden)+len(s.included) > 0 }

func (s step) isFilter() bool { return s.kind == "Filter" }

// replaces reports whether s does the same as old, except that it may hide more.
func (s step) replaces(old step) bool {
	includesMore := len(old.included) > 0 && (len(s.included) == 0 || len(props.ListWithout(s.included, old.included)) > 0)
	return s.rest == old.rest && !includesMore && len(props.ListWithout(old.hidden, s.hidden)) == 0
}

func stepsOf(properties map[string]string) (steps []step) {
	for _, alias := range props.ListEntries(properties["transforms"]) {
		options := optionsOf(properties, "transforms."+alias+".")
		take := func(names ...string) (entries []string) {
			for _, name := range names {
				entries = append(entries, props.ListEntries(options[name])...)
				delete(options, name)
			}
			return entries
		}

		s := step{alias: alias}
		s.kind, _, _ = strings.Cut(options["type"], "$")
		switch s.kind {
		case "MaskField":
			s.hidden = take("fields")
		case "ReplaceField":
			s.hidden = take("exclude", "blacklist")
			s.included = take("include", "whitelist")
		}

		options["predicate"] = fmt.Sprint(optionsOf(properties, "predicates."+options["predicate"]+"."))
		s.rest = fmt.Sprint(options)
		s.onlyHides = s.isFilter() || (s.hidesFields() && options["renames"] == "")
		steps = append(steps, s)
	}

	return steps
}

// optionsOf returns the options of a transform or a predicate. They have no secrets, since those of a deleted connector are unknown.
func optionsOf(properties map[string]string, prefix string) map[string]string {
	options := map[string]string{}
	for key, value := range properties {
		if name, ok := strings.CutPrefix(key, prefix); ok && value != "" {
			options[name] = config.Hide(key, value)
		}
	}

	class := strings.TrimSpace(options["type"])
	options["type"] = class[strings.LastIndexByte(class, '.')+1:]
	options["predicate"] = strings.TrimSpace(options["predicate"])
	return options
}

// hiddenBySteps returns the fields that some transforms blank or remove, with the known ones that they do not keep.
func hiddenBySteps(steps []step, known []string) (fields []string) {
	for _, s := range steps {
		fields = slices.Concat(fields, s.hidden, omittedBy(s.included, known))
	}
	return fields
}

// changeOfTransforms describes the first difference between two chains. It returns "" if next only hides more.
func changeOfTransforms(old, next []step) string {
	for _, s := range next {
		switch {
		case len(old) > 0 && s.replaces(old[0]):
			old = old[1:]
		case !s.onlyHides:
			return "adds, moves or changes the transform " + s.alias
		}
	}

	if len(old) > 0 {
		return "removes or changes the transform " + old[0].alias
	}
	return ""
}
