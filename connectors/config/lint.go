package config

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/text/spelling"
)

// ownNamespaces are prefixes under which every key is defined, so that an unknown key is a mistake. Other unknown keys
// are kept and ignored, as in Kafka Connect: people store owners and tickets there.
var ownNamespaces = []string{"silver.", "bronze.", "lake.", "cdc.", "format.", "commit.", "schema.evolution", "errors.", "tasks.",
	"topics.", "topic.override", "unavailable."}

// suggest returns the known key that an unknown one probably stands for, or "".
func suggest(unknown string, known []string) string {
	u, most := spelling.Fold(unknown), 2
	if len(u) < 5 {
		most = 1
	}
	if best := spelling.Nearest(unknown, known, most); best != "" {
		return best
	}

	// A part of the name is missing: silver.delete for silver.delete.mode, commit.interval for commit.interval.ms.
	var longer []string
	for _, k := range known {
		if strings.HasPrefix(spelling.Fold(k), u+".") {
			longer = append(longer, k)
		}
	}

	if len(longer) == 1 {
		return longer[0]
	}
	// The namespace is missing: delete.mode for silver.delete.mode.
	longer = longer[:0]
	for _, k := range known {
		if strings.HasSuffix(spelling.Fold(k), "."+u) && strings.Contains(u, ".") {
			longer = append(longer, k)
		}
	}

	if len(longer) == 1 {
		return longer[0]
	}
	return ""
}

// unknownKey returns what is wrong with an undefined key, or "" if it is allowed.
func unknownKey(k string, known []string, class string) string {
	if k == "schema.evolution.rename" {
		return phrase.NoSuchKey + "; events show a rename as one column dropped and another added: " +
			"set schema.evolution.drop and schema.evolution.add"
	}

	s := suggest(k, known)
	own := slices.ContainsFunc(ownNamespaces, func(p string) bool { return strings.HasPrefix(k, p) })
	parts := strings.SplitN(k, ".", 3)
	switch {
	case s != "" && len(parts) == 3 && parts[0] == "transforms" && !slices.Contains(known, "transforms."+parts[1]+".type"):
		return "transforms does not list " + parts[1] + ": add it there, or remove its properties"
	case s != "":
		return phrase.NoSuchKey + "; did you mean " + s + "?"
	case own:
		return phrase.NoSuchKey + "; GET /connector-plugins/" + class + "/config lists all properties"
	}

	return ""
}
