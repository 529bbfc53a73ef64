package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Behind the Iceberg sink's transforms, the source of a change names its destination, and Source.Origin the table in the database. Rows
// do not store their origin. So a truncate or a complete snapshot applies to the rows of its topic, provided that the topic has brought
// the table no other origin.
//
// The table remembers each topic's origin across restarts, in the findings of its state, which package memo reads and writes.

// severalOrigins is the memo.Origin of a topic whose rows have more than one.
const severalOrigins = "several"

func hasOrigin(c *connectors.Change) bool { return c.Source != nil && c.Source.Origin != nil }

// recordMicros returns the time by which a change is ordered if it has an origin and a position in the database's log. Rows that were
// merged without a position have the times of their records, and only times order them with a change in another partition.
func recordMicros(c *connectors.Change) int64 { return max(c.Record.TimestampMs, 0) * 1000 }

// noteOrigin records the origin of a row.
func (g *Gatherer) noteOrigin(c *connectors.Change) {
	if hasOrigin(c) {
		g.putOrigin(memo.Origin, c)
	}
}

// noteFirstRow is called for the first row that a topic brings. If a field routes the rows of a table with upserts, it records that the
// topic's origins are known from the start.
func (g *Gatherer) noteFirstRow(topic string) {
	if g.routesByField() && g.Table.Config.Upserts() {
		memo.CountedOrigins.Set(&g.State.Findings, topic)
	}
}

// KeepFirstRows copies what is recorded at the first rows of topics to a state that takes over their source tables.
func (g *Gatherer) KeepFirstRows(to *mergestate.State) {
	for _, topic := range memo.Subjects(g.State.Findings, memo.CountedOrigins) {
		memo.CountedOrigins.Set(&to.Findings, topic)
	}
}

// hasUncountedSources reports whether a topic that has brought rows may have source tables that nothing has recorded.
func (g *Gatherer) hasUncountedSources(topic string) bool {
	areCounted := memo.Has(g.State.Findings, memo.CountedOrigins, topic)
	return !areCounted && g.Table.Config.EnvelopeFormat() != ""
}

// putOrigin adds the origin of a change to one of its topic's findings.
func (g *Gatherer) putOrigin(finding memo.Text, c *connectors.Change) {
	origin := record.TableKey(c.Source.Origin)
	known, ok := finding.Get(g.State.Findings, c.Record.Topic)
	if ok && known != origin {
		origin = severalOrigins
	}
	if finding.Put(&g.State.Findings, c.Record.Topic, origin) {
		g.StateChanged = true
	}
}

// lineageOf returns the lineage of the log that a change is from. Release 0.6 knew no origins, and merged all changes in a lineage without
// a name. That of an origin continues with its epoch, since the stored rows would otherwise outrank every change.
//
// A lineage is a log whose positions can be compared. Its epoch (Cur) rises when the log starts over, and a higher epoch outranks any
// position in a lower one.
func (g *Gatherer) lineageOf(c *connectors.Change) *fold.SourceLineage {
	lineages, name := g.State.Lineages, LogName(c)
	isNew := lineages.Sources[name] == nil
	lineage := lineages.Source(name)
	if unnamed := lineages.Sources[""]; isNew && hasOrigin(c) && unnamed != nil {
		lineage.Cur = unnamed.Cur
	}
	return lineage
}

// forTopic returns a truncate or the end of a snapshot with a source that names no table, so that it applies to the rows of its topic.
func forTopic(c *connectors.Change) *connectors.Change {
	scoped := *c
	scoped.Source = topicScope(c.Source.Origin)
	return &scoped
}

// topicScope returns a source that names no table, and yet differs for each origin.
func topicScope(origin *connectors.Source) *connectors.Source {
	return &connectors.Source{Connector: origin.Connector, Name: origin.Name, DB: origin.DB, Schema: origin.Schema + "." + origin.Table}
}

// ofOtherOrigin reports whether a change is from another source table than a truncate or a complete snapshot. It may be the first of its
// origin, and arrive late through another partition.
func ofOtherOrigin(t *mergestate.Truncate, c *connectors.Change) bool {
	return hasOrigin(c) && t.Table != record.TableKey(topicScope(c.Source.Origin))
}

// hasSeveralOrigins reports whether a topic has brought rows of several origins.
func (g *Gatherer) hasSeveralOrigins(topic string) bool {
	known, _ := memo.Origin.Get(g.State.Findings, topic)
	return known == severalOrigins
}

// hasSeveralSources is like hasSeveralOrigins, but also counts the rows that the table has skipped.
func (g *Gatherer) hasSeveralSources(topic string) bool {
	merged, _ := memo.Origin.Get(g.State.Findings, topic)
	skipped, hasSkipped := memo.SkippedOrigin.Get(g.State.Findings, topic)
	return merged == severalOrigins || (hasSkipped && skipped != merged)
}

// mayLackOrigins reports whether some rows were merged without an origin, as all those of release 0.6 were.
func (g *Gatherer) mayLackOrigins() bool { return g.State.Lineages.Sources[""] != nil }

// limitToOrigin makes a truncate that has an origin apply to the rows of that origin, and reports whether there may be any. If they cannot
// be told apart from others, the truncate becomes a dead letter.
func (g *Gatherer) limitToOrigin(t *Truncate) bool {
	c := t.Change
	name, topic := sourceName(c.Source.Origin), c.Record.Topic
	if g.hasSeveralOrigins(topic) {
		g.reject(c, connectors.ClassApply, "truncate of %s: topic %s also has rows of other source tables, and the table cannot tell them "+
			"apart: delete the rows by hand, or route each source table to a table of its own", name, topic)
		return false
	}

	hasRows := record.Topics(g.State.Topics).Of(topic).Table != ""
	if hasRows && g.mayLackOrigins() {
		g.reject(c, connectors.ClassApply, "truncate of %s: the table has rows whose source table is unknown, such as those that release 0.6 "+
			"has merged, so none were deleted: run sluice table rebuild to apply the truncate", name)
		return false
	}

	t.Change = forTopic(c)
	known, ok := memo.Origin.Get(g.State.Findings, topic)
	return !ok || known == record.TableKey(c.Source.Origin)
}

// maySweepOrigin reports whether the end of a snapshot that has an origin may delete the rows that the snapshot lacks. It may not if some
// rows were merged without an origin, since they have no position that would show whether they belong to the snapshot.
func (g *Gatherer) maySweepOrigin(c *connectors.Change) bool {
	return !g.hasSeveralOrigins(c.Record.Topic) && !g.mayLackOrigins()
}
