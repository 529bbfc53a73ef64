// Package proplist reads and compares the values of properties that are lists, such as those of hidden columns.
package proplist

import (
	"regexp"
	"slices"
	"strings"
)

// entry matches an entry of a list, in which a backslash may protect a comma.
var entry = regexp.MustCompile(`(?:\\.|[^,])+`)

// Entries returns the entries of a list that are not empty.
func Entries(list string) (all []string) {
	for _, text := range entry.FindAllString(list, -1) {
		if trimmed := strings.TrimSpace(text); trimmed != "" {
			all = append(all, trimmed)
		}
	}
	return all
}

// Without returns the entries that others lacks.
func Without(entries, others []string) []string {
	return slices.DeleteFunc(slices.Clone(entries), func(text string) bool { return slices.Contains(others, text) })
}
