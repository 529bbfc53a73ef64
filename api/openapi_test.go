package api

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gorilla/mux"
	"go.yaml.in/yaml/v3"

	"sluice.io/sluice/api/dashboards"
	"sluice.io/sluice/api/events"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/cluster"
)

const openAPIPrefix = "/sluice/v1"

var (
	openAPIMethods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	withoutBraces  = strings.NewReplacer("{", "", "}", "")
)

func readOpenAPI(t *testing.T) map[string]any {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "docs", "openapi.yaml"))
	if err != nil {
		t.Fatal(err)
	}

	var doc map[string]any
	if err := yaml.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	return doc
}

// describedOperations returns the permission of each operation in docs/openapi.yaml, by its method and path.
func describedOperations(t *testing.T) map[string]string {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]struct {
			Permission string `yaml:"x-permission"`
		}
	}

	text, err := yaml.Marshal(readOpenAPI(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}

	out := map[string]string{}
	for path, item := range doc.Paths {
		for name, operation := range item {
			out[strings.ToUpper(name)+" "+path] = operation.Permission
		}
	}

	return out
}

// emptyDashboards is a cluster without dashboards.
type emptyDashboards struct{ dashboards.Cluster }

func (emptyDashboards) Dashboards() []cluster.Dashboard { return nil }

func (emptyDashboards) Dashboard(string) (cluster.Dashboard, error) {
	return cluster.Dashboard{}, cluster.ErrNotFound
}

func (emptyDashboards) DeleteDashboard(context.Context, string) error { return cluster.ErrNotFound }

// addOptionalRoutes registers every group of routes that a node adds after New.
func addOptionalRoutes(s *Server) {
	s.Queries(query.Options{})
	s.Dashboards(dashboards.Options{Cluster: emptyDashboards{}})
	s.Events(events.Options{Store: takes{}})
	s.ServeSources(nil)
	s.ServeStates(States{})
	s.ServeCompleteness(nil)
	s.ServeAdoption(nil)
	s.ServeRestore(nil)
	s.ServeAcceptLake(nil)
	s.Explore(Explorer{})
	s.Explain(Explainer{})
	s.Erase(Eraser{})
	s.Doctor(nil)
}

// routedOperations returns the method and path of everything that a server with all routes answers under /sluice/v1.
func routedOperations(t *testing.T) []string {
	t.Helper()
	s, _, _ := newTestServer(t, func(o *Options) { o.Admin = noAdmin{} })
	addOptionalRoutes(s)
	var out []string
	collect := func(route *mux.Route, _ *mux.Router, _ []*mux.Route) error {
		path, err := route.GetPathTemplate()
		if err == nil && strings.HasPrefix(path, openAPIPrefix) {
			out = append(out, operationsOfRoute(t, s, route, path)...)
		}
		return err
	}
	if err := errors.Join(s.router.Walk(collect), s.resources.Walk(collect)); err != nil {
		t.Fatal(err)
	}
	return out
}

func operationsOfRoute(t *testing.T, s *Server, route *mux.Route, path string) []string {
	t.Helper()
	switch {
	case path == events.Prefix:
		return eventOperations(t, s)
	case path == dashboards.Path+"/":
		path += "{name}"
	case strings.HasSuffix(path, "/"):
		t.Fatalf("A handler routes the paths below %s itself. Add a case that lists them to operationsOfRoute.", path)
	}

	var out []string
	for _, name := range methodsOfRoute(s, route, path) {
		out = append(out, name+" "+path)
	}
	return out
}

// methodsOfRoute returns the methods that a route declares. If it declares none, they are those that its handler does not answer with 405.
func methodsOfRoute(s *Server, route *mux.Route, path string) []string {
	names, err := route.GetMethods()
	if err == nil {
		return names
	}

	if e, ok := route.GetHandler().(endpoint); ok {
		for _, m := range e.methods {
			names = append(names, m.name)
		}
		return names
	}

	ctx, cancel := context.WithCancel(context.Background())
	cancel() // so that streams end at once
	for _, name := range openAPIMethods {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, name, withoutBraces.Replace(path), nil))
		if w.Code != http.StatusMethodNotAllowed {
			names = append(names, name)
		}
	}

	return names
}

