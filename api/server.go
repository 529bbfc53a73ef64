package api

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/gorilla/mux"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/loggers"
	"sluice.io/sluice/api/pages"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/jsontext"
)

// Server answers REST requests. It is an http.Handler, safe for concurrent use.
type Server struct {
	Options
	// router has what is registered after New, which includes commands, and passes everything else on to resources. Routes are
	// tried one after the other, and commands come by the thousand.
	router    *mux.Router
	resources *mux.Router
	writers   *config.Writers
	access    *access.Guard
	audit     *slog.Logger
	pace      pace
	remark    string
	sources   Sources // nil: no connector reads a database
	explorer  Explorer
	queries   *query.Handler // nil: there are no queries
	flow      flow
	backup    Backup // nil: changes are only in the Raft log

	streams      sync.Once // guards what follows
	open         context.Context
	closeStreams context.CancelFunc
}

// New returns a Server.
func New(o Options) *Server {
	s := &Server{Options: o}
	if s.Registry == nil {
		s.Registry = config.NewRegistry(o.Version)
	}
	s.Defaults.Registry = s.Registry
	s.writers = config.NewWriters(s.Defaults)
	if s.Loggers == nil {
		s.Loggers = loggers.New(nil)
	}

	s.Timeout = cmp.Or(s.Timeout, 90*time.Second)
	s.HealthTimeout = cmp.Or(s.HealthTimeout, 10*time.Second)
	s.Commit = cmp.Or(s.Commit, "0000000000000000")

	// Names are percent-encoded path segments and may contain slashes, so paths are matched in their encoded form.
	s.resources = mux.NewRouter().UseEncodedPath().SkipClean(true)
	s.resources.NotFoundHandler = endpoint{server: s}
	s.router = mux.NewRouter().UseEncodedPath().SkipClean(true)
	s.router.NotFoundHandler = s.resources
	s.routes()
	return s
}

// routes registers all resources, with the right that each method requires. A method that reads a body declares that,
// so that its Content-Type is checked.
func (s *Server) routes() {
	on := func(path string, methods ...method) {
		s.resources.Handle(path, endpoint{server: s, methods: methods})
	}
	on("/", get(access.Read, s.getRoot))
	on("/health", get(access.Read, s.getHealth))
	on("/connectors", get(access.Read, s.listConnectors), reads(http.MethodPost, access.Operate, s.createConnector))
	on("/connectors/{connector}", get(access.Read, s.getConnector), does(http.MethodDelete, access.Operate, s.deleteConnector))
	on("/connectors/{connector}/config", get(access.Read, s.getConfig), reads(http.MethodPut, access.Operate, s.putConfig),
		reads(http.MethodPatch, access.Operate, s.patchConfig))
	on("/connectors/{connector}/status", get(access.Read, s.getStatus))
	on("/connectors/{connector}/tasks", get(access.Read, s.getTasks), does(http.MethodPost, access.Operate, s.internal))
	on("/connectors/{connector}/fence", does(http.MethodPut, access.Operate, s.internal))
	on("/connectors/{connector}/tasks-config", get(access.Read, s.getTasksConfig))
	on("/connectors/{connector}/tasks/{task}/status", get(access.Read, s.getTaskStatus))
	on("/connectors/{connector}/tasks/{task}/restart", does(http.MethodPost, access.Operate, s.restartTask))
	on("/connectors/{connector}/pause", does(http.MethodPut, access.Operate, s.pause))
	on("/connectors/{connector}/resume", does(http.MethodPut, access.Operate, s.resume))
	on("/connectors/{connector}/stop", does(http.MethodPut, access.Operate, s.stop))
	on("/connectors/{connector}/restart", does(http.MethodPost, access.Operate, s.restart))
	on("/connectors/{connector}/topics", get(access.Read, s.getTopics))
	on("/connectors/{connector}/topics/reset", does(http.MethodPut, access.Operate, s.resetTopics))
	on("/connectors/{connector}/offsets", get(access.Read, s.getOffsets), reads(http.MethodPatch, access.Operate, s.patchOffsets),
		does(http.MethodDelete, access.Operate, s.deleteOffsets))
	on("/connector-plugins", get(access.Read, s.listPlugins))
	on("/connector-plugins/{plugin}/config", get(access.Read, s.pluginConfig))
	on("/connector-plugins/{plugin}/config/validate", reads(http.MethodPut, access.Operate, s.validate))
	on("/admin/loggers", get(access.Read, s.listLoggers))
	on("/admin/loggers/{logger}", get(access.Read, s.getLogger), reads(http.MethodPut, access.Administer, s.putLogger))
	s.ownRoutes(on)
	s.fileRoutes(on)

	// Pages contain no data of the cluster. They request it with the rights of the viewer.
	for _, p := range pages.All {
		page := s.guarded(access.Public, pages.Handler(p))
		if p.Path == "/" { // Kafka Connect's clients get their resource there
			s.router.Path(p.Path).MatcherFunc(func(r *http.Request, _ *mux.RouteMatch) bool { return opensPage(r) }).Handler(page)
			continue
		}
		s.resources.Handle(p.Path, page)
	}
	s.resources.PathPrefix("/assets/").Handler(s.guarded(access.Public, pages.Assets()))
}

