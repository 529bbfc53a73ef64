package rpc

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel/ask"
	eventsv1 "sluice.io/sluice/proto/events/v1"
)

// Prefix is the path of the service.
const Prefix = "/sluice.events.v1.EventStore/"

// Options configure a Handler.
type Options struct {
	events.Options
	// MayWrite reports by an error that the sender of a request may not write to a store; nil: all may.
	MayWrite func(r *http.Request, store string) error
	// Named is called with the store of each call, which is not part of its path. It may be nil.
	Named func(r *http.Request, store string)
}

// Handler answers calls under Prefix.
type Handler struct {
	o     Options
	calls map[string]call
}

// call is one of the service.
type call struct {
	http.Handler
	right  access.Right
	stream bool
}

// most limits the size of a message.
const most = 16 << 20

// New returns a Handler.
func New(o Options) *Handler {
	h := &Handler{o: o, calls: map[string]call{}}
	limit := connect.WithReadMaxBytes(most)
	unary(h, "Execute", access.Command, h.execute, limit)
	unary(h, "ExecuteAll", access.Command, h.executeAll, limit)
	unary(h, "Append", access.Command, h.append, limit)
	unary(h, "Erase", access.Command, h.erase, limit)
	unary(h, "Get", access.Query, h.get, limit)
	stream(h, "Read", h.read, limit)
	stream(h, "Subscribe", h.subscribe, limit)
	return h
}

func unary[Q, A any](h *Handler, name string, right access.Right, f func(context.Context, *Q) (*A, error), o ...connect.HandlerOption) {
	h.calls[Prefix+name] = call{
		Handler: connect.NewUnaryHandler(Prefix+name, func(ctx context.Context,
			q *connect.Request[Q]) (*connect.Response[A], error) {
			h.note(ctx, q.Msg)
			a, err := f(ctx, q.Msg)
			if err != nil {
				return nil, failure(err)
			}
			return connect.NewResponse(a), nil
		}, o...),
		right: right,
	}
}

func stream[Q, A any](h *Handler, name string, f func(context.Context, *Q, *connect.ServerStream[A]) error, o ...connect.HandlerOption) {
	h.calls[Prefix+name] = call{
		Handler: connect.NewServerStreamHandler(Prefix+name, func(ctx context.Context, q *connect.Request[Q],
			s *connect.ServerStream[A]) error {
			h.note(ctx, q.Msg)
			if err := f(ctx, q.Msg, s); err != nil {
				return failure(err)
			}
			return nil
		}, o...),
		right:  access.Query,
		stream: true,
	}
}

// Right is the right that a request requires.
func (h *Handler) Right(r *http.Request) access.Right {
	if c, ok := h.calls[r.URL.Path]; ok && r.Method == http.MethodPost {
		return c.right
	}
	return access.Read
}

// GoesOn reports whether the answer to a request lasts as long as its client listens.
func (h *Handler) GoesOn(r *http.Request) bool { return h.calls[r.URL.Path].stream }

// requestKey is the context key of the HTTP request of a call.
type requestKey struct{}

type request struct {
	*http.Request
	out *http.ResponseController
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, ok := h.calls[r.URL.Path]
	if !ok {
		if text := "the service has no such method"; !Refuse(w, r, http.StatusNotImplemented, text) {
			events.WriteError(w, http.StatusNotFound, text)
		}
		return
	}
	out := http.NewResponseController(w)
	c.ServeHTTP(flusher{w, out}, r.WithContext(context.WithValue(r.Context(), requestKey{}, request{r, out})))
}

// flusher shows the package that writes streams that w can be flushed.
type flusher struct {
	http.ResponseWriter
	out *http.ResponseController
}

// Flush implements http.Flusher.
func (f flusher) Flush() { _ = f.out.Flush() } // who is gone is noticed at the next message

// Refuse answers a request that is refused before it reaches the service, in the protocol of its client. It returns
// false and does nothing if the client uses none of the protocols.
func Refuse(w http.ResponseWriter, r *http.Request, status int, text string) bool {
	errs := connect.NewErrorWriter()
	if !errs.IsSupported(r) {
		return false
	}
	_ = errs.Write(w, r, connect.NewError(codeOf(status), errors.New(text))) // the client has disconnected
	return true
}

