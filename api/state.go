package api

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
)

// States gives access to the states of sinks that set transactions.source.
type States struct {
	// May returns why the sender of a request may not read a table. It is used if there is no guard.
	May func(r *http.Request, table string) error
	// Lake returns a lake, which must not be closed.
	Lake func(ctx context.Context, url string) (objstore.Bucket, error)
}

// stateBody is the answer of GET /sluice/v1/connectors/NAME/state.
type stateBody struct {
	Connector string `json:"connector"`
	consistent.State
	// Missing gives the reason for each table that is not in the sink's newest state.
	Missing map[string]string `json:"missing"`
}

// ServeStates adds the route that lists the versions of a sink's tables which belong together. It must be called before the first request,
// after Protect.
func (s *Server) ServeStates(x States) {
	state := get(access.Query, func(r request) (answer, error) { return s.state(x, r) })
	s.resources.Handle("/sluice/v1/connectors/{connector}/state", endpoint{server: s, methods: []method{state}})
}

func (s *Server) state(x States, r request) (answer, error) {
	o, err := s.newestState(x, r)
	if err != nil {
		return answer{}, err
	}
	may := s.mayRead(x.May)
	if err := may(r.Request, ""); err != nil {
		return answer{}, fail(http.StatusForbidden, "%s", err)
	}

	paths := slices.AppendSeq(slices.Collect(maps.Keys(o.Tables)), maps.Keys(o.Missing))
	paths = slices.DeleteFunc(paths, func(path string) bool { return may(r.Request, path) != nil })
	state := &o.State

	if names := r.URL.Query()["table"]; len(names) > 0 {
		paths, err = resolveTables(o.Connector, names, paths)
		if err != nil {
			return answer{}, err
		}
		state = o.Choose(paths)
	}

	if state == nil {
		i := slices.IndexFunc(paths, func(path string) bool { return o.Missing[path] != "" })
		return answer{}, fail(http.StatusNotFound, "No state of connector %s contains all of these tables. Table %s is missing because %s. "+
			"Try again later, or read the newest versions.", o.Connector, paths[i], o.Missing[paths[i]])
	}
	body := stateBody{Connector: o.Connector, State: *state, Missing: onlyOf(o.Missing, paths)}
	body.Tables = onlyOf(state.Tables, paths)
	return ok(body)
}

// newestState returns the newest Object of the sink that a request names.
func (s *Server) newestState(x States, r request) (*consistent.Object, error) {
	c, err := s.found(r, notFound)
	if err != nil {
		return nil, err
	}

	sink, err := config.Parse(c.Named().Config, s.Defaults.ForTasks())
	if err != nil || sink.TransactionsSource == "" {
		return nil, fail(http.StatusBadRequest, "Connector %s has no states, because it is not a valid sink that sets %s. Specify such a sink, "+
			"or set the property on one: %s", c.Name, config.TransactionsSourceKey,
			notice.Command("sluice", "connector", "put", "SINK", "--patch", config.TransactionsSourceKey+"=SOURCE"))
	}

	doing(r.Context(), "reading the state of connector %s", c.Name)
	lake, err := x.Lake(r.Context(), sink.LakeURL)
	if err != nil {
		return nil, err
	}

	o, err := consistent.Store{Lake: lake, Connector: c.Name}.Newest(r.Context())
	if errors.Is(err, consistent.ErrNone) {
		return nil, fail(http.StatusNotFound, "Connector %s has no state. It gets one when its source has caught up with the database, "+
			"unless the source has finished. To check the source, run: %s", c.Name,
			notice.Command("sluice", "connector", "status", sink.TransactionsSource))
	}
	return o, err
}

// resolveTables returns the paths that some paths or short names stand for, among those of a connector.
func resolveTables(connector string, names, paths []string) (found []string, err error) {
	for _, name := range names {
		path := name
		if !slices.Contains(paths, name) {
			path, err = sql.Names{}.Resolve([]string{name}, paths)
		}

		switch {
		case err != nil:
			return nil, fail(http.StatusBadRequest, "%s", err)
		case path == "":
			return nil, fail(http.StatusNotFound, "Connector %s has no table %s that you may read. Omit the parameter table to list its tables.",
				connector, name)
		}

		found = append(found, path)
	}

	return found, nil
}

// onlyOf returns the entries of a map for some paths. The result is not nil.
func onlyOf[V any](all map[string]V, paths []string) map[string]V {
	some := map[string]V{}
	for _, path := range paths {
		if value, ok := all[path]; ok {
			some[path] = value
		}
	}
	return some
}
