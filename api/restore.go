package api

import (
	"context"
	"net/http"

	"sluice.io/sluice/api/access"
)

// ServeRestore adds the route of `sluice cluster restore --from-lake`. restore gets the ID of the earlier cluster, which may be empty.
// It creates connectors that the caller has not written, so it is for admins. It must be called before the first request.
func (s *Server) ServeRestore(restore func(ctx context.Context, cluster string, confirm Confirm) (Adopted, error)) {
	handle := func(r request) (answer, error) {
		doing(r.Context(), "restoring the connectors from the lake (repeat the request to continue)")
		confirm := func(found []string) error {
			return s.refuseUnconfirmed(r.Context(), consentOf(r), func() []string { return found })
		}
		done, err := restore(r.Context(), r.URL.Query().Get("cluster"), confirm)
		if err != nil {
			return answer{}, err
		}
		return done.answer()
	}
	s.resources.Handle("/sluice/v1/cluster/restore", endpoint{server: s, methods: []method{does(http.MethodPost, access.Administer, handle)}})
}

// ServeAcceptLake adds the route of `sluice cluster accept-lake`. Erased rows can return after it, so it is for admins. It must be called
// before the first request.
func (s *Server) ServeAcceptLake(accept func(ctx context.Context) (message string, err error)) {
	handle := func(r request) (answer, error) {
		doing(r.Context(), "recording the cluster in the lake")
		message, err := accept(r.Context())
		if err != nil {
			return answer{}, err
		}
		return ok(map[string]string{"message": message})
	}

	methods := []method{does(http.MethodPost, access.Administer, handle)}
	s.resources.Handle("/sluice/v1/cluster/accept-lake", endpoint{server: s, methods: methods})
}

// problems returns the problems of the cluster as a whole.
func (s *Server) problems(ctx context.Context) []string {
	if s.Problems == nil {
		return nil
	}
	return s.Problems(ctx)
}
