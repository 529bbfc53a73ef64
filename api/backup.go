package api

import (
	"encoding/json"
	"errors"
	"net/http"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// backupRoutes serves restores and imports. They delete topics and write an audit log's past, so they are for admins.
func (s *Server) backupRoutes(store events.Store) {
	const path = "/sluice/v1/connectors/{connector}/events"
	s.resources.Handle(path+"/restore", endpoint{
		server: s,
		methods: []method{
			get(access.Operate, s.restoreEvents), does(http.MethodPost, access.Administer, s.restoreEvents)},
	})

	s.resources.Handle(path+"/import", endpoint{
		server: s,
		methods: []method{
			reads(http.MethodPost, access.Administer, func(r request) (answer, error) { return importEvents(r, store) })},
	})
}

func (s *Server) restoreEvents(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	doing(r.Context(), "restoring the topic of event store %s", c.Name)
	var out any

	if r.Method == http.MethodPost {
		out, err = s.Lake.Restore(r.Context(), c, r.flag("replace", false))
	} else {
		out, err = s.Lake.PlanRestore(r.Context(), c)
	}

	if err != nil {
		return answer{}, err
	}
	return ok(out)
}

// importEvents takes a list of whole events.
func importEvents(r request, store events.Store) (answer, error) {
	body, err := readBody(r.Request)
	if err != nil {
		return answer{}, err
	}
	var texts []json.RawMessage
	if err := decode(body, &texts); err != nil {
		return answer{}, err
	}

	list := make([]eventmodel.Event, len(texts))
	for i, text := range texts {
		e, err := events.DecodeImported(text)
		if err != nil {
			return answer{}, fail(http.StatusBadRequest, "Entry %d is %v", i+1, err)
		}
		list[i] = *e
	}

	doing(r.Context(), "importing events into store %s", r.connector())
	var out events.Imported
	if _, err = store.Model(r.Context(), r.connector()); err == nil {
		out, err = events.Import(r.Context(), store, r.connector(), list)
	}

	no, refused := errors.AsType[*ask.Fault](err)
	switch {
	case err == nil:
		return ok(out)
	case !refused:
		return answer{}, err
	case no.Reason == ask.Unavailable || no.Reason == ask.Doubt:
		return answer{}, fail(http.StatusServiceUnavailable, "%s", no.Text)
	case no.Reason == ask.Unknown:
		return answer{}, fail(http.StatusNotFound, "%s", no.Text)
	}

	return answer{}, fail(http.StatusBadRequest, "%s", no.Text)
}
