package scrub

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/registry"
)

// Protobuf has numbers instead of names. If schema.file is older than the producer's schema, records have *undeclared* fields, which no
// decoder shows, and any of which may be an erased or excluded column.

// withoutUndeclared returns a record that has its schemas without its undeclared fields, or rec itself if it has none.
func (s *Scrubber) withoutUndeclared(rec *connectors.Record) *connectors.Record {
	if !s.converter.HasUndeclared(rec) {
		return rec
	}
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
	file, ok := s.configured.(*registry.Converter)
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

// StoredColumn is registry.Converter.StoredColumn for the present schema.file.
func (s *Scrubber) StoredColumn(rec *connectors.Record, column string) (stored string, isKnown bool) {
	if file, ok := s.configured.(*registry.Converter); ok {
		return file.StoredColumn(rec, column)
	}
	return "", false
}

// ExtendAll is the cdc.Options.MayExtend of a decoder that looks for values in order to remove them.
func ExtendAll(*connectors.Record) (bool, error) { return true, nil }