// codeOf returns the code that corresponds to an HTTP status.
func codeOf(status int) connect.Code {
	switch status {
	case http.StatusBadRequest, http.StatusUnsupportedMediaType:
		return connect.CodeInvalidArgument
	case http.StatusUnauthorized:
		return connect.CodeUnauthenticated
	case http.StatusForbidden:
		return connect.CodePermissionDenied
	case http.StatusNotFound:
		return connect.CodeNotFound
	case http.StatusGone:
		return connect.CodeDataLoss
	case http.StatusPreconditionFailed:
		return connect.CodeAborted
	case http.StatusUnprocessableEntity:
		return connect.CodeFailedPrecondition
	case http.StatusRequestEntityTooLarge, http.StatusTooManyRequests:
		return connect.CodeResourceExhausted
	case http.StatusServiceUnavailable:
		return connect.CodeUnavailable
	case http.StatusGatewayTimeout:
		return connect.CodeDeadlineExceeded
	case http.StatusNotImplemented, http.StatusMethodNotAllowed:
		return connect.CodeUnimplemented
	}

	return connect.CodeInternal
}

// failure returns an error with its code.
func failure(err error) error {
	if _, ok := errors.AsType[*connect.Error](err); ok {
		return err
	}

	out := connect.NewError(codeOf(events.Status(err)), err)
	if fault, ok := errors.AsType[*ask.Fault](err); ok && fault.Version > 0 {
		out.Meta().Set("Sluice-Version", strconv.FormatInt(fault.Version, 10))
	}
	return out
}

// do has a request that writes carried out.
func (h *Handler) do(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
	if h.o.MayWrite != nil {
		if err := h.o.MayWrite(ctx.Value(requestKey{}).(request).Request, q.Store); err != nil {
			return nil, connect.NewError(connect.CodePermissionDenied, err)
		}
	}
	return h.o.Store.Do(ctx, q)
}

// may reports by an error that the caller may not read the events of a store.
func (h *Handler) may(ctx context.Context, store string) error {
	return h.o.MayRead(ctx.Value(requestKey{}).(request).WithContext(ctx), store)
}

// note passes the store that a message names to Options.Named.
func (h *Handler) note(ctx context.Context, message any) {
	if m, ok := message.(interface{ GetStore() string }); ok && h.o.Named != nil {
		h.o.Named(ctx.Value(requestKey{}).(request).Request, m.GetStore())
	}
}

func (h *Handler) execute(ctx context.Context, m *eventsv1.ExecuteRequest) (*eventsv1.Appended, error) {
	q, err := command(m)
	if err != nil {
		return nil, err
	}

	q.Store, q.Key = m.GetStore(), m.GetCommandId()
	a, err := h.do(ctx, q)
	if err != nil {
		return nil, err
	}
	return appended(q.Store, a), nil
}

func (h *Handler) executeAll(ctx context.Context, m *eventsv1.ExecuteAllRequest) (*eventsv1.AppendedAll, error) {
	list := make([]*ask.Request, len(m.GetCommands()))
	for i, one := range m.GetCommands() {
		var err error
		list[i], err = command(one)
		if err != nil {
			return nil, ask.Faultf(ask.Invalid, "number %d: %v", i+1, err)
		}
	}

	q, err := events.Several(m.GetStore(), m.GetCommandId(), list)
	if err != nil {
		return nil, err
	}
	a, err := h.do(ctx, q)
	if err != nil {
		return nil, err
	}

	out := &eventsv1.AppendedAll{}
	for _, one := range a.Together {
		out.Results = append(out.Results, appended(q.Store, one))
	}
	return out, nil
}

func (h *Handler) append(ctx context.Context, m *eventsv1.AppendRequest) (*eventsv1.Appended, error) {
	q := &ask.Request{
		Store:    m.GetStore(),
		Type:     m.GetAggregateType(),
		ID:       m.GetAggregateId(),
		Key:      m.GetCommandId(),
		Expected: expected(m.GetExpected()),
	}
	if err := events.CheckName(q); err != nil {
		return nil, err
	}

	for i, e := range m.GetEvents() {
		one, err := newEvent(e)
		if err != nil {
			return nil, ask.Faultf(ask.Invalid, "event %d: %v", i+1, err)
		}
		q.Events = append(q.Events, one)
	}

	if len(q.Events) == 0 {
		return nil, ask.Faultf(ask.Invalid, "the request contains no events")
	}
	a, err := h.do(ctx, q)
	if err != nil {
		return nil, err
	}
	return appended(q.Store, a), nil
}

