package api

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/sys/guard"
)

// InProcess returns a transport that calls the server directly, as access.Self. It needs neither credentials nor a certificate, and
// ignores the scheme and the host of a URL. Responses are buffered, so it is not suitable for streams.
func (s *Server) InProcess() http.RoundTripper { return inProcessTransport{s} }

// inProcessKey marks the context of a request from InProcess. Nothing that a client sends can set it.
type inProcessKey struct{}

func inProcess(ctx context.Context) bool { return ctx.Value(inProcessKey{}) != nil }

// admitSelf is admit for a request from InProcess.
func (s *Server) admitSelf(r *http.Request, need access.Right) *http.Request {
	var c access.Caller
	if s.access != nil {
		c = access.Self()
	}
	if rec, ok := r.Context().Value(recorderKey{}).(*recorder); ok {
		rec.need = need
		rec.caller = c.Name
	}
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
}

type inProcessTransport struct{ server *Server }

// RoundTrip implements http.RoundTripper.
func (t inProcessTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	in := r.Clone(context.WithValue(r.Context(), inProcessKey{}, true))
	in.Host = "localhost"
	in.RemoteAddr = "127.0.0.1:0"
	in.RequestURI = r.URL.RequestURI()
	if in.Body == nil {
		in.Body = http.NoBody
	}
	defer in.Body.Close()

	w := &bufferedResponse{header: http.Header{}}
	err := guard.Do(func() error {
		t.server.ServeHTTP(w, in)
		return r.Context().Err()
	})
	if err != nil {
		return nil, err
	}

	w.WriteHeader(http.StatusOK) // in case the handler has written nothing
	return &http.Response{
		StatusCode:    w.status,
		Status:        http.StatusText(w.status),
		Header:        w.header,
		Body:          io.NopCloser(&w.body),
		ContentLength: int64(w.body.Len()),
		Request:       r,
	}, nil
}

// bufferedResponse is an http.ResponseWriter that keeps the response in memory.
type bufferedResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (w *bufferedResponse) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *bufferedResponse) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
}

// Write implements http.ResponseWriter.
func (w *bufferedResponse) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(p)
}
