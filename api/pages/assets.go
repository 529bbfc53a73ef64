package pages

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
)

//go:embed assets
var embedded embed.FS

// site is the content of assets. Its checksum is part of the URLs that pages use, so browsers can cache files forever,
// and a new release has new URLs.
type site struct {
	files map[string]*file
	sum   string
}

var content = sync.OnceValue(func() *site {
	s := &site{files: map[string]*file{}}
	all := sha256.New()
	err := fs.WalkDir(embedded, "assets", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := embedded.ReadFile(name)
		name = strings.TrimPrefix(name, "assets/")
		s.files[name] = newFile(name, b)
		fmt.Fprintf(all, "%s %s\n", name, s.files[name].tag)
		return err
	})
	if err != nil {
		panic("cannot read the embedded files: " + err.Error())
	}

	s.sum = fmt.Sprintf("%x", all.Sum(nil))[:12]
	return s
})

// Assets serves the files of all pages, at /assets/NAME and at /assets/SUM/NAME.
func Assets() http.Handler {
	s := content()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimPrefix(r.URL.Path, "/assets/")
		sum, rest, summed := strings.Cut(name, "/")
		f := s.files[name]
		if f == nil && summed {
			f = s.files[rest] // also under the sum of another release: its node may have made the page
		}
		if f == nil {
			http.Error(w, "there is no such file", http.StatusNotFound)
			return
		}
		f.serve(w, r, summed && sum == s.sum)
	})
}

// file is a file with its compressed form.
type file struct {
	kind, tag   string
	text, small []byte
}

var kinds = map[string]string{
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".json": "application/json",
	".png":  "image/png",
	".svg":  "image/svg+xml",
}

func newFile(name string, b []byte) *file {
	f := &file{kind: kinds[path.Ext(name)], text: b, tag: fmt.Sprintf(`"%x"`, sha256.Sum256(b))[:18] + `"`}
	if f.kind == "" {
		f.kind = "text/plain; charset=utf-8"
	}

	var z bytes.Buffer
	w, _ := gzip.NewWriterLevel(&z, gzip.BestCompression) // the level is valid
	_, _ = w.Write(b)                                     // to memory
	_ = w.Close()
	f.small = z.Bytes()
	return f
}

func (f *file) serve(w http.ResponseWriter, r *http.Request, forGood bool) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "this resource is read-only", http.StatusMethodNotAllowed)
		return
	}

	h := w.Header()
	h.Set("Content-Type", f.kind)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Add("Vary", "Accept-Encoding")
	h.Set("ETag", f.tag)
	h.Set("Cache-Control", "no-cache")
	if forGood {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	if r.Header.Get("If-None-Match") == f.tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}

	b := f.text
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		b = f.small
	}
	h.Set("Content-Length", strconv.Itoa(len(b)))
	_, _ = w.Write(b) // the client is gone
}
