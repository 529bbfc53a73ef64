package pages

import (
	_ "embed" // the frame
	"fmt"
	"html"
	"net/http"
	"strings"

	"sluice.io/sluice/internal/manual"
)

// Page is one page.
type Page struct {
	// Path is its route; parts in {braces} are variable, and the module reads them from the address.
	Path string
	// Title is the title of the window, and of the link if Menu adds one to the frame.
	Title string
	Menu  bool
	// Module is the script of the page, in assets.
	Module string
	// Files are the other files that the module needs: styles, and modules to load early.
	Files []string
}

// All are the pages, in the order of the menu.
var All = []Page{
	{
		Path:   "/",
		Title:  "Overview",
		Menu:   true,
		Module: "overview.js",
		Files: []string{"console.css", "overview.css", "kit.js", "names.js", "figure.js", "flow.js", "attention.js", "notices.js",
			"anew.js"},
	},
	{
		Path:   "/console",
		Title:  "Connectors",
		Menu:   true,
		Module: "console.js",
		Files:  []string{"console.css", "kit.js", "names.js", "sorting.js"},
	},
	{
		Path:   "/console/create",
		Title:  "New connector",
		Module: "create.js",
		Files:  []string{"console.css", "kit.js", "form.js", "pick.js", "database.js", "names.js"},
	},
	{
		Path:   "/console/connectors/{connector}",
		Title:  "Connector",
		Module: "connector.js",
		Files: []string{"console.css", "kit.js", "configuration.js", "form.js", "anew.js", "notices.js", "source.js",
			"attention.js", "connector-tables.js", "connector-columns.js", "names.js", "sorting.js", "figure.js", "database.js", "pick.js",
			"verification.js", "connector-activity.js", "connector-tasks.js", "connector-gold.js", "hide-column.js"},
	},
	{Path: "/tables", Title: "Tables", Menu: true, Module: "tables.js", Files: []string{"console.css", "kit.js", "names.js", "sorting.js"}},
	{
		Path:   "/tables/{table:.+}",
		Title:  "Table",
		Module: "table.js",
		Files: []string{"console.css", "records.css", "kit.js", "anew.js", "table-rows.js", "table-history.js", "life.js", "names.js",
			"verification.js", "table-records.js", "record.js", "record-query.js", "record-key.js"},
	},
	{
		Path:   "/sql",
		Title:  "SQL",
		Menu:   true,
		Module: "sql.js",
		Files:  []string{"console.css", "uplot/uPlot.min.css", "dashboard.css", "sql.css", "kit.js"},
	},
	{Path: "/dashboards", Title: "Dashboards", Menu: true, Module: "dashboards.js", Files: []string{"dashboard.css"}},
	{
		Path:   "/dashboards/{dashboard}",
		Title:  "Dashboard",
		Module: "dashboard.js",
		Files:  []string{"uplot/uPlot.min.css", "dashboard.css", "chart.js", "uplot/uPlot.min.js"},
	},
	{
		Path:   "/console/dead-letters",
		Title:  "Dead letters",
		Menu:   true,
		Module: "letters.js",
		Files:  []string{"console.css", "kit.js", "anew.js", "payload.js"},
	},
	{Path: "/console/map", Title: "Nodes", Menu: true, Module: "map.js", Files: []string{"console.css", "kit.js"}},
	{Path: "/manual", Title: "Manual", Menu: true, Module: manualModule},
	{Path: "/manual/{file:.+}", Title: "Manual", Module: manualModule, Files: []string{"manual.css"}},
}

// icons are the drawings of the menu by the paths of their pages, as SVG paths in a square of 16.
var icons = map[string]string{
	"/":                     "M1.5 8.5h3l2-5 3 9 2-4h3",
	"/console":              "M1.5 6h4v4h-4zM10.5 2h4v4h-4zM10.5 10h4v4h-4zM5.5 8H8m2.5-4H8v8h2.5",
	"/tables":               "M2 3h12v10H2zM2 6.5h12M6.5 6.5V13",
	"/sql":                  "M2.5 4l4 4-4 4M8.5 12.5h5",
	"/dashboards":           "M3 13.5v-5M8 13.5v-11M13 13.5V6",
	"/console/dead-letters": "M2 3.5h12v9H2zM2 4.5L8 9l6-4.5",
	"/console/map":          "M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.75H5M4.5 11.25H5",
	"/manual":               "M8 4L2 2.5V12l6 1.5 6-1.5V2.5zM8 4v9.5",
}

// section returns the path of the entry of the menu that a page belongs to.
func (p Page) section() (path string) {
	for _, q := range All {
		if q.Menu && len(q.Path) > len(path) && (p.Path == q.Path || strings.HasPrefix(p.Path, q.Path+"/")) {
			path = q.Path
		}
	}
	return path
}

// policy allows a page to load only from its own node, and forbids scripts in the markup.
const policy = "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"

//go:embed frame.html
var frame string

const noScript = `<noscript><p class="notice bad">These pages need JavaScript. The REST API and the command line do not.</p></noscript>`

// Handler serves a page. It is the same for everybody.
func Handler(p Page) http.Handler {
	if p.Module == manualModule {
		return manualHandler(p, manual.Files)
	}
	f := newFile("page.html", []byte(p.framed(noScript)))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { servePage(w, r, f) })
}

func servePage(w http.ResponseWriter, r *http.Request, f *file) {
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("Referrer-Policy", "same-origin")
	w.Header().Set("Vary", "Accept") // programs get JSON at /
	f.serve(w, r, false)
}

// framed returns the page's frame around some HTML. html/template would cost all pages a quarter of the binary: it calls methods by their
// names, and the linker then keeps every method of every type.
func (p Page) framed(main string) string {
	assets := "/assets/" + content().sum
	var menu, styles, modules strings.Builder
	for _, q := range All {
		here := ""
		if p.section() == q.Path {
			here = ` aria-current="page"`
		}
		if q.Menu {
			fmt.Fprintf(&menu, `<a href="%s"%s><svg viewBox="0 0 16 16" aria-hidden="true"><path d="%s"/></svg>%s</a>`,
				html.EscapeString(q.Path), here, icons[q.Path], html.EscapeString(q.Title))
		}
	}

	for _, f := range p.Files {
		f = html.EscapeString(f)
		if strings.HasSuffix(f, ".css") {
			fmt.Fprintf(&styles, "<link rel=\"stylesheet\" href=\"%s/%s\">\n", assets, f)
		} else {
			fmt.Fprintf(&modules, "<link rel=\"modulepreload\" href=\"%s/%s\">\n", assets, f)
		}
	}

	return strings.NewReplacer("{title}", html.EscapeString(p.Title), "{assets}", assets, "{module}", html.EscapeString(p.Module),
		"{menu}", menu.String(), "{styles}", styles.String(), "{modules}", modules.String(), "{main}", main).Replace(frame)
}
