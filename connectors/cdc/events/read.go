package events

import (
	"strconv"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
)

// Standing is the meaning of a record in a store's topic.
type Standing uint8

const (
	// Valid: the record is an event.
	Valid Standing = iota
	// Void: the record is not at the offset that it names. Another writer came first, and nobody was told that this
	// record counts.
	Void
	// Barrier: a new owner of the partition started here.
	Barrier
)

// Read returns the standing of a record, and the event of a valid one. It looks only at the record and its offset, so
// everybody who reads the record, from Kafka or from bronze, comes to the same result. The error is a
// *connectors.DecodeError. The event may refer to the bytes of the record.
func Read(rec *connectors.Record) (*eventmodel.Event, Standing, error) {
	if rec.Key == nil && rec.Value == nil {
		return nil, Barrier, nil
	}
	at, ok := rec.Header(eventmodel.HeaderAt)
	if !ok {
		return nil, Void, connectors.Poison(connectors.ClassUnknown,
			"the record has no header %s: another program wrote it, and only Sluice may write to the topic of an event store; send its content to "+
				"the event store as a command or an event", eventmodel.HeaderAt)
	}

	if string(at) != strconv.FormatInt(rec.Offset, 10) {
		if n, err := strconv.ParseUint(string(at), 10, 63); err != nil || strconv.FormatUint(n, 10) != string(at) {
			return nil, Void, connectors.Poison(connectors.ClassUnknown,
				"header %s is %.24q and not an offset: another program wrote the record, and only Sluice may write to the topic of an event store",
				eventmodel.HeaderAt, at)
		}
		return nil, Void, nil
	}

	e, err := decode(rec.Value)
	if err != nil {
		return nil, Void, &connectors.DecodeError{Class: connectors.ClassMalformed, Reason: "the value cannot be read", Err: err}
	}
	if key := eventmodel.Key(e.AggregateType, e.AggregateID); string(rec.Key) != key {
		return nil, Void, connectors.Poison(connectors.ClassBadValue, "the record's key is %.80q, but its event belongs to %.80q", rec.Key, key)
	}
	return e, Valid, nil
}