// opensPage reports whether a browser sends a request in order to show the answer. text/html would not tell: Java's HTTP client
// asks for that by default.
func opensPage(r *http.Request) bool {
	accept := strings.ReplaceAll(r.Header.Get("Accept"), " ", "")
	return r.Method == http.MethodGet && strings.HasPrefix(accept, "text/html,application/xhtml+xml")
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	rec := &recorder{ResponseWriter: w, client: r.Context()}
	defer s.logRequest(rec, r, began)
	defer s.did(rec, r)

	s.addHeaders(rec, r)
	if s.preflight(rec, r) {
		return
	}

	limit := s.Timeout
	if strings.TrimRight(r.URL.Path, "/") == "/health" {
		limit = s.HealthTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithValue(withStage(r.Context()), recorderKey{}, rec), limit)
	defer cancel()

	if strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream") {
		defer context.AfterFunc(s.shutdown(r), cancel)()
	}
	inner := cleanPath(r.WithContext(ctx))
	defer paceBody(w, inner, bodyGrace)()
	s.router.ServeHTTP(rec, inner)
}

// shutdown returns a context that ends when the HTTP server starts to shut down. The server waits for open requests,
// and a stream of events would last as long as its client.
func (s *Server) shutdown(r *http.Request) context.Context {
	s.streams.Do(func() {
		s.open, s.closeStreams = context.WithCancel(context.Background())
		if srv, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok {
			srv.RegisterOnShutdown(s.closeStreams)
		}
	})
	return s.open
}

// cleanPath removes trailing slashes and matrix parameters from the path.
func cleanPath(r *http.Request) *http.Request {
	raw := r.URL.EscapedPath()
	if !strings.Contains(raw, ";") && !strings.HasSuffix(raw, "/") {
		return r
	}
	parts := strings.Split(raw, "/")
	for i, p := range parts {
		parts[i], _, _ = strings.Cut(p, ";")
	}

	clean := strings.TrimRight(strings.Join(parts, "/"), "/")
	if clean == "" {
		clean = "/"
	}

	path, err := url.PathUnescape(clean)
	if err != nil {
		return r
	}
	u := *r.URL
	u.Path, u.RawPath = path, clean
	r.URL = &u
	return r
}

// request is a request with its parts taken out.
type request struct {
	*http.Request
	vars map[string]string
	// isExplained is set once the activity needs no further line for the request. It is nil for a request that changes nothing.
	isExplained *bool
}

func (r request) connector() string { return r.vars["connector"] }

// task returns the task's number. If it is not a 32-bit integer, the resource does not exist.
func (r request) task() (int, error) {
	n, err := strconv.ParseInt(r.vars["task"], 10, 32)
	if err != nil {
		return 0, statusError(http.StatusNotFound)
	}
	return int(n), nil
}

// flag returns a boolean query parameter: "true" in any case is true, and everything else is false.
func (r request) flag(name string, absent bool) bool {
	q := r.URL.Query()
	if !q.Has(name) {
		return absent
	}
	return strings.EqualFold(q.Get(name), "true")
}

// variables decodes the path's variables.
func variables(r *http.Request) (map[string]string, error) {
	vars := mux.Vars(r)
	out := make(map[string]string, len(vars))
	for k, v := range vars {
		d, err := url.PathUnescape(v)
		if err != nil || !utf8.ValidString(d) {
			return nil, fail(http.StatusBadRequest, "the %s in the path is not percent-encoded UTF-8: %q", k, v)
		}
		out[k] = d
	}

	return out, nil
}

// answer is the result of a handler. A nil body is an empty one.
type answer struct {
	status   int
	body     any
	location string
	allow    string
	// raw answers are written unchanged, with their type.
	raw         []byte
	contentType string
}

func ok(body any) (answer, error) { return answer{status: http.StatusOK, body: body}, nil }

func empty(status int) (answer, error) { return answer{status: status}, nil }

// write sends an answer.
func (a answer) write(w http.ResponseWriter) {
	b, kind := a.raw, a.contentType
	if a.body != nil {
		var err error
		b, err = jsontext.MarshalReadable(a.body)
		if err != nil {
			writeError(w, &restError{status: http.StatusInternalServerError, message: err.Error()})
			return
		}
		kind = "application/json"
	}

	h := w.Header()
	if kind != "" {
		h.Set("Content-Type", kind)
	}
	if a.location != "" {
		h.Set("Location", a.location)
	}
	if a.allow != "" {
		h.Set("Allow", a.allow)
	}
	if a.status != http.StatusNoContent {
		h.Set("Content-Length", strconv.Itoa(len(b)))
	}

	w.WriteHeader(a.status)
	_, _ = w.Write(b) // the client is gone
}

func writeError(w http.ResponseWriter, e *restError) {
	b, err := jsontext.MarshalReadable(errorBody{Code: e.status, Message: e.message})
	if err != nil {
		b = []byte(`{"error_code":500,"message":null}`)
	}
	h := w.Header()

	if e.bare {
		h["Content-Type"] = nil // as in Kafka Connect
	} else {
		h.Set("Content-Type", "application/json")
	}

	if e.challenge != "" {
		h.Set("WWW-Authenticate", e.challenge)
	}
	if e.retryAfter > 0 {
		h.Set("Retry-After", strconv.Itoa(int(max(1, e.retryAfter.Seconds()))))
	}
	h.Set("Content-Length", strconv.Itoa(len(b)))
	w.WriteHeader(e.status)
	_, _ = w.Write(b)
}

// errorBody is the body of every answer of status 400 and above.
type errorBody struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}
