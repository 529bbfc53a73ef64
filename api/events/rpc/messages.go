package rpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	eventsv1 "sluice.io/sluice/proto/events/v1"
)

// expected returns the version that a request names.
func expected(e *eventsv1.Expected) *int64 {
	version := int64(0)
	switch is := e.GetIs().(type) {
	case *eventsv1.Expected_None:
		if !is.None {
			return nil
		}
	case *eventsv1.Expected_Version:
		version = int64(min(is.Version, 1<<62))
	default:
		return nil
	}

	return &version
}

// text returns the JSON of a message that has it as a Struct or as a text.
func text(s *structpb.Struct, written string) (json.RawMessage, error) {
	switch {
	case written != "" && s != nil:
		return nil, ask.Faultf(ask.Invalid, "data and data_json cannot both be set")
	case written != "":
		if !json.Valid([]byte(written)) {
			return nil, ask.Faultf(ask.Invalid, "data_json is not valid JSON")
		}
		return json.RawMessage(written), nil
	case s == nil:
		return nil, nil
	}

	b, err := s.MarshalJSON()
	if err != nil {
		return nil, ask.Faultf(ask.Invalid, "%v", err)
	}
	return b, nil
}

// command returns the request of a message, without its store and key.
func command(m *eventsv1.ExecuteRequest) (*ask.Request, error) {
	q := &ask.Request{Type: m.GetAggregateType(), ID: m.GetAggregateId(), Command: m.GetCommand(), Expected: expected(m.GetExpected())}
	if err := events.CheckName(q); err != nil {
		return nil, err
	}
	if q.Command == "" {
		return nil, ask.Faultf(ask.Invalid, "command is missing")
	}

	var err error
	q.Data, err = text(m.GetData(), m.GetDataJson())
	if err != nil {
		return nil, err
	}
	q.Metadata, err = text(m.GetMetadata(), "")
	return q, err
}

func newEvent(m *eventsv1.NewEvent) (eventmodel.Event, error) {
	e := eventmodel.Event{Type: m.GetEventType()}
	if e.Type == "" {
		return e, errors.New("event_type is missing")
	}

	var err error
	e.Data, err = text(m.GetData(), m.GetDataJson())
	if err != nil {
		return e, err
	}
	e.Metadata, err = text(m.GetMetadata(), "")
	return e, err
}

func appended(store string, a *ask.Answer) *eventsv1.Appended {
	out := &eventsv1.Appended{Version: uint64(a.Version), Repeated: a.Repeated}
	for _, e := range a.Events {
		out.Events = append(out.Events, &eventsv1.Event{EventId: e.ID, EventType: e.Type, Version: uint64(e.Version)})
	}
	if a.Offset >= 0 {
		out.Position = events.Position(store, a.Partition, a.Offset)
	}
	return out
}

func stateOf(q *ask.Request, a *ask.Answer) *eventsv1.State {
	out := &eventsv1.State{
		AggregateType: q.Type,
		AggregateId:   q.ID,
		Version:       uint64(a.Version),
		FirstEventAt:  timestamppb.New(a.FirstAt),
		LastEventAt:   timestamppb.New(a.LastAt),
	}
	if len(a.State) > 0 {
		out.State, out.StateJson = structOf(a.State)
	}

	if !a.ErasedAt.IsZero() {
		out.ErasedAt = timestamppb.New(a.ErasedAt)
	}
	if a.Offset >= 0 {
		out.Position = events.Position(q.Store, a.Partition, a.Offset)
	}
	return out
}

func eventOf(e *eventmodel.Event, position string) *eventsv1.Event {
	out := &eventsv1.Event{
		EventId:       e.ID,
		EventType:     e.Type,
		AggregateType: e.AggregateType,
		AggregateId:   e.AggregateID,
		Version:       uint64(e.Version),
		CreatedAt:     timestamppb.New(e.CreatedAt),
		Position:      position,
		Erased:        e.Erased,
	}

	out.Data, out.DataJson = structOf(e.Data)
	out.Metadata, _ = structOf(e.Metadata)
	return out
}

// structOf returns an object as a Struct, and also as text if a Struct cannot represent all of it.
func structOf(object json.RawMessage) (s *structpb.Struct, written string) {
	dec := json.NewDecoder(bytes.NewReader(object))
	dec.UseNumber()
	var m map[string]any
	if dec.Decode(&m) != nil { // no object: events and states are
		return nil, string(object)
	}

	whole := true
	v := value(m, 1, &whole)
	if !whole {
		written = string(object)
	}
	return v.GetStructValue(), written
}

// digits returns those of a number that count, without its sign and size.
func digits(number string) string {
	if e := strings.IndexAny(number, "eE"); e >= 0 {
		number = number[:e]
	}
	return strings.Trim(strings.Replace(strings.TrimPrefix(number, "-"), ".", "", 1), "0")
}

// maxDepth limits the objects and lists of a Struct. Each takes up to three levels of messages, and the Protobuf libraries of C++,
// Java and Python refuse a message with more than 100.
const maxDepth = 32

// value converts a JSON value at a depth. Objects and lists that are too deep become null. It sets whole to false if information
// is lost.
func value(v any, depth int, whole *bool) *structpb.Value {
	switch v.(type) {
	case []any, map[string]any:
		if depth > maxDepth {
			*whole = false
			return structpb.NewNullValue()
		}
	}

	switch x := v.(type) {
	case bool:
		return structpb.NewBoolValue(x)
	case string:
		return structpb.NewStringValue(x)
	case json.Number:
		f, _ := x.Float64() // one that is too large is infinite, which JSON can't have
		f = max(min(f, math.MaxFloat64), -math.MaxFloat64)
		if digits(string(x)) != digits(strconv.FormatFloat(f, 'e', -1, 64)) {
			*whole = false
		}
		return structpb.NewNumberValue(f)
	case []any:
		l := &structpb.ListValue{Values: make([]*structpb.Value, len(x))}
		for i := range x {
			l.Values[i] = value(x[i], depth+1, whole)
		}
		return structpb.NewListValue(l)
	case map[string]any:
		s := &structpb.Struct{Fields: make(map[string]*structpb.Value, len(x))}
		for k, e := range x {
			s.Fields[k] = value(e, depth+1, whole)
		}
		return structpb.NewStructValue(s)
	}

	return structpb.NewNullValue()
}
