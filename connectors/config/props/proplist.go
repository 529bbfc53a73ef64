package props

import (
	"regexp"
	"slices"
	"strings"
)

// This file reads and compares the values of properties that are lists, such as those of hidden columns.

// entry matches an entry of a list, in which a backslash may protect a comma.
var entry = regexp.MustCompile(`(?:\\.|[^,])+`)

// ListEntries returns the entries of a list that are not empty.
func ListEntries(list string) (all []string) {
	for _, text := range entry.FindAllString(list, -1) {
		if trimmed := strings.TrimSpace(text); trimmed != "" {
			all = append(all, trimmed)
		}
	}
	return all
}

// ListWithout returns the entries that others lacks.
func ListWithout(entries, others []string) []string {
	return slices.DeleteFunc(slices.Clone(entries), func(text string) bool { return slices.Contains(others, text) })
}
