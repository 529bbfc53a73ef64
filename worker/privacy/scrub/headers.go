package scrub

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/internal/lake/columnar"
)

// IsHeader reports whether a header is removed with the column. The header user belongs to the columns user and _kafka_header_user.
func (c *Column) IsHeader(h connectors.Header) bool {
	return slices.ContainsFunc(c.Names, func(name string) bool {
		namesHeader := strings.HasPrefix(name, props.HeaderPrefix) && strings.EqualFold(props.HeaderColumn(h.Key), name)
		return namesHeader || strings.EqualFold(strings.TrimPrefix(h.Key, "__"), name)
	})
}

// withoutHeaders returns a record without the column's headers, or rec itself if it has none.
func (c *Column) withoutHeaders(rec *connectors.Record) *connectors.Record {
	if !slices.ContainsFunc(rec.Headers, c.IsHeader) {
		return rec
	}

	out := *rec
	out.Headers = slices.DeleteFunc(slices.Clone(rec.Headers), c.IsHeader)
	return &out
}

// Texts returns the scalar values that a record has in the column, as a header would repeat them. A dead letter has no changes.
func (c *Column) Texts(rec *connectors.Record, changes []connectors.Change) (texts []string) {
	if len(changes) == 0 {
		texts = MemberValues(string(rec.Value), c.lastNames()...)
	}
	for i := range changes {
		texts = c.appendTexts(texts, changes[i].Before)
		texts = c.appendTexts(texts, changes[i].After)
	}

	return slices.DeleteFunc(texts, func(text string) bool { return text == "" || text == null })
}

func (c *Column) appendTexts(texts []string, row connectors.Row) []string {
	if row.IsZero() {
		return texts
	}

	for i, name := range row.Shape.Names {
		if row.Values[i].State != connectors.Present || !c.Touches(name, row.Shape.Names) {
			continue
		}

		value := string(columnar.AppendTypedJSON(nil, row.Values[i], typeAt(row, i)))
		for _, p := range c.paths() {
			texts = p.appendTexts(texts, name, row.Shape.Names, value)
		}
	}

	return texts
}

func (p path) appendTexts(texts []string, name string, siblings []string, value string) []string {
	if p.covers(name, siblings) {
		return appendScalars(texts, value)
	}

	if rest, ok := p.below(name, siblings); ok {
		editMembers(value, func(inner, member string) string {
			texts = rest.appendTexts(texts, inner, nil, member)
			return member
		})
	}
	return texts
}

// appendScalars appends the scalars at any depth of a JSON value. It also looks into strings that contain JSON.
func appendScalars(texts []string, value string) []string {
	text := textOfJSON(value)
	parts, isNested := partsOf(text)
	if !isNested {
		return append(texts, text)
	}

	for _, p := range parts {
		texts = appendScalars(texts, text[p.start:p.end])
	}
	return texts
}
