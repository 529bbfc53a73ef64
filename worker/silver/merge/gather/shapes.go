package gather

import (
	"cmp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// maxSightings limits the shapes that one merge compares. Documents can have a shape each.
const maxSightings = 256

// Sighting is a shape, which is a list of columns, that new rows of a merge have.
//
// Only the first row in a run of one shape is examined. If rows at the times 1 to 5 have the shapes A A B A A, then the sighting of A has
// FirstUs 1 and LastUs 4.
type Sighting struct {
	// Change is the oldest change that began a run of such rows, with the names of the source.
	Change *connectors.Change
	// FirstUs is its time, and LastUs the time at which the newest run began, both in microseconds.
	FirstUs, LastUs int64
}

// shapes holds the shapes that a Gatherer has met.
type shapes struct {
	sightings []Sighting
	sighted   map[*connectors.Shape]int // index in sightings
	lastAfter *connectors.Shape
	removed   []*connectors.Shape // of complete before images
	// spelled caches evolve.Columns.Spell for the last after image, before image and key.
	spelled [3]struct {
		from, to *connectors.Shape
		gen      int
	}
}

// named notes the shapes of c, and returns c with its columns spelled as the table knows them. If the table has the column email, a change
// with EMAIL is returned as a copy with email. c itself is never modified.
func (g *Gatherer) named(c *connectors.Change) *connectors.Change {
	if cdc.FromMongoDB(c) {
		g.Table.Columns.ExpectDocuments()
	}
	if c.After.Shape != g.lastAfter && c.After.Shape != nil && c.Kind == connectors.RowChange {
		g.sight(c)
	}
	if s := c.Before.Shape; s != c.After.Shape && c.BeforeQuality == connectors.BeforeFull && s != nil && len(g.removed) < maxSightings &&
		!slices.Contains(g.removed, s) {
		g.removed = append(g.removed, s)
	}

	after := g.spell(0, c.After.Shape)
	before := g.spell(1, c.Before.Shape)
	key := g.spell(2, c.Key.Shape)
	if after == c.After.Shape && before == c.Before.Shape && key == c.Key.Shape {
		return c
	}

	copied := *c
	copied.After.Shape, copied.Before.Shape, copied.Key.Shape = after, before, key
	from, to := c.OldKey(), c.NewKey()
	from.Shape, to.Shape = g.spell(2, from.Shape), g.spell(2, to.Shape)
	copied.SetKeyHints(from, to)
	return &copied
}

// spell returns s with the table's names for its columns. slot is the index in g.spelled, whose entry is valid until the columns change.
func (g *Gatherer) spell(slot int, s *connectors.Shape) *connectors.Shape {
	if s == nil {
		return nil
	}
	last, cols := &g.spelled[slot], g.Table.Columns
	if last.from != s || last.gen != cols.Gen {
		last.from, last.to = s, cols.Spell(s)
		last.gen = cols.Gen
	}
	return last.to
}

// sight records that c begins a run of rows with another shape. Changes that were merged before are not new, and leave no Sighting.
func (g *Gatherer) sight(c *connectors.Change) {
	if g.lastAfter != nil && g.lastAfter.Declared != nil {
		g.Table.Columns.Spell(g.lastAfter) // the columns that its last row has added learn their aliases
	}
	g.lastAfter = c.After.Shape
	if g.Merged {
		return
	}
	us := Micros(c)

	if i, ok := g.sighted[c.After.Shape]; ok {
		s := &g.sightings[i]
		s.LastUs = max(s.LastUs, us)
		if us < s.FirstUs {
			s.Change, s.FirstUs = g.retain(c), us
		}
	} else if len(g.sightings) < maxSightings {
		if g.sighted == nil {
			g.sighted = map[*connectors.Shape]int{}
		}
		g.sighted[c.After.Shape], g.sightings = len(g.sightings), append(g.sightings, Sighting{g.retain(c), us, us})
	}
}

// Sightings returns the shapes of the new rows so far, oldest first.
func (g *Gatherer) Sightings() []Sighting {
	return slices.SortedStableFunc(slices.Values(g.sightings), func(a, b Sighting) int { return cmp.Compare(a.FirstUs, b.FirstUs) })
}

// Backfills reports whether a row that lacks a column gets the column's default b. st is the row's place in the source's log, and us its
// time, which decides if there are no positions to compare.
//
// Suppose that an event at position 100 has the column. A row at 90 is from before ADD COLUMN, so the database has given it the default. A
// row at 110 is from after DROP COLUMN, and gets none unless b.Always is set.
func Backfills(b *evolve.Backfill, st fold.Stamp, us int64) bool {
	if with, err := fold.Parse(string(b.Sequence)); err == nil && with.Pos != "" && st.Pos != "" {
		return b.Always || fold.Compare(st, with) < 0
	}
	return b.Always || us <= b.Us
}

// FromApplication reports whether a change is a record with a schema, and shows no sign of a database. Its topic may have old and new
// versions of the schema in any order, since producers are upgraded one by one.
func FromApplication(c *connectors.Change) bool {
	return c.Position == "" && !cdc.Relational(c.Source) && !cdc.FromMongoDB(c) && !c.After.IsZero() && c.After.Shape.Types != nil
}

// getsDefault reports whether an event that lacks a column gets its default.
func (g *Gatherer) getsDefault(e *Event, b *evolve.Backfill) bool {
	c := g.Peek(e)
	if !FromApplication(c) || c.Omitted == connectors.OmittedUnchanged || g.Table.Config.EvolveDrop == evolve.Ignore {
		return c.Omitted == connectors.OmittedGone && Backfills(b, e.Stamp, Micros(c))
	}

	// An application's records have no such order, since an old producer may write at any time. They get the default unless they are of
	// another record type: a default of OrderPlaced does not apply to OrderShipped.
	record := c.After.Shape.Record
	return record == b.Record || record == "" || b.Record == ""
}

// Backfill completes the rows of the events that are older than a column with its default. Call it after the last Add.
//
// For example, a merge has the row {id: 1}, and then, after ADD COLUMN tier DEFAULT 'free', the row {id: 2, tier: 'pro'}. The database
// sends no event for the first row, so Backfill makes it {id: 1, tier: 'free'}.
func (g *Gatherer) Backfill() {
	cols := g.Table.Columns
	type step struct {
		from *connectors.Shape
		col  int
	}

	// Rows that have shared a shape also share the wider one, because shapes are compared and cached by their addresses.
	var wider map[step]*connectors.Shape
	for k := range cols.Source {
		col := &cols.Source[k]
		if col.Backfill == nil {
			continue
		}

		var has *connectors.Shape // the last shape with the column
		lacks := func(s *connectors.Shape) bool {
			if s != has && s.Index(col.Source) >= 0 {
				has = s
			}
			return s != has && s != nil
		}

		if !g.Merged && !g.mayLack(col.Source) {
			continue
		}

		value := col.Backfill.Value(col.Type)
		complete := func(r *connectors.Row) {
			to := wider[step{r.Shape, k}]
			if to == nil {
				if wider == nil {
					wider = map[step]*connectors.Shape{}
				}
				to = withColumn(r.Shape, col.Source, col.Type)
				wider[step{r.Shape, k}] = to
			}
			r.Shape, r.Values = to, append(slices.Clip(r.Values), value)
		}

		for i := range g.Events {
			e := &g.Events[i]
			afterShape, beforeShape := e.shapes()
			after, before := lacks(afterShape), e.Prototype().BeforeQuality == connectors.BeforeFull && lacks(beforeShape)
			if (!after && !before) || !g.getsDefault(e, col.Backfill) {
				continue
			}

			copied := *e.Unpack()
			if after {
				complete(&copied.After)
			}
			if before {
				complete(&copied.Before)
			}
			e.Change, e.gen = &copied, 0
		}
	}
}

// mayLack reports whether a row image of the merge may lack a column. A list of shapes that has reached its limit may be incomplete, so the
// answer is then yes.
func (g *Gatherer) mayLack(source string) bool {
	cols := g.Table.Columns
	lacks := func(s *connectors.Shape) bool { return cols.Spell(s).Index(source) < 0 }
	return len(g.sightings) == maxSightings ||
		slices.ContainsFunc(g.sightings, func(s Sighting) bool { return lacks(s.Change.After.Shape) }) ||
		len(g.removed) == maxSightings || slices.ContainsFunc(g.removed, lacks)
}

// withColumn returns s with a further column.
func withColumn(s *connectors.Shape, name string, t schema.Type) *connectors.Shape {
	out := &connectors.Shape{Names: append(slices.Clip(s.Names), name), Declared: s.Declared, Record: s.Record}
	if s.Types != nil {
		out.Types = append(slices.Clip(s.Types), t)
	}
	if s.Forms != nil {
		out.Forms = append(slices.Clip(s.Forms), "")
	}
	return out
}
