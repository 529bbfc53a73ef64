package scrub

import (
	"cmp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/dms"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/columnar"
)

// The Iceberg sink's format takes the envelope of a change event for a row, and leaves it to a transform to open that. To follow the
// source's tables and columns, a Scrubber opens such envelopes itself, with the format of the tool that has sent them.

// Envelopes describes the change events that a transform opens. The zero value stands for a connector without such a transform.
type Envelopes struct {
	format string
	// prefixes turn the name of a column into its paths in an envelope.
	prefixes []string
}

// EnvelopesOf returns the envelopes that a sink opens with a transform.
func EnvelopesOf(cfg *config.Sink) Envelopes {
	switch cfg.EnvelopeFormat() {
	case debezium.Name:
		return Envelopes{debezium.Name, []string{"before.", "after."}}
	case dms.Name:
		return Envelopes{dms.Name, []string{"data.", "before-image.", "data." + beforePrefixOf(cfg)}}
	}
	return Envelopes{}
}

// beforePrefixOf returns what begins the names under which AWS DMS adds old values to a row.
func beforePrefixOf(cfg *config.Sink) string {
	return cmp.Or(cfg.Raw["format.dms.before.prefix"], "BI_")
}

// Exist reports whether there is a transform that opens envelopes.
func (e Envelopes) Exist() bool { return e.format != "" }

// Paths returns some names of a column, followed by its paths in the envelopes.
func (e Envelopes) Paths(names []string) []string {
	paths := slices.Clone(names)
	for _, prefix := range e.prefixes {
		for _, name := range names {
			paths = append(paths, prefix+name)
		}
	}
	return paths
}

// Envelopes returns the envelopes that the connector opens with a transform.
func (s *Scrubber) Envelopes() Envelopes { return s.envelopes }

// Open returns the changes of the source's table, given those that the connector's format has made of one record. They are the same,
// unless the record is an envelope that a transform opens. The result is valid until the next call of Open or Without.
func (s *Scrubber) Open(changes []connectors.Change) []connectors.Change {
	if s.opener == nil || len(changes) == 0 {
		return changes
	}
	connectors.Recycle(s.opener)
	opened, err := s.opener.Decode(nil, changes[0].Record)
	if err != nil || len(opened) == 0 {
		return changes
	}
	return opened
}

// inEnvelopes returns a column as the connector's format sees it. Behind a transform, that includes the statement which an event quotes.
func (s *Scrubber) inEnvelopes(c *Column) *Column {
	if !s.envelopes.Exist() {
		return c
	}
	nested := *c
	nested.Names = append(s.envelopes.Paths(c.Names), "source.query")
	return &nested
}

// Finds reports whether a record has a column before the connector's transforms, even if that is NULL.
func (s *Scrubber) Finds(rec *connectors.Record, c *Column) bool {
	_, changes, err := s.begin(rec)
	if err != nil {
		return false
	}

	for _, change := range slices.Concat(changes, s.Open(changes)) {
		for _, row := range []connectors.Row{change.After, change.Before, change.Key} {
			for i, v := range row.Values {
				value := string(columnar.AppendTypedJSON(nil, v, typeAt(row, i)))
				if slices.ContainsFunc(c.paths(), func(p path) bool { return p.isIn(row.Shape.Names[i], value) }) {
					return true
				}
			}
		}
	}

	return false
}

// isIn reports whether the path leads to a member, or to one within its JSON value.
func (p path) isIn(name, value string) bool {
	isFound := p.covers(name, nil)
	if rest, ok := p.below(name, nil); ok {
		editMembers(value, func(inner, member string) string {
			isFound = isFound || rest.isIn(inner, member)
			return member
		})
	}
	return isFound
}
