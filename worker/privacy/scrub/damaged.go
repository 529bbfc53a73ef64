package scrub

import (
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/jsontext"
)

// A damaged record may have lost the member that says whose it is. An erasure then only reports it, and an operator selects it by its ID.

// ByID returns the Column of a Selection whose values are the IDs of records that cannot be decoded, such as clicks-0-17.
func ByID() Column { return Column{Names: []string{lakeformat.ColEventID}} }

func (s *Selection) isByID() bool { return len(s.Names) == 1 && s.Names[0] == lakeformat.ColEventID }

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

var unicodeEscapes = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4})+`)

// unescaped decodes the escapes such as \u00e9 in a text, which need not be valid JSON.
func unescaped(text string) string {
	if !strings.Contains(text, `\u`) {
		return text
	}
	return unicodeEscapes.ReplaceAllStringFunc(text, func(escapes string) string { return jsontext.Unquote(`"` + escapes + `"`) })
}

// IsMentionedIn reports whether a selected value is among the Mentions of a record.
func (s *Selection) IsMentionedIn(rec *connectors.Record) bool {
	return slices.ContainsFunc(Mentions(rec), func(text string) bool { return s.Selects([]string{Hash(text)}, 0) })
}

// Mentions returns what may be values in the key, the headers and the text of a record that cannot be decoded. Complete members of the
// text do not count, since their names show what they are: {"n":7,"user":"8 mentions 8, but not 7.
func Mentions(rec *connectors.Record) (values []string) {
	texts := []string{string(rec.Key)}
	for _, header := range rec.Headers {
		texts = append(texts, string(header.Value))
	}
	texts = append(texts, scalarMember.ReplaceAllString(string(rec.Value), ",")) // A caller may try only the first values.

	for _, text := range texts {
		if text := unescaped(text); text != "" {
			values = append(values, text)
			values = append(values, wordPattern.FindAllString(text, -1)...)
			values = append(values, phrasePattern.FindAllString(text, -1)...)
		}
	}
	return values
}

// MemberValues returns the values of all members with one of some names in a text, which may be damaged JSON.
func MemberValues(text string, names ...string) (values []string) {
	for _, value := range membersJSON(text, names) {
		values = append(values, textOfJSON(value))
	}
	return values
}

// membersJSON is like MemberValues, but leaves the values as JSON.
func membersJSON(text string, names []string) (values []string) {
	for _, member := range scalarMember.FindAllStringSubmatch(text, -1) {
		found := unescaped(member[1])
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, found) }) {
			values = append(values, member[2])
		}
	}
	return values
}
