package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/query"
)

// recorderKey finds a request's recorder in its context.
type recorderKey struct{}

// recorder remembers the answer, and drops the body for HEAD (which net/http does by itself).
type recorder struct {
	http.ResponseWriter
	status  int
	bytes   int64
	caller  string // the caller, if identified
	need    access.Right
	lasts   bool            // it has no time limit
	refused bool            // already logged; with gRPC the status does not show it
	client  context.Context // of the request, without our limit of time
	atEnd   []func()

	granted sync.Map               // the tables that the caller was allowed to read
	denied  atomic.Pointer[string] // the last reason why it was denied something
	creates atomic.Pointer[string] // the connector that its body names
	store   atomic.Pointer[string] // the event store that its body names
}

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(status int) {
	if r.status == 0 {
		r.status = status
	}
	r.ResponseWriter.WriteHeader(status)
}

// Write implements io.Writer.
func (r *recorder) Write(b []byte) (int, error) {
	if r.status == 0 {
		r.status = http.StatusOK
	}
	n, err := r.ResponseWriter.Write(b)
	r.bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController through.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// FlushError lets http.ResponseController flush. It removes the time limit again: with HTTP/2 an expired one ends the
// answer even if nothing is being written.
func (r *recorder) FlushError() error {
	out := http.NewResponseController(r.ResponseWriter)
	err := out.Flush()
	_ = out.SetWriteDeadline(time.Time{}) // recorders in tests do not support it
	return err
}

// logRequest writes a line to the request log, in the extended NCSA format followed by milliseconds.
func (s *Server) logRequest(w *recorder, r *http.Request, began time.Time) {
	if s.Logger == nil || !s.Logger.Enabled(r.Context(), slog.LevelInfo) {
		return
	}
	user := w.caller
	// Some clients send a token as the name.
	if u, _, ok := r.BasicAuth(); user == "" && ok && !strings.HasPrefix(u, "slc_") {
		user = u
	}

	user = orDash(user)
	s.Logger.Info(fmt.Sprintf("%s - %s [%s] %q %d %d %s %s %d", orDash(remoteHost(r)), oneLine(user),
		began.Format("02/Jan/2006:15:04:05 -0700"),
		r.Method+" "+withoutValues(r.RequestURI, !ours(r))+" "+r.Proto, w.status, w.bytes, quoted(withoutValues(r.Referer(), false)),
		quoted(r.UserAgent()), time.Since(began).Milliseconds()))
}

// connectParameters are those of Kafka Connect's routes. They select among fixed choices.
var connectParameters = []string{"expand", "includeTasks", "onlyFailed", "forward", "connectorsOnly", "scope", "version"}

// withoutValues returns a URL for the log. The values of its parameters may be personal data, such as filters and queries, which a
// log would keep after they are erased. connect keeps those of connectParameters.
func withoutValues(uri string, connect bool) string {
	uri, _, _ = strings.Cut(uri, "#")
	path, parameters, _ := strings.Cut(uri, "?")
	if parameters == "" {
		return uri
	}

	list := strings.Split(parameters, "&")
	for i, p := range list {
		switch name, _, hasValue := strings.Cut(p, "="); {
		case connect && slices.Contains(connectParameters, name):
		case hasValue:
			list[i] = name + "=*"
		default:
			list[i] = "*"
		}
	}

	return path + "?" + strings.Join(list, "&")
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func quoted(s string) string { return fmt.Sprintf("%q", orDash(s)) }

func oneLine(s string) string { return strings.Map(printable, s) }

func printable(r rune) rune {
	if r < ' ' || r == 0x7f {
		return '_'
	}
	return r
}

// addHeaders adds the headers of CORS.
func (s *Server) addHeaders(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	if origin := r.Header.Get("Origin"); origin != "" && s.allowsOrigin(origin) {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		if ours(r) {
			h.Set("Access-Control-Expose-Headers",
				"ETag,Retry-After,Sluice-Position,Sluice-Version,Sluice-State,Sluice-State-Warning,Grpc-Status,Grpc-Message,Grpc-Status-Details-Bin")
		}
		h.Add("Vary", "Origin")
	}
}

func (s *Server) allowsOrigin(origin string) bool {
	for allowed := range strings.SplitSeq(s.AllowOrigin, ",") {
		allowed = strings.TrimSpace(allowed)
		if allowed == "*" || (allowed != "" && strings.EqualFold(allowed, origin)) {
			return true
		}
	}
	return false
}

// ours reports whether a path is not one of Kafka Connect's.
func ours(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/sluice") || strings.HasPrefix(r.URL.Path, query.Prefix) || r.URL.Path == "/graphql"
}

// preflight answers a browser's question whether it may send a request.
func (s *Server) preflight(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodOptions || r.Header.Get("Origin") == "" || r.Header.Get("Access-Control-Request-Method") == "" ||
		s.AllowOrigin == "" {
		return false
	}

	if s.allowsOrigin(r.Header.Get("Origin")) {
		methods := s.AllowMethods
		if methods == "" {
			methods = "GET,POST,HEAD"
		}

		w.Header().Set("Access-Control-Allow-Methods", methods)
		headers := "X-Requested-With,Content-Type,Accept,Origin"
		if ours(r) { // an allowed origin may send all headers: If-Match, Idempotency-Key, and those of gRPC-Web
			headers = r.Header.Get("Access-Control-Request-Headers")
		}
		w.Header().Set("Access-Control-Allow-Headers", headers)
		w.Header().Set("Access-Control-Max-Age", "1800")
	}

	w.WriteHeader(http.StatusOK)
	return true
}
