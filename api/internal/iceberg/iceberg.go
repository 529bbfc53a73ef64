// Package iceberg serves the tables of a lake as a read-only Iceberg REST catalog. A table's metadata is derived when a client loads it
// (package export), so a table that nobody loads costs nothing.
//
// A table that is in the states of a sink (package consistent) is served at its newest state. Clients load tables one by one, so for joins
// there is a further catalog for each state, which stays at it.
package iceberg

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
)

// Prefix is the path that clients are given as the catalog's URI.
const Prefix = "/iceberg"

// statePrefix is the pattern of the URIs of the catalogs that stay at one state.
const statePrefix = Prefix + "/at/{connector}/{number}"

// Lake is the lake whose tables are served.
type Lake interface {
	// Names returns the paths of all tables by their names, as they were at most maxAge ago.
	Names(ctx context.Context, maxAge time.Duration) (map[lakeformat.CatalogName]string, error)
	// Open returns the table at a path.
	Open(ctx context.Context, path string) (*delta.Table, error)
	// Root returns the URL at which other engines find the lake.
	Root(ctx context.Context) (string, error)
	// ClientDefaults returns the properties with which clients find the lake's storage. It is not nil, and has no credentials.
	ClientDefaults() map[string]string
}

// Finding the tables of a lake takes a request for each. So a client that loads a known table may see an older list than one that looks
// for tables.
const (
	namesForLoads = time.Minute
	namesForLists = 2 * time.Second
)

// maxLoads is the number of tables that are loaded at once. Some clients load all tables of a catalog in order to query one.
const maxLoads = 4

// Handler answers the requests below Prefix.
type Handler struct {
	// Refused is called, unless it is nil, when a caller is told that something does not exist because it may not read it.
	Refused func(r *http.Request, reason error)

	lake     Lake
	sinks    *sinkList
	may      func(r *http.Request, table string) error
	interval time.Duration

	mux  *http.ServeMux
	seed maphash.Seed
	// turns has the turn to load a table at the hash of its path, so that no table is exported twice at once.
	turns [maxLoads]chan struct{}
}

// New returns a Handler. may decides who reads the table with a path, or any table if the path is empty. An export that is younger than
// interval is served again. sinks may be nil.
func New(lake Lake, sinks Sinks, may func(r *http.Request, table string) error, interval time.Duration) *Handler {
	h := &Handler{lake: lake, sinks: &sinkList{find: sinks}, may: may, interval: interval, mux: http.NewServeMux(), seed: maphash.MakeSeed()}
	for i := range h.turns {
		h.turns[i] = make(chan struct{}, 1)
	}
	h.handle(Prefix+"/v1/config", h.config)

	// The state is not checked yet, because DuckDB hides the message if this request fails.
	h.handle(statePrefix+"/v1/config", h.config)
	h.route("/v1/namespaces", (*catalog).listNamespaces)
	h.route("/v1/namespaces/{namespace}", (*catalog).namespace)
	h.route("/v1/namespaces/{namespace}/tables", (*catalog).listTables)
	h.route("/v1/namespaces/{namespace}/tables/{table}", (*catalog).table)
	h.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		WriteError(w, http.StatusNotFound, fmt.Sprintf("the catalog has no route %s: configure clients with the URI %s, or "+
			"%[2]s/at/CONNECTOR/NUMBER for one state, without a prefix or /v1", r.URL.Path, Prefix))
	})
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch err := h.may(r, ""); {
	case err != nil:
		WriteError(w, http.StatusForbidden, err.Error())
	case strings.HasSuffix(r.URL.Path, "/oauth/tokens"):
		WriteError(w, http.StatusForbidden, "this catalog does not issue tokens: create one with `sluice auth token`, and set it as the "+
			"client's token")
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		WriteError(w, http.StatusForbidden, "this catalog is read-only: only Sluice writes to its tables")
	default:
		h.mux.ServeHTTP(w, r)
	}
}

type object = map[string]any

// catalog is what one request addresses: the ordinary catalog, or one that stays at a state.
type catalog struct {
	*Handler
	at *consistent.Object // nil: the ordinary catalog
}

// route registers a path of the protocol in both kinds of catalog.
func (h *Handler) route(path string, answer func(*catalog, *http.Request) (any, error)) {
	h.handle(Prefix+path, func(r *http.Request) (any, error) { return answer(&catalog{Handler: h}, r) })
	h.handle(statePrefix+path, func(r *http.Request) (any, error) {
		state, err := h.stateOf(r)
		if err != nil {
			return nil, err
		}
		return answer(&catalog{Handler: h, at: state}, r)
	})
}

func (h *Handler) handle(pattern string, answer func(*http.Request) (any, error)) {
	h.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		body, err := answer(r)
		switch {
		case err != nil:
			asFailure(err).write(w)
		case r.Method == http.MethodHead:
			w.WriteHeader(http.StatusNoContent)
		default:
			writeJSON(w, http.StatusOK, body)
		}
	})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client is gone
}

// config sends only defaults, so that a client which reaches the storage at another address keeps its own.
func (h *Handler) config(*http.Request) (any, error) {
	const namespace = "/v1/{prefix}/namespaces/{namespace}"
	return object{
		"defaults":  h.lake.ClientDefaults(),
		"overrides": object{},
		"endpoints": []string{"GET /v1/{prefix}/namespaces", "GET " + namespace,
			"HEAD " + namespace, "GET " + namespace + "/tables", "GET " + namespace + "/tables/{table}",
			"HEAD " + namespace + "/tables/{table}"},
	}, nil
}

