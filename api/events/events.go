package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/internal/upload"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/text/usertime"
)

// Store is the interface to all event stores. Errors of the type *ask.Fault are meant for the caller.
type Store interface {
	Do(ctx context.Context, q *ask.Request) (*ask.Answer, error)
	// Table returns the path of the event table of a store.
	Table(ctx context.Context, store string) (string, error)
	// Follow yields the events of a store. Before the first one it calls begun with the offset at which each partition
	// starts.
	Follow(ctx context.Context, store string, s Span, begun func(after map[int32]int64), each func([]Placed) error) error
	// Waits returns a wait for each table that may be changed by the request whose last event is at a place.
	Waits(ctx context.Context, at Place) ([]apitypes.OwnWrite, error)
	// Model returns the model of a store, or nil if it has none.
	Model(ctx context.Context, store string) (*eventmodel.Model, error)
}

// Span selects events of a store.
type Span struct {
	// After are the last offsets that are known, by partition.
	After map[int32]int64
	// New selects only new events of the partitions without an offset.
	New bool
	// GoesOn also selects future events, until the context ends.
	GoesOn bool
}

// Placed is an event with its position.
type Placed struct {
	Partition int32
	Offset    int64
	*eventmodel.Event
}

// Options configure a Handler.
type Options struct {
	Store Store
	// May reports by an error that the sender of a request may not read a table.
	May func(r *http.Request, table string) error
	// MayList reports whether the sender of a request may know which stores exist. If it is nil, all may.
	MayList func(r *http.Request) bool
	// Off is the reason why nobody may read, whatever the rules for access say, or nil.
	Off error
	// Who returns the name of the sender of a request, which is recorded with erasures. If it is nil no names are
	// known.
	Who func(r *http.Request) string
}

// Prefix is the path of event stores.
const Prefix = "/sluice/v1/events/"

// Handler answers under Prefix.
type Handler struct{ o Options }

// New returns a Handler.
func New(o Options) *Handler { return &Handler{o} }

// route is a method of a resource. Parts of the path that begin with a colon match any text.
type route struct {
	method, path string
	right        access.Right
	serve        func(*Handler, http.ResponseWriter, *call) error
}

var routes = []route{
	{http.MethodGet, ":store", access.Read, (*Handler).describe},
	{http.MethodPost, ":store/:type/:id/events", access.Command, (*Handler).append},
	{http.MethodPost, ":store/:type/:id/commands/:command", access.Command, (*Handler).command},
	{http.MethodPost, ":store/commands", access.Command, (*Handler).several},
	{http.MethodGet, ":store/:type/:id", access.Query, (*Handler).state},
	{http.MethodDelete, ":store/:type/:id/personal", access.Command, (*Handler).erase},
	{http.MethodGet, ":store/:type/:id/events", access.Query, (*Handler).events},
	{http.MethodGet, ":store/events", access.Query, (*Handler).follow},
}

// call is a request with the words of its path.
type call struct {
	*http.Request
	at  map[string]string
	out *http.ResponseController
}

// find returns the route of a request. known reports that the resource exists, but only with other methods.
func find(r *http.Request) (found *route, at map[string]string, known bool) {
	words := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), Prefix), "/")
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}

next:
	for i := range routes {
		pattern := strings.Split(routes[i].path, "/")
		if len(pattern) != len(words) {
			continue
		}

		vars := map[string]string{}
		for k, p := range pattern {
			word, err := url.PathUnescape(words[k])
			name, any := strings.CutPrefix(p, ":")
			if err != nil || word == "" || (!any && p != word) {
				continue next
			}
			vars[name] = word
		}

		known = true
		if routes[i].method == method {
			return &routes[i], vars, true
		}
	}

	return nil, nil, known
}

// GoesOn reports whether the answer to a request lasts as long as its client listens.
func (h *Handler) GoesOn(r *http.Request) bool {
	found, _, _ := find(r)
	return found != nil && found.path == following && r.Method == http.MethodGet && follows(r)
}

