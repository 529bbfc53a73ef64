package query

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/api/internal/consistency"
	"sluice.io/sluice/api/internal/slowclient"
	"sluice.io/sluice/api/internal/upload"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
)

// Options configure a Handler.
type Options struct {
	Catalog sql.Catalog
	// May decides who may read what; nil: nobody may.
	May Authorizer
	// Tables lists the paths of the lake's tables; nil: they are not listed.
	Tables func(context.Context) ([]string, error)
	// AtOnce limits the concurrent queries; others wait. 0: 4.
	AtOnce int
	// Memory limits the memory of each query. 0: the default of package sql.
	Memory int64
	// Shared limits the memory of all queries of the node together; nil: no limit.
	Shared *sql.Budget
	// Find returns the place of the row with a key; nil: search the files.
	Find sql.Finder
	// States chooses the versions that show whole transactions. If it is nil, queries read the newest versions.
	States *sql.States
	// Patience limits how long a query waits for others to end. 0: 10 s.
	Patience time.Duration
	// Dialect is that of SQL requests that name none.
	Dialect sql.Dialect
	// MirrorsPostgres reports whether a connector reads a PostgreSQL database; nil: none does.
	MirrorsPostgres func() bool
}

// Handler answers queries. It is safe for concurrent use.
type Handler struct {
	Options
	slots   chan struct{}
	long    chan struct{} // live answers with a long query, while they hold it bound
	streams atomic.Int64  // live answers
	shared  shared
}

// New makes a Handler.
func New(o Options) *Handler {
	if o.May == nil {
		o.May = closed
	}
	if o.AtOnce <= 0 {
		o.AtOnce = 4
	}
	if o.Patience <= 0 {
		o.Patience = 10 * time.Second
	}
	return &Handler{Options: o, slots: make(chan struct{}, o.AtOnce), long: make(chan struct{}, o.AtOnce)}
}

// refusal is an error with its status.
type refusal struct {
	status int
	error
}

func refuse(status int, text string, args ...any) error {
	return &refusal{status, fmt.Errorf(text, args...)}
}

// Refuse returns an error for a Catalog that lets nobody read, with the given reason.
func Refuse(text string) error { return &refusal{http.StatusForbidden, errors.New(text)} }

