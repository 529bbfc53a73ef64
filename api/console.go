package api

import (
	"cmp"
	"errors"
	"net/http"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
)

// consoleRoutes adds the routes that only the operators' console needs.
func (s *Server) consoleRoutes(on func(path string, methods ...method)) {
	s.router.Handle("/sluice/v1/watch", s.guarded(access.Read, s.boards()))
	on("/sluice/v1/history", get(access.Read, s.history))
	on("/sluice/v1/caller", get(access.Read, s.caller))
	on("/sluice/v1/documents", reads(http.MethodPost, access.Read, s.documents))
	on("/sluice/v1/tables/{table}", get(access.Read, s.tablePage), does(http.MethodDelete, access.Administer, s.dropTable))
	on("/sluice/v1/tables/{table}/missing", does(http.MethodPost, access.Read, s.reportMissing))
	on("/sluice/v1/tables/{table}/rebuild", reads(http.MethodPost, access.Operate, s.rebuildTable),
		does(http.MethodDelete, access.Operate, s.cancelRebuild))
	on("/sluice/v1/tables/{table}/preview", reads(http.MethodPost, access.Read, s.planPreview))
	on("/sluice/v1/connectors/{connector}/partitions", get(access.Read, s.partitions))
	on("/sluice/v1/connectors/{connector}/columns", get(access.Read, s.connectorColumns))
	on("/sluice/v1/connectors/{connector}/rebuild", does(http.MethodPost, access.Operate, s.rebuild))
	on("/sluice/v1/connectors/{connector}/sweep", does(http.MethodPost, access.Operate, s.sweep))
	on("/sluice/v1/connectors/{connector}/offsets/continue", does(http.MethodPost, access.Operate, s.continueOffsets))
}

// caller answers with the identity and the rights of the caller, so that pages do not offer what would be refused.
func (s *Server) caller(r request) (answer, error) {
	c := callerOf(r.Context())
	return ok(map[string]any{"name": c.Name, "role": s.access.Role(c).String(), "known": s.access != nil})
}

func (s *Server) partitions(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	if err := s.lake(); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "reading the progress of connector %s from the lake and the broker", c.Name)
	out, err := s.Lake.Partitions(r.Context(), c)
	if err != nil {
		return answer{}, err
	}
	if out == nil {
		out = []Partition{}
	}
	return ok(out)
}

func (s *Server) tablePage(r request) (answer, error) {
	if err := s.lake(); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "reading the log of the table %s", r.vars["table"])
	lake := r.URL.Query().Get("lake")
	out, err := s.Lake.Page(r.Context(), cmp.Or(s.secretLakes(r.Context())[lake], lake), r.vars["table"])
	if errors.Is(err, cluster.ErrNotFound) && r.flag("optional", false) {
		return empty(http.StatusOK) // a client that waits for it must not get an error while it does not exist yet
	}
	if err != nil {
		return answer{}, err
	}
	if out.Anew != nil {
		out.RebuildBlocker = s.rebuildBlocker(r.Context(), out)
	}

	// The name depends on all other tables. Finding it may list the whole lake, so commands leave it out.
	if out.Query != "" && r.flag("catalog_name", true) {
		out.CatalogName = s.Lake.CatalogName(r.Context(), out.Path)
	}
	return ok(out)
}

// rebuild starts rebuilding a table: ?table=silver/orders.
func (s *Server) rebuild(r request) (answer, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return answer{}, err
	}
	if err := s.lake(); err != nil {
		return answer{}, err
	}

	table := r.URL.Query().Get("table")
	if table == "" {
		return answer{}, fail(http.StatusBadRequest, "The parameter table is missing: ?table=silver/…")
	}

	doing(r.Context(), "rebuilding a table of connector %s", c.Name)
	text, err := s.Lake.Rebuild(r.Context(), c, table)
	if err != nil {
		return answer{}, err
	}
	s.note(r, c.Name, activity.Rebuild, "A rebuild of {tables} was requested", table)
	return answer{status: http.StatusAccepted, body: apitypes.Result{Message: text}}, nil
}
