package cli

import (
	"regexp"
	"strings"
)

// aboutIgnored matches a warning that a property is ignored. Its groups are the property and the rest of the sentence.
var aboutIgnored = regexp.MustCompile(`^(\S+) ((?:is ignored|has no effect|is not a key of)\b.*)$`)

// joinIgnored joins the warnings about properties that are ignored for the same reason, in the place of the first. A node sends one for
// each property, so that the console can show it beside that.
func joinIgnored(warnings []string) (lines []string) {
	properties := map[string][]string{} // by the rest of the sentence
	for _, warning := range warnings {
		if parts := aboutIgnored.FindStringSubmatch(warning); parts != nil {
			properties[parts[2]] = append(properties[parts[2]], parts[1])
		}
	}

	for _, warning := range warnings {
		parts := aboutIgnored.FindStringSubmatch(warning)
		switch {
		case parts == nil || len(properties[parts[2]]) == 1:
			lines = append(lines, warning)
		case properties[parts[2]][0] == parts[1]:
			lines = append(lines, "each of "+strings.Join(properties[parts[2]], ", ")+" "+parts[2])
		}
	}

	return lines
}