func (h *Handler) erase(ctx context.Context, m *eventsv1.EraseRequest) (*eventsv1.Erased, error) {
	q := &ask.Request{Store: m.GetStore(), Type: m.GetAggregateType(), ID: m.GetAggregateId()}
	if err := events.CheckName(q); err != nil {
		return nil, err
	}

	h.o.Erases(ctx.Value(requestKey{}).(request).Request, q)
	a, err := h.do(ctx, q)
	if err != nil {
		return nil, err
	}

	return &eventsv1.Erased{
		Version:     uint64(a.Version),
		ErasedAt:    timestamppb.New(a.ErasedAt),
		PlainEvents: uint64(a.Plain),
		Repeated:    a.Repeated || len(a.Events) == 0,
		Position:    events.Position(q.Store, a.Partition, a.Offset),
	}, nil
}

func (h *Handler) get(ctx context.Context, m *eventsv1.GetRequest) (*eventsv1.State, error) {
	q := &ask.Request{Store: m.GetStore(), Type: m.GetAggregateType(), ID: m.GetAggregateId(), AsOfVersion: int64(min(m.GetVersion(), 1<<62))}
	if at := m.GetAt(); at != nil {
		q.AsOf = at.AsTime()
	}
	a, err := h.ask(ctx, q)
	if err != nil {
		return nil, err
	}
	return stateOf(q, a), nil
}

// ask has a request that reads answered.
func (h *Handler) ask(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
	if err := events.CheckName(q); err != nil {
		return nil, err
	}
	if err := h.may(ctx, q.Store); err != nil {
		return nil, err
	}

	a, err := h.o.Store.Do(ctx, q)
	if err != nil {
		return nil, err
	}
	return a, events.Found(q, a)
}

func (h *Handler) read(ctx context.Context, m *eventsv1.ReadRequest, s *connect.ServerStream[eventsv1.Event]) error {
	pace := events.NewPatience(ctx.Value(requestKey{}).(request).out)
	defer pace.End()

	from, left := int64(min(max(m.GetFrom(), 1), 1<<62)), m.GetLimit()
	for last := int64(1 << 62); from <= last; {
		q := &ask.Request{Store: m.GetStore(), Type: m.GetAggregateType(), ID: m.GetAggregateId(), From: from, Limit: events.MostEvents}
		if left > 0 {
			q.Limit = int(min(left, events.MostEvents))
		}
		a, err := h.ask(ctx, q)
		if err != nil {
			return err
		}

		last = min(last, a.Version) // later events are not requested
		for i := range a.Events {
			if a.Events[i].Version > last {
				break
			}
			pace.Renew()
			if err := s.Send(eventOf(&a.Events[i], "")); err != nil {
				return err
			}
		}

		from += int64(len(a.Events))
		if n := uint64(len(a.Events)); n == 0 || (left > 0 && left <= n) {
			return nil
		} else if left > 0 {
			left -= n
		}
	}

	return nil
}

func (h *Handler) subscribe(ctx context.Context, m *eventsv1.SubscribeRequest, s *connect.ServerStream[eventsv1.Event]) error {
	store := m.GetStore()
	if err := h.may(ctx, store); err != nil {
		return err
	}
	span, err := events.SpanOf(store, m.GetAfter())
	if err != nil {
		return err
	}

	span.GoesOn = !m.GetUntilNow()
	types := map[string]bool{}
	for _, t := range m.GetEventTypes() {
		types[t] = true
	}
	pace, checked := events.NewPatience(ctx.Value(requestKey{}).(request).out), time.Now()
	defer pace.End()

	begun := func(after map[int32]int64) {
		s.ResponseHeader().Set("Sluice-Position", events.Positions(store, after))
		_ = s.Conn().Send(nil) // the header alone; who is gone is noticed at the first event
	}

	err = h.o.Store.Follow(ctx, store, span, begun, func(list []events.Placed) error {
		if time.Since(checked) > events.LookAgain {
			checked = time.Now()
			if h.may(ctx, store) != nil {
				return connect.NewError(connect.CodePermissionDenied, errors.New("the caller no longer has permission to read the events"))
			}
		}

		for _, e := range list {
			if len(types) > 0 && !types[e.Type] {
				continue
			}
			pace.Renew()
			if err := s.Send(eventOf(e.Event, events.Position(store, e.Partition, e.Offset))); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return connect.NewError(connect.CodeUnavailable, errors.New("the stream has ended: resume from the last positions on any node"))
	}
	return err
}
