package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/structpb"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	eventsv1 "sluice.io/sluice/proto/events/v1"
)

// small is a store with one aggregate, which the test's model decides on.
type small struct {
	events.Store
	m   *eventmodel.Model
	a   eventmodel.Aggregate
	log []eventmodel.Event
}

func (s *small) Table(context.Context, string) (string, error) { return "events/crm", nil }

func (s *small) Do(_ context.Context, q *ask.Request) (*ask.Answer, error) {
	c := &eventmodel.Command{Name: q.Command, Data: q.Data, Now: time.Now(), ID: eventmodel.NewCommandID(q.Type, q.ID, q.Key)}
	if !q.Writes() {
		a := &ask.Answer{Version: s.a.Version, FirstAt: s.a.FirstAt, LastAt: s.a.LastAt}
		if q.Limit > 0 {
			a.Events = s.log[min(int(q.From-1), len(s.log)):]
			return a, nil
		}
		a.State, _ = json.Marshal(s.a.State())
		return a, nil
	}

	if !q.Fits(s.a.Version) {
		return nil, &ask.Fault{Reason: ask.Version, Version: s.a.Version, Text: "another version"}
	}
	var list []eventmodel.Event
	var err error
	s.a.Type, s.a.ID = q.Type, q.ID

	if q.Command != "" {
		list, s.a, err = s.m.Decide(s.a, c)
	} else {
		list, s.a, err = s.m.Append(s.a, c, q.Events)
	}

	if no, ok := errors.AsType[*eventmodel.Refused](err); ok {
		return nil, &ask.Fault{
			Reason: map[eventmodel.Reason]ask.Reason{
				eventmodel.Rule:    ask.Rule,
				eventmodel.Invalid: ask.Invalid,
				eventmodel.Unknown: ask.Unknown,
			}[no.Reason],
			Text: no.Text,
		}
	}

	s.log = append(s.log, list...)
	return &ask.Answer{Version: s.a.Version, Events: list, Partition: 3, Offset: 7}, err
}

func (s *small) Follow(ctx context.Context, _ string, span events.Span, begun func(map[int32]int64),
	each func([]events.Placed) error) error {
	begun(map[int32]int64{0: -1})
	for i := range s.log {
		if err := each([]events.Placed{{Offset: int64(i), Event: &s.log[i]}}); err != nil {
			return err
		}
	}

	if span.GoesOn {
		<-ctx.Done()
	}
	return ctx.Err()
}

