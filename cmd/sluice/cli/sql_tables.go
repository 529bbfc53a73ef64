package cli

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"

	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
)

// queryTables are the tables that a query names: by path or URL, or by name. Without a lake, names are looked up in the current folder
// and then at the node.
type queryTables struct {
	tableFinder
	// remote reports whether only the node can read a table of the query.
	remote bool
	// read are the tables that were found by name.
	read []lakeTable
	// searched are the lakes in which tables were opened without a node.
	searched []string
	// buckets are the lakes that were opened to read states.
	buckets []objstore.Bucket
}

// Table implements sql.Catalog.
func (q *queryTables) Table(ctx context.Context, name []string) (*delta.Table, error) {
	path, here := sql.Path(name), q.lake == "" && q.a.url == ""
	if len(name) == 1 && (strings.HasPrefix(name[0], ".") || strings.Contains(name[0], "://") || filepath.IsAbs(name[0]) ||
		(strings.ContainsAny(name[0], `/\`) && beginsHere(name[0]))) {
		q.search(lakeAround(name[0]))
		return openTable(ctx, name[0])
	}

	if here && exists(filepath.Join(path, "_delta_log")) {
		q.search(".")
		q.search(lakeAround(path))
		return openTable(ctx, path)
	}

	var missing error
	if q.lake != "" {
		q.search(q.lake)
		t, err := openTable(ctx, inside(q.lake, path))
		missing = err
		if err == nil {
			return t, nil
		}
	}

	found, err := q.find(ctx, strings.Join(name, "."))
	_, silent := errors.AsType[silenceError](err)
	absent, unknown := errors.AsType[noTableError](err)
	switch no, _ := errors.AsType[*restError](err); {
	case silent && here && !errors.Is(err, context.Canceled):
		return nil, fmt.Errorf("there is no table %s in this folder, no --lake is given, and %w", sql.NameOf(path), err)
	case unknown && len(name) > 1 && missing != nil:
		return nil, missing
	case unknown && absent.meant != "":
		return nil, fmt.Errorf("there is no table %q; did you mean %s?", strings.Join(name, "."), q.nameInQuery(ctx, absent.meant))
	case err != nil:
		q.remote = no != nil && no.Status == http.StatusForbidden // a caller may have the right to query, and no other
		return nil, err
	}

	q.read = append(q.read, found)
	_, t, err := q.open(ctx, found)
	if errors.Is(err, errRemote) {
		own, _ := q.a.nodeLake(ctx) // without an answer the error stays
		own, _, _ = strings.Cut(own, "?")
		q.remote = strings.TrimSuffix(strings.TrimPrefix(own, "file://"), "/") == strings.TrimPrefix(found.Lake, "file://")
	}
	return t, err
}

// nameInQuery returns the name by which a query calls the table that has a short name.
func (q *queryTables) nameInQuery(ctx context.Context, short string) string {
	t, _ := q.find(ctx, short) // A name that several tables have stays short.
	return sql.NameOf(cmp.Or(t.Path, short))
}

// warnings returns a line for each reason that the node gives for not trusting a table of a query.
func (q *queryTables) warnings(ctx context.Context, text string) string {
	read := q.read
	if q.remote { // planning on this machine has stopped at the first table
		paths, _ := sql.Reads(text) // the node has accepted the query
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		for _, path := range paths {
			if t, err := q.find(ctx, path); err == nil { // otherwise the result is printed without a warning
				read = append(read, t)
			}
		}
	}

	return queryWarnings(read)
}

// paths lists the tables for SHOW TABLES.
func (q *queryTables) paths(ctx context.Context) (paths []string, err error) {
	here := q.lake == "" && q.a.url == ""
	if here {
		paths, err = tablesBelow(ctx, ".")
		if err != nil {
			return nil, err
		}
		if len(paths) > 0 {
			return q.asAtNode(ctx, paths), nil
		}
	}

	tables, err := q.all(ctx)
	if err != nil && here {
		fmt.Fprintf(q.a.Err, "there are no tables below this folder, and %v\n", err)
		return nil, nil
	}
	for _, t := range tables {
		paths = append(paths, t.Path)
	}
	return paths, err
}

// asAtNode names the tables below the current folder by shorter paths in the node's lake, if it is there, as that of sluice dev is.
func (q *queryTables) asAtNode(ctx context.Context, paths []string) []string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	tables, _ := q.all(ctx) // without a node the paths stay
	short := map[string]string{}
	for _, t := range tables {
		if !exists(t.Path) {
			short[inside(t.Lake, t.Path)] = t.Path
		}
	}

	for i, p := range paths {
		if abs, err := filepath.Abs(p); err == nil {
			paths[i] = cmp.Or(short["file://"+filepath.ToSlash(abs)], p)
		}
	}
	return paths
}

// mediaTypes are the values of Accept for the formats.
var mediaTypes = map[format.Kind]string{
	format.Lines:       "application/x-ndjson",
	format.CSV:         "text/csv",
	format.Spreadsheet: "text/csv; spreadsheet=true",
	format.Arrow:       "application/vnd.apache.arrow.stream",
	format.Parquet:     "application/vnd.apache.parquet",
}

// queryNode has the node run a query, and prints its result.
func (a *app) queryNode(ctx context.Context, text string, params []string, o sql.Options, kind format.Kind) error {
	r, err := a.client()
	if err != nil {
		return err
	}
	body := map[string]any{"sql": text, "params": params}
	if o.Dialect != "" {
		body["dialect"] = o.Dialect
	}

	path := "/sluice/v1/sql"
	if o.States == nil {
		path += "?latest=true"
	}
	resp, err := r.open(ctx, http.MethodPost, path, body, map[string]string{"Accept": mediaTypes[kind]})
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if a.output == "text" {
		err = a.printLines(resp.Body)
	} else {
		_, err = io.Copy(a.Out, resp.Body)
	}

	if err != nil {
		return fmt.Errorf("the result is incomplete: %w", err)
	}
	a.printHint(resp.Header.Get(query.HintHeader))
	a.printStateWarning(resp.Header.Get(query.StateWarningHeader))
	return nil
}

// printLines prints lines of JSON objects in columns.
func (a *app) printLines(lines io.Reader) error {
	out := bufio.NewWriterSize(a.Out, 1<<16)
	p := &textRows{out: out, fit: a.size().Width}
	d := json.NewDecoder(lines)
	for first := true; ; first = false {
		names, cells, err := nextRow(d)
		if first {
			p.begin(names)
		}
		if errors.Is(err, io.EOF) {
			return errors.Join(p.end(), out.Flush())
		}
		if err != nil {
			return errors.Join(err, out.Flush())
		}
		p.cells(cells)
	}
}

// nextRow returns the names and the values of the next object, in their order.
func nextRow(d *json.Decoder) (names, cells []string, err error) {
	var row json.RawMessage
	if err := d.Decode(&row); err != nil {
		return nil, nil, err
	}

	members := json.NewDecoder(strings.NewReader(string(row)))
	for _, err = members.Token(); err == nil && members.More(); {
		var name json.Token
		var value json.RawMessage
		name, err = members.Token()
		if err == nil {
			err = members.Decode(&value)
		}

		text := "NULL" // null leaves it
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		names, cells = append(names, fmt.Sprint(name)), append(cells, oneLine(text))
	}

	return names, cells, err
}
