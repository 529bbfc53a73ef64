package scrub

import (
	"regexp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/evolve"
)

// A damaged record may have lost the member that says whose it is. An erasure then only reports it, and an operator selects it by its ID.

// ByID returns the Column of a Selection whose values are the IDs of records that cannot be decoded, such as clicks-0-17.
func ByID() Column { return Column{Names: []string{evolve.ColEventID}} }

func (s *Selection) isByID() bool { return len(s.Names) == 1 && s.Names[0] == evolve.ColEventID }

// withoutRecord returns nil if the ID of a record is selected, and otherwise the record.
func (s *Selection) withoutRecord(rec *connectors.Record) *connectors.Record {
	if s.Selects([]string{Hash(rec.EventID())}, rec.TimestampMs) {
		return nil
	}
	return rec
}

// These patterns match what may be a value in damaged JSON or in CSV. A phrase may contain spaces and colons, as names and times do.
var (
	wordPattern   = regexp.MustCompile(`[^\x00-\x20"\\,;|{}\[\]:=]+`)
	phrasePattern = regexp.MustCompile(`[^\x00-\x1f"\\,;|{}\[\]]+`)
)

// IsMentionedIn reports whether a record that cannot be decoded has a selected value in its key, in a header, or in its text. Complete
// members of the text do not count, since their names show what they are: {"n":7,"user":"8 mentions 8, but not 7.
func (s *Selection) IsMentionedIn(rec *connectors.Record) bool {
	texts := []string{string(rec.Key), scalarMember.ReplaceAllString(string(rec.Value), ",")}
	for _, header := range rec.Headers {
		texts = append(texts, string(header.Value))
	}

	isSelected := func(text string) bool { return text != "" && s.Selects([]string{Hash(text)}, 0) }
	return slices.ContainsFunc(texts, func(text string) bool {
		parts := append(wordPattern.FindAllString(text, -1), phrasePattern.FindAllString(text, -1)...)
		return isSelected(text) || slices.ContainsFunc(parts, isSelected)
	})
}
