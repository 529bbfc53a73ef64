package controlplane

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/vacuum"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/claim"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/lakenames"
	"sluice.io/sluice/internal/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/sink/layout"
)

// ErrNoLake means that a request needs the node's lake.url, which is not set.
var ErrNoLake = errors.New("this node has no lake configured: set lake.url")

// Table describes a table in the list of all tables.
type Table struct {
	Path, Lake, Kind, Connector string
	Version, Files, Rows, Bytes int64
	StoredBytes, CommittedMs    int64
	*lineage.Report
}

// Tables returns the existing tables that connectors write, the abandoned ones that they still read, and their former bronze tables,
// sorted. A table whose log cannot be read is included with the health failed, so that it hides no other table and keeps its short names.
// So are the tables that connectors write in a lake that cannot be read.
func (cs *Connectors) Tables(ctx context.Context) ([]Table, error) {
	return cs.tables(ctx, tableList{})
}

// TablesWithSizes is like Tables, and also sets StoredBytes, which takes another request for each table.
func (cs *Connectors) TablesWithSizes(ctx context.Context) ([]Table, error) {
	return cs.tables(ctx, tableList{withSizes: true})
}

// TablesWithAbandoned is like TablesWithSizes, and also searches the lakes for the tables that existing connectors have left behind.
func (cs *Connectors) TablesWithAbandoned(ctx context.Context) ([]Table, error) {
	return cs.tables(ctx, tableList{withSizes: true, withAbandoned: true})
}

func (cs *Connectors) tables(ctx context.Context, list tableList) ([]Table, error) {
	list.cs = cs
	list.graph = cs.Graph()
	list.seen = map[tableAt]bool{}
	list.down = cs.findOutages(ctx)

	all := cs.Cluster.Connectors()
	if err := list.addClaimed(ctx, cs.writers(all)); err != nil {
		return nil, err
	}

	for _, c := range all {
		for _, w := range list.graph.Flows(c.Name) {
			list.addIfUnreachable(ctx, w)
		}
		if err := list.addDirect(ctx, c); err != nil {
			return nil, err
		}
	}

	for _, place := range list.marked {
		if list.graph.Writer(place) == nil { // an earlier silver.path has made it
			continue
		}
		if err := list.add(ctx, place, "", ""); err != nil {
			return nil, err
		}
	}

	for _, c := range all {
		for _, input := range uncertainInputs(list.graph, c.Name) {
			_ = list.add(ctx, input, "", "") // another program's table may be unreadable; the task that reads it reports that
		}
	}

	if list.withAbandoned {
		list.addAbandoned(ctx, all)
	}
	slices.SortFunc(list.tables, func(a, b Table) int { return cmp.Or(cmp.Compare(a.Lake, b.Lake), cmp.Compare(a.Path, b.Path)) })
	return list.tables, nil
}

// tableList collects the result of Tables.
type tableList struct {
	cs     *Connectors
	graph  *lineage.Graph
	seen   map[tableAt]bool
	down   outages
	tables []Table
	// marked are the silver tables that bronze tables and offsets tables have recorded. No configuration names them.
	marked []lineage.Place
	// withSizes is set if the stored sizes are needed.
	withSizes     bool
	withAbandoned bool
}

// parallelReads is the number of tables that addClaimed reads at once.
const parallelReads = 16

// addClaimed adds the tables that connectors claim to an empty list. Each takes several requests, so they are read in parallel, into lists
// of their own. A table that several connectors claim belongs to the first.
func (l *tableList) addClaimed(ctx context.Context, writers []claim.Writer) error {
	reads, ctx := guard.WithContext(ctx)
	reads.SetLimit(parallelReads)

	var parts []*tableList
	claimed := map[tableAt]bool{}
	for _, w := range writers {
		for _, c := range w.Claims {
			if !c.IsTable() {
				continue
			}
			at := tableAt{l.cs.shownLake(ctx, c.Lake), c.Path}
			if claimed[at] {
				continue
			}

			claimed[at] = true
			part := *l
			part.seen = map[tableAt]bool{}
			parts = append(parts, &part)
			reads.Go(func() error { return part.add(ctx, lineage.Place{Lake: c.Lake, Path: c.Path}, w.Name, c.Kind) })
		}
	}

	if err := reads.Wait(); err != nil {
		return err
	}

	for _, part := range parts {
		maps.Copy(l.seen, part.seen)
		l.tables = append(l.tables, part.tables...)
		l.marked = append(l.marked, part.marked...)
	}
	return nil
}

