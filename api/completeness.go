package api

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/text/usertime"
)

// ServeCompleteness adds the route that says whether a table is complete as of some time. It must be called before the first request, after
// Protect.
func (s *Server) ServeCompleteness(check func(context.Context, apitypes.CompletenessQuery) (apitypes.Completeness, error)) {
	serve := get(access.Read, func(r request) (answer, error) {
		q, err := completenessQuery(r)
		if err != nil {
			return answer{}, err
		}
		q.Lake = cmp.Or(s.secretLakes(r.Context())[q.Lake], q.Lake)

		if err := s.current(r.Context()); err != nil { // A starting node would take the table for an abandoned one.
			return answer{}, err
		}

		doing(r.Context(), "checking whether the table %s is complete", q.Table)
		out, err := check(r.Context(), q)
		if err != nil {
			return answer{}, err
		}
		return ok(out)
	})
	s.resources.Handle("/sluice/v1/tables/{table}/completeness", endpoint{server: s, methods: []method{serve}})
}

// completenessQuery reads a request. A client that asks several nodes gives the time as age_ms, since their clocks may differ.
func completenessQuery(r request) (q apitypes.CompletenessQuery, err error) {
	given := r.URL.Query()
	q = apitypes.CompletenessQuery{Lake: given.Get("lake"), Table: r.vars["table"], Version: -1}
	if given.Has("check") {
		q.Check, err = strconv.ParseBool(given.Get("check"))
		if err != nil {
			return q, fail(http.StatusBadRequest, "check is %q, but must be true or false", given.Get("check"))
		}
	}

	var ageMs int64
	for name, into := range map[string]*int64{"age_ms": &ageMs, "version": &q.Version} {
		if !given.Has(name) {
			continue
		}
		number, err := strconv.ParseUint(given.Get(name), 10, 63)
		if err != nil {
			return q, fail(http.StatusBadRequest, "%s is %q, but must be a whole number that is not negative", name, given.Get(name))
		}
		*into = int64(number)
	}

	until := time.Now()
	if given.Has("until") {
		until, err = usertime.Parse(given.Get("until"))
		if err != nil {
			return q, fail(http.StatusBadRequest, "until %v", err)
		}
	}

	q.UntilMs = until.Add(time.Millisecond-1).UnixMilli() - ageMs // rounded up
	return q, nil
}
