package controlplane

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/eventstore/eventtable"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// kindForeign is the kind of a table that Sluice has not written.
const kindForeign = "foreign"

// graphReuse is how long callers that ask again and again share a graph.
const graphReuse = time.Second

// manyConnectors is the number of connectors above which the leader shares a graph between them when it plans. It needs one for each
// connector, which would otherwise take quadratic time.
const manyConnectors = 50

// The leader also reuses the graph of a cluster with more than manyTasks tasks, for reusePerTask for each of them but at most maxReuse,
// since it takes time for each task to build one.
const (
	manyTasks    = 100
	reusePerTask = 10 * time.Millisecond
	maxReuse     = 30 * time.Second
)

// graphCache remembers the flows of connectors, since parsing a configuration costs much more than building a graph.
type graphCache struct {
	mu      sync.Mutex
	flows   map[string]cachedFlows // by connector
	graph   *lineage.Graph
	builtAt time.Time
	feeds   lineage.Feeds // from WatchFeeds
}

type cachedFlows struct {
	version uint64
	stamp   string
	tasks   []cluster.TaskID
	flows   []lineage.Flow
	// expected is set if the connector knows no topics.
	expected []lineage.Flow
}

// Graph returns the lineage of all tables and topics, with the current statuses of their connectors. It sends no requests.
func (cs *Connectors) Graph() *lineage.Graph {
	cs.graphs.mu.Lock()
	defer cs.graphs.mu.Unlock()
	return cs.buildGraph()
}

// buildGraph is Graph for a caller that holds the lock of the cache.
func (cs *Connectors) buildGraph() *lineage.Graph {
	cache := &cs.graphs
	var all []lineage.Connector
	current := map[string]cachedFlows{}
	for _, c := range cs.Cluster.Connectors() {
		st, err := cs.Cluster.Status(c.Name)
		if err != nil {
			continue // it was deleted meanwhile
		}

		current[c.Name] = cs.flowsOf(c, st, cache.flows[c.Name])
		flows := current[c.Name].flows
		if len(flows) == 0 && st.State != cluster.Running { // it was restored, for example, and has not looked for its topics yet
			flows = current[c.Name].expected
		}
		all = append(all, lineage.Connector{Status: st, Flows: flows})
	}

	cache.flows = current
	cache.graph = lineage.NewWithFeeds(all, cache.feeds)
	cache.builtAt = time.Now()
	return cache.graph
}

// recentGraph is Graph for periodic work, which corrects itself in its next round.
func (cs *Connectors) recentGraph() *lineage.Graph {
	cache := &cs.graphs
	cache.mu.Lock()
	defer cache.mu.Unlock()

	if cache.graph != nil && time.Since(cache.builtAt) < graphReuse {
		return cache.graph
	}
	return cs.buildGraph()
}

// planningGraph returns the graph for one round of planning of one connector.
func (cs *Connectors) planningGraph() *lineage.Graph {
	cs.graphs.mu.Lock()
	defer cs.graphs.mu.Unlock()

	if len(cs.graphs.flows) > manyConnectors && time.Since(cs.graphs.builtAt) < graphReuse {
		return cs.graphs.graph
	}
	return cs.buildGraph()
}

// graphAfterPlan is planningGraph for a connector whose tasks were just planned.
func (cs *Connectors) graphAfterPlan(c cluster.Connector, tasks []cluster.Task) *lineage.Graph {
	g, many := cs.graphs.amongMany(c, tasks)
	if !many {
		g = cs.graphs.large(cs.Cluster.Connectors(), c.Name, tasks)
	}
	if g == nil {
		return cs.planningGraph()
	}
	return g
}

// amongMany replaces large if the last graph had more than manyConnectors, which it reports. It compares only the given connector with
// that graph. If another has changed, its own plan builds a new one.
func (cache *graphCache) amongMany(c cluster.Connector, tasks []cluster.Task) (g *lineage.Graph, many bool) {
	cache.mu.Lock()
	defer cache.mu.Unlock()

	if len(cache.flows) <= manyConnectors {
		return nil, false
	}
	cached := cache.flows[c.Name]
	recent := time.Since(cache.builtAt) < min(time.Duration(len(cache.flows))*reusePerTask, maxReuse)
	if !recent || cached.version != c.Version || !cached.hasTasks(tasks) {
		return nil, true
	}
	return cache.graph, true
}

