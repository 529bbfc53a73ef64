package dashboards

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/internal/upload"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
)

// Cluster stores dashboards. Its errors are those of package cluster.
type Cluster interface {
	Dashboards() []cluster.Dashboard
	Dashboard(name string) (cluster.Dashboard, error)
	PutDashboard(ctx context.Context, name, spec string) (created bool, err error)
	DeleteDashboard(ctx context.Context, name string) error
}

// Options configure a Handler.
type Options struct {
	Cluster Cluster
	Catalog sql.Catalog
	// Tables lists the paths of the lake's tables; nil: tiles need whole names.
	Tables func(context.Context) ([]string, error)
	// May returns an error if the sender of a request may not read a table. With an empty name it does so if the sender
	// may not read any.
	May func(r *http.Request, table string) error
	// Reader reports whether the sender may read configurations, and so sees all dashboards in the list.
	Reader func(r *http.Request) bool
	// Operator reports whether the sender may change dashboards, so that the page offers it; nil: it never does.
	Operator func(r *http.Request) bool
	// Doubts returns for each of some tables why it may be stale or wrong, or "" if it is healthy; nil: all are healthy.
	Doubts func([]*delta.Table) []string
	// Stale returns the paths of further tables that may lack changes, without a reason; nil: there are none.
	Stale func(context.Context) map[string]bool
	// Memory limits the memory of each query. 0: the default of package sql.
	Memory int64
	// Shared limits the memory of all queries of the node together; nil: no limit.
	Shared *sql.Budget
	// States chooses the versions that show whole transactions. If it is nil, tiles read the newest versions.
	States *sql.States
	Logger *slog.Logger
}

// Path is the path of dashboards.
const Path = "/sluice/v1/dashboards"

// Handler answers at Path and below. It is safe for concurrent use.
type Handler struct {
	o       Options
	hub     *hub
	viewers atomic.Int64
}

// New makes a Handler.
func New(o Options) *Handler {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Handler{o: o, hub: newHub(o.Catalog, sql.Options{Memory: o.Memory, Shared: o.Shared, Parallel: 1, States: o.States}, o.Logger)}
}

// refusal is an error with its status.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

