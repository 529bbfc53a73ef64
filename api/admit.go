package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/sys/localuser"
)

type callerKey struct{}

// callerOf returns the sender of a request, which is the zero Caller without a guard.
func callerOf(ctx context.Context) access.Caller {
	c, _ := ctx.Value(callerKey{}).(access.Caller)
	return c
}

// Protect makes the server identify callers and enforce the guard's rules. Changes and refusals are written to audit.
// It must be called before the first request. Without it, or with a nil guard, everybody may do everything.
func (s *Server) Protect(g *access.Guard, audit *slog.Logger) { s.access, s.audit = g, audit }

// Remark sets a remark about the answering node for GET /sluice/v1/cluster, such as that it is open.
func (s *Server) Remark(text string) { s.remark = text }

// admit checks a request. It returns the request with its caller, or a *restError.
func (s *Server) admit(r *http.Request, need access.Right) (*http.Request, error) {
	if inProcess(r.Context()) {
		return s.admitSelf(r, need), nil
	}

	if !need.Data && !need.Commands && !s.pace.allow(remoteHost(r), time.Now()) {
		return r, &restError{
			status:     http.StatusTooManyRequests,
			message:    "too many requests from this address; try again shortly",
			retryAfter: time.Second,
		}
	}

	rec, recorded := r.Context().Value(recorderKey{}).(*recorder)
	if recorded {
		rec.need = need
		if need == access.Public {
			hurry(rec)
		}
	}

	if err := s.checkBrowser(r, need); err != nil {
		return r, err
	}
	if err := s.checkLocalUser(r, need); err != nil {
		if recorded { // The result is kept for the connection, so a user who has joined the group needs a new one.
			rec.Header().Set("Connection", "close")
		}
		return r, err
	}

	if s.access == nil || need == access.Public {
		return r, nil
	}

	c, err := s.access.Who(r)
	if err == nil {
		err = s.access.Can(c, need)
	}
	if recorded {
		rec.caller = c.Name
	}

	if no, ok := errors.AsType[*access.Refusal](err); ok {
		s.refused(r, c, need, no)
		e := &restError{status: no.Status, message: no.Reason}
		if no.Status == http.StatusServiceUnavailable {
			e.retryAfter = time.Second
		}

		if no.Status == http.StatusUnauthorized {
			if recorded && r.ContentLength != 0 { // nobody waits for the body of an unknown caller
				rec.Header().Set("Connection", "close")
			}
			e.challenge = `Basic realm="sluice", charset="UTF-8"`
			if r.Header.Get("X-Requested-With") != "" { // a page, which asks by itself: a browser would put its own window before it
				e.challenge = `Bearer realm="sluice"`
			}
		}

		return r, e
	}

	if err != nil {
		return r, err
	}
	if recorded && (rec.lasts || strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream")) {
		r = s.watched(r, rec, c, need)
	}
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c)), nil
}

// checkLocalUser refuses the users of this machine whom a port without authentication does not serve.
func (s *Server) checkLocalUser(r *http.Request, need access.Right) error {
	path := r.URL.EscapedPath()
	isMonitoring := path == "/health" || path == "/metrics"
	if need == access.Public || isMonitoring || (need.Data && s.EverybodyReads) {
		return nil
	}

	if err := localuser.CheckContext(r.Context()); err != nil {
		return forbid(r.Context(), "%s", err)
	}
	return nil
}

// watched returns a stream's request with a context that ends when its caller loses the credentials, or a right that it has used.
func (s *Server) watched(r *http.Request, rec *recorder, c access.Caller, need access.Right) *http.Request {
	ctx, end := context.WithCancel(r.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		defer end()

		err := s.access.Watch(ctx, c, func() error {
			for table := range rec.granted.Range {
				if err := s.access.Reads(c, table.(string)); err != nil {
					return err
				}
			}
			return s.access.Can(c, need)
		})
		if no, ok := errors.AsType[*access.Refusal](err); ok {
			s.logRefusal(r, c, need, no)
		}
	})

	rec.atEnd = append(rec.atEnd, end, watching.Wait)
	return r.WithContext(ctx)
}

// forbid returns a 403, and keeps its reason for the audit log.
func forbid(ctx context.Context, format string, args ...any) error {
	err := fail(http.StatusForbidden, format, args...)
	if rec, ok := ctx.Value(recorderKey{}).(*recorder); ok {
		rec.denied.Store(new(err.Error()))
	}
	return err
}

// guarded protects a handler that is not an endpoint.
func (s *Server) guarded(need access.Right, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, err := s.admit(r, need)
		if err != nil {
			writeError(w, asREST(r.Context(), err))
			return
		}
		if r.Method == http.MethodDelete { // It may erase personal data in an event store.
			r = withActivityCaller(r)
		}
		h.ServeHTTP(w, r)
	})
}

func (s *Server) refused(r *http.Request, c access.Caller, need access.Right, no *access.Refusal) {
	if rec, ok := r.Context().Value(recorderKey{}).(*recorder); ok {
		rec.refused = true
	}
	s.logRefusal(r, c, need, no)
}

func (s *Server) logRefusal(r *http.Request, c access.Caller, need access.Right, no *access.Refusal) {
	if s.audit != nil {
		s.audit.Warn("refused", append(about(r, c), "needs", need.String(), "status", no.Status, "reason", no.Reason, "detail", no.Detail)...)
	}
}

// did ends a request. It writes a change and its outcome to the audit log, and any refusal that is not there yet. Other reads are in
// the request log.
func (s *Server) did(w *recorder, r *http.Request) {
	for _, f := range w.atEnd {
		f()
	}
	if w.status >= http.StatusBadRequest || w.refused {
		hurry(w)
	}

	c := access.Caller{Name: w.caller}
	if w.creates.Load() != nil || w.store.Load() != nil { // r is from before the recorder
		r = r.WithContext(context.WithValue(r.Context(), recorderKey{}, w))
	}

	switch {
	case s.audit == nil, w.refused:
	case w.status == http.StatusForbidden:
		no := &access.Refusal{Status: w.status, Reason: http.StatusText(w.status)}
		if reason := w.denied.Load(); reason != nil {
			no.Reason = *reason
		}
		s.logRefusal(r, c, w.need, no)
	case r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions && !w.need.Data:
		s.audit.Info("done", append(about(r, c), "status", w.status)...)
	}
}

func about(r *http.Request, c access.Caller) []any {
	attrs := []any{"caller", orDash(c.Name), "from", remoteHost(r), "method", r.Method, "path", r.URL.EscapedPath()}
	if rec, ok := r.Context().Value(recorderKey{}).(*recorder); ok {
		if name := rec.creates.Load(); name != nil {
			attrs = append(attrs, "connector", fmt.Sprintf("%.256s", *name))
		}
		if name := rec.store.Load(); name != nil {
			attrs = append(attrs, "store", fmt.Sprintf("%.256s", *name))
		}
	}

	return attrs
}

func remoteHost(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