func (f cachedFlows) hasTasks(tasks []cluster.Task) bool {
	return slices.EqualFunc(f.tasks, tasks, func(id cluster.TaskID, t cluster.Task) bool { return id == t.ID })
}

// large returns the last graph if it is too large to be built again yet, and otherwise nil. Only its statuses may be old: it has the
// current configurations of all connectors, and the tasks that were just planned for one.
func (cache *graphCache) large(all []cluster.Connector, connector string, tasks []cluster.Task) *lineage.Graph {
	cache.mu.Lock()
	defer cache.mu.Unlock()

	size := 0
	for _, c := range all {
		cached, known := cache.flows[c.Name]
		if !known || cached.version != c.Version {
			return nil
		}
		size += len(cached.tasks)
	}

	recent := size > manyTasks && time.Since(cache.builtAt) < min(time.Duration(size)*reusePerTask, maxReuse)
	if !recent || !cache.flows[connector].hasTasks(tasks) || len(all) != len(cache.flows) {
		return nil
	}
	return cache.graph
}

// flowsOf returns the flows of a connector, which are the cached ones if nothing has changed. One with an invalid configuration has none.
func (cs *Connectors) flowsOf(c cluster.Connector, st cluster.ConnectorStatus, cached cachedFlows) cachedFlows {
	now := cachedFlows{version: c.Version, stamp: cs.cacheStamp(c), tasks: make([]cluster.TaskID, len(st.Tasks))}
	for i, t := range st.Tasks {
		now.tasks[i] = t.ID
	}
	if now.stamp == cached.stamp && slices.Equal(now.tasks, cached.tasks) {
		return cached
	}

	if conn, _, err := classes.Parse(c, cs.Defaults.ForTasks()); err == nil {
		now.flows = conn.Flows(cs.topics(c.Name), now.tasks)
		if s, ok := conn.(class.Selector); ok && len(now.flows) == 0 {
			now.expected = s.ExpectedFlows()
		}
	}

	return now
}

// placeOf returns the place of a table in an open lake. The URL of a bucket lacks the parameters that tell lakes apart, so it cannot be
// used in the graph as it is.
func (cs *Connectors) placeOf(ctx context.Context, g *lineage.Graph, lake objstore.Bucket, path string) lineage.Place {
	place := lineage.Place{Lake: lake.URL(), Path: path}
	for _, url := range g.Lakes() {
		b, err := cs.Lake(ctx, url)
		if err != nil || b.URL() != lake.URL() {
			continue // the tasks report a lake that cannot be opened
		}
		place.Lake = url
		if g.Writer(place) != nil {
			break
		}
	}

	return place
}

// WriterOf returns the flow that writes an existing table, or nil if there is none. It is more precise than the graph alone, which
// cannot tell whether a table that fits a path with variables was really made by that flow.
func (cs *Connectors) WriterOf(ctx context.Context, s *delta.Snapshot) *lineage.Writer {
	g := cs.Graph()
	return writerOf(g, cs.placeOf(ctx, g, s.Table().Bucket(), s.Table().Path()), s)
}

func writerOf(g *lineage.Graph, place lineage.Place, s *delta.Snapshot) *lineage.Writer {
	for _, w := range g.Writers(place) {
		if w.Matches == nil || isFedBy(s, w.Inputs) {
			return w
		}
		if kind, former := originOf(s); len(w.Inputs) == 0 && kind == w.Kind && former == w.Connector { // an expected flow
			return w
		}
	}
	return nil
}

// isFedBy reports whether a table is a silver table that is merged from one of some places, or that has no progress yet.
func isFedBy(s *delta.Snapshot, inputs []lineage.Place) bool {
	_, feeds, err := silver.MergedVersions(s)
	if err != nil {
		return false
	}

	appended := silver.AppendedOffsets(s)
	return len(feeds) == 0 || slices.ContainsFunc(inputs, func(input lineage.Place) bool {
		if input.IsTopic() { // Once bronze is turned off, the table's bronze tables are no inputs any more.
			return len(appended[input.Path]) > 0
		}
		_, merged := feeds[input.Path]
		return merged
	})
}