// searchTimeout limits the search for abandoned tables.
const searchTimeout = 10 * time.Second

// addAbandoned adds the tables that some connectors wrote under earlier configurations. Only the lakes know them. What cannot be read in
// time is left out, since a bucket may be large, or partly closed to the node.
func (l *tableList) addAbandoned(ctx context.Context, connectors []ownership.Connector) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()

	writers := map[string][]string{} // by lake
	for _, w := range l.cs.writers(connectors) {
		writers[lakeOf(w.Claims)] = append(writers[lakeOf(w.Claims)], w.Name)
	}
	delete(writers, "") // Sources have no lake.

	for lake, names := range writers {
		if l.down[lake] != nil {
			continue
		}
		b, err := l.cs.Lake(ctx, lake)
		if err != nil {
			continue
		}

		known := len(l.tables)
		paths, _ := delta.FindOutermost(ctx, b)
		for _, path := range lakenames.WithoutOffsets(paths) {
			_ = l.add(ctx, lineage.Place{Lake: lake, Path: path}, "", "")
		}

		// The tables of other connectors may belong to another cluster, which still writes them.
		own := slices.DeleteFunc(l.tables[known:], func(t Table) bool { return !slices.Contains(names, t.Connector) })
		l.tables = l.tables[:known+len(own)]
	}
}

