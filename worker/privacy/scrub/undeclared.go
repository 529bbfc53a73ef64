package scrub

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/schema"
)

// Protobuf has numbers instead of names. If schema.file is older than the producer's schema, records have *undeclared* fields, which no
// decoder shows, and any of which may be an erased or excluded column.

// isDeclaredIn reports whether the row of a change has a field for each name of the column.
func (c *Column) isDeclaredIn(x connectors.Change) bool {
	if x.After.IsZero() {
		return false
	}

	var row schema.Type
	for i, name := range x.After.Shape.Names {
		row.Fields = append(row.Fields, schema.Field{Name: name, Type: typeAt(x.After, i)})
	}
	return !slices.ContainsFunc(c.paths(), func(p path) bool { return !p.isDeclaredIn(row) })
}

func (p path) isDeclaredIn(t schema.Type) bool {
	if t.Kind == schema.Array && t.Elem != nil {
		return p.isDeclaredIn(*t.Elem)
	}

	return slices.ContainsFunc(t.Fields, func(f schema.Field) bool {
		rest, leadsInto := p.below(f.Name, nil)
		return p.covers(f.Name, nil) || (leadsInto && rest.isDeclaredIn(f.Type))
	})
}

// withoutUndeclared returns a record that has its schemas without its undeclared fields.
func (s *Scrubber) withoutUndeclared(rec *connectors.Record) *connectors.Record {
	converted, err := s.converter.Convert(rec, rec.Value)
	if err != nil {
		return Removed(rec)
	}

	text, schemas := selfContained(string(converted), s.converter.Schema(), rec)
	out := *rec
	out.Value = []byte(text)
	out.Schemas = schemas
	return &out
}

// DecodeWithFile returns the changes that the present schema.file finds in a record, if Decode has read that with an earlier one.
func (s *Scrubber) DecodeWithFile(rec *connectors.Record) ([]connectors.Change, error) {
	file, ok := s.configured.(*serde.Converter)
	if !ok {
		return nil, nil
	}
	current, _ := file.Outdated(rec)
	if current == "" {
		return nil, nil
	}

	again := *rec
	again.Schemas = &connectors.Schemas{Key: rec.Schemas.Key, Value: current}
	return s.Decode(&again)
}

// StoredColumn is serde.Converter.StoredColumn for the present schema.file.
func (s *Scrubber) StoredColumn(rec *connectors.Record, column string) (stored string, isKnown bool) {
	if file, ok := s.configured.(*serde.Converter); ok {
		return file.StoredColumn(rec, column)
	}
	return "", false
}

// ExtendAll is the cdc.Options.MayExtend of a decoder that looks for values in order to remove them.
func ExtendAll(*connectors.Record) (bool, error) { return true, nil }
