package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	silvertable "sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// Properties belong to a topic, so a request concerns more than the table that it names. The *siblings* of a table are the other tables of
// its topics. If one of these has a further topic, that belongs to the request too.

// scope has the topics and the tables that a request may concern.
type scope struct {
	// topics is sorted by name.
	topics []*restorepoint.Status
	// feeders has the topics of each table, by its path.
	feeders map[string][]string
}

// readScope returns the scope of a plan. It is empty unless the table is appended.
func (p *plan) readScope(ctx context.Context) (*scope, error) {
	sc := &scope{feeders: map[string][]string{}}
	if !p.table.PropertyIs(silvertable.PropAppend) {
		return sc, nil
	}

	tables, err := p.tablesByTopic(ctx)
	if err != nil {
		return nil, err
	}

	feeders := map[string][]string{}
	for _, topic := range slices.Sorted(maps.Keys(tables)) {
		for _, path := range tables[topic] {
			feeders[path] = append(feeders[path], topic)
		}
	}

	if len(feeders[p.path]) == 0 { // It has only just been created, or another connector has written it.
		feeders[p.path] = p.topics
	}

	sc.feeders[p.path] = feeders[p.path]
	for queue := slices.Concat(feeders[p.path], p.changedTopics()); len(queue) > 0; queue = queue[1:] {
		paths, isNew := tables[queue[0]]
		if !isNew {
			continue
		}
		delete(tables, queue[0])

		related, err := sc.add(ctx, p.connector.topic(p.lake(), queue[0]))
		if err != nil {
			return nil, err
		}

		queue = append(queue, related...)
		for _, path := range paths {
			sc.feeders[path] = feeders[path]
			queue = append(queue, feeders[path]...)
		}
	}

	slices.SortFunc(sc.topics, func(a, b *restorepoint.Status) int { return cmp.Compare(a.Name, b.Name) })
	return sc, nil
}

// tablesByTopic returns the tables of the topics that can be in the scope.
func (p *plan) tablesByTopic(ctx context.Context) (map[string][]string, error) {
	s, tables, changed := p.connector, map[string][]string{}, p.changedTopics()
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.existing, p.topics)))) {
		path := s.SilverTable(topic)
		isNear := config.PathMatches(path, p.path) || slices.Contains(changed, topic)
		if !isNear || !s.Reads(topic) || path == "" || path != p.cfg.SilverTable(topic) {
			continue
		}

		paths, err := layout.Of(s.Sink, topic).Tables(p.openProgress(ctx))
		if err != nil {
			return nil, fmt.Errorf("list the tables of the topic %s: %w", topic, err)
		}
		tables[topic] = paths
	}

	return tables, nil
}

// add reads a topic, and returns those with which it has been rebuilt together.
func (sc *scope) add(ctx context.Context, topic restorepoint.Topic) (related []string, err error) {
	status, err := topic.Read(ctx)
	if err != nil {
		return nil, err
	}
	if err := status.Settle(ctx, status.WaitingTables()...); err != nil { // The last table may have been replaced a moment ago.
		return nil, err
	}

	sc.topics = append(sc.topics, status)
	if status.Rebuild != nil {
		return status.Rebuild.Topics, nil
	}
	if status.Rebuilt != nil {
		return status.Rebuilt.Rebuild.Topics, nil
	}
	return nil, nil
}

func (sc *scope) names() (names []string) {
	for _, topic := range sc.topics {
		names = append(names, topic.Name)
	}
	return names
}

// unfinished returns the rebuild of the topics that has not replaced all its tables, or nil.
func (sc *scope) unfinished() *restorepoint.Rebuild {
	for _, topic := range sc.topics {
		if topic.Rebuild != nil {
			return topic.Rebuild
		}
	}
	return nil
}

// restorePoints has a restore point for some topics, by name.
type restorePoints map[string]*restorepoint.Point

// openRestorePoints returns the restore points before the changes that no rebuild has completed.
func (sc *scope) openRestorePoints() restorePoints {
	open := restorePoints{}
	for _, topic := range sc.topics {
		if topic.Rebuild != nil || (topic.HasOpenChange() && !topic.Open.HasExpired(time.Now())) {
			open[topic.Name] = topic.Open
		}
	}
	return open
}

