package events

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/eventmodel"
)

// decode is eventstore.Decode with a fast path for the bytes that Event.Encode writes for most events. The event may
// refer to value.
func decode(value []byte) (*eventmodel.Event, error) {
	s := scanner{rest: js.Text(value), ok: true}
	e := &eventmodel.Event{
		ID:            s.text(`{"event_id":`),
		Type:          s.text(`,"event_type":`),
		AggregateID:   strings.Clone(s.text(`,"aggregate_id":`)), // a cached row may have it, and outlives the record
		AggregateType: s.text(`,"aggregate_type":`),
		Data:          s.object(`,"event_data":`),
		Metadata:      s.object(`,"metadata":`),
	}

	var err error
	e.Version, err = strconv.ParseInt(s.member(`,"event_version":`), 10, 64)
	if err == nil {
		err = e.CreatedAt.UnmarshalText(js.View(s.text(`,"created_at":`)))
	}
	if err != nil || !s.ok || s.rest != "}" || e.Version < 1 || e.CreatedAt.IsZero() {
		return eventmodel.Decode(value)
	}
	return e, nil
}

// scanner reads members in a fixed order. ok becomes false at the first one that is not as expected.
type scanner struct {
	rest string
	ok   bool
}

// member returns the JSON value that follows prefix.
func (s *scanner) member(prefix string) (value string) {
	rest, found := strings.CutPrefix(s.rest, prefix)
	end := js.Skip(rest, 0)
	s.ok = s.ok && found && end > 0
	if s.ok {
		value, s.rest = rest[:end], rest[end:]
	}
	return value
}

// text returns a string that is not empty and has no escapes.
func (s *scanner) text(prefix string) string {
	v := s.member(prefix)
	s.ok = len(v) > 2 && v[0] == '"' && !strings.Contains(v, `\`) && utf8.ValidString(v)
	if !s.ok {
		return ""
	}
	return v[1 : len(v)-1]
}

func (s *scanner) object(prefix string) []byte {
	v := s.member(prefix)
	s.ok = strings.HasPrefix(v, "{")
	return js.View(v)
}
