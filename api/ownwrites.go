package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/events"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/apitypes"
)

// maxLookup limits how long a query waits for a store to find the events at its positions.
const maxLookup = 10 * time.Second

// ownWrites makes queries that name positions of events wait until their tables have these events, so that clients see their own writes.
func (s *Server) ownWrites(store events.Store) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			text := strings.Join(r.Header.Values("Sluice-Position"), ",")
			if text == "" || (r.URL.Path != "/sluice/v1/sql" && r.URL.Path != "/graphql" && !strings.HasPrefix(r.URL.Path, query.Prefix)) {
				next.ServeHTTP(w, r)
				return
			}
			if _, err := s.admit(r, access.Query); err != nil {
				writeError(w, asREST(r.Context(), err))
				return
			}

			waits, err := waitsFor(r.Context(), store, text)
			if err != nil {
				events.WriteError(w, events.Status(err), err.Error())
				return
			}
			next.ServeHTTP(w, r.WithContext(apitypes.WithOwnWrites(r.Context(), waits)))
		})
	}
}

// waitsFor returns the waits for a list of positions.
func waitsFor(ctx context.Context, store events.Store, text string) (all []apitypes.OwnWrite, err error) {
	places, err := events.ParsePositions(text)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, maxLookup)
	defer cancel()

	for _, at := range places {
		waits, err := store.Waits(ctx, at)
		if err != nil {
			return nil, err
		}
		all = append(all, waits...)
	}

	return all, nil
}