// expectedRestorePoints is like openRestorePoints, but includes a change that no writer has seen yet. Its restore point has only the former
// properties.
func (sc *scope) expectedRestorePoints() restorePoints {
	open := sc.openRestorePoints()
	for _, topic := range sc.topics {
		if open[topic.Name] == nil && topic.Settings != nil && topic.MayBeOnlyCopy() && len(topic.Settings.Differences(topic.Wanted)) > 0 {
			open[topic.Name] = &restorepoint.Point{Former: topic.Settings}
		}
	}
	return open
}

// rebuiltRestorePoints returns the restore points of the last rebuild, and one of them. That is nil if there is none.
func (sc *scope) rebuiltRestorePoints() (all restorePoints, last *restorepoint.Point) {
	for _, topic := range sc.topics {
		switch p := topic.Rebuilt; {
		case p == nil:
		case last == nil || p.Rebuild.RequestedMs > last.Rebuild.RequestedMs:
			all = restorePoints{topic.Name: p}
			last = p
		case p.Rebuild.RequestedMs == last.Rebuild.RequestedMs:
			all[topic.Name] = p
		}
	}

	return all, last
}

// confirmation returns what the topics know of the undo that a table has, or the zero value.
func (sc *scope) confirmation(undo *rebuildlog.Undo) restorepoint.Undo {
	for _, topic := range sc.topics {
		if undo != nil && topic.Undo.RequestedMs == undo.RequestedMs {
			return topic.Undo
		}
	}
	return restorepoint.Undo{}
}

// edit changes the record of each topic.
func (sc *scope) edit(ctx context.Context, edit func(*restorepoint.Status, *restorepoint.Record) error) error {
	for _, topic := range sc.topics {
		if err := topic.Edit(ctx, func(r *restorepoint.Record) error { return edit(topic, r) }); err != nil {
			return err
		}
	}
	return nil
}

// plans returns a plan like that of the named table for the newest version of each appended table, sorted by path.
func (sc *scope) plans(ctx context.Context, named *plan) (plans []*plan, err error) {
	err = layout.ReadAll(ctx, named.lake(), slices.Collect(maps.Keys(sc.feeders)), func(path string, table *delta.Snapshot) {
		if table != nil && table.PropertyIs(silvertable.PropAppend) {
			plans = append(plans, named.forSibling(table, sc.topicsOf(named.connector, table)))
		}
	})

	slices.SortFunc(plans, func(a, b *plan) int { return cmp.Compare(a.path, b.path) })
	return plans, err
}

// topicsOf returns the topics that list a table, and those that have fed it and have lost their list with their bronze table.
func (sc *scope) topicsOf(s *Sink, table *delta.Snapshot) []string {
	path := table.Table().Path()
	topics := slices.Clone(sc.feeders[path])
	for topic := range silver.AppendedOffsets(table) {
		if s.Reads(topic) && config.PathMatches(s.SilverTable(topic), path) {
			topics = append(topics, topic)
		}
	}

	slices.Sort(topics)
	return slices.Compact(topics)
}

func pathsOf(plans []*plan) (paths []string) {
	for _, p := range plans {
		paths = append(paths, p.path)
	}
	return paths
}

// maxSiblings limits the tables that a warning names.
const maxSiblings = 10

func listSiblings(paths []string) string {
	if len(paths) > maxSiblings {
		return fmt.Sprintf("%s, and %d more", strings.Join(paths[:maxSiblings], ", "), len(paths)-maxSiblings)
	}
	return strings.Join(paths, ", ")
}

// siblingsIn returns the sorted paths of the other tables of some topics.
func (p *plan) siblingsIn(topics []string) (paths []string) {
	for _, topic := range topics {
		if layout.Of(p.connector.Sink, topic).HasManyTables() {
			paths = append(paths, p.tablesOf[topic]...)
		}
	}

	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return path == p.path })
}
