package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
)

// A value's *kind* is its basic type, such as long or string. Examining a row is slow, so the FastPathCheck keeps a *verdict* for each
// shape, with the kinds that have fitted so far. Further rows with those kinds pass at once.

// maxFastPathShapes limits the shapes that a FastPathCheck remembers, and maxVerdicts those for which it learns the kinds of values.
const maxFastPathShapes, maxVerdicts = 4096, 256

// Events with optional fields hardly ever repeat a shape. After firstSamples shapes, a merge sees only those that bring a name. The
// FastPathCheck remembers maxSampledNames of these.
const firstSamples, maxSampledNames = 16, 4096

// FastPathCheck finds the ordinary events of an appended table without a key: those that a merge would store without changing the columns,
// rescuing a value, or dropping the event. It works on a table of its own, so that the reader of a Kafka partition can use it while the
// real one is merged.
type FastPathCheck struct {
	gatherer  Gatherer
	retention known.Retention
	// generation is the count of schema changes (Columns.Gen) at the start. No row is ordinary once the FastPathCheck's columns have changed.
	generation int
	// readsValues reports whether a value of the right kind may still not fit, as in a partition column or a nested column of JSON.
	readsValues bool

	taken     map[*connectors.Shape]*verdict // the shapes of which a row was ordinary
	sampled   map[string]bool                // the fields and nested members of those that were novel
	last      *verdict                       // that of the newest such row
	lastTable string                         // the source table of that row
}

// NewFastPathCheck returns a FastPathCheck that becomes the only user of the table's columns.
func NewFastPathCheck(t *known.Table, nowMs int64) *FastPathCheck {
	return &FastPathCheck{
		gatherer:    Gatherer{Table: t, State: t.State, NowMs: nowMs},
		retention:   t.Retention(nowMs),
		generation:  t.Columns.Gen,
		readsValues: readsValues(t),
		taken:       map[*connectors.Shape]*verdict{},
		sampled:     map[string]bool{},
	}
}

// Row sets r to the row of an ordinary change, except for its stamp (_cdc_sequence). isNovel reports that its shape or its source table is
// new, so that a merge should see the change too.
func (check *FastPathCheck) Row(c *connectors.Change, r *record.Row) (isOrdinary, isNovel bool) {
	if !isPlainInsert(c) || check.gatherer.Table.Columns.Gen != check.generation {
		return false, false
	}

	v := check.last
	if v == nil || v.shape != c.After.Shape {
		v = check.taken[c.After.Shape]
	}
	if v == nil || v.kinds == nil || v.origin != originOfRow(c) || v.table != check.lastTable || !v.kinds.cover(c.After.Values) {
		return check.examine(c, r, v)
	}

	check.last = v
	setChange(r, c)
	r.Source = v.sourceText
	return check.retention.KeepsChange(c), false
}

// examine is Row for a plain insert about which nothing is known yet. v is nil if no row of its shape was ordinary.
func (check *FastPathCheck) examine(c *connectors.Change, r *record.Row, v *verdict) (isOrdinary, isNovel bool) {
	g, shape := &check.gatherer, c.After.Shape
	isKnown := v != nil
	if !isKnown && !check.admits(shape) {
		return false, false
	}

	c = g.typed(c)
	takes, jsonFits := g.Table.Columns.Takes(c.After, isKnown)
	if !takes || g.Table.Columns.Gen != check.generation || !check.retention.KeepsChange(c) {
		return false, false
	}

	setChange(r, c)
	// A whole row is written straight from its change. Any other is first converted to an image, which has a value for each column.
	if !g.wholeRow(&Event{Change: c}, jsonFits) {
		r.Change, r.Image = nil, g.Image(c, c.After, c.Key)
	}
	table := g.SourceOf(c)
	if !storesAll(r.Image) || !check.setSource(r, c.Record.Topic, table) {
		return false, false
	}

	isNovel = table != check.lastTable
	if !isKnown {
		isNovel = check.addShape(c) || isNovel
	} else if r.Image == nil && check.kindsDecide(shape, jsonFits) {
		v.learn(c, table, r.Source)
	}

	check.last, check.lastTable = v, table
	return true, isNovel
}

// addShape notes the unknown shape of an ordinary change, and reports whether a merge must see it.
func (check *FastPathCheck) addShape(c *connectors.Change) (isNovel bool) {
	shape := c.After.Shape
	// In an application's event without a schema, it means nothing which fields occur together.
	onlyNamesMatter := shape.Types == nil && c.Omitted == connectors.OmittedNull && c.Source != nil &&
		c.Source.Connector == config.AppendFormat
	if !onlyNamesMatter || len(check.taken) < maxVerdicts {
		check.taken[shape] = &verdict{shape: shape}
	}

	return !onlyNamesMatter || check.addNames(shape) || len(check.taken) <= firstSamples
}

// addNames reports whether a shape has a name that no earlier one has had. Declared also shows what the settings have removed.
func (c *FastPathCheck) addNames(shape *connectors.Shape) (hasNew bool) {
	add := func(name string) {
		if c.sampled[name] {
			return
		}
		hasNew = true
		if len(c.sampled) < maxSampledNames {
			c.sampled[name] = true
		}
	}

	for _, name := range shape.Names {
		add(name)
	}

	for name, declared := range shape.Declared {
		add(name)
		for _, member := range declared.Members {
			add(member.Path)
		}
	}
	return hasNew
}

// kindsDecide reports whether a whole row would have been ordinary with any other values of the same kinds. jsonFits is the result of
// Takes, which sets it for a row without types only if each value has a column of its kind or needs none.
func (c *FastPathCheck) kindsDecide(shape *connectors.Shape, jsonFits bool) bool {
	return !c.readsValues && len(c.taken) <= maxVerdicts && c.gatherer.Table.Columns.AsSent(shape) && (jsonFits || shape.Types != nil)
}

func setChange(r *record.Row, c *connectors.Change) {
	*r = record.Row{}
	r.Change = c
	r.Op = OpLetter(c.Op)
	r.TsUs = Micros(c)
}

func isPlainInsert(c *connectors.Change) bool {
	inserts := c.Kind == connectors.RowChange && c.Op == connectors.Insert && !c.After.IsZero() && c.After.Rescued() == nil
	return inserts && c.Key.IsZero() && c.Position == "" && c.Snapshot == connectors.NotSnapshot
}

// admits reports whether a shape names the columns as the table does, and lacks none whose default a merge would fill in.
func (c *FastPathCheck) admits(shape *connectors.Shape) bool {
	columns := c.gatherer.Table.Columns
	if len(c.taken) >= maxFastPathShapes || cdc.IsDocument(shape) {
		return false
	}

	for i := range columns.Source {
		if column := &columns.Source[i]; column.Backfill != nil && shape.Index(column.Source) < 0 {
			return false
		}
	}
	return columns.Spell(shape) == shape
}

// storesAll reports whether the values of an image, which may be nil, are all in their columns: none has the wrong type (Rescue), is beyond
// silver.columns.max (Surplus), or needs an entry in _cdc_carried (Noted).
func storesAll(image *fold.Image) bool {
	return image == nil || (len(image.Rescue) == 0 && len(image.Surplus) == 0 && !image.Noted())
}

// setSource makes a row name its source table unless its topic implies that. It reports false if the table has no column for it yet.
func (c *FastPathCheck) setSource(r *record.Row, topic, table string) bool {
	g := &c.gatherer
	explicit := g.ExplicitTable(topic, table)
	if explicit == "" {
		return true
	}

	r.Source = record.SourceText(explicit)
	return g.Table.Columns.Schema.Index(lakeformat.ColSource) >= 0
}
