package query

import (
	"net/http"
	"slices"

	"sluice.io/sluice/api/internal/consistency"
	"sluice.io/sluice/internal/sql"
)

// StateWarningHeader is the header of an answer that explains why a newer state of the source database could not be used.
const StateWarningHeader = consistency.WarningHeader

// sqlStates returns what chooses the versions for a request with SQL. It is nil if the request asks for the newest versions.
func (h *Handler) sqlStates(r *http.Request) (*sql.States, error) {
	latest, err := consistency.Latest(r)
	if err != nil {
		return nil, &refusal{http.StatusBadRequest, err}
	}
	if latest {
		return nil, nil
	}
	return h.States, nil
}

// restStates is sqlStates for a request in the syntax of PostgREST, where other values of the parameter filter a column of that name.
func (h *REST) restStates(r *http.Request) *sql.States {
	if slices.Contains(r.URL.Query()[consistency.Parameter], "true") {
		return nil
	}
	return h.States
}

// isLatestOption reports whether a parameter of PostgREST chooses versions. A filter always has an operator, as in latest=is.true.
func isLatestOption(key, value string) bool {
	return key == consistency.Parameter && (value == "true" || value == "false")
}