// eventOperations returns the routes of event stores, which their handler lists in its answer to an unknown path. The list has no braces
// around parameters.
func eventOperations(t *testing.T, s *Server) []string {
	t.Helper()
	w := sent(s, http.MethodGet, events.Prefix+"no/such/path/in/any/event/store", "")
	var body errorBody
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil {
		t.Fatal(err)
	}

	_, listed, found := strings.Cut(body.Message, "the resources are ")
	if !found {
		t.Fatalf("The answer does not list the routes of event stores: %s", body.Message)
	}
	return strings.Split(listed, ", ")
}

func TestOpenAPIMatchesRouter(t *testing.T) {
	t.Parallel()
	var described []string
	for operation := range describedOperations(t) {
		if strings.Contains(operation, events.Prefix) {
			operation = withoutBraces.Replace(operation)
		}
		described = append(described, operation)
	}

	routed := routedOperations(t)
	for _, operation := range routed {
		if !slices.Contains(described, operation) {
			t.Errorf("The router has %s, but docs/openapi.yaml does not describe it.", operation)
		}
	}

	for _, operation := range described {
		if !slices.Contains(routed, operation) {
			t.Errorf("docs/openapi.yaml describes %s, but the router does not have it.", operation)
		}
	}
}

// TestOpenAPISeesAllRouteGroups fails if the package names a path that addOptionalRoutes does not register, so that a new group of routes
// cannot escape the comparison.
func TestOpenAPISeesAllRouteGroups(t *testing.T) {
	t.Parallel()
	routed := strings.Join(routedOperations(t), "\n")
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	literal := regexp.MustCompile(`"(` + openAPIPrefix + `[^" ]*)"`)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		for _, match := range literal.FindAllStringSubmatch(string(text), -1) {
			if !strings.Contains(routed, match[1]) {
				t.Errorf("%s names %s, which is not registered. Add its group of routes to addOptionalRoutes.", file, match[1])
			}
		}
	}
}

// TestOpenAPIPermissions compares x-permission with the permission that the audit log names when a request has no credentials.
func TestOpenAPIPermissions(t *testing.T) {
	t.Parallel()
	var audit strings.Builder
	s := protected(t, &audit)
	addOptionalRoutes(s)

	for operation, permission := range describedOperations(t) {
		name, path, _ := strings.Cut(operation, " ")
		audit.Reset()
		sent(s, name, withoutBraces.Replace(path), "")
		if !strings.Contains(audit.String(), " needs="+permission+" ") {
			t.Errorf("docs/openapi.yaml says that %s needs %q, but the audit log has: %s", operation, permission, audit.String())
		}
	}
}

func TestOpenAPIReferencesResolve(t *testing.T) {
	t.Parallel()
	doc := readOpenAPI(t)
	refs := referencesIn(doc)
	if len(refs) == 0 {
		t.Fatal("No $ref was found in docs/openapi.yaml.")
	}

	for _, ref := range refs {
		if !resolvesIn(doc, ref) {
			t.Errorf("The $ref %q in docs/openapi.yaml does not resolve.", ref)
		}
	}
}

// referencesIn returns the value of every $ref in a part of a document.
func referencesIn(node any) []string {
	var out []string
	switch node := node.(type) {
	case []any:
		for _, child := range node {
			out = append(out, referencesIn(child)...)
		}
	case map[string]any:
		if ref, found := node["$ref"]; found {
			text, _ := ref.(string) // an empty text does not resolve
			out = append(out, text)
		}
		out = append(out, referencesIn(slices.Collect(maps.Values(node)))...)
	case map[any]any: // a key is not a string, such as a status without quotes
		out = referencesIn(slices.Collect(maps.Values(node)))
	}

	return out
}

func resolvesIn(doc map[string]any, ref string) bool {
	pointer, inFile := strings.CutPrefix(ref, "#/")
	node := doc
	for name := range strings.SplitSeq(pointer, "/") {
		node, _ = node[name].(map[string]any) // nil if there is no such object
	}
	return inFile && node != nil
}
