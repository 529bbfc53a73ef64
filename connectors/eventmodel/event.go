package eventmodel

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/text/jsontext"
)

// The headers of an event's record.
const (
	// HeaderAt has the offset of the record in decimal digits. A record at any other offset is void.
	HeaderAt = "at"
	// HeaderSeen has the ids of the aggregate's last commands, 16 bytes each, the oldest first (see Seen).
	HeaderSeen = "seen"
	// HeaderAsked identifies the request of a client that has sent a key, so that another request with that key is refused.
	HeaderAsked = "asked"
)

// Event is a fact about an aggregate. It is never changed.
type Event struct {
	ID            string `json:"event_id"`
	Type          string `json:"event_type"`
	AggregateID   string `json:"aggregate_id"`
	AggregateType string `json:"aggregate_type"`
	// Data is a JSON object, as is Metadata; nil is an empty one.
	Data     json.RawMessage `json:"event_data"`
	Metadata json.RawMessage `json:"metadata"`
	// Version is that of the aggregate after the event: 1, 2, 3 and so on, without gaps.
	Version int64 `json:"event_version"`
	// CreatedAt has microseconds, and grows from event to event of an aggregate.
	CreatedAt time.Time `json:"created_at"`
	// Sealed describes the encrypted members of Data. Model.Open decrypts them.
	Sealed *Sealed `json:"sealed,omitempty"`
	// Erased are the members of Data that are null since the personal data of the aggregate was erased.
	Erased []string `json:"erased,omitempty"`

	// Plain means that the erased data is still in the record, because it was written before the model declared it as
	// personal.
	Plain bool `json:"-"`
	// Asked is the value of the header HeaderAsked, if the reader of the record has set it.
	Asked []byte `json:"-"`

	key KeyID // by which members were encrypted
}

// Key is the key of the records of an aggregate: customer/C1. A type has no slash in it, an id may have some.
func Key(aggregateType, aggregateID string) string { return aggregateType + "/" + aggregateID }

// ParseKey is the inverse of Key.
func ParseKey(key string) (aggregateType, aggregateID string, ok bool) {
	aggregateType, aggregateID, ok = strings.Cut(key, "/")
	return aggregateType, aggregateID, ok && aggregateType != "" && aggregateID != ""
}

// Encode returns the value of the event's record.
func (e *Event) Encode() ([]byte, error) {
	x := *e
	x.Data, x.Metadata = object(x.Data), object(x.Metadata)
	value, err := jsontext.MarshalReadable(&x)
	if err != nil {
		return nil, fmt.Errorf("event %s of %s: %w", e.Type, Key(e.AggregateType, e.AggregateID), err)
	}
	return value, nil
}

func object(data json.RawMessage) json.RawMessage {
	if len(data) == 0 {
		return json.RawMessage("{}")
	}
	return data
}

// Decode parses the value of a record. It ignores unknown members, which a newer version may have written.
func Decode(value []byte) (*Event, error) {
	var e Event
	if err := json.Unmarshal(value, &e); err != nil && decodeApart(value, &e) != nil {
		return nil, fmt.Errorf("not an event: %w", err)
	}

	switch {
	case e.ID == "":
		return nil, errors.New("not an event: event_id is missing")
	case e.Type == "":
		return nil, errors.New("not an event: event_type is missing")
	case e.AggregateType == "" || e.AggregateID == "":
		return nil, errors.New("not an event: aggregate_type or aggregate_id is missing")
	case e.Version < 1:
		return nil, fmt.Errorf("not an event: event_version is %d, but versions start at 1", e.Version)
	case e.CreatedAt.IsZero():
		return nil, errors.New("not an event: created_at is missing")
	}

	for _, part := range []struct {
		name string
		data *json.RawMessage
	}{{"event_data", &e.Data}, {"metadata", &e.Metadata}} {
		*part.data = object(*part.data)
		if !isObject(*part.data) {
			return nil, fmt.Errorf("not an event: %s is not a JSON object", part.name)
		}
	}

	return &e, nil
}

// isObject reports whether data, which is JSON, is an object.
func isObject(data []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(data, " \t\r\n"), []byte("{"))
}
