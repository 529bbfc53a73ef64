package controlplane

import (
	"context"
	"errors"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// TablePage describes a table in detail.
type TablePage struct {
	Path, Lake, Kind, Connector string
	Topics                      []string
	Query                       string // its name in SQL, if it is in the node's lake
	CatalogName                 string // its name in catalogs, which the node adds
	delta.Description
	History []delta.CommitLine
	Anew    *int64 // rows of the new table during a rebuild
	// RebuildPending reports whether no task has started the rebuild yet. RebuildBlocker is added by the API.
	RebuildPending bool
	RebuildBlocker string
	*lineage.Report
}

// historyShown is the number of commits on a table's page.
const historyShown = 30

// named opens a lake by the URL that people see. Only the lakes of the node and of connectors can be opened.
func (cs *Connectors) named(ctx context.Context, url string) (b objstore.Bucket, own bool, err error) {
	if cs.Defaults.LakeURL != "" {
		b, err := cs.Lake(ctx, cs.Defaults.LakeURL)
		if err == nil && (url == "" || b.URL() == url) {
			return b, true, nil
		}
		if url == "" {
			return nil, true, err
		}
	}

	for _, w := range cs.writers(cs.Cluster.Connectors()) {
		if lakeOf(w.Claims) == "" {
			continue
		}
		if cs.shownLake(ctx, lakeOf(w.Claims)) == url {
			b, err := cs.Lake(ctx, lakeOf(w.Claims))
			return b, false, err
		}
	}

	if url == "" {
		return nil, false, cluster.Errorf(cluster.ErrNotFound, "%w; specify one that a connector writes to: ?lake=…", ErrNoLake)
	}
	return nil, false, cluster.Errorf(cluster.ErrNotFound, "no connector writes to a lake %s", url)
}

// Page describes a table. lake is one of those in Tables, or empty for that of the node.
func (cs *Connectors) Page(ctx context.Context, lake, path string) (TablePage, error) {
	page := TablePage{Path: strings.Trim(path, "/")}
	b, own, err := cs.named(ctx, lake)
	if err != nil {
		return page, err
	}
	if _, err := tablePath(path); err != nil {
		return page, err
	}

	g := cs.Graph() // first, so that the version is not older than the time as of which the table is complete
	t, err := delta.Open(ctx, b, page.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return page, cluster.Errorf(cluster.ErrNotFound, "there is no table %s in %s", page.Path, b.URL())
	}
	if err != nil {
		return page, err
	}

	s := t.Cached()
	page.Lake, page.Description = b.URL(), delta.Describe(s)
	about := cs.lineageOf(g, cs.placeOf(ctx, g, b, page.Path), s)
	page.Kind = about.kind
	page.Connector = about.connector
	page.Report = about.report
	if own {
		page.Query = queryName(page.Path)
	}

	history, err := t.History(ctx, historyShown)
	if err != nil {
		return page, err
	}

	page.History = make([]delta.CommitLine, 0, len(history))
	for _, h := range history {
		page.History = append(page.History, h.Line())
	}

	if page.Kind == "silver" {
		page.Anew, err = MadeSoFar(ctx, b, page.Path)
	}
	if page.Anew != nil && *page.Anew == 0 {
		page.RebuildPending, err = Asked(ctx, b, page.Path)
	}
	return page, err
}

// queryName writes a path as SQL names the table: silver."shop.public.orders".
func queryName(path string) string {
	folder, rest, ok := strings.Cut(path, "/")
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	if !ok {
		return quote(folder)
	}
	if strings.Trim(folder, "abcdefghijklmnopqrstuvwxyz_") != "" {
		folder = quote(folder)
	}
	return folder + "." + quote(rest)
}
