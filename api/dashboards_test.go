package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/dashboards"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// oneDashboard is a cluster with a dashboard over two tables.
type oneDashboard struct{}

func (oneDashboard) Dashboards() []cluster.Dashboard {
	return []cluster.Dashboard{{
		Name:    "d",
		Version: 1,
		Spec: `{"title":"D","tiles":[` +
			`{"title":"Open","chart":"table","sql":"SELECT * FROM gold.open"},{"title":"Shut","chart":"table","sql":"SELECT * FROM silver.shut"}]}`,
	}}
}

func (c oneDashboard) Dashboard(string) (cluster.Dashboard, error) { return c.Dashboards()[0], nil }

func (oneDashboard) PutDashboard(context.Context, string, string) (bool, error) { return true, nil }

func (oneDashboard) DeleteDashboard(context.Context, string) error { return nil }

// TestWhoSeesDashboards checks that roles control the definitions of dashboards, and grants the rows of their tiles.
func TestWhoSeesDashboards(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	s.Dashboards(dashboards.Options{Cluster: oneDashboard{}, Catalog: sql.Lake{Bucket: mem.New("lake")}})

	for _, c := range []struct {
		who, method, path string
		status            int
		want              string
	}{
		{"", http.MethodGet, "", http.StatusUnauthorized, ""},
		{"", http.MethodGet, "/d", http.StatusUnauthorized, ""},
		{"", http.MethodPut, "/d", http.StatusUnauthorized, ""},
		{"stranger", http.MethodGet, "", http.StatusOK, "[]"},
		{"stranger", http.MethodGet, "/d", http.StatusForbidden, ""},
		{"looks", http.MethodGet, "", http.StatusOK, `"tiles":2`},
		{"looks", http.MethodGet, "/d", http.StatusOK, "silver.shut"},
		{"looks", http.MethodPut, "/d", http.StatusForbidden, "operator"},
		{"looks", http.MethodDelete, "/d", http.StatusForbidden, "operator"},
		{"works", http.MethodDelete, "/d", http.StatusNoContent, ""},
	} {
		if w := sent(s, c.method, dashboards.Path+c.path, c.who); w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s %s%s as %q: %d %s", c.method, dashboards.Path, c.path, c.who, w.Code, w.Body)
		}
	}
}

func TestStartingNodeDeniesNoDashboard(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(o *Options) { o.Health = func(context.Context) error { return ErrStarting } })
	w.server.Dashboards(dashboards.Options{Cluster: emptyDashboards{}})
	w.run([]step{{do: "GET " + dashboards.Path + "/d", status: http.StatusNotFound}})
	w.cluster.err = cluster.ErrNoLeader
	w.run([]step{
		{do: "GET " + dashboards.Path, status: http.StatusServiceUnavailable},
		{do: "GET " + dashboards.Path + "/d", status: http.StatusServiceUnavailable},
	})
}

// TestPagesAskForThemselves checks that browsers do not open their own password dialog instead of that of the page.
func TestPagesAskForThemselves(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	r := httptest.NewRequest(http.MethodGet, "/connectors", nil)
	r.Header.Set("X-Requested-With", "sluice")
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	if w.Code != http.StatusUnauthorized || !strings.HasPrefix(w.Header().Get("WWW-Authenticate"), "Bearer") {
		t.Errorf("%d %v", w.Code, w.Header())
	}
}

// TestStreamsEndWithTheServer checks that an open page does not delay the shutdown of a node.
func TestStreamsEndWithTheServer(t *testing.T) {
	t.Parallel()
	s := New(Options{})

	s.router.Handle("/stream", s.guarded(access.Public, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})))
	srv := httptest.NewServer(s)
	defer srv.Close()

	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+"/stream", nil)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Accept", "text/event-stream")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if err := srv.Config.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}
