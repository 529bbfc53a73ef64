package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"mime"
	"net"
	"net/http"
	"slices"
	"time"

	"sluice.io/sluice/api/access"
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
	if !need.Data && !need.Commands && !s.pace.allow(remoteHost(r), time.Now()) {
		return r, &restError{status: http.StatusTooManyRequests, message: "too many requests from this address; try again shortly",
			retryAfter: time.Second}
	}
	if site := foreign(r); site != "" && !s.allowsOrigin(site) {
		return r, fail(http.StatusForbidden,
			"cross-origin request from %s refused: access.control.allow.origin does not list that site", site)
	}
	rec, recorded := r.Context().Value(recorderKey{}).(*recorder)
	if recorded {
		rec.reads = need.Data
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
	var no *access.Refusal
	if errors.As(err, &no) {
		s.refused(r, c, need, no)
		e := &restError{status: no.Status, message: no.Reason}
		if no.Status == http.StatusUnauthorized {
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
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c)), nil
}

// foreign returns the site whose page made a browser send a request that may change something without asking for
// permission first, or "" if there is none.
func foreign(r *http.Request) string {
	if r.Method != http.MethodPost || r.Header.Get("X-Requested-With") != "" {
		return ""
	}
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	simple := []string{"", "text/plain", "application/x-www-form-urlencoded", "multipart/form-data"} // for others browsers ask
	if !slices.Contains(simple, media) || new(http.CrossOriginProtection).Check(r) == nil {
		return ""
	}
	return cmp.Or(r.Header.Get("Origin"), "another site")
}

// guarded protects a handler that is not an endpoint.
func (s *Server) guarded(need access.Right, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r, err := s.admit(r, need)
		if err != nil {
			writeError(w, asREST(r.Context(), err))
			return
		}
		h.ServeHTTP(w, r)
	})
}

func (s *Server) refused(r *http.Request, c access.Caller, need access.Right, no *access.Refusal) {
	if rec, ok := r.Context().Value(recorderKey{}).(*recorder); ok {
		rec.refused = true
	}
	if s.audit != nil {
		s.audit.Warn("refused", append(about(r, c), "needs", need.String(), "status", no.Status, "reason", no.Reason, "detail", no.Detail)...)
	}
}

// did writes a change and its outcome to the audit log. Reads are in the request log.
func (s *Server) did(w *recorder, r *http.Request) {
	if s.audit == nil || r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions ||
		w.reads || w.refused || w.status == http.StatusUnauthorized || w.status == http.StatusForbidden {
		return
	}
	s.audit.Info("done", append(about(r, access.Caller{Name: w.caller}), "status", w.status)...)
}

func about(r *http.Request, c access.Caller) []any {
	return []any{"caller", orDash(c.Name), "from", remoteHost(r), "method", r.Method, "path", r.URL.EscapedPath()}
}

func remoteHost(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