func refuse(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

// Right returns the right that a request requires. The data of tiles is checked table by table.
func (h *Handler) Right(r *http.Request) access.Right {
	name := strings.TrimPrefix(r.URL.EscapedPath(), Path)
	switch {
	case r.Method == http.MethodPut || r.Method == http.MethodDelete:
		return access.Operate
	case r.Method == http.MethodGet && (name == "" || events(r)):
		return access.Query
	}
	return access.Read
}

func events(r *http.Request) bool {
	return strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream")
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := h.serve(w, r)
	status := http.StatusOK
	if errors.Is(err, cluster.ErrNotFound) {
		err = refuse(http.StatusNotFound, "there is no dashboard %s", strings.TrimPrefix(r.URL.Path, Path+"/"))
	}
	if err != nil {
		status = statusOf(err)
		body = map[string]any{"error_code": status, "message": err.Error()}
	}
	if body == nil {
		return
	}

	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(body) // the client is gone
}

func statusOf(err error) int {
	var no *refusal
	switch {
	case errors.As(err, &no):
		return no.status
	case errors.Is(err, cluster.ErrConflict):
		return http.StatusConflict
	case errors.Is(err, cluster.ErrNoLeader), errors.Is(err, cluster.ErrTimeout), errors.Is(err, cluster.ErrStopped):
		return http.StatusServiceUnavailable
	}

	return http.StatusInternalServerError
}

// serve returns the body of an answer, or nil if it has been written already.
func (h *Handler) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := url.PathUnescape(strings.TrimPrefix(strings.TrimPrefix(r.URL.EscapedPath(), Path), "/"))
	if err != nil || !utf8.ValidString(name) {
		return nil, refuse(http.StatusBadRequest, "the name in the path is not percent-encoded UTF-8")
	}

	switch {
	case name == "" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		return h.list(r), nil
	case name == "":
		return nil, refuse(http.StatusMethodNotAllowed, "GET returns the list of dashboards; PUT %s/NAME creates one", Path)
	case r.Method == http.MethodGet && events(r):
		return nil, h.live(w, r, name)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		d, err := h.o.Cluster.Dashboard(name)
		if err != nil {
			return nil, err
		}
		return stored(d)
	case r.Method == http.MethodPut:
		return h.put(r, name)
	case r.Method == http.MethodDelete:
		if err := h.o.Cluster.DeleteDashboard(r.Context(), name); err != nil {
			return nil, err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil, nil
	}

	return nil, refuse(http.StatusMethodNotAllowed, "a dashboard supports only GET, PUT and DELETE")
}

// Summary is one dashboard of the list.
type Summary struct {
	Name  string `json:"name"`
	Title string `json:"title"`
	Tiles int    `json:"tiles"`
}

// listed is a Summary with the paths of the tables that its tiles read.
type listed struct {
	Summary
	Reads []string `json:"reads"`
}

// list returns the dashboards of which the sender may see at least one tile.
func (h *Handler) list(r *http.Request) []listed {
	out := []listed{}
	all := h.o.Reader(r)
	for _, d := range h.o.Cluster.Dashboards() {
		spec, err := stored(d)
		if err != nil {
			continue // written by a newer node; a request for it by name says what is wrong
		}

		seen, reads := 0, []string{}
		for _, t := range spec.Tiles {
			if all || !h.hides(r, t) {
				tables, _ := sql.Reads(t.query(anyStart)) // the tile shows the error
				seen, reads = seen+1, append(reads, tables...)
			}
		}

		if seen > 0 {
			slices.Sort(reads)
			out = append(out, listed{Summary{d.Name, spec.Title, seen}, slices.Compact(reads)})
		}
	}

	return out
}

func stored(d cluster.Dashboard) (*Dashboard, error) {
	var out Dashboard
	if err := json.Unmarshal([]byte(d.Spec), &out); err != nil {
		return nil, fmt.Errorf("dashboard %s can't be read: %w", d.Name, err)
	}
	return &out, nil
}

// Applied answers a PUT. Warnings are of tables that can't be opened now.
type Applied struct {
	Name     string   `json:"name"`
	Created  bool     `json:"created"`
	Warnings []string `json:"warnings,omitempty"`
}

// put checks a dashboard and lets the cluster keep it; with ?dry_run=true only the first.
func (h *Handler) put(r *http.Request, name string) (any, error) {
	if len(name) > 200 || strings.ContainsFunc(name, unicode.IsControl) || strings.TrimSpace(name) != name {
		return nil, refuse(http.StatusBadRequest, "a name must have at most 200 bytes, no control characters, and no leading or trailing spaces")
	}
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	kind = strings.TrimSpace(kind)
	if kind != "application/json" && kind != "application/yaml" {
		return nil, refuse(http.StatusUnsupportedMediaType, "a dashboard must be sent as application/yaml or application/json")
	}

	text, err := io.ReadAll(io.LimitReader(r.Body, maxBytes+1))
	if err != nil {
		status, message := upload.Failure(err)
		return nil, refuse(status, "%s", message)
	}
	d, err := Parse(text)
	if err != nil {
		return nil, refuse(http.StatusBadRequest, "%s", err)
	}

	out := Applied{Name: name}
	var faults []error
	catalog := readable{h, r}
	names := sql.Names{Catalog: catalog, Tables: h.o.Tables, Readable: func(path string) bool { return h.o.May(r, path) == nil }}
	if old, err := h.o.Cluster.Dashboard(name); err == nil {
		names.Preferred = readBy(old)
	}

	for i := range d.Tiles {
		t := &d.Tiles[i]
		if err := t.qualify(r.Context(), names); err != nil {
			faults = append(faults, t.fault(i, err))
			continue
		}

		warning, err := t.bind(r.Context(), catalog)
		if err != nil {
			faults = append(faults, t.fault(i, err))
		}
		if warning != "" {
			out.Warnings = append(out.Warnings, t.fault(i, errors.New(warning)).Error())
		}
	}

	if len(faults) > 0 {
		return nil, refuse(http.StatusBadRequest, "%s", errors.Join(faults...))
	}
	spec, err := d.text()
	if err != nil || r.URL.Query().Get("dry_run") == "true" {
		return out, err
	}
	out.Created, err = h.o.Cluster.PutDashboard(r.Context(), name, spec)
	return out, err
}

// readable opens the tables that the sender of a request may read: an error of validation names columns.
type readable struct {
	h *Handler
	r *http.Request
}

// Table implements sql.Catalog.
func (c readable) Table(ctx context.Context, name []string) (*delta.Table, error) {
	if err := c.h.o.May(c.r, sql.Path(name)); err != nil {
		return nil, err
	}
	return c.h.o.Catalog.Table(ctx, name)
}
