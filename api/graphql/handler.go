package graphql

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vektah/gqlparser/v2"
	"github.com/vektah/gqlparser/v2/ast"
	"github.com/vektah/gqlparser/v2/gqlerror"
	"github.com/vektah/gqlparser/v2/parser"
	"github.com/vektah/gqlparser/v2/validator"

	"sluice.io/sluice/api/internal/consistency"
	"sluice.io/sluice/api/internal/upload"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sys/delay"
)

// Options configure a Handler.
type Options struct {
	Catalog sql.Catalog
	// Tables lists the paths of the lake's tables.
	Tables func(context.Context) ([]string, error)
	// May returns nil if the sender of a request may read a table, and otherwise the reason.
	May func(r *http.Request, table string) error
	// Memory limits the memory of each query. The default is that of package sql.
	Memory int64
	// Shared limits the memory of all queries together, including those of other APIs, unless it is nil.
	Shared *sql.Budget
	// Find returns the position of the row with a key. If it is nil queries search the files.
	Find sql.Finder
	// States chooses the versions that show whole transactions. If it is nil, queries read the newest versions.
	States *sql.States
}

const (
	atOnce    = 4 // questions that run; others wait
	mostLive  = 200
	lookEvery = time.Second
	beatEvery = 15 * time.Second
	// writeLimit is the timeout for writing an answer.
	writeLimit = time.Minute
)

// Handler answers GraphQL. It is safe for concurrent use.
type Handler struct {
	Options
	slots   chan struct{}
	live    atomic.Int64
	schemas schemas
}

// New makes a Handler.
func New(o Options) *Handler { return &Handler{Options: o, slots: make(chan struct{}, atOnce)} }

// asked is the body of a request.
type asked struct {
	Query         string         `json:"query"`
	OperationName string         `json:"operationName"`
	Variables     map[string]any `json:"variables"`
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a, err := read(r)
	if err != nil {
		respond(w, nil, err)
		return
	}

	events := strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream")
	q, err := h.prepare(r, a)
	if err == nil && q.op.Operation == ast.Subscription && !events {
		err = &refusal{http.StatusNotAcceptable, errors.New("a subscription responds with server-sent events: send Accept: text/event-stream")}
	}
	if err != nil {
		respond(w, nil, err)
		return
	}
	if events {
		h.stream(w, r, a, q)
		return
	}

	consistency.Describe(w.Header(), q.choice)
	data, err := q.answer()
	respond(w, data, err)
}

func read(r *http.Request) (asked, error) {
	var a asked
	if r.Method != http.MethodPost {
		return a, &refusal{http.StatusMethodNotAllowed, errors.New("GraphQL requests must use POST")}
	}
	if media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); media != "application/json" {
		return a, &refusal{http.StatusUnsupportedMediaType, errors.New(`a request must be sent as application/json: {"query": "{ … }"}`)}
	}

	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		status, message := upload.Failure(err)
		return a, &refusal{status, errors.New(message)}
	}
	if len(body) > maxBody {
		return a, &refusal{http.StatusRequestEntityTooLarge, fmt.Errorf("the request exceeds %d bytes", maxBody)}
	}

	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if err := d.Decode(&a); err != nil {
		return a, &refusal{http.StatusBadRequest, fmt.Errorf(`the body is not of the form {"query": "{ … }"}: %w`, err)}
	}
	if a.Query == "" {
		return a, &refusal{http.StatusBadRequest, errors.New("the body has no query")}
	}
	return a, nil
}

// prepare determines what a request asks for, and whether that is allowed.
func (h *Handler) prepare(r *http.Request, a asked) (*request, error) {
	wrong := func(err error) error { return &refusal{http.StatusBadRequest, err} }
	doc, err := parser.ParseQueryWithTokenLimit(&ast.Source{Input: a.Query}, maxTokens)
	if err != nil {
		return nil, wrong(err)
	}
	op := doc.Operations.ForName(a.OperationName)
	if op == nil {
		return nil, wrong(errors.New("operationName matches no operation"))
	}

	roots, err := measure(doc, op)
	if err != nil {
		return nil, wrong(err)
	}
	tables, choice, err := h.tables(r, roots)
	if err != nil {
		return nil, err
	}

	schema, err := h.schemas.of(describe(tables))
	if err != nil {
		return nil, err
	}
	doc, list := gqlparser.LoadQueryWithRules(schema, a.Query, nil)
	if len(list) > 0 {
		return nil, wrong(list)
	}

	op = doc.Operations.ForName(a.OperationName)
	vars, err := validator.VariableValues(schema, op, a.Variables)
	if err != nil {
		return nil, wrong(err)
	}
	return &request{Handler: h, ctx: r.Context(), roots: roots, schema: schema, op: op, tables: tables, choice: choice, vars: vars}, nil
}

