package bans

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/tableio"
)

// Tools such as Debezium send a renamed, copied or detached table under a new name, and nothing in its events refers to the old one. So a
// table that appears after an erasure is compared with the erased one before any of its records is stored. If it may have the same rows,
// its column is held. Sluice's own source knows the catalog, and makes such a table wait by itself.

const (
	// copiedMark separates the name of an erasure from a hash of the table and the column in the key of a ban that a table has inherited.
	copiedMark   = ".table-"
	markerSuffix = ".inherited"
)

// Existing has the source tables of each topic, as scrub.TableName returns them.
type Existing map[string][]string

// AnyTable stands for all source tables of a topic whose tables are unknown.
const AnyTable = "*"

// Add adds a table to a topic.
func (e Existing) Add(topic, table string) {
	if !slices.Contains(e[topic], table) {
		e[strings.Clone(topic)] = append(e[topic], table)
	}
}

// inheritedMarker returns the key of the object that version 0.6 has written when a table inherited its bans. If the table has no bans, an
// operator has deleted them, which counts as an approval.
func inheritedMarker(topic, table string) string {
	return fmt.Sprintf("%s%016x%s", lakeformat.Erased, xxh3.HashString(topic+"\x00"+table), markerSuffix)
}

// origin is a source table with erased columns.
type origin struct {
	topic, table string
	// columnLists are the columns that it has had since the erasure, newest first.
	columnLists []columnList
	bans        []*ColumnBan
	// isNeighbor means that it is in the partition's own topic.
	isNeighbor bool
}

// originsFor returns the tables from which those in a topic may inherit, given the bans of all topics.
func originsFor(topic string, all map[string][]*ColumnBan) (origins []origin) {
	for _, from := range slices.Sorted(maps.Keys(all)) {
		timelines := newestColumnLists(all[from])
		for _, table := range slices.Sorted(maps.Keys(timelines)) {
			o := origin{topic: from, table: table, isNeighbor: from == topic}
			o.columnLists = append(slices.Clone(timelines[table].earlier), timelines[table].columnList)
			slices.Reverse(o.columnLists)
			for _, ban := range all[from] {
				mayHaveNewTables := (o.isNeighbor && len(ban.Tables) > 0) || (!o.isNeighbor && !slices.Contains(ban.Existing[topic], AnyTable))
				if ban.Layouts[table] != nil && mayHaveNewTables {
					o.bans = append(o.bans, ban)
				}
			}

			if len(o.bans) > 0 {
				origins = append(origins, o)
			}
		}
	}

	return origins
}

func observed(table string, columns []string) succession.Observed {
	schema, name := path.Split(table)
	return succession.Observed{Schema: schema, Name: name, Columns: columns}
}

// bansFor returns those bans of an origin that were stored before the table of a sighting appeared in a topic, and may concern it.
//
// Unrelated servers often use the same name for a database, such as postgres. So another source counts only if it sends a table with the
// origin's full name, or sends a database of that name to a sink of the origin.
func (o *origin) bansFor(to *Options, s *sighting) []*ColumnBan {
	isSameSink := to.Sink == nil || to.Sink.Reads(o.topic)
	isSameDatabase := scrub.SourceOf(o.table).DB == scrub.SourceOf(s.table).DB
	crossesSources := o.table == s.table || (isSameSink && isSameDatabase)

	return slices.DeleteFunc(slices.Clone(o.bans), func(ban *ColumnBan) bool {
		hasExisted := slices.Contains(ban.Existing[to.Topic], s.table) || (o.isNeighbor && slices.Contains(ban.Tables, s.table))
		isOtherSource := ban.Source != "" && s.source != "" && ban.Source != s.source
		return hasExisted || (isOtherSource && !crossesSources)
	})
}

// columnListBehind returns the column list from which a sighting may have got the values that some bans keep out.
func (o *origin) columnListBehind(s *sighting, bans []*ColumnBan) (columnList, bool) {
	now := observed(s.table, s.names)
	now.Unplanned = len(s.key) == 0 || s.partial
	now.Document = s.isDocument
	now.HadRows = s.hadRows

	for _, l := range o.columnLists {
		hasValues := func(c succession.Successor) bool {
			return touches(bans, c.Old) && slices.ContainsFunc(s.names, c.MayBe)
		}
		successors := succession.Columns(succession.Named(l.Names), succession.Named(s.names))
		evidence := succession.Evidence{Old: observed(o.table, l.Names), Now: now}
		if slices.ContainsFunc(successors, hasValues) && evidence.Judge().IsRelated() {
			return l, true
		}
	}

	return columnList{}, false
}

// doubtsAboutTable returns the doubts about the table of a sighting, without the approved columns. Their bans begin with the column list of
// the origin, so that a column which was renamed along with the table is followed like any other.
func (w *columnWatch) doubtsAboutTable(s *sighting) (doubts []doubt) {
	if !s.isForeign || w.markers[inheritedMarker(w.o.Topic, s.table)] {
		return nil
	}
	isSettled := func(column string) bool { return w.isSettled(s.table, column) }

	for _, o := range w.origins {
		bans := o.bansFor(w.o, s)
		l, found := o.columnListBehind(s, bans)
		if !found {
			continue
		}

		for _, ban := range bans {
			if !slices.ContainsFunc(ban.Names, func(name string) bool { return !isSettled(name) }) {
				continue // the table has this ban already
			}

			columns := slices.DeleteFunc(w.withoutApproved(ban.suspectsIn(s, l)), isSettled)
			if len(columns) > 0 {
				doubts = append(doubts, doubt{ban.forTable(w.o.Topic, s.table, o.table, l), columns})
			}
		}
	}

	return doubts
}

