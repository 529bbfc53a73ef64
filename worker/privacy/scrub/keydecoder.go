package scrub

import "sluice.io/sluice/connectors"

// This file reads the key of a record without its value, by decoding it as a tombstone.

// KeyDecoder reuses its memory for each key. The zero value is ready for use.
type KeyDecoder struct {
	// NeedsAllTransforms rejects the key of a tombstone that a transform drops, since a later one might have changed it.
	NeedsAllTransforms bool

	changes []connectors.Change
}

// Key returns the key of a record in a format, or the zero Row.
func (d *KeyDecoder) Key(format connectors.Decoder, r *connectors.Record) connectors.Row {
	if len(r.Key) == 0 {
		return connectors.Row{}
	}
	if r.Value != nil {
		r = &connectors.Record{Topic: r.Topic, Key: r.Key, Schemas: r.Schemas, TimestampMs: -1}
	}

	var err error
	d.changes, err = format.Decode(d.changes[:0], r)
	if err != nil {
		return connectors.Row{}
	}
	if len(d.changes) != 1 || (d.NeedsAllTransforms && d.changes[0].Kind != connectors.Tombstone) {
		return connectors.Row{}
	}
	return d.changes[0].Key
}
