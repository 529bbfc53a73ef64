package bans

import (
	"cmp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/worker/privacy/scrub"
)

// maxSightings limits columnWatch.sightings, since documents can have any number of shapes.
const maxSightings = 1024

// columnWatch finds out what becomes of erased columns in the new records of a partition.
//
// A ban removes a column by its name. If ssn was erased and the source then renames it to tax_id, or copies its table, the values would
// return. So the watch compares the columns of each new kind of row with those that its table had before (its column list), and with those
// of other tables that have bans (the origins).
type columnWatch struct {
	o *Options
	// bans are those of the topic that are in force. lifted are the others, which must not be inherited again.
	bans, lifted []*ColumnBan
	scrubber     *scrub.Scrubber
	// columnLists has the newest timeline in the bans for each table.
	columnLists map[string]timeline
	// sightings spares records the second decoding that shows their columns before the transforms.
	sightings map[rowKind]*sighting
	// emptied has the objects of the bans whose notice this watch has raised.
	emptied map[string]bool
	// origins are the tables from which those of the topic may inherit bans. markers has the keys of the inheritedMarker objects.
	origins []origin
	markers map[string]bool
	// compared has the source tables of which a whole row was compared with the origins.
	compared map[string]bool
}

// rowKind is equal for changes that had the same columns before the transforms.
type rowKind struct {
	shape             *connectors.Shape
	db, schema, table string
	omitted           connectors.Omitted
	deletes           bool
}

// sighting has the columns that a kind of row has before the transforms.
type sighting struct {
	// source is the logical name of the table's source.
	source, table string
	names         []string
	key           []string
	// ids has the IDs of the columns, as far as they are known.
	ids map[string]pgcolumn.ID
	// whole means that these are all columns of the source table.
	whole bool
	// partial means that these may be only the columns that a statement has changed.
	partial bool
	// hadRows is the result of cdc.FollowsRows.
	hadRows bool
	// isDocument means that any field may be missing, and any other may appear.
	isDocument bool
	// isOwn means that one of Sluice's sources has sent the row, and isForeign that a tool such as Debezium has. Events are neither.
	isOwn, isForeign bool
	// isCompared means that the table inherits nothing more from the origins.
	isCompared bool
	// comparedWith are the columns of the column list that these were last compared with.
	comparedWith []string
}

func newColumnWatch(o *Options, bans *Bans, s *scrub.Scrubber) *columnWatch {
	w := &columnWatch{o: o, scrubber: s, sightings: map[rowKind]*sighting{}, emptied: map[string]bool{}, compared: map[string]bool{}}
	w.setBans(bans)
	return w
}

// setBans makes the watch work with other bans, which may be nil, and reports the held ones.
func (w *columnWatch) setBans(bans *Bans) {
	bans = cmp.Or(bans, New())
	w.bans = bans.columns
	w.lifted = bans.lifted
	w.columnLists = newestColumnLists(w.bans)
	reportHeld(w.o, w.bans)
}

// isSettled reports whether a column of a source table has a ban, or has had one.
func (w *columnWatch) isSettled(table, column string) bool {
	return covered(w.bans, table, column) || covered(w.lifted, table, column)
}

// see examines a record before it is stored, given its first change after the transforms. An error is no failure, but a finding for the
// caller to handle: a *newTable if the record's table resembles an origin, or a *columnListChange if its columns have changed.
func (w *columnWatch) see(rec *connectors.Record, c *connectors.Change) error {
	s := w.sightingOf(rec, c)
	if s == nil {
		return nil
	}

	if len(w.origins) > 0 && !s.isCompared {
		if len(w.doubtsAboutTable(s)) > 0 {
			return &newTable{s}
		}
		s.isCompared = true
		if !s.partial {
			w.compared[s.table] = true
		}
	}

	if ms := scrub.TimeOf(c); w.changesColumnList(s, ms) {
		return &columnListChange{s, ms}
	}
	return nil
}