// turn waits until a query may run, and returns the function to call at its end.
func (h *Handler) turn(r *http.Request) (done func(), err error) {
	timeout := time.NewTimer(h.Patience)
	defer timeout.Stop()

	select {
	case h.slots <- struct{}{}:
		return sync.OnceFunc(func() { <-h.slots }), nil
	case <-timeout.C:
		return nil, refuse(http.StatusServiceUnavailable, "%d queries are running and others are waiting: try again later", cap(h.slots))
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// maxBody limits a request: the text of a query and its parameters.
const maxBody = 2 << 20

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	out := &answer{ResponseWriter: w}
	defer out.end()

	err := h.serve(out, r)
	if err == nil {
		return
	}
	if marker := r.Header.Get(errorMarkerHeader); out.sent && marker != "" {
		if _, failure := out.send(fmt.Appendf(nil, "%s%.1000s", marker, err)); failure == nil {
			return
		}
	}
	if out.sent {
		panic(http.ErrAbortHandler) // the client must see that the rest is missing
	}

	status := http.StatusInternalServerError
	var ref *refusal
	switch {
	case errors.As(err, &ref):
		status = ref.status
	case errors.Is(err, delta.ErrNotTable), errors.Is(err, delta.ErrVersionNotFound):
		status = http.StatusNotFound
	case errors.Is(err, sql.ErrBusy):
		status = http.StatusServiceUnavailable
	case sql.TooLarge(err):
		status = http.StatusUnprocessableEntity
	case sql.AtFault(err):
		status = http.StatusBadRequest
	case errors.Is(err, context.DeadlineExceeded):
		status, err = http.StatusGatewayTimeout, errors.New("the query exceeded the request time limit: make it read less data, or run it with "+
			"`sluice sql`")
	}

	body, _ := json.Marshal(map[string]any{"error_code": status, "message": err.Error()}) // a number and a text always encode
	w.Header().Del("ETag")
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(body) // the client is gone
}

// errorMarkerHeader has a text that ends an incomplete answer, followed by the error. A browser cannot read trailers, and drops what it
// has received if the connection is closed instead.
const errorMarkerHeader = "Sluice-Error-Marker"

// question is the body of a POST.
type question struct {
	SQL     string      `json:"sql"`
	Params  []any       `json:"params"`
	Dialect sql.Dialect `json:"dialect"`
}

func (h *Handler) serve(w *answer, r *http.Request) error {
	q, err := read(r)
	if err != nil {
		return err
	}

	params, err := literals(q.Params)
	if err != nil {
		return err
	}
	q.Dialect, err = h.dialectOf(r, q)
	if err != nil {
		return err
	}

	w.Header().Set(DialectHeader, string(q.Dialect))
	if show, err := syntax.ReadShow(q.SQL); show == nil && err == nil {
		if err := h.awaitWrites(r, func() error { _, err := h.prepare(r, q, params); return err }); err != nil {
			return err
		}
	}

	if wantsEvents(r) {
		return h.live(w, r, fmt.Sprintf("%s\x00%q\x00%s", q.SQL, q.Params, q.Dialect), func() (*sql.Query, schema.Schema, error) {
			query, err := h.prepare(r, q, params)
			if err != nil {
				return nil, schema.Schema{}, err
			}
			return query, query.Schema(), nil
		})
	}

	kind, ok := accepted(r.Header.Values("Accept"))
	if !ok {
		return refuse(http.StatusNotAcceptable, "the Accept header must allow application/json, application/x-ndjson, text/csv, text/csv; "+
			"spreadsheet=true, application/vnd.apache.arrow.stream or application/vnd.apache.parquet")
	}

	w.kind = kind
	if s, err := syntax.ReadShow(q.SQL); s != nil || err != nil {
		return h.show(w, r, s, err)
	}
	done, err := h.turn(r)
	if err != nil {
		return err
	}
	defer done()

	query, err := h.prepare(r, q, params)
	if err != nil {
		return err
	}
	var versions []string
	for _, t := range query.Tables() {
		versions = append(versions, fmt.Sprintf("%s@v%d", t.Table().Path(), t.Version))
	}

	w.Header().Set("Vary", "Accept")
	w.Header().Set("Sluice-Table-Version", strings.Join(versions, ", "))
	consistency.Describe(w.Header(), query.Choice())
	if hint := query.Hint(); hint != "" {
		w.Header().Set(HintHeader, hint)
	}

	if !query.Clocked() {
		tag := tagOf(q, kind, query.Tables())
		w.Header().Set("ETag", tag)
		if matches(r.Header.Values("If-None-Match"), tag) {
			w.WriteHeader(http.StatusNotModified)
			return nil
		}
	}

	if _, err := format.Write(w, kind, query.Schema(), query.Run(r.Context())); err != nil {
		return err
	}
	done() // from now on only the client is waited for
	return w.flush()
}

// show answers SHOW TABLES, with the tables that the caller may read, and DESCRIBE.
func (h *Handler) show(w *answer, r *http.Request, s *syntax.Show, err error) error {
	if err != nil {
		return err
	}

	sc, recs, err := sql.Show(r.Context(), s, h.Names(r), func(ctx context.Context) ([]string, error) {
		if h.Tables == nil {
			return nil, refuse(http.StatusNotFound, "this node does not list its tables")
		}
		all, err := h.Tables(ctx)
		return slices.DeleteFunc(slices.Clone(all), func(path string) bool { return h.May(r, path) != nil }), err
	})
	if err != nil {
		return err
	}
	if _, err := format.Write(w, w.kind, sc, recs); err != nil {
		return err
	}
	return w.flush()
}

func (h *Handler) prepare(r *http.Request, asked question, params []syntax.Literal) (*sql.Query, error) {
	states, err := h.sqlStates(r)
	if err != nil {
		return nil, err
	}

	q, err := sql.Prepare(r.Context(), asked.SQL, h.Names(r), sql.Options{
		Params:    params,
		Now:       time.Now(),
		NewViewer: serde.NewViewer,
		Memory:    h.Memory,
		Shared:    h.Shared,
		Find:      h.Find,
		Dialect:   asked.Dialect,
		States:    states,
	})
	if err == nil && len(q.Tables()) == 0 {
		if err := h.May(r, ""); err != nil {
			return nil, &refusal{http.StatusForbidden, err}
		}
	}
	return q, err
}

// guarded asks the Authorizer before it opens a table.
type guarded struct {
	h *Handler
	r *http.Request
}

// Table implements sql.Catalog.
func (g guarded) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if err := g.h.May(g.r, sql.Path(name)); err != nil {
		return nil, &refusal{http.StatusForbidden, err}
	}

	waiter, path := apitypes.OwnWritesFrom(g.r.Context()), sql.Path(name)
	waiter.Reads(path)
	if err := waiter.Absence(path); err != nil {
		return nil, err
	}

	table, err := g.h.Catalog.Table(ctx, name)
	if errors.Is(err, delta.ErrNotTable) {
		waiter.NoteAbsence(path, err)
	}
	return table, err
}

func (g guarded) readable(path string) bool { return g.h.May(g.r, path) == nil }

// Names returns the tables that the sender of a request may read, by their whole and their short names.
func (h *Handler) Names(r *http.Request) sql.Names {
	catalog := guarded{h, r}
	names := sql.Names{Catalog: catalog, Readable: catalog.readable}
	if h.Tables != nil {
		names.Tables = h.nameable
	}
	return names
}

