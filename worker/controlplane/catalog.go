package controlplane

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/layout"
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

// SelectTables returns the existing tables that connectors write, the abandoned ones that they still read, and their former bronze tables,
// sorted. A table whose log cannot be read is included with the health failed, so that it hides no other table and keeps its short names.
// So are the tables that connectors write in a lake that cannot be read.
//
// It reads only the tables that pass the filter, and those that record their names. StoredBytes takes another request for each table.
func (cs *Connectors) SelectTables(ctx context.Context, filter apitypes.TableFilter) ([]Table, error) {
	return cs.tables(ctx, listOptions{filter: filter})
}

// TablePlaces is like SelectTables for a caller that needs only Path and Lake. On object storage, it opens few of the tables.
func (cs *Connectors) TablePlaces(ctx context.Context) ([]Table, error) {
	return cs.tables(ctx, listOptions{onlyPlaces: true})
}

func (cs *Connectors) tables(ctx context.Context, options listOptions) ([]Table, error) {
	list := tableList{listOptions: options, cs: cs, graph: cs.Graph(), down: cs.findOutages(ctx), seen: map[tableAt]bool{}}

	all := cs.Cluster.Connectors()
	writers := cs.writers(all)
	if name := options.filter.Connector; name != "" {
		all = slices.DeleteFunc(slices.Clone(all), func(c cluster.Connector) bool { return c.Name != name })
		writers = slices.DeleteFunc(slices.Clone(writers), func(w lineage.Claimant) bool { return w.Name != name })
	}

	if err := list.addAll(ctx, claimedBy(writers)); err != nil {
		return nil, err
	}

	var unclaimed []candidate
	for _, c := range all {
		for _, w := range list.graph.Flows(c.Name) {
			list.addIfUnreachable(ctx, w)
		}
		for _, topic := range cs.directTopics(list.graph, c) {
			unclaimed = append(unclaimed, candidate{place: topic.formerBronze()})
			if err := list.markDirect(ctx, topic); err != nil {
				return nil, err
			}
		}
	}

	for _, place := range list.marked {
		if list.graph.Writer(place) != nil { // Otherwise an earlier silver.path has made it.
			unclaimed = append(unclaimed, candidate{place: place})
		}
	}
	if err := list.addAll(ctx, unclaimed); err != nil {
		return nil, err
	}

	for _, c := range all {
		for _, input := range uncertainInputs(list.graph, c.Name) {
			_ = list.add(ctx, input, "", "") // another program's table may be unreadable; the task that reads it reports that
		}
	}

	if options.filter.Abandoned {
		list.addAbandoned(ctx, all)
	}

	list.tables = slices.DeleteFunc(list.tables, func(t Table) bool { return !options.filter.Passes(t.Path, t.Connector) })
	slices.SortFunc(list.tables, func(a, b Table) int { return cmp.Or(cmp.Compare(a.Lake, b.Lake), cmp.Compare(a.Path, b.Path)) })
	return list.tables, nil
}

// listOptions say what the caller of a list needs.
type listOptions struct {
	filter     apitypes.TableFilter
	onlyPlaces bool
}

// tableList collects the result of SelectTables.
type tableList struct {
	listOptions
	cs     *Connectors
	graph  *lineage.Graph
	seen   map[tableAt]bool
	down   outages
	tables []Table
	// marked are the silver tables that bronze tables and offsets tables have recorded. No configuration names them.
	marked []lineage.Place
}

// parallelReads is the number of tables that all lists of a node read at once, so that many callers cannot starve its tasks.
const parallelReads = 32

// readSlots enforces parallelReads for each lake, so that one that hangs does not hold up the others. The zero value is ready to use.
type readSlots struct{ byLake sync.Map }

// run calls read once a slot is free.
func (s *readSlots) run(ctx context.Context, lake string, read func() error) error {
	stored, _ := s.byLake.LoadOrStore(lake, semaphore.NewWeighted(parallelReads))
	free := stored.(*semaphore.Weighted)
	if err := free.Acquire(ctx, 1); err != nil {
		return err
	}
	defer free.Release(1)

	return read()
}

// candidate is a place that may have a table. claimant is the connector that claims it as a table of some kind, if any.
type candidate struct {
	place          lineage.Place
	claimant, kind string
}