// add adds the table at a place, unless it is missing, foreign or in the list already. claimant is the connector that claims it as a
// table of some kind, if any.
func (l *tableList) add(ctx context.Context, place lineage.Place, claimant, kind string) error {
	if l.down[place.Lake] != nil {
		if claimant != "" && l.graph.Writer(place) == nil { // Its connector has not found its topics yet.
			l.addIfUnreachable(ctx, &lineage.Writer{Connector: claimant, Flow: lineage.Flow{Output: place, Kind: kind}})
		}
		return nil
	}

	b, err := l.cs.Lake(ctx, place.Lake)
	if err != nil {
		return err
	}
	at := tableAt{b.URL(), place.Path}
	if l.seen[at] {
		return nil
	}

	l.seen[at] = true
	s, err := l.cs.Snapshot(ctx, place.Lake, place.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if isUnreadableLog(err) {
		return l.addUnreadable(ctx, b, place, claimant, kind)
	}
	if err != nil {
		return err
	}

	about := l.cs.lineageOf(l.graph, place, s)
	if about.kind == kindForeign {
		return nil
	}

	var usage vacuum.Usage
	if l.withSizes {
		usage, _ = vacuum.ReadUsage(ctx, s) // The table is listed even if its size is not known.
	}

	rows, _ := s.NumRecords()
	l.tables = append(l.tables, Table{
		Path:        place.Path,
		Lake:        b.URL(),
		Kind:        about.kind,
		Connector:   cmp.Or(about.connector, claimant),
		Version:     s.Version,
		Files:       int64(s.NumFiles()),
		Rows:        rows,
		Bytes:       s.SizeBytes(),
		CommittedMs: s.Timestamp.UnixMilli(),
		StoredBytes: usage.Bytes,
		Report:      about.report,
	})

	if about.kind == claim.Bronze {
		for _, path := range layout.MarkedTables(s) {
			l.marked = append(l.marked, lineage.Place{Lake: place.Lake, Path: path})
		}
	}
	return nil
}

// addIfUnreachable adds the table of a flow if its lake cannot be read. Only that lake knows what has become of a path with variables, so
// such a path is listed as it is.
func (l *tableList) addIfUnreachable(ctx context.Context, w *lineage.Writer) {
	if l.down[w.Output.Lake] == nil {
		return
	}
	at := tableAt{l.cs.shownLake(ctx, w.Output.Lake), w.Output.Path}
	if l.seen[at] {
		return
	}

	report := lineage.NewReport(lineage.Condition{
		Health:    ownership.HealthFailed,
		Connector: w.Connector,
		Cause:     "the lake of the connector " + w.Connector + " cannot be read",
		Detail:    "check the storage and the credentials of its lake.url",
	}, w.Inputs)
	l.seen[at] = true
	l.tables = append(l.tables, Table{Path: at.path, Lake: at.lake, Kind: w.Kind, Connector: w.Connector, Report: report})
}

// isUnreadableLog reports whether an error is caused by the log of one table, as opposed to the store.
func isUnreadableLog(err error) bool {
	_, corrupt := errors.AsType[*delta.CorruptError](err)
	_, unsupported := errors.AsType[*delta.UnsupportedError](err)
	return corrupt || unsupported || errors.Is(err, delta.ErrGap)
}

// addUnreadable adds a table whose log cannot be read, unless no connector writes it. The reason leaves out the error, which may quote
// values of rows from the log.
func (l *tableList) addUnreadable(ctx context.Context, b store.Bucket, place lineage.Place, connector, kind string) error {
	var inputs []lineage.Place
	if w := l.graph.Writer(place); w != nil {
		connector = w.Connector
		kind = w.Kind
		inputs = w.Inputs
	}

	if connector == "" {
		return nil
	}
	condition := lineage.Condition{
		Health:    ownership.HealthFailed,
		Connector: connector,
		Cause:     "the Delta log of " + place.Path + " cannot be read",
		Detail:    "`" + notice.Command("sluice", "table", "fsck", strings.TrimSuffix(b.URL(), "/")+"/"+place.Path) + "` shows why",
	}

	l.tables = append(l.tables, Table{
		Path:      place.Path,
		Lake:      b.URL(),
		Kind:      kind,
		Connector: connector,
		Report:    lineage.NewReport(condition, inputs),
	})

	namedByRows := slices.ContainsFunc(l.graph.Flows(connector), func(w *lineage.Writer) bool { return w.Matches != nil })
	if kind != claim.Bronze || !namedByRows {
		return nil
	}

	// Only this log records the silver tables that are made from it, so they have to be searched for.
	paths, err := delta.FindOutermost(ctx, b)
	for _, path := range paths {
		l.marked = append(l.marked, lineage.Place{Lake: place.Lake, Path: path})
	}
	return err
}

// OwnTables returns the paths of the tables that a connector claims in the node's lake.
func (cs *Connectors) OwnTables(c ownership.Connector) (paths []string) {
	for _, claim := range cs.claims(c) {
		if claim.IsTable() && claim.Lake == cs.Defaults.LakeURL {
			paths = append(paths, claim.Path)
		}
	}
	return paths
}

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
func (cs *Connectors) named(ctx context.Context, url string) (b store.Bucket, own bool, err error) {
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
		return nil, false, ownership.Errorf(ownership.ErrNotFound, "%w; specify one that a connector writes to: ?lake=…", ErrNoLake)
	}
	return nil, false, ownership.Errorf(ownership.ErrNotFound, "no connector writes to a lake %s", url)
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

	t, err := delta.Open(ctx, b, page.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return page, ownership.Errorf(ownership.ErrNotFound, "there is no table %s in %s", page.Path, b.URL())
	}
	if err != nil {
		return page, err
	}

	s := t.Cached()
	page.Lake, page.Description = b.URL(), delta.Describe(s)
	g := cs.Graph()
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

// tableAt is a table: its lake's URL, and its path there.
type tableAt struct{ lake, path string }
