package serde

import (
	"bytes"

	"sluice.io/sluice/connectors"
)

// Outdated returns the text of the schema that Unframed has set, if the value of a record is Protobuf that was stored with another one.
// onlyAdds reports whether it only adds field numbers to the same message.
func (c *Converter) Outdated(rec *connectors.Record) (current string, onlyAdds bool) {
	if c.unframed == nil || c.unframed.protobuf == nil || rec.Value == nil || bytes.HasPrefix(rec.Value, carried) {
		return "", false
	}

	stored, err := c.kept(rec)
	if err != nil {
		return "", false // Convert reports the error.
	}
	if stored == nil || stored == c.unframed || stored.protobuf == nil || stored.skip > 0 {
		return "", false
	}

	if stored != c.compared {
		c.compared = stored
		c.onlyAdds = c.unframed.protobuf.Extends(stored.protobuf)
	}
	return c.unframed.Text, c.onlyAdds
}

// HasUndeclared reports whether the value of a decoded record is Protobuf with fields that its schema does not declare. Convert leaves
// those out.
func (c *Converter) HasUndeclared(rec *connectors.Record) bool {
	s, err := c.kept(rec)
	if err != nil {
		return false // Convert reports the error.
	}
	if s == nil || s.protobuf == nil || len(rec.Value) < s.skip || bytes.HasPrefix(rec.Value, carried) {
		return false
	}
	return s.protobuf.HasUndeclared(rec.Value[s.skip:])
}

// StoredColumn is protobuf.Program.ColumnIn for the schema that Unframed has set, and the one with which a record was stored.
func (c *Converter) StoredColumn(rec *connectors.Record, column string) (name string, isKnown bool) {
	stored, _ := c.kept(rec) // Convert reports the error.
	if stored == nil || stored.protobuf == nil || stored.skip > 0 || c.unframed == nil || c.unframed.protobuf == nil {
		return "", false
	}
	return c.unframed.protobuf.ColumnIn(stored.protobuf, column)
}
