package pages

import (
	"encoding/json"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"

	"sluice.io/sluice/internal/manual"
)

// manualModule is the module of the pages that the node fills with the manual.
const manualModule = "manual.js"

// manualHandler serves the files of the manual at /manual/PATH. It renders a page when that is first requested.
func manualHandler(p Page, files fs.FS) http.Handler {
	var rendered sync.Map // from the names of files to their *file
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, isFile := strings.CutPrefix(r.URL.Path, "/manual/")
		if !isFile {
			http.Redirect(w, r, "/manual/docs/README.md", http.StatusFound)
			return
		}

		f, known := rendered.Load(name)
		if !known {
			var err error
			f, err = manualFile(p, files, name)
			if err != nil {
				http.Error(w, "The manual has no such page. Its contents are at /manual.", http.StatusNotFound)
				return
			}
			rendered.Store(name, f)
		}

		servePage(w, r, f.(*file))
	})
}

// indexName is the file with the text of all pages, which the search loads.
const indexName = "index.json"

var manualIndex = sync.OnceValues(func() (*file, error) {
	sections, err := manual.Index(manual.Files)
	if err != nil {
		return nil, err
	}

	text, err := json.Marshal(sections)
	if err != nil {
		return nil, err
	}
	return newFile(indexName, text), nil
})

func manualFile(p Page, files fs.FS, name string) (*file, error) {
	if name == indexName {
		return manualIndex()
	}

	source, err := fs.ReadFile(files, name)
	if err != nil {
		return nil, err
	}
	if path.Ext(name) != ".md" {
		return newFile(name, source), nil
	}

	title, article, err := manual.Render(files, name, source)
	if err != nil {
		return nil, err
	}
	p.Title = title
	return newFile("page.html", []byte(p.framed(`<article class="panel manual">`+article+"</article>"))), nil
}
