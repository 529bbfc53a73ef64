package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver/admin"
)

// tablePage is what a rebuild needs of GET /sluice/v1/tables/{table}.
type tablePage struct {
	Path, Lake, Kind, Connector, URL, ID string
	Version, Rows                        int64
	History                              []delta.CommitLine
	Configuration                        map[string]string
	// Made is the number of rows in the new table, or nil unless the table is being rebuilt.
	Made    *int64 `json:"rows_made_anew"`
	Pending bool   `json:"rebuild_pending"`
	Blocker string `json:"rebuild_blocker"`
}

// route returns the path of the table's page, followed by tail, with the lake as its parameter.
func (p *tablePage) route(tail string) string {
	return "/sluice/v1/tables/" + url.PathEscape(p.Path) + tail + "?lake=" + url.QueryEscape(p.Lake)
}

// pageRoute returns the request for a table's page without its name in catalogs, for which the node would list the whole lake.
func pageRoute(lake, path string) string {
	route := "/sluice/v1/tables/" + url.PathEscape(path) + "?catalog_name=false"
	if lake != "" {
		route += "&lake=" + url.QueryEscape(lake)
	}
	return route
}

// askPage gets the page of a table. An empty lake is the node's.
func askPage(ctx context.Context, r *restClient, lake, path string) (*tablePage, error) {
	page := &tablePage{Path: path, Lake: lake}
	_, err := r.do(ctx, "GET", pageRoute(lake, path), nil, page)
	return page, err
}

// targetOf returns the path or URL of a table that this machine can read, for an argument that may be a name.
func (a *app) targetOf(ctx context.Context, arg string) (string, error) {
	if a.isPath(arg) {
		return arg, nil
	}
	f := &tableFinder{a: a, lake: a.givenLake()}
	return f.target(ctx, arg, false)
}

// pageToRebuild returns the node's page of the table that an argument stands for. A name, and a URL as the node writes it, need no access
// to the lake.
func (a *app) pageToRebuild(ctx context.Context, r *restClient, arg, connector string) (*tablePage, error) {
	if f := (&tableFinder{a: a}); !a.isPath(arg) && a.givenLake() == "" {
		if t, err := f.find(ctx, arg); err == nil { // otherwise targetOf says what is wrong
			if t.Path != arg {
				fmt.Fprintf(a.Err, "%s is %s\n", arg, t.Path)
			}
			return askPage(ctx, r, t.Lake, t.Path)
		}
	}

	target, err := a.targetOf(ctx, arg)
	if err != nil {
		return nil, err
	}

	inBucket := strings.Contains(target, "://") && !strings.HasPrefix(target, "file://")
	if inBucket || checkLocal(target) != nil {
		if page, err := pageAt(ctx, r, target, ""); err == nil {
			return page, nil
		}
	}

	s, err := openToRebuild(ctx, target, connector)
	if err != nil {
		return nil, err
	}
	defer s.Table().Bucket().Close()

	return pageAt(ctx, r, target, s.Metadata.ID)
}

// openToRebuild returns the newest version of a silver or gold table, whose bucket the caller must close.
func openToRebuild(ctx context.Context, target, connector string) (*delta.Snapshot, error) {
	_, path, lake, err := openLake(ctx, target)
	if err != nil {
		return nil, fmt.Errorf("%w%s", err, missingTable(connector))
	}

	t, err := delta.Open(ctx, lake, path)
	if err != nil {
		lake.Close()
		if errors.Is(err, delta.ErrNotTable) {
			return nil, fmt.Errorf("%w%s", tableError(target, err), missingTable(connector))
		}
		return nil, tableError(target, err)
	}

	_, isGold := gold.Writer(t.Cached())
	if _, err := admin.Writers(t.Cached()); err != nil && !isGold {
		lake.Close()
		return nil, fmt.Errorf("%s: %w", target, err)
	}
	return t.Cached(), nil
}

// missingTable explains how a missing table can be created.
func missingTable(connector string) string {
	return fmt.Sprintf("; a task rebuilds a missing silver table from bronze when it starts: sluice connector restart %s --tasks",
		cmp.Or(connector, "CONNECTOR"))
}

// pageAt returns the node's page of the table at a path or URL. id is the table's, or empty if this machine cannot read it.
func pageAt(ctx context.Context, r *restClient, target, id string) (*tablePage, error) {
	bucket, whole := location(target)

	var listed []lakeTable
	_, err := r.do(ctx, "GET", candidatesPath(whole), nil, &listed)
	if err == nil && !slices.ContainsFunc(listed, func(t lakeTable) bool { return strings.HasSuffix("/"+whole, "/"+t.Path) }) {
		_, err = r.do(ctx, "GET", "/sluice/v1/tables", nil, &listed) // An abandoned table may be in the lake of any other.
	}
	if no, answered := errors.AsType[*restError](err); err != nil && (!answered || no.Status < http.StatusInternalServerError) {
		return nil, err // a damaged table, however, must not keep others from being rebuilt
	}

	root, _, _ := strings.Cut(bucket, "?")
	here := root + "/" + whole
	if !strings.Contains(root, "://") {
		here = "file:///" + whole
	}

	var elsewhere *tablePage
	for _, t := range placesOf(whole, listed) {
		page, err := askPage(ctx, r, t.Lake, t.Path)
		if _, answered := errors.AsType[*restError](err); err != nil && !answered {
			return nil, err
		}

		theirs := inside(page.Lake, page.Path)
		switch {
		case err != nil, id != "" && page.ID != id:
		case theirs == here:
			return page, nil
		case id != "" && elsewhere == nil && mayBeSame(theirs, here):
			elsewhere = page
		}
	}

	if elsewhere == nil {
		return nil, fmt.Errorf("%s: no connector at %s writes this table, which is in none of its lakes; specify another node with --url",
			target, r.base)
	}
	return elsewhere, nil
}

// placesOf returns the places in a node's lakes that a table may have whose path in its bucket is whole. Listed tables come first.
func placesOf(whole string, listed []lakeTable) []lakeTable {
	var places []lakeTable
	lakes := []string{""}
	for _, t := range listed {
		if strings.HasSuffix("/"+whole, "/"+t.Path) {
			places = append(places, lakeTable{Lake: t.Lake, Path: t.Path})
		}
		if !slices.Contains(lakes, t.Lake) {
			lakes = append(lakes, t.Lake)
		}
	}

	parts := strings.Split(whole, "/")
	for i := range slices.Backward(parts) {
		for _, lake := range lakes {
			places = append(places, lakeTable{Lake: lake, Path: strings.Join(parts[i:], "/")})
		}
	}
	return places
}

// mayBeSame reports whether two URLs of tables with the same id may be one table, and not a copy. A folder that does not exist here proves
// nothing: the node may run in a container.
func mayBeSame(theirs, ours string) bool {
	theirPath, theirsLocal := strings.CutPrefix(theirs, "file://")
	ourPath, oursLocal := strings.CutPrefix(ours, "file://")
	if !theirsLocal || !oursLocal {
		return !strings.Contains(theirs, "://") // a reference stands for a lake that the caller may not know
	}
	a, errA := os.Stat(theirPath)
	b, errB := os.Stat(ourPath)
	return errA != nil || errB != nil || os.SameFile(a, b)
}
