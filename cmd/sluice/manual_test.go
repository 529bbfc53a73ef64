package main

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/api/pages"
	"sluice.io/sluice/internal/testkit/expect"
)

// TestLinksOfTheServedManual follows all links from the contents, as a node serves them.
func TestLinksOfTheServedManual(t *testing.T) {
	handler := pages.Handler(pages.All[slices.IndexFunc(pages.All, func(p pages.Page) bool { return p.Path == "/manual" })])
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w
	}

	relativeLink := regexp.MustCompile(`(?:href|src)="([^/":][^":]*)"`)
	notEmbedded := regexp.MustCompile(`\(docs\S* in the repository\)`)
	found := []string{get("/manual").Header().Get("Location")}
	for i := 0; i < len(found); i++ {
		page := &url.URL{Path: found[i]}
		body := get(page.Path).Body.String()
		if text := notEmbedded.FindString(body); text != "" {
			t.Errorf("%s has %s instead of a link: add the file to docs/embed.go", page, text)
		}

		for _, link := range relativeLink.FindAllStringSubmatch(body, -1) {
			target := expect.Must(page.Parse(link[1]))
			w := get(target.Path)
			hasAnchor := target.Fragment == "" || strings.Contains(w.Body.String(), ` id="`+target.Fragment+`"`)
			if w.Code != http.StatusOK || !hasAnchor {
				t.Errorf("%s has the broken link %s", page, link[1])
			}
			if !slices.Contains(found, target.Path) {
				found = append(found, target.Path)
			}
		}
	}

	if !slices.Contains(found, "/manual/deploy/runbooks/lost-majority.md") {
		t.Errorf("the links lead only to %v", found)
	}

	for _, name := range []string{"docs", "docs/../README.md", "docs/./README.md", "none/README.md", "deploy/compose/compose.yaml"} {
		if w := get("/manual/" + name); w.Code != http.StatusNotFound {
			t.Errorf("%s has the status %d", name, w.Code)
		}
	}
}
