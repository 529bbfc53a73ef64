package node

import (
	"net/http"
	"os"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/sys/trace"
)

// tracer returns the exporter of traces, or nil if tracing is off.
func (n *Node) tracer(s *settings.Settings) (*trace.Exporter, error) {
	e, err := trace.NewExporter(trace.Options{
		Endpoint:   s.OTelEndpoint,
		Env:        os.Getenv,
		Logger:     n.loggers.Logger("traces"),
		Attributes: []string{"service.instance.id", s.NodeID, "service.version", n.o.Version},
	})
	if err != nil && s.OTelEndpoint == "" { // the environment may be meant for other programs
		n.log.Warn("no traces are sent", "error", err)
		return nil, nil
	}
	return e, err
}

// traced records each REST request with its path, but without the query. It continues the caller's trace, if there is
// one.
func traced(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !trace.On() {
			next.ServeHTTP(w, r)
			return
		}

		from, start := trace.Parse(r.Header.Get("traceparent")), time.Now()
		out := &withStatus{ResponseWriter: w, status: http.StatusOK}
		defer func() { // even if a panic ends the answer early
			parts := strings.Split(r.URL.Path, "/") // the first is empty
			route := strings.Join(parts[:min(len(parts), 4)], "/")
			if parts[min(1, len(parts)-1)] == "connectors" { // one for all connectors
				route = "/connectors"
			}

			trace.Record(trace.Span{
				Context: trace.New(from),
				Parent:  from.Span,
				Name:    r.Method + " " + route,
				Kind:    trace.Server,
				Start:   start,
				End:     time.Now(),
				Failed:  out.status >= 500,
				Attributes: []any{"http.request.method", r.Method, "url.path", r.URL.Path,
					"http.response.status_code", out.status},
			})
		}()

		next.ServeHTTP(out, r)
	})
}

// withStatus remembers the status of an answer.
type withStatus struct {
	http.ResponseWriter
	status int
}

// WriteHeader implements http.ResponseWriter.
func (w *withStatus) WriteHeader(status int) {
	if status >= 200 {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap makes the underlying writer available to http.ResponseController.
func (w *withStatus) Unwrap() http.ResponseWriter { return w.ResponseWriter }