// sightingOf returns the columns that a change had before the transforms, or nil if they are unknown or do not matter.
func (w *columnWatch) sightingOf(rec *connectors.Record, c *connectors.Change) *sighting {
	// A shape is the list of a row's columns. Rows with the same columns usually share one, so its address serves as a cache key.
	kind := rowKind{shape: c.After.Shape, omitted: c.Omitted}
	if kind.shape == nil {
		kind = rowKind{shape: c.Before.Shape, deletes: true}
	}
	if c.Source != nil {
		kind.db, kind.schema, kind.table = c.Source.DB, c.Source.Schema, c.Source.Table
	}

	if kind.shape == nil { // The decoder may have skipped the old values of a delete, but bronze stores them.
		if (c.Op != connectors.Delete && !c.Filtered) || c.Source == nil {
			return nil
		}
		table := scrub.TableName(c.Source)
		if w.hasErased(w.columnLists[table].Names) || (len(w.origins) > 0 && !w.compared[table]) {
			return w.decode(rec)
		}
		return nil
	}

	if s := w.sightings[kind]; s != nil {
		return s
	}
	if len(w.sightings) >= maxSightings {
		clear(w.sightings)
	}
	kind.db, kind.schema, kind.table = strings.Clone(kind.db), strings.Clone(kind.schema), strings.Clone(kind.table)
	w.sightings[kind] = w.decode(rec)
	return w.sightings[kind]
}

// decode returns the columns of a record before the transforms, or nil. It reports the erased ones among them.
func (w *columnWatch) decode(rec *connectors.Record) *sighting {
	whole := *rec
	whole.JoinValue()
	connectors.Recycle(w.scrubber.Decoder())
	changes, err := w.scrubber.Decode(&whole)
	if err != nil {
		return nil
	}
	if len(changes) == 0 {
		return nil
	}

	s := newSighting(&w.scrubber.Open(changes)[0], w.o.Partitions)
	if s == nil {
		return nil
	}

	for _, ban := range w.bans {
		if ban.appliesTo(s.table) {
			w.reportEmptied(ban, s.names)
		}
	}
	return s
}

// newSighting describes the columns of a change in a topic with some partitions. It returns nil if the change has no row.
func newSighting(c *connectors.Change, partitions int32) *sighting {
	isFlattened := c.Source != nil && c.Source.Connector == "unknown" // its producer may leave out NULLs
	// OmittedGone means that a column which the row omits does not exist in the source table.
	s := &sighting{whole: c.Omitted == connectors.OmittedGone && !isFlattened, ids: map[string]pgcolumn.ID{}}
	row := c.After
	if row.IsZero() {
		row = c.Before
		s.whole = false // the old values of a delete may be only those of the key
	}
	if row.IsZero() {
		return nil
	}
	if c.Source != nil {
		s.source = strings.Clone(c.Source.Name)
		s.table = scrub.TableName(c.Source)
	}

	withRow := *c
	withRow.After = row
	s.partial = !s.whole && (c.Op == connectors.Update || c.Op == connectors.Delete)
	s.isDocument = cdc.FromMongoDB(&withRow)
	// If the first record of a partition shows that its table had rows before, that may be an older table under a new name.
	s.hadRows = cdc.FollowsRows(c, partitions)
	s.isOwn = cdc.FromOwnSource(c)
	s.isForeign = cdc.FromOtherTool(&withRow)

	for _, name := range row.Shape.Names {
		name = strings.Clone(name)
		s.names = append(s.names, name)
		s.ids[name] = pgcolumn.IDOf(row.Shape.Declared[name].Postgres)
	}

	if !c.Key.IsZero() {
		for _, name := range c.Key.Shape.Names {
			s.key = append(s.key, strings.Clone(name))
		}
	}

	return s
}

// watchColumns makes the partition apply the column bans among some others, and look at every kind of row again.
func (g *Guard) watchColumns(bans *Bans) (err error) {
	if g.scrubber == nil {
		g.scrubber, err = g.topic.newScrubber()
		if err != nil {
			return err
		}
	}
	g.columns = newColumnWatch(&g.topic.opts, bans, g.scrubber)
	g.applyColumnBans()
	return nil
}

// applyColumnBans makes the partition edit its records with the bans of its watch.
func (g *Guard) applyColumnBans() {
	bans := *cmp.Or(g.bans, New())
	bans.columns = g.columns.bans
	g.bans = &bans
}
