// Package approval reads what an operator has decided about held columns. Sluice holds a column if it cannot tell whether its values may
// be stored. The decisions are properties of a sink, so they can be reviewed like the rest of its configuration.
package approval

import (
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/text/textfile"
)

// The properties that contain the decisions.
const (
	// ModeKey has a Mode. The others are lists.
	ModeKey = "columns.new"
	// ApprovedKey has patterns for the held columns that may be stored.
	ApprovedKey = "columns.approved"
	// ExtendedKey has patterns for the held columns that are erased too.
	ExtendedKey = "columns.erasure.extended"
	// LiftedKey has the IDs of the erasures whose columns are stored again.
	LiftedKey = "columns.erasure.lifted"
)

// Mode says which of the columns that the configuration does not name are held.
type Mode string

// The modes.
const (
	// Guess holds the columns that may have hidden values under another name, or in another table.
	Guess  Mode = ""
	Review Mode = "review"
	Allow  Mode = "allow"
)

// Verdict is the decision about a held column.
type Verdict int

// The verdicts.
const (
	Undecided Verdict = iota
	Approved
	Erased
)

// Decisions are those of one connector. The zero value has decided nothing.
type Decisions struct {
	Mode                       Mode
	approved, extended, lifted []string
}

// Read returns the decisions in the properties of a connector.
func Read(props map[string]string) Decisions {
	return Decisions{
		Mode:     Mode(strings.TrimSpace(props[ModeKey])),
		approved: Entries(props[ApprovedKey]),
		extended: Entries(props[ExtendedKey]),
		lifted:   Entries(props[LiftedKey]),
	}
}

// Entries returns the entries of one of the properties.
func Entries(list string) []string { return textfile.List(list) }

// matches reports whether a pattern, in which * stands for any text, matches a whole name.
func matches(pattern, name string) bool {
	literal, rest, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return pattern == name
	}

	// For a*b*c, the name must begin with a, then contain b, and end with c after that. The first b leaves the most room for the rest.
	name, ok := strings.CutPrefix(name, literal)
	for ok {
		literal, rest, hasStar = strings.Cut(rest, "*")
		if !hasStar {
			return strings.HasSuffix(name, literal)
		}
		_, name, ok = strings.Cut(name, literal)
	}
	return false
}

// Matches reports whether a pattern matches a column of a topic.
func Matches(pattern, topic, column string) bool { return matches(pattern, topic+"."+column) }

// For returns the verdict about a held column of a topic. If both lists match it, the approval wins, unless the extension has its exact
// name. A stored value can still be erased, but an erased one is lost.
//
// With columns.approved=users.*, the column ssn of users is erased by columns.erasure.extended=users.ssn, but not by *.ssn.
func (d Decisions) For(topic, column string) Verdict {
	name := topic + "." + column
	applies := func(pattern string) bool { return matches(pattern, name) }
	switch {
	case slices.ContainsFunc(d.approved, applies) && !slices.Contains(d.extended, name):
		return Approved
	case slices.ContainsFunc(d.extended, applies):
		return Erased
	}

	return Undecided
}

// MovedSuffix ends an entry of ApprovedKey for a column that had passed a review before hidden values may have moved into it. An ordinary
// entry cannot decide that, since it may be older than the migration.
const MovedSuffix = ":moved"

// ApprovesMoved reports whether an entry with MovedSuffix matches a column of a topic.
func (d Decisions) ApprovesMoved(topic, column string) bool {
	return slices.ContainsFunc(d.approved, func(entry string) bool {
		pattern, hasSuffix := strings.CutSuffix(entry, MovedSuffix)
		return hasSuffix && Matches(pattern, topic, column)
	})
}

// Lifts reports whether the column of the erasure with an ID is to be stored again.
func (d Decisions) Lifts(id string) bool { return slices.Contains(d.lifted, id) }

// unlistable matches what an entry of a list cannot contain, and what Check would take for a regular expression.
var unlistable = regexp.MustCompile(`[,\\]|\s+$`)

// Pattern returns the narrowest pattern that matches a column of a topic.
func Pattern(topic, column string) string {
	return topic + "." + unlistable.ReplaceAllString(column, "*")
}

// IsLiteral reports whether the Pattern of a column matches no other. That of a column with the name "*" would approve all.
func IsLiteral(column string) bool { return !strings.Contains(Pattern("", column), "*") }

// Check returns what is wrong with some patterns, or "".
func Check(patterns []string) string {
	for _, pattern := range patterns {
		if !strings.ContainsAny(pattern, ".*") || strings.Contains(pattern, `\`) {
			return "Write each entry as TOPIC.COLUMN, in which * stands for any text, such as shop.*.users.phone"
		}
	}
	return ""
}
