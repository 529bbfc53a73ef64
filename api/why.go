package api

import (
	"context"
	"io/fs"
	"net/http"
	"strings"

	"sluice.io/sluice/api/access"
)

// Explainer explains what happened to a row of a table.
type Explainer struct {
	// May returns why the sender of a request may not read a table. It is used if there is no guard.
	May func(r *http.Request, table string) error
	// Why returns the story of the row with a key, as a value that becomes JSON. at is empty, a time or an event. Errors that wrap
	// cluster.ErrInvalid or cluster.ErrNotFound are the caller's.
	Why func(ctx context.Context, table string, key map[string]string, at string) (any, error)
}

// Explain serves GET /sluice/v1/tables/{table}/why for callers who may read the table's rows. It must be called before
// the first request, after Protect.
func (s *Server) Explain(x Explainer) {
	s.router.Handle("/sluice/v1/tables/{table}/why", endpoint{
		server: s,
		methods: []method{get(access.Query, func(r request) (answer, error) {
			return s.why(x, r)
		})},
	})
}

type readsKey struct{}

// MayRead reports whether the caller for whom Explainer.Why is called may also read another table.
func MayRead(ctx context.Context, table string) bool {
	reads, ok := ctx.Value(readsKey{}).(func(string) bool)
	return ok && reads(table)
}

func (s *Server) why(x Explainer, r request) (answer, error) {
	table := strings.Trim(r.vars["table"], "/")
	if !fs.ValidPath(table) { // otherwise the rights to one table could give access to another
		return answer{}, fail(http.StatusBadRequest, "%q is not a table path, such as silver/orders", table)
	}
	if err := s.mayRead(x.May)(r.Request, table); err != nil {
		return answer{}, fail(http.StatusForbidden, "%s", err)
	}

	q := r.URL.Query()
	key := map[string]string{}
	for _, text := range q["key"] {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return answer{}, fail(http.StatusBadRequest,
				"key is %q: use column=value, percent-encoded, once for each column of the table's key: ?key=id%%3D7", text)
		}
		key[name] = value
	}

	doing(r.Context(), "reading the events of a row from bronze")
	reads := func(table string) bool { return s.access.Reads(callerOf(r.Context()), table) == nil }
	story, err := x.Why(context.WithValue(r.Context(), readsKey{}, reads), table, key, q.Get("at"))
	if err != nil {
		return answer{}, err
	}
	return ok(story)
}
