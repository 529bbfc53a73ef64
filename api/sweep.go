package api

import (
	"net/http"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster/activity"
)

// sweep answers a snapshot that would delete most rows: ?table=silver/orders&answer=confirm.
func (s *Server) sweep(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}

	q := r.URL.Query()
	if q.Get("table") == "" {
		return answer{}, fail(http.StatusBadRequest, "The parameter table is missing: ?table=silver/…")
	}

	given := q.Get("answer")
	if given != "confirm" && given != "reject" {
		return answer{}, fail(http.StatusBadRequest, "The parameter answer must be confirm, which deletes the rows, or reject, which keeps them")
	}

	doing(r.Context(), "confirming or rejecting a sweep of connector %s", c.Name)
	text, err := s.Lake.Sweep(r.Context(), c, q.Get("table"), q.Get("snapshot"), given == "confirm")
	if err != nil {
		return answer{}, err
	}

	s.note(r, c.Name, activity.Snapshot, "The deletion of the rows of {tables} that a snapshot lacks was "+given+"ed", q.Get("table"))
	return answer{status: http.StatusAccepted, body: apitypes.Result{Message: text}}, nil
}