func read(r *http.Request) (question, error) {
	var q question
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		q.SQL = r.URL.Query().Get("sql")
		if q.SQL == "" {
			return q, refuse(http.StatusBadRequest, "use ?sql=SELECT…, or POST {\"sql\": \"SELECT…\"}")
		}
		return q, nil
	case http.MethodPost:
	default:
		return q, refuse(http.StatusMethodNotAllowed, "queries must use GET or POST")
	}

	b, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		status, message := upload.Failure(err)
		return q, refuse(status, "%s", message)
	}
	if len(b) > maxBody {
		return q, refuse(http.StatusRequestEntityTooLarge, "a query may have at most %d bytes", maxBody)
	}

	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch media {
	case "application/sql":
		q.SQL = string(b)
		return q, nil
	case "application/json":
	default:
		return q, refuse(http.StatusUnsupportedMediaType, "a query must be sent as application/json, {\"sql\": \"SELECT…\"}, or as "+
			"application/sql")
	}

	d := json.NewDecoder(strings.NewReader(string(b)))
	d.UseNumber()
	d.DisallowUnknownFields()
	if err := d.Decode(&q); err != nil {
		return q, refuse(http.StatusBadRequest, "the body is not of the form {\"sql\": \"SELECT…\", \"params\": []}: %w", err)
	}
	if q.SQL == "" {
		return q, refuse(http.StatusBadRequest, "the body has no \"sql\"")
	}
	return q, nil
}

func literals(params []any) ([]syntax.Literal, error) {
	var out []syntax.Literal
	for i, p := range params {
		switch p := p.(type) {
		case nil:
			out = append(out, syntax.Literal{Kind: syntax.Null})
		case bool:
			out = append(out, syntax.Literal{Kind: syntax.Bool, Text: strconv.FormatBool(p)})
		case string:
			out = append(out, syntax.Literal{Kind: syntax.String, Text: p})
		case json.Number:
			out = append(out, syntax.Literal{Kind: syntax.Number, Text: p.String()})
		default:
			return nil, refuse(http.StatusBadRequest, "parameter %d must be a string, a number, true, false or null", i+1)
		}
	}

	return out, nil
}

// accepted returns the first format that the client accepts.
func accepted(accept []string) (format.Kind, bool) {
	all := strings.Join(accept, ",")
	if strings.TrimSpace(all) == "" {
		return format.JSON, true
	}

	for part := range strings.SplitSeq(all, ",") {
		media, params, err := mime.ParseMediaType(part)
		if err != nil || params["q"] == "0" {
			continue
		}

		switch media {
		case "*/*", "application/*", "application/json":
			return format.JSON, true
		case "application/x-ndjson", "application/jsonl":
			return format.Lines, true
		case "text/csv", "text/*":
			value, given := params["spreadsheet"]
			inert, err := strconv.ParseBool(strings.ToLower(value))
			if inert {
				return format.Spreadsheet, true
			}
			return format.CSV, !given || err == nil // who misspells it must not get formulas
		case "application/vnd.apache.arrow.stream":
			return format.Arrow, true
		case "application/vnd.apache.parquet":
			return format.Parquet, true
		}
	}

	return "", false
}

// tagOf is the same for the same answer: the query, its format and the versions that it reads.
func tagOf(q question, kind format.Kind, tables []*delta.Snapshot) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s\x00%q\x00%s", q.SQL, q.Params, kind)
	if q.Dialect == sql.Postgres {
		text.WriteString("\x00" + string(q.Dialect))
	}
	for _, t := range tables {
		fmt.Fprintf(&text, "\x00%s\x00%s\x00%d", t.Table().URL(), t.Metadata.ID, t.Version)
	}
	return fmt.Sprintf("\"%x\"", xxh3.HashString128(text.String()).Bytes())
}

func matches(given []string, tag string) bool {
	for t := range strings.SplitSeq(strings.Join(given, ","), ",") {
		t = strings.TrimPrefix(strings.TrimSpace(t), "W/")
		if t == tag || t == "*" {
			return true
		}
	}
	return false
}

// answer holds back the start of an answer, so that an early error can still set its status.
type answer struct {
	http.ResponseWriter
	kind format.Kind
	held []byte
	sent bool
	// begin returns the status when the start of the answer is sent. rows is the number of rows written by then, and
	// whole reports whether these are all. nil: 200.
	begin func(rows int64, whole bool) int
	rows  int64
	whole bool

	pace slowclient.Limit
}

const holdBack = 1 << 20

// send writes to the client, within the time that it may take.
func (a *answer) send(p []byte) (int, error) {
	return a.pace.Write(a.ResponseWriter, http.NewResponseController(a.ResponseWriter).SetWriteDeadline, p)
}

// end leaves the connection to the next request.
func (a *answer) end() {
	if a.sent {
		_ = http.NewResponseController(a.ResponseWriter).SetWriteDeadline(time.Time{})
	}
}

// Write implements io.Writer.
func (a *answer) Write(p []byte) (int, error) {
	if !a.sent && len(a.held)+len(p) <= holdBack {
		a.held = append(a.held, p...)
		return len(p), nil
	}
	if err := a.flush(); err != nil {
		return 0, err
	}
	defer a.end() // it may take long until there is more
	return a.send(p)
}

func (a *answer) flush() error {
	if a.sent {
		return nil
	}

	a.sent = true
	a.Header().Set("Content-Type", a.kind.MediaType())
	if a.begin != nil {
		a.WriteHeader(a.begin(a.rows, a.whole))
	}
	_, err := a.send(a.held)
	a.held = nil
	return err
}