// tableLineage is what the graph and a table itself say about the table.
type tableLineage struct {
	kind string
	// connector writes the table or, if that is abandoned, has written it.
	connector string
	report    *lineage.Report
}

// lineageOf describes the table at a place. It is the one answer that lists, pages, tiles and the readers of a table get.
func (cs *Connectors) lineageOf(g *lineage.Graph, place lineage.Place, s *delta.Snapshot) tableLineage {
	if w := writerOf(g, place, s); w != nil {
		condition, abandoned := g.Knowing(place, feedsOf(s)).ConditionOrEnded(place)
		report := lineage.NewReport(condition, w.Inputs)
		report.Abandoned = abandoned
		if asOf := w.Completeness().AsOf; holdsFor(s, asOf) {
			report.CompleteAsOfMs = new(asOf.UnixMilli())
		}
		return tableLineage{w.Kind, w.Connector, report}
	}

	kind, former := originOf(s)
	if kind == kindForeign || kind == lineage.DeadLettersClaim {
		return tableLineage{kind: kind, report: lineage.NewReport(lineage.Condition{}, nil)}
	}

	cause := cs.whyAbandoned(g, place, former)
	report := lineage.NewReport(lineage.Condition{Health: cluster.HealthAttention, Connector: former, Cause: cause}, nil)
	report.Abandoned = true
	return tableLineage{kind, former, report}
}

// holdsFor reports whether a table is complete as of a time that the observer has found. That needs a round to notice an undo, or that
// the table was dropped and created again.
func holdsFor(s *delta.Snapshot, asOf time.Time) bool {
	undo := rebuildlog.Of(s).Undo()
	return !asOf.IsZero() && asOf.UnixMilli() >= s.Metadata.CreatedTime && (undo == nil || !undo.HasRestored())
}

// whyAbandoned explains why no connector writes a table. former is the connector that did, or "" if that is not known.
func (cs *Connectors) whyAbandoned(g *lineage.Graph, place lineage.Place, former string) string {
	if former == "" {
		return "no connector writes " + place.Path + " any more"
	}

	c, err := cs.Cluster.Connector(former)
	if err == nil && cs.hasSwitchedOff(g, c, place) {
		return "connector " + former + " has bronze.enabled=false, so " + place.Path + " keeps its raw records until you run `" +
			notice.Command("sluice", "table", "drop", place.Path) + "`"
	}

	fate := "now has a different configuration or different topics"
	if err != nil {
		fate = "is deleted"
	}
	return "connector " + former + ", which wrote " + place.Path + ", " + fate + ", and no connector writes that table any more"
}

// originOf returns the kind of a table and the connector that has written it, as the table itself records them.
func originOf(s *delta.Snapshot) (kind, connector string) {
	if writer, ok := gold.Writer(s); ok {
		return lineage.GoldClaim, writer
	}
	if writer, _, err := silver.MergedVersions(s); err == nil {
		return lineage.SilverClaim, writer
	}

	for txn := range s.Txns() {
		if parts := strings.Split(txn.AppID, "/"); len(parts) > 2 && parts[0] == "sluice" {
			connector = parts[1]
		}
	}

	switch {
	case s.Table().Path() == deadletter.Path:
		return lineage.DeadLettersClaim, ""
	case connector == "":
		return kindForeign, ""
	case eventtable.Is(s):
		return lineage.EventsClaim, connector
	}
	return lineage.BronzeClaim, connector
}

// Doubts returns for each of some open tables of the node's lake why it cannot be trusted, or "" if it is healthy. It does not read
// the lake, and is cheap enough to be called for each viewer of a dashboard.
func (cs *Connectors) Doubts(tables []*delta.Table) []string {
	g := cs.recentGraph()
	reasons := make([]string, len(tables))
	for i, t := range tables {
		place := lineage.Place{Lake: cs.Defaults.LakeURL, Path: t.Path()}
		reasons[i] = cs.lineageOf(g, place, t.Cached()).report.HealthReason
	}
	return reasons
}