// visible returns the sorted names of the tables that the caller may read, by namespace.
func (c *catalog) visible(r *http.Request) (map[string][]string, error) {
	names, err := c.lake.Names(r.Context(), namesForLists)
	out := map[string][]string{}
	for name, path := range names {
		if c.contains(path) && c.may(r, path) == nil {
			out[name.Namespace] = append(out[name.Namespace], name.Table)
		}
	}

	for _, tables := range out {
		slices.Sort(tables)
	}
	return out, err
}

func (c *catalog) listNamespaces(r *http.Request) (any, error) {
	visible, err := c.visible(r)
	list := [][]string{}
	if r.URL.Query().Get("parent") == "" {
		for _, name := range slices.Sorted(maps.Keys(visible)) {
			list = append(list, []string{name})
		}
	}
	return object{"namespaces": list}, err
}

// tablesOf returns the namespace of a request with its tables. One in which the caller may read nothing does not exist.
func (c *catalog) tablesOf(r *http.Request) (namespace string, tables []string, err error) {
	namespace = strings.ToLower(r.PathValue("namespace"))
	visible, err := c.visible(r)
	if err == nil && visible[namespace] == nil {
		c.reportHidden(r, func(name lakeformat.CatalogName) bool { return name.Namespace == namespace })
		err = &failure{http.StatusNotFound, "NoSuchNamespaceException", fmt.Sprintf("there is no namespace %q with tables that you may read; "+
			"the available namespaces are: %s", namespace, strings.Join(slices.Sorted(maps.Keys(visible)), ", "))}
	}
	return namespace, visible[namespace], err
}

func (c *catalog) namespace(r *http.Request) (any, error) {
	namespace, _, err := c.tablesOf(r)
	return object{"namespace": []string{namespace}, "properties": object{}}, err
}

func (c *catalog) listTables(r *http.Request) (any, error) {
	namespace, tables, err := c.tablesOf(r)
	var list []object
	for _, name := range tables {
		list = append(list, object{"namespace": []string{namespace}, "name": name})
	}
	return object{"identifiers": list}, err
}

// find returns the path of the table that a request names. A caller does not learn of tables that it may not read.
func (h *Handler) find(r *http.Request) (string, error) {
	name := lakeformat.CatalogName{Namespace: strings.ToLower(r.PathValue("namespace")), Table: strings.ToLower(r.PathValue("table"))}
	for _, age := range []time.Duration{namesForLoads, namesForLists} {
		names, err := h.lake.Names(r.Context(), age)
		if err != nil {
			return "", err
		}
		if path, ok := names[name]; ok && h.may(r, path) == nil {
			return path, nil
		}
	}

	h.reportHidden(r, func(other lakeformat.CatalogName) bool { return other == name })
	return "", &failure{http.StatusNotFound, "NoSuchTableException", fmt.Sprintf("there is no table %s that you may read; in a table name, "+
		"_ replaces each character of the path that is not a letter or digit, as in silver.shop_public_orders", name)}
}

// reportHidden calls Refused if one of the tables that a request asks for exists, and the caller may not read it.
func (h *Handler) reportHidden(r *http.Request, asked func(lakeformat.CatalogName) bool) {
	if h.Refused == nil {
		return
	}

	names, _ := h.lake.Names(r.Context(), namesForLoads) // The request has just listed them.
	for name, path := range names {
		if !asked(name) {
			continue
		}
		if err := h.may(r, path); err != nil {
			h.Refused(r, err)
			return
		}
	}
}

func (c *catalog) table(r *http.Request) (any, error) {
	path, err := c.find(r)
	if err == nil && !c.contains(path) {
		err = c.notInState(r, path)
	}
	if err != nil || r.Method == http.MethodHead {
		return nil, err
	}

	ctx, turn := r.Context(), c.turns[maphash.String(c.seed, path)%maxLoads]
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	result, err := c.load(ctx, path)
	if errors.Is(err, delta.ErrReplaced) { // the lake opens the path again
		result, err = c.load(ctx, path)
	}
	if err != nil {
		return nil, fmt.Errorf("table %s: %w", path, err)
	}

	return struct {
		export.Result
		Config object `json:"config"`
	}{result, object{}}, nil
}

func (c *catalog) load(ctx context.Context, path string) (export.Result, error) {
	root, err := c.lake.Root(ctx)
	if err != nil {
		return export.Result{}, err
	}
	t, err := c.lake.Open(ctx, path)
	if err != nil {
		return export.Result{}, err
	}

	var result export.Result
	if c.at != nil {
		result, err = c.loadAtState(ctx, t, root)
	} else {
		result, err = export.Load(ctx, t, root, c.interval, &tableStates{sinks: c.sinks, path: path})
	}

	if errors.Is(err, export.ErrInexpressible) {
		err = fmt.Errorf("%w. Read it as a Delta table, or have its files rewritten: %s", err, notice.Command("sluice", "table", "rebuild",
			t.URL(), "--yes"))
	}
	return result, err
}
