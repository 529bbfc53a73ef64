package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/text/spelling"
)

// Documents may have members that only other tools read. Those are ignored, unless they look like a typo.

// meant returns the known word of which a word is probably a typo, or "". Short words allow one edit only, so that status is not taken
// for state.
func meant(word string, known ...string) string {
	const short = 5
	for _, k := range known {
		most := 2
		if len(k) <= short {
			most = 1
		}
		if spelling.Nearest(word, []string{k}, most) != "" {
			return k
		}
	}

	return ""
}

// refuseTypos returns an error for a member beside config whose name, or whose state, is nearly a known one.
func refuseTypos(doc map[string]json.RawMessage) error {
	for _, name := range slices.Sorted(maps.Keys(doc)) {
		if known := meant(name, "name", "config", "state", "initial_state"); known != "" && known != name {
			return fmt.Errorf("%s is unknown: did you mean %s?", name, known)
		}
	}

	state, _ := scalarOf("state", doc["state"]) // anything but a text belongs to another tool
	if known := meant(state, "running", "paused", "stopped"); known != "" && !strings.EqualFold(known, state) {
		return fmt.Errorf("state is %q: did you mean %s?", state, known)
	}
	return nil
}

// refuseResourceTypos is refuseTypos for a KafkaConnector, whose fields are read in any case.
func refuseResourceTypos(resource json.RawMessage) error {
	for _, object := range []struct{ path, fields string }{
		{"metadata", "name"},
		{"spec", "class tasksMax state pause autoRestart config"},
		{"spec.autoRestart", "enabled maxRestarts"},
	} {
		for _, name := range slices.Sorted(maps.Keys(objectAt(resource, object.path))) {
			if known := meant(name, strings.Fields(object.fields)...); known != "" && !strings.EqualFold(known, name) {
				return fmt.Errorf("%[1]s.%[2]s is unknown: did you mean %[1]s.%[3]s?", object.path, name, known)
			}
		}
	}

	return nil
}

// objectAt returns the members of the object at a path with dots, or nil if there is no object.
func objectAt(raw json.RawMessage, path string) (members map[string]json.RawMessage) {
	if json.Unmarshal(raw, &members) != nil || path == "" {
		return members
	}
	first, rest, _ := strings.Cut(path, ".")
	return objectAt(members[first], rest)
}