// Right is the right that a request requires.
func (h *Handler) Right(r *http.Request) access.Right {
	if found, _, _ := find(r); found != nil {
		return found.right
	}
	return access.Read
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	found, at, known := find(r)
	err := error(nil)
	switch {
	case found != nil:
		err = found.serve(h, w, &call{r, at, http.NewResponseController(w)})
	case known:
		err = &refusal{http.StatusMethodNotAllowed, "an event store does not support " + r.Method + " here"}
	default:
		err = &refusal{http.StatusNotFound, "this resource does not exist; the resources are " + resources()}
	}

	if err != nil {
		fail(w, err)
	}
}

func resources() string {
	var all []string
	for _, r := range routes {
		all = append(all, r.method+" "+Prefix+strings.ReplaceAll(r.path, ":", ""))
	}
	return strings.Join(all, ", ")
}

// refusal is an error with its status.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

func wrong(format string, args ...any) error {
	return &refusal{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

var statuses = map[ask.Reason]int{
	ask.Version:     http.StatusPreconditionFailed,
	ask.Unknown:     http.StatusNotFound,
	ask.Invalid:     http.StatusBadRequest,
	ask.Rule:        http.StatusUnprocessableEntity,
	ask.Lost:        http.StatusGone,
	ask.TooLarge:    http.StatusRequestEntityTooLarge,
	ask.Unavailable: http.StatusServiceUnavailable,
	ask.Doubt:       http.StatusGatewayTimeout,
}

// Status returns the status of an error.
func Status(err error) int {
	var no *refusal
	var fault *ask.Fault
	switch {
	case errors.As(err, &no):
		return no.status
	case errors.As(err, &fault) && statuses[fault.Reason] > 0: // a newer node may have other reasons
		return statuses[fault.Reason]
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	}

	return http.StatusInternalServerError
}

func fail(w http.ResponseWriter, err error) {
	if fault, ok := errors.AsType[*ask.Fault](err); ok && fault.Reason == ask.Version && fault.Version > 0 {
		w.Header().Set("ETag", tag(fault.Version))
	}
	WriteError(w, Status(err), err.Error())
}

// WriteError answers with an error.
func WriteError(w http.ResponseWriter, status int, text string) {
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	write(w, status, map[string]any{"error_code": status, "message": text})
}

func write(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(body) // the client has disconnected
}

func tag(version int64) string { return `"` + strconv.FormatInt(version, 10) + `"` }

// request returns a request for the aggregate in the path.
func (c *call) request() (*ask.Request, error) {
	q := &ask.Request{Store: c.at["store"], Type: c.at["type"], ID: c.at["id"]}
	return q, CheckName(q)
}

// CheckName reports by an error that a request names no aggregate.
func CheckName(q *ask.Request) error {
	switch {
	case q.Type == "" || q.ID == "":
		return ask.Faultf(ask.Invalid, "an aggregate needs a type and an id")
	case strings.Contains(q.Type, "/"):
		return ask.Faultf(ask.Invalid, "an aggregate type must not contain a slash: %q", q.Type)
	case !utf8.ValidString(q.Type + q.ID):
		return ask.Faultf(ask.Invalid, "the type and the id of an aggregate must be UTF-8, and %q is not", q.Type+"/"+q.ID)
	case len(q.Type)+len(q.ID) > 1024:
		return ask.Faultf(ask.Invalid, "the type and the id of an aggregate must not exceed 1024 bytes")
	}

	return nil
}

// expects parses the expected version and the other headers.
func (c *call) expects(q *ask.Request) error {
	if meta := c.Header.Get("Sluice-Metadata"); meta != "" {
		q.Metadata = json.RawMessage(meta)
		if !json.Valid(q.Metadata) || meta[0] != '{' {
			return wrong(`Sluice-Metadata must be a JSON object, such as {"user": "u7"}`)
		}
	}

	q.Key = c.Header.Get("Idempotency-Key")
	match, none := c.Header.Get("If-Match"), c.Header.Get("If-None-Match")
	expected := int64(0)
	switch {
	case match != "" && none != "":
		return wrong("If-Match and If-None-Match cannot be combined")
	case none == "*":
	case none != "":
		return wrong(`If-None-Match is %s, but only * is supported: it requires that the aggregate does not exist yet`, none)
	case match == "*":
		expected = ask.Existing
	case match != "":
		v, err := strconv.ParseInt(strings.Trim(match, `"`), 10, 64)
		if err != nil || v < 0 {
			return wrong(`If-Match is %s, but must be the version that the decision is based on, such as "3"`, match)
		}
		expected = v
	default:
		return nil
	}

	q.Expected = &expected
	return nil
}

// maxBody limits the size of a request; the limits of topics are lower.
const maxBody = 16 << 20

func (c *call) body() ([]byte, error) {
	if kind, _, err := mime.ParseMediaType(c.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return nil, &refusal{http.StatusUnsupportedMediaType, "the body must be JSON: send Content-Type: application/json"}
	}

	b, err := io.ReadAll(http.MaxBytesReader(nil, c.Body, maxBody))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, &refusal{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body has more than %d bytes", maxBody)}
	}
	if err != nil {
		status, message := upload.Failure(err)
		return nil, &refusal{status, message}
	}
	return bytes.TrimSpace(b), nil
}

// event is an event that a client appends.
type event struct {
	Type     string          `json:"event_type"`
	Data     json.RawMessage `json:"event_data"`
	Metadata json.RawMessage `json:"metadata"`
}

// describeJSONError explains an error in JSON to its author.
func describeJSONError(err error) string {
	var kind *json.UnmarshalTypeError
	if !errors.As(err, &kind) {
		return strings.TrimPrefix(err.Error(), "json: ")
	}

	want := map[reflect.Kind]string{
		reflect.String: "a string",
		reflect.Int64:  "an integer",
		reflect.Slice:  "a list",
		reflect.Struct: "an object",
	}

	name := kind.Field
	if name == "" {
		name = "the value"
	}
	return fmt.Sprintf("%s is a JSON %s, but must be %s", name, kind.Value, want[kind.Type.Kind()])
}

// eventsOf reads the events of a body: a list, or one alone.
func eventsOf(body []byte) ([]eventmodel.Event, error) {
	if bytes.HasPrefix(body, []byte("{")) {
		body = append(append([]byte("["), body...), ']')
	}

	dec := json.NewDecoder(bytes.NewReader(body))
	dec.DisallowUnknownFields() // a misspelled event_data would be lost
	var list []event
	if err := dec.Decode(&list); err != nil {
		return nil, wrong(`the body must be a list of events, [{"event_type": "…", "event_data": {…}, "metadata": {…}}]: %s`,
			describeJSONError(err))
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, wrong("unexpected data after the list of events")
	}
	if len(list) == 0 {
		return nil, wrong("the body contains no events")
	}

	out := make([]eventmodel.Event, len(list))
	for i, e := range list {
		if strings.TrimSpace(e.Type) == "" {
			return nil, wrong("event %d has no event_type", i+1)
		}
		out[i] = eventmodel.Event{Type: e.Type, Data: e.Data, Metadata: e.Metadata}
	}

	return out, nil
}

func (h *Handler) append(w http.ResponseWriter, c *call) error {
	q, err := c.request()
	if err != nil {
		return err
	}
	body, err := c.body()
	if err != nil {
		return err
	}

	q.Events, err = eventsOf(body)
	if err != nil {
		return err
	}
	return h.decide(w, c, q)
}

func (h *Handler) command(w http.ResponseWriter, c *call) error {
	q, err := c.request()
	if err != nil {
		return err
	}

	q.Data, err = c.body()
	if err != nil {
		return err
	}
	if len(q.Data) == 0 {
		q.Data = nil
	}
	if q.Data != nil && !json.Valid(q.Data) {
		return wrong("the body is not valid JSON")
	}

	q.Command = c.at["command"]
	return h.decide(w, c, q)
}

// written is an event in the answer to its author, who already knows the rest.
type written struct {
	ID      string `json:"event_id"`
	Type    string `json:"event_type"`
	Version int64  `json:"event_version"`
}

// outcome is the answer to who has written.
type outcome struct {
	Version  int64     `json:"version"`
	Events   []written `json:"events"`
	Repeated bool      `json:"repeated,omitempty"`
}

func outcomeOf(a *ask.Answer) outcome {
	out := outcome{a.Version, []written{}, a.Repeated}
	for _, e := range a.Events {
		out.Events = append(out.Events, written{e.ID, e.Type, e.Version})
	}
	return out
}

func (h *Handler) decide(w http.ResponseWriter, c *call, q *ask.Request) error {
	if err := c.expects(q); err != nil {
		return err
	}

	a, err := h.o.Store.Do(c.Context(), q)
	if err != nil {
		return err
	}
	head(w, q.Store, a)
	write(w, http.StatusOK, outcomeOf(a))
	return nil
}

func head(w http.ResponseWriter, store string, a *ask.Answer) {
	w.Header().Set("ETag", tag(a.Version))
	if a.Offset >= 0 {
		w.Header().Set("Sluice-Position", Position(store, a.Partition, a.Offset))
	}
}

// may reports by an error that the caller may not read the events of a store.
func (h *Handler) may(c *call) error { return h.o.MayRead(c.Request, c.at["store"]) }

func (h *Handler) state(w http.ResponseWriter, c *call) error {
	q, err := c.request()
	if err != nil {
		return err
	}
	if err := h.may(c); err != nil {
		return err
	}

	if at := c.URL.Query().Get("at"); at != "" {
		q.AsOf, err = usertime.Parse(strings.ReplaceAll(at, " ", "+")) // The + of a zone arrives as a space unless it is escaped.
		if err != nil {
			q.AsOf, err = usertime.Parse(at)
		}
		if err != nil {
			return wrong("at %v", err)
		}
	}

	q.AsOfVersion, err = c.number("version", 0)
	if err != nil {
		return err
	}

	a, err := h.o.Store.Do(c.Context(), q)
	if err != nil {
		return err
	}
	if err := Found(q, a); err != nil {
		return err
	}

	head(w, q.Store, a)
	if c.Header.Get("If-None-Match") == tag(a.Version) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}

	write(w, http.StatusOK, struct {
		Type    string          `json:"aggregate_type"`
		ID      string          `json:"aggregate_id"`
		Version int64           `json:"version"`
		FirstAt time.Time       `json:"first_event_at"`
		LastAt  time.Time       `json:"last_event_at"`
		State   json.RawMessage `json:"state,omitempty"`
		Erased  time.Time       `json:"erased_at,omitzero"`
	}{q.Type, q.ID, a.Version, a.FirstAt, a.LastAt, a.State, a.ErasedAt})
	return nil
}

// Found returns an error if the result of a request is empty because there is no such aggregate.
func Found(q *ask.Request, a *ask.Answer) error {
	switch {
	case a.Version == 0 && !q.AsOf.IsZero() && a.Offset >= 0:
		return ask.Faultf(ask.Unknown, "%s %s had no events at %s", q.Type, q.ID, q.AsOf.Format(time.RFC3339Nano))
	case a.Version == 0:
		return ask.Faultf(ask.Unknown, "%s %s has no events", q.Type, q.ID)
	case a.Version < q.AsOfVersion && q.AsOf.IsZero():
		return ask.Faultf(ask.Unknown, "%s %s is at version %d, and has not reached version %d yet", q.Type, q.ID, a.Version, q.AsOfVersion)
	}
	return nil
}

// number reads a parameter that is a number from 1 on.
func (c *call) number(name string, absent int64) (int64, error) {
	text := c.URL.Query().Get(name)
	if text == "" {
		return absent, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 1 {
		return 0, wrong("%s is %q, but must be a positive integer", name, text)
	}
	return n, nil
}

// MostEvents is the maximum number of an aggregate's events in one answer.
const MostEvents = 1000

func (h *Handler) events(w http.ResponseWriter, c *call) error {
	q, err := c.request()
	if err != nil {
		return err
	}
	if err := h.may(c); err != nil {
		return err
	}

	q.From, err = c.number("from", 1)
	if err != nil {
		return err
	}
	limit, err := c.number("limit", 100)
	if err != nil {
		return err
	}

	q.Limit = int(min(limit, MostEvents))
	a, err := h.o.Store.Do(c.Context(), q)
	if err != nil {
		return err
	}
	if err := Found(q, a); err != nil {
		return err
	}

	head(w, q.Store, a)
	if a.Events == nil {
		a.Events = []eventmodel.Event{}
	}
	write(w, http.StatusOK, a.Events)
	return nil
}
