package api

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorilla/mux"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/api/events"
	"sluice.io/sluice/api/pages"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// guarded returns a server that knows three callers by their tokens, which are their names.
func protected(t *testing.T, audit *strings.Builder) *Server {
	t.Helper()
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	var tokens strings.Builder
	for _, n := range []string{"looks", "works", "rules", "webshop", "stranger"} {
		tokens.WriteString(n + ":" + access.HashToken(n) + "\n")
	}

	g, err := access.New(access.Config{
		Tokens: file("tokens", tokens.String()),
		Rules: file("rules", "roles: {reader: [looks], operator: [works], admin: [rules]}\ncommands: {crm: [webshop]}\n"+
			"data: {events/shop*: [webshop]}\n"),
	})
	if err != nil {
		t.Fatal(err)
	}

	s := New(Options{Metrics: http.NotFoundHandler(), Admin: noAdmin{}})
	s.Protect(g, slog.New(slog.NewTextHandler(audit, nil)))
	return s
}

type noAdmin struct{ Admin }

func sent(s *Server, method, path, token string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// TestEveryRouteAuthenticates checks that all routes refuse unknown callers and those without a role, except health
// checks and the files of pages.
func TestEveryRouteAuthenticates(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	s.Events(events.Options{Store: takes{}})
	probes := map[string]bool{"/healthz": true, "/readyz": true}
	files := map[string]bool{"/assets/": true}
	for _, p := range pages.All {
		files[p.Path] = true
	}

	n := 0
	check := func(route *mux.Route, _ *mux.Router, _ []*mux.Route) error {
		path, err := route.GetPathTemplate()
		if err != nil {
			return err
		}
		if files[path] {
			return nil
		}
		path = strings.NewReplacer("{", "", "}", "").Replace(path)
		methods := []string{http.MethodGet, http.MethodOptions, http.MethodTrace}

		if e, ok := route.GetHandler().(endpoint); ok {
			for _, m := range e.methods {
				methods = append(methods, m.name)
				if (m.right == access.Public) != probes[path] {
					t.Errorf("%s %s states no right", m.name, path)
				}
			}
		}

		for _, m := range methods {
			if probes[path] && m == http.MethodGet {
				continue
			}

			n++
			if w := sent(s, m, path, ""); w.Code != http.StatusUnauthorized || w.Header().Get("WWW-Authenticate") == "" {
				t.Errorf("%s %s answers an unknown caller with %d", m, path, w.Code)
			}
			if w := sent(s, m, path, "stranger"); w.Code != http.StatusForbidden {
				t.Errorf("%s %s answers a caller without a role with %d", m, path, w.Code)
			}
		}

		return nil
	}
	if err := errors.Join(s.router.Walk(check), s.resources.Walk(check)); err != nil || n < 100 {
		t.Errorf("%d requests, %v", n, err)
	}

	if w := sent(s, http.MethodGet, "/nothing/here", ""); w.Code != http.StatusUnauthorized {
		t.Errorf("an unknown path: %d", w.Code)
	}
}

func TestRolesAndAudit(t *testing.T) {
	t.Parallel()
	var audit strings.Builder
	s := protected(t, &audit)
	for _, c := range []struct {
		who, method, path string
		refused           bool
	}{
		{"looks", http.MethodGet, "/connector-plugins", false},
		{"looks", http.MethodPut, "/connectors/c/pause", true},
		{"works", http.MethodPut, "/admin/loggers/root", true},
		{"rules", http.MethodPut, "/admin/loggers/root", false}, // an admin may do what an operator may; the body is missing
	} {
		w := sent(s, c.method, c.path, c.who)
		if (w.Code == http.StatusForbidden) != c.refused {
			t.Errorf("%s %s %s: %d %s", c.who, c.method, c.path, w.Code, w.Body)
		}
	}

	for _, want := range []string{
		"msg=refused caller=looks from=192.0.2.1 method=PUT path=/connectors/c/pause needs=operator status=403",
		"msg=done caller=rules from=192.0.2.1 method=PUT path=/admin/loggers/root status=400",
	} {
		if !strings.Contains(audit.String(), want) {
			t.Errorf("the audit log lacks %q:\n%s", want, audit.String())
		}
	}
}

// TestReadersSeeNoPasswords checks that a password in the plain text of a configuration is shown only to callers who
// may change it.
func TestReadersSeeNoPasswords(t *testing.T) {
	t.Parallel()
	s := protected(t, new(strings.Builder))
	cluster := newFakeCluster(s.Registry)
	s.Cluster = cluster

	if _, err := cluster.Create(t.Context(), "c", map[string]string{
		"name":                               "c",
		"connector.class":                    "LakehouseSink",
		"topics":                             "orders",
		"consumer.override.ssl.key.password": "hush",
		"consumer.override.sasl.jaas.config": "${env:JAAS}",
	}, ""); err != nil {
		t.Fatal(err)
	}

	cluster.settle()
	for _, path := range []string{"/connectors/c", "/connectors/c/config", "/connectors/c/tasks", "/connectors/c/tasks-config",
		"/connectors?expand=info"} {
		w := sent(s, http.MethodGet, path, "looks")
		if got := w.Body.String(); w.Code != http.StatusOK || strings.Contains(got, "hush") || !strings.Contains(got, "${env:JAAS}") {
			t.Errorf("a reader gets of %s: %d %s", path, w.Code, w.Body)
		}
		if w := sent(s, http.MethodGet, path, "works"); !strings.Contains(w.Body.String(), "hush") {
			t.Errorf("an operator gets of %s: %d %s", path, w.Code, w.Body)
		}
	}
}

// TestCrossOriginPagesChangeNothing checks that pages of other websites cannot change anything, although browsers send
// their POST requests with saved passwords.
func TestCrossOriginPagesChangeNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(o *Options) { o.AllowOrigin = "https://ui.example" })
	for header, refused := range map[string]bool{
		"":                            false,
		"Origin: https://ui.example":  false,
		"Sec-Fetch-Site: same-origin": false,
		"Sec-Fetch-Site: cross-site\nOrigin: https://evil.example": true,
		"Origin: https://evil.example":                             true,
		"Origin: https://evil.example\nContent-Type: text/plain":   true,
		// one of our own pages, behind a proxy
		"Origin: https://proxy.example\nX-Requested-With: sluice":                                     false,
		"Origin: https://proxy.example\nContent-Type: application/json":                               false, // browsers ask first
		"Sec-Fetch-Site: same-site\nOrigin: http://localhost:3000\nContent-Type: multipart/form-data": true,
	} {
		if r := w.send("POST", "/connectors/nobody/restart", "", header); (r.Code == http.StatusForbidden) != refused {
			t.Errorf("%q: %d %s", header, r.Code, r.Body)
		}
	}
}

// TestQueriesAreNotChanges checks that the audit log has changes and refused requests, but no queries sent with POST.
func TestQueriesAreNotChanges(t *testing.T) {
	t.Parallel()
	var audit strings.Builder
	s := protected(t, &audit)
	s.Queries(query.Options{Catalog: sql.Lake{Bucket: mem.New("lake")}})
	r := httptest.NewRequest(http.MethodPost, "/graphql", strings.NewReader(`{"query": "{ __typename }"}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer looks")
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	if w.Code != http.StatusOK || audit.Len() > 0 {
		t.Errorf("%d %s, and the audit log has %s", w.Code, w.Body, &audit)
	}
}

func TestTheAuditLogNamesACreatedConnector(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	var audit strings.Builder
	w.server.Protect(nil, slog.New(slog.NewTextHandler(&audit, nil)))
	w.send("POST", "/connectors", `{"name": "shop", "config": {"connector.class": "LakehouseSink", "topics": "orders"}}`, "")
	if !strings.Contains(audit.String(), "path=/connectors connector=shop status=201") {
		t.Error(audit.String())
	}
}