// TestGRPC: the service over HTTP/2 without TLS, as clients of gRPC speak it.
func TestGRPC(t *testing.T) {
	t.Parallel()
	m, err := eventmodel.Parse([]byte(`
customer:
  commands:
    Create: {schema: {required: [name]}, rules: [{check: "!exists", message: "it is there"}], events: "[{'type': 'Created', 'data': data}]"}
  events: {Created: {set: "{'name': data.name, 'n': data.?n.orValue(null)}"}}
`))
	if err != nil {
		t.Fatal(err)
	}

	open := func(*http.Request, string) error { return nil }
	server := httptest.NewUnstartedServer(New(Options{
		Store: &small{m: m},
		May:   open,
		MayWrite: func(_ *http.Request,
			store string) error {
			if store != "crm" {
				return errors.New("another's store")
			}
			return nil
		},
	}))

	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()

	transport := &http.Transport{Protocols: server.Config.Protocols}
	defer transport.CloseIdleConnections()

	client := &http.Client{Transport: transport}
	execute := connect.NewClient[eventsv1.ExecuteRequest, eventsv1.Appended](client, server.URL+Prefix+"Execute", connect.WithGRPC())
	call := func(store, command, data string, e *eventsv1.Expected) (*eventsv1.Appended, error) {
		a, err := execute.CallUnary(t.Context(), connect.NewRequest(&eventsv1.ExecuteRequest{
			Store:         store,
			AggregateType: "customer",
			AggregateId:   "C1",
			Command:       command,
			DataJson:      data,
			Expected:      e,
		}))
		if err != nil {
			return nil, err
		}
		return a.Msg, nil
	}

	none := &eventsv1.Expected{Is: &eventsv1.Expected_None{None: true}}
	for _, c := range []struct {
		store, command, data string
		expected             *eventsv1.Expected
		code                 connect.Code
	}{
		{"crm", "Create", `{}`, nil, connect.CodeInvalidArgument},
		{"crm", "Create", `{`, nil, connect.CodeInvalidArgument},
		{"crm", "Crate", `{}`, nil, connect.CodeNotFound},
		{"bank", "Create", `{}`, nil, connect.CodePermissionDenied},
		{"crm", "Create", `{"name": "Ana", "n": 9007199254740993}`, none, 0},
		{"crm", "Create", `{"name": "Ana"}`, nil, connect.CodeFailedPrecondition},
		{"crm", "Create", `{"name": "Ana"}`, none, connect.CodeAborted},
	} {
		a, err := call(c.store, c.command, c.data, c.expected)
		if (err == nil && (c.code != 0 || a.GetVersion() != 1 || a.GetPosition() != "crm-3@7" || a.GetEvents()[0].GetEventType() != "Created")) ||
			(err != nil && connect.CodeOf(err) != c.code) {
			t.Errorf("%s %s: %v, %v; want %v", c.command, c.data, a, err, c.code)
		}
		var no *connect.Error
		if c.code == connect.CodeAborted && (!errors.As(err, &no) || no.Meta().Get("Sluice-Version") != "1") {
			t.Errorf("the version is missing: %v", err)
		}
	}

	get := connect.NewClient[eventsv1.GetRequest, eventsv1.State](client, server.URL+Prefix+"Get", connect.WithGRPC())
	state, err := get.CallUnary(t.Context(), connect.NewRequest(&eventsv1.GetRequest{
		Store:         "crm",
		AggregateType: "customer",
		AggregateId:   "C1",
	}))
	if err != nil || state.Msg.GetState().GetFields()["name"].GetStringValue() != "Ana" ||
		state.Msg.GetStateJson() != `{"n":9007199254740993,"name":"Ana"}` {
		t.Errorf("the state: %v, %v", state, err)
	}

	data, err := structpb.NewStruct(map[string]any{"name": "Bo"})
	if err != nil {
		t.Fatal(err)
	}

	appends := connect.NewClient[eventsv1.AppendRequest, eventsv1.Appended](client, server.URL+Prefix+"Append", connect.WithGRPC())
	if _, err := appends.CallUnary(t.Context(), connect.NewRequest(&eventsv1.AppendRequest{
		Store:         "crm",
		AggregateType: "customer",
		AggregateId:   "C1",
		Events: []*eventsv1.NewEvent{{
			EventType: "Created",
			Data:      data,
		}},
		Expected: &eventsv1.Expected{Is: &eventsv1.Expected_Version{Version: 1}},
	})); err != nil {
		t.Error(err)
	}

	for _, goesOn := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		subscribe := connect.NewClient[eventsv1.SubscribeRequest, eventsv1.Event](client, server.URL+Prefix+"Subscribe", connect.WithGRPC())
		s, err := subscribe.CallServerStream(ctx, connect.NewRequest(&eventsv1.SubscribeRequest{Store: "crm", UntilNow: !goesOn}))
		if err != nil {
			t.Fatal(err)
		}

		for i := range 2 {
			if !s.Receive() || s.Msg().GetVersion() != uint64(i+1) || s.Msg().GetPosition() == "" ||
				s.ResponseHeader().Get("Sluice-Position") != "crm-0@-1" {
				t.Fatalf("event %d: %v, %v, %v", i, s.Msg(), s.ResponseHeader(), s.Err())
			}
		}

		if !goesOn && (s.Receive() || s.Err() != nil) {
			t.Errorf("the end: %v", s.Err())
		}
		cancel()
		_ = s.Close()
	}

	reads := connect.NewClient[eventsv1.ReadRequest, eventsv1.Event](client, server.URL+Prefix+"Read", connect.WithGRPCWeb())
	s, err := reads.CallServerStream(t.Context(), connect.NewRequest(&eventsv1.ReadRequest{
		Store:         "crm",
		AggregateType: "customer",
		AggregateId:   "C1",
		From:          2,
	}))
	if err != nil || !s.Receive() || s.Msg().GetData().GetFields()["name"].GetStringValue() != "Bo" || s.Receive() || s.Err() != nil {
		t.Errorf("read: %v, %v", err, s)
	}
}
