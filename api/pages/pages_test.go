package pages

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func get(h http.Handler, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// TestPagesNameFilesThatExist follows every address in the HTML of each page, and every import of each module.
func TestPagesNameFilesThatExist(t *testing.T) {
	t.Parallel()
	assets := Assets()
	odd := Page{Path: "/x", Title: "<b>&", Module: "ui.js", Files: []string{"uplot/uPlot.min.css", "uplot/uPlot.min.js"}}
	for _, p := range append([]Page{odd}, All...) {
		w := get(Handler(p), p.Path)
		if p.Module == manualModule {
			w = get(manualHandler(p, fstest.MapFS{"a.md": {Data: []byte("# <b>&\n")}}), "/manual/a.md")
		}

		body := w.Body.String()
		if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/html") || strings.Contains(body, "<b>&") {
			t.Errorf("%s: %d %v\n%s", p.Path, w.Code, w.Header(), body)
		}
		if csp := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(csp, "default-src 'self';") || strings.Contains(csp, "unsafe") {
			t.Errorf("%s: policy %q", p.Path, csp)
		}

		found := regexp.MustCompile(`(?:src|href)="(/assets/[^"]+)"`).FindAllStringSubmatch(body, -1)
		if len(found) < 6 {
			t.Errorf("%s names %d files", p.Path, len(found))
		}
		for _, m := range found {
			if w := get(assets, m[1]); w.Code != http.StatusOK || !strings.Contains(w.Header().Get("Cache-Control"), "immutable") {
				t.Errorf("%s: %s: %d %s", p.Path, m[1], w.Code, w.Header().Get("Cache-Control"))
			}
		}
	}

	for name, f := range content().files {
		for _, m := range regexp.MustCompile(`(?m)^import .*from "\./([^"]+)"`).FindAllStringSubmatch(string(f.text), -1) {
			if content().files[m[1]] == nil {
				t.Errorf("%s imports %s, and there is none", name, m[1])
			}
		}
		if strings.Contains(string(f.text), "innerHTML") && !strings.HasPrefix(name, "uplot/") {
			t.Errorf("%s makes markup of text", name)
		}
	}
}

func TestAssets(t *testing.T) {
	t.Parallel()
	assets := Assets()
	plain := get(assets, "/assets/ui.js")
	h := plain.Header()
	if plain.Code != http.StatusOK || h.Get("Cache-Control") != "no-cache" || h.Get("Content-Type") != "text/javascript; charset=utf-8" {
		t.Errorf("%d %v", plain.Code, h)
	}

	small := get(assets, "/assets/ui.js", "Accept-Encoding", "br, gzip")
	z, err := gzip.NewReader(small.Body)
	if err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(z); err != nil || string(b) != plain.Body.String() {
		t.Errorf("compressed it is another file: %v", err)
	}
	if w := get(assets, "/assets/ui.js", "If-None-Match", plain.Header().Get("ETag")); w.Code != http.StatusNotModified || w.Body.Len() > 0 {
		t.Errorf("asked again: %d", w.Code)
	}
	if w := get(assets, "/assets/0123456789ab/ui.js"); w.Code != http.StatusOK || w.Header().Get("Cache-Control") != "no-cache" {
		t.Errorf("with the sum of another release: %d %v", w.Code, w.Header())
	}

	for _, path := range []string{"/assets/", "/assets/none.js", "/assets/../pages.go", "/assets/uplot"} {
		if w := get(assets, path); w.Code != http.StatusNotFound {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}

// TestWeight checks that each page has at most 150 KB when compressed, with everything that it imports.
func TestWeight(t *testing.T) {
	t.Parallel()
	imports := regexp.MustCompile(`(?:from |import\()"\./([^"]+)"`)
	for _, p := range All {
		names, sum := append([]string{p.Module, "frame.js", "theme.js", "sluice.css", "icon.svg"}, p.Files...), len(p.framed(noScript))
		for i := 0; i < len(names); i++ {
			f := content().files[names[i]]
			if f == nil || slices.Index(names, names[i]) < i {
				continue
			}
			sum += len(f.small)
			for _, m := range imports.FindAllSubmatch(f.text, -1) {
				names = append(names, string(m[1]))
			}
		}

		t.Logf("%s: %d bytes", p.Path, sum)
		if sum > 150_000 {
			t.Errorf("%s is too heavy", p.Path)
		}
	}
}