// suspectsIn returns the columns or members of a sighting that would have the values of a ban if its table continued one with a column
// list.
func (b *ColumnBan) suspectsIn(s *sighting, l columnList) (columns []string) {
	for _, successor := range succession.Columns(succession.Named(l.Names), succession.Named(s.names)) {
		for _, name := range s.names {
			if successor.MayBe(name) && b.Touches(successor.Old, nil) {
				columns = append(columns, name+b.memberOf(successor.Old))
			}
		}
	}
	return columns
}

// forTable returns the ban that a table in a topic gets once it is known to continue another table, which had a certain column list.
func (b *ColumnBan) forTable(topic, table, from string, l columnList) *ColumnBan {
	erasure, _, _ := strings.Cut(path.Base(b.object), ".")
	hash := xxh3.HashString(table + "\x00" + strings.Join(b.Names, "\x00"))
	return &ColumnBan{
		Names:     b.Names,
		Separator: b.Separator,
		Tables:    []string{table},
		Table:     b.Table,
		Layouts:   map[string][]string{table: l.Names},
		LayoutsMs: map[string]int64{table: l.Ms},
		Source:    b.Source,
		Origin:    from,
		Confirmed: true,
		Existing:  b.Existing,
		object:    fmt.Sprintf("%s%s%s%016x%s", bansFolder(topic), erasure, copiedMark, hash, columnBanSuffix),
	}
}

// doubtsAboutMalformed returns the doubts about a record, given the error from decoding it. There are some if it is undecodable, names all
// columns of an origin, and nothing has shown yet what table the topic has. w may be nil.
func (w *columnWatch) doubtsAboutMalformed(rec *connectors.Record, err error) (doubts []doubt) {
	if w == nil || err == nil || len(w.compared) > 0 {
		return nil
	}
	if poison, ok := connectors.IsPoison(err); !ok || poison.Stage == connectors.StageTransform {
		return nil
	}

	text := string(rec.WholeValue())
	isMissing := func(name string) bool { return !strings.Contains(text, `"`+name+`"`) }
	isSettled := func(column string) bool { return touches(w.bans, column) || touches(w.lifted, column) }
	for _, o := range w.origins {
		if !slices.ContainsFunc(o.columnLists, func(l columnList) bool { return !slices.ContainsFunc(l.Names, isMissing) }) {
			continue
		}

		for _, ban := range o.bans {
			columns := slices.DeleteFunc(w.withoutApproved(ban.Names), isSettled)
			if len(columns) > 0 && len(ban.Existing[w.o.Topic]) == 0 {
				doubts = append(doubts, doubt{ban, columns})
			}
		}
	}

	return doubts
}

// newTable is the error for a record that can only be added after Guard.compareTable. The sighting is nil for a partition's first.
type newTable struct{ sighting *sighting }

func (*newTable) Error() string { return "a table may have columns that were erased from another" }

// needsOrigins reports whether a record is the first one for which the erased columns of other tables matter. They are not loaded when
// the partition joins, because a topic can be empty for a long time.
func (g *Guard) needsOrigins(changes []connectors.Change, poison *connectors.DecodeError) bool {
	hasRow := len(changes) > 0 && (changes[0].Kind == connectors.RowChange || changes[0].Filtered) // bronze stores what a filter drops
	if poison == nil && !hasRow {
		return false
	}
	isOwn := len(changes) > 0 && cdc.FromOwnSource(&changes[0])
	g.lacksOrigins = !isOwn
	return g.lacksOrigins
}

// compareTable loads the origins, and stores the bans that an operator has extended from them to the table of a sighting. s may be nil.
// The error may be an *Undecided.
func (g *Guard) compareTable(ctx context.Context, s *sighting) error {
	if err := g.loadOrigins(ctx); err != nil || s == nil || g.columns == nil {
		return err
	}

	w := g.columns
	doubts := w.doubtsAboutTable(s)
	if len(doubts) == 0 { // another partition was faster
		return nil
	}
	if err := w.checkDecided(doubts); err != nil {
		return err
	}

	for _, d := range doubts {
		if err := reportStored(ctx, w.o, s.table, d.columns); err != nil {
			return tableio.Retry(err)
		}
		if err := d.ban.saveAs(ctx, w.o.Bucket, d.ban.object); err != nil {
			return tableio.Retry(err)
		}
	}
	return g.loadOrigins(ctx)
}

// loadOrigins reads the origins and bans from the lake. If there are any, it replaces the watch of the partition.
func (g *Guard) loadOrigins(ctx context.Context) error {
	o := &g.topic.opts
	all, markers, err := loadColumnBans(ctx, o.Bucket)
	if err != nil {
		return err
	}
	if len(all) == 0 && g.columns == nil {
		g.lacksOrigins = false
		return nil
	}

	// A marker is written after its bans, so these must be read after it. A single listing could have only the marker.
	own, err := g.topic.loadDecidedBans(ctx)
	if err != nil {
		return err
	}

	origins := originsFor(o.Topic, all)
	if g.columns != nil || len(origins)+len(own.Columns()) > 0 {
		if err := g.watchColumns(own); err != nil {
			return err
		}
		g.columns.origins = origins
		g.columns.markers = markers
	}

	g.lacksOrigins = false
	return nil
}