// claimedBy returns the tables that some connectors claim.
func claimedBy(writers []lineage.Claimant) (candidates []candidate) {
	for _, w := range writers {
		for _, c := range w.Claims {
			if c.IsTable() {
				candidates = append(candidates, candidate{lineage.Place{Lake: c.Lake, Path: c.Path}, w.Name, c.Kind})
			}
		}
	}
	return candidates
}

// addAll adds some tables. Each takes several requests, so they are read in parallel, into lists of their own. A table that several
// connectors claim belongs to the first.
func (l *tableList) addAll(ctx context.Context, candidates []candidate) error {
	reads, ctx := guard.WithContext(ctx)
	reads.SetLimit(parallelReads)

	var parts []*tableList
	taken := maps.Clone(l.seen)
	for _, c := range candidates {
		at := tableAt{l.cs.shownLake(ctx, c.place.Lake), c.place.Path}
		if taken[at] {
			continue
		}

		taken[at] = true
		part := &tableList{listOptions: l.listOptions, cs: l.cs, graph: l.graph, down: l.down, seen: map[tableAt]bool{}}
		parts = append(parts, part)
		reads.Go(func() error { return part.add(ctx, c.place, c.claimant, c.kind) })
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
func (l *tableList) addAbandoned(ctx context.Context, connectors []cluster.Connector) {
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
		for _, path := range lakeformat.WithoutOffsets(paths) {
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
			l.addIfUnreachable(ctx, &lineage.Writer{Connector: claimant, Output: place, Kind: kind})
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
	if !l.filter.PassesPath(place.Path) && !l.recordsNames(claimant, kind) {
		return nil
	}
	return l.cs.listing.run(ctx, place.Lake, func() error { return l.read(ctx, b, place, claimant, kind) })
}

// recordsNames reports whether a connector's tables of some kind have the only record of the silver tables that are made from them.
func (l *tableList) recordsNames(connector, kind string) bool {
	return kind == lineage.BronzeClaim &&
		slices.ContainsFunc(l.graph.Flows(connector), func(w *lineage.Writer) bool { return w.Matches != nil })
}

// read is the part of add that asks the lake.
func (l *tableList) read(ctx context.Context, b objstore.Bucket, place lineage.Place, claimant, kind string) error {
	// An empty topic has no tables, and opening a missing table would take four requests.
	if objstore.Remote(b) && !l.cs.Recent.Has(b, place.Path) {
		exists, err := hasLog(ctx, b, place.Path)
		if !exists {
			return err
		}
		if l.onlyPlaces && claimant != "" && !l.recordsNames(claimant, kind) {
			l.tables = append(l.tables, Table{Path: place.Path, Lake: b.URL()})
			return nil
		}
	}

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
	if !l.onlyPlaces {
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

	if about.kind == lineage.BronzeClaim {
		for _, path := range layout.MarkedTables(s) {
			l.marked = append(l.marked, lineage.Place{Lake: place.Lake, Path: path})
		}
	}
	return nil
}

// hasLog reports whether the Delta log at a path has any file, so it also finds a damaged table.
func hasLog(ctx context.Context, lake objstore.Bucket, path string) (bool, error) {
	// A log with a checkpoint may be long, and its listing slow.
	_, err := lake.Stat(ctx, path+"/_delta_log/_last_checkpoint")
	if !errors.Is(err, objstore.ErrNotFound) {
		return err == nil, err
	}

	for _, err := range lake.List(ctx, path+"/_delta_log/", "") {
		return err == nil, err
	}
	return false, nil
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
		Health:    cluster.HealthFailed,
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
func (l *tableList) addUnreadable(ctx context.Context, b objstore.Bucket, place lineage.Place, connector, kind string) error {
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
		Health:    cluster.HealthFailed,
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

	if !l.recordsNames(connector, kind) {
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
func (cs *Connectors) OwnTables(c cluster.Connector) (paths []string) {
	for _, claim := range cs.claims(c) {
		if claim.IsTable() && claim.Lake == cs.Defaults.LakeURL {
			paths = append(paths, claim.Path)
		}
	}
	return paths
}

// tableAt is a table: its lake's URL, and its path there.
type tableAt struct{ lake, path string }