// again prepares a request for the current versions of its tables, with the current rights of its sender.
func (q *request) again(r *http.Request, a asked) (*request, error) {
	tables, choice, err := q.Handler.tables(r, q.roots)
	if err != nil {
		return nil, err
	}
	if schema, err := q.schemas.of(describe(tables)); err != nil || schema != q.schema {
		return q.prepare(r, a)
	}

	next := *q
	next.tables = tables
	next.choice = choice
	return &next, nil
}

// stream answers with events in the protocol of graphql-sse: next for each answer, and complete at the end. A
// subscription has an answer for each version of its table with different rows.
func (h *Handler) stream(w http.ResponseWriter, r *http.Request, a asked, q *request) {
	if h.live.Add(1) > mostLive {
		h.live.Add(-1)
		respond(w, nil, &refusal{http.StatusServiceUnavailable, fmt.Errorf("%d subscriptions are open, which is the limit", mostLive)})
		return
	}
	defer h.live.Add(-1)
	out := http.NewResponseController(w)
	defer func() { _ = out.SetWriteDeadline(time.Time{}) }() // the connection may have more requests

	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	var last []byte

	versions, beat := "", time.Now()
	for {
		event, done := "", false
		if now := q.versions(); now != versions {
			versions = now
			data, err := q.answer()
			if r.Context().Err() != nil {
				return // without complete, so that the client reconnects
			}

			text := body(data, err)
			if !bytes.Equal(text, last) {
				last = text
				event = "event: next\ndata: " + string(text) + "\n\n"
			}
			if err != nil || q.op.Operation != ast.Subscription {
				event, done = event+"event: complete\ndata:\n\n", true
			}
		}

		if event == "" && time.Since(beat) > beatEvery {
			event = ":\n\n"
		}

		if event != "" {
			beat = time.Now()
			_ = out.SetWriteDeadline(beat.Add(writeLimit)) // if the server does not support it, the timeout of the request applies
			if _, err := io.WriteString(w, event); err != nil || out.Flush() != nil || done {
				return
			}
		}

		if !delay.Sleep(r.Context(), lookEvery) {
			return
		}

		again, err := q.again(r, a)
		if r.Context().Err() != nil {
			return
		}
		if err != nil {
			_, _ = fmt.Fprintf(w, "event: next\ndata: %s\n\nevent: complete\ndata:\n\n", body(nil, err)) // the client may be gone
			return
		}
		q = again
	}
}

// versions names the versions that are read.
func (q *request) versions() string {
	var out strings.Builder
	out.WriteString("v")
	for _, n := range slices.Sorted(maps.Keys(q.tables)) {
		fmt.Fprintf(&out, " %s@%s@%d", n, q.tables[n].snap.Metadata.ID, q.tables[n].snap.Version)
	}
	return out.String()
}

// respond writes an answer. GraphQL clients expect status 200 for every valid request.
func respond(w http.ResponseWriter, data json.RawMessage, err error) {
	out := http.NewResponseController(w)
	_ = out.SetWriteDeadline(time.Now().Add(writeLimit))     // if the server does not support it, the timeout of the request applies
	defer func() { _ = out.SetWriteDeadline(time.Time{}) }() // the connection may have more requests
	w.Header().Set("Content-Type", "application/json")
	if no, ok := errors.AsType[*refusal](err); ok {
		w.WriteHeader(no.status)
	}
	_, _ = w.Write(body(data, err)) // the client has disconnected
}

// body is a response in GraphQL's format.
func body(data json.RawMessage, err error) []byte {
	type problem struct {
		Message   string              `json:"message"`
		Locations []gqlerror.Location `json:"locations,omitempty"`
		Path      []string            `json:"path,omitempty"`
	}
	var out struct {
		Errors []problem       `json:"errors,omitempty"`
		Data   json.RawMessage `json:"data,omitempty"`
	}

	out.Data = data
	var list gqlerror.List
	var one *gqlerror.Error
	switch {
	case err == nil:
	case errors.As(err, &list):
		for _, e := range list {
			out.Errors = append(out.Errors, problem{Message: e.Message, Locations: e.Locations})
		}
	case errors.As(err, &one):
		out.Errors = []problem{{Message: one.Message, Locations: one.Locations}}
	default:
		p := problem{Message: err.Error()}
		if f, ok := errors.AsType[*fieldError](err); ok {
			p.Path = []string{f.path}
			out.Data = json.RawMessage("null")
		}
		if e, ok := errors.AsType[*syntax.Error](err); ok {
			p.Message = e.Msg // positions in the generated SQL would not help the client
		}
		out.Errors = []problem{p}
	}

	text, err := json.Marshal(out)
	if err != nil {
		return []byte(`{"errors":[{"message":"the response cannot be encoded"}]}`)
	}
	return text
}
