package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/graphql"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/sql"
)

// Queries serves SQL, GraphQL and PostgREST requests over the tables of a catalog. The guard decides who may read what,
// and without a guard o.May does. It must be called before the first request, after Protect.
func (s *Server) Queries(o query.Options) {
	o.May = s.mayRead(o.May)
	h := query.New(o)
	s.queries = h
	s.router.Handle("/sluice/v1/sql", s.guarded(access.Query, h))
	s.router.Handle("/sluice/v1/sql/dialects", s.guarded(access.Query, http.HandlerFunc(h.ServeDialects))).Methods(http.MethodGet)
	rest := s.guarded(access.Query, h.REST())
	s.router.Handle(strings.TrimSuffix(query.Prefix, "/"), rest) // slashes at the end are taken away
	s.router.PathPrefix(query.Prefix).Handler(rest)
	g := graphql.New(graphql.Options{
		Catalog: o.Catalog,
		Tables:  o.Tables,
		May:     o.May,
		Memory:  o.Memory,
		Shared:  o.Shared,
		Find:    o.Find,
		States:  o.States,
	})
	s.router.Handle("/graphql", s.guarded(access.Query, g))
}

// mayRead returns the function that decides who may read a table: that of the guard, or open without one. For a query
// without tables the name is "".
func (s *Server) mayRead(open func(*http.Request, string) error) func(*http.Request, string) error {
	return func(r *http.Request, table string) (err error) {
		switch {
		case s.access == nil:
			err = open(r, table)
		case table == "":
			return nil
		default:
			err = s.access.Reads(callerOf(r.Context()), table)
		}

		switch rec, ok := r.Context().Value(recorderKey{}).(*recorder); {
		case ok && err != nil: // it is a refusal only if the answer is one: lists leave the table out
			rec.denied.Store(new(err.Error()))
		case ok && s.access != nil:
			rec.granted.Store(table, true)
		}
		return err
	}
}

// qualifyGold replaces the short table names in the gold.query of a configuration or a patch by whole ones, so that a table that appears
// later cannot change the meaning of the query. old is the connector's configuration so far, or nil. Names keep the meaning that they
// had in it.
func (s *Server) qualifyGold(r request, props map[string]*string, old map[string]string) error {
	text := props["gold.query"]
	if text == nil || s.queries == nil {
		return nil
	}

	// A stored name without a folder is a short one whose table did not exist then, so setting the same query again resolves it.
	stored, _ := sql.Reads(old["gold.query"]) // a new connector has none
	isShort := func(path string) bool { return !strings.Contains(path, "/") }
	if *text == old["gold.query"] && !slices.ContainsFunc(stored, isShort) {
		return nil
	}

	lake := old["lake.url"]
	if given := props["lake.url"]; given != nil {
		lake = *given
	}
	if lake != "" && lake != s.Defaults.LakeURL {
		return nil // only the tables of the node's lake are listed
	}

	names := s.queries.Names(r.Request)
	names.Preferred = stored
	qualified, err := names.Qualify(r.Context(), *text)
	if err != nil {
		return fail(http.StatusBadRequest, "gold.query: %s", err)
	}
	props["gold.query"] = &qualified
	return nil
}

// readsOwn refuses a connector whose gold.query reads tables that the caller may not read, since the gold table would
// contain their rows.
func (s *Server) readsOwn(ctx context.Context, props map[string]*string) error {
	text := props["gold.query"]
	if s.access == nil || text == nil {
		return nil
	}
	tables, err := sql.Reads(*text)
	if err != nil {
		return nil // validation reports what is wrong with it
	}

	for _, t := range tables {
		if err := s.access.Reads(callerOf(ctx), t); err != nil {
			return forbid(ctx, "%s, and a gold table would expose its rows: see the data section of access.rules", err)
		}
	}

	return nil
}
