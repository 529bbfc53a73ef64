package gather

import (
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// FoldEvent converts e to a fold.Event with its images.
func (g *Gatherer) FoldEvent(e *Event) fold.Event {
	c := g.Peek(e)
	fe := fold.Event{
		Stamp: e.Stamp,
		Sub:   c.Sub,
		Op:    e.Op,
		TsUs:  Micros(c),
		Tx:    fold.TxKey(c),
		From:  g.OldKey(e),
		To:    g.NewKey(e),
	}
	if e.Stamp.Pos == "" || g.SeveralTopics() {
		fe.Stamp.Ts = fe.TsUs
	}

	if e.Stamp.Pos != "" && hasOrigin(c) {
		fe.Stamp.Ts = recordMicros(c)
	}

	if e.Stamp.Pos == "" {
		g.warnUnordered(c, e.Stamp)
	}

	if e.Op != connectors.Delete {
		fe.FollowsLog = e.Op == connectors.Read && g.followsLog(c)
		fe.Image = g.Image(c, c.After, c.Key)
		if us, ok := g.OwnStart(fe.Image); ok {
			fe.TsUs = us
		}
		return fe
	}

	if g.Table.Soft() {
		fe.Image = &fold.Image{Meta: g.metaOf(c)}
	}

	if g.CarriesOldRow(e) && c.Kind == connectors.RowChange {
		fe.Before = g.Image(c, c.Before, c.Key)
		fe.Before.Stamp = e.Stamp
		fe.Before.Meta = g.metaOf(c)
		if g.hasOnlyTheKey(c.Before) {
			g.omitMissing(fe.Before, c.Before)
		}
	}

	return fe
}

// hasOnlyTheKey reports whether an old row has no values besides its key and those that Sluice has added. Some producers send such rows
// with their deletes. A decoder takes them for full ones, since it does not know the table.
func (g *Gatherer) hasOnlyTheKey(row connectors.Row) bool {
	for i, name := range row.Shape.Names {
		if !fold.Unknown(&row.Values[i]) && !slices.Contains(g.Table.Keys, name) && !g.isAdded(name, row.Values[i]) {
			return false
		}
	}
	return g.Table.Keyed()
}

// isAdded reports whether a value describes the Kafka record, or is the default that Backfill gives to rows that are older than its column.
func (g *Gatherer) isAdded(name string, v connectors.Value) bool {
	if slices.Contains(g.Table.Inserted, name) {
		return true
	}

	i := g.Table.Columns.BySource(name)
	if i < 0 {
		return false
	}
	column := &g.Table.Columns.Source[i]
	return column.Backfill != nil && v.Equal(column.Backfill.Value(column.Type))
}

// omitMissing marks the columns that a row lacks as unknown in its image, so that the stored row supplies them.
func (g *Gatherer) omitMissing(img *fold.Image, row connectors.Row) {
	for i, from := range g.Table.Columns.Plan(row).Src {
		if from < 0 && from != evolve.LeftOut && !g.Table.IsKeyCol(i) {
			img.Vals[i] = connectors.UnavailableValue()
		}
	}
}

// warnUnordered warns once about changes that have neither position nor time after a higher partition has appeared. If the topic has
// gained it, a key may have moved there, and offsets are not comparable across partitions. A tombstone record never has either, so
// it says nothing about the topic's events.
func (g *Gatherer) warnUnordered(c *connectors.Change, st fold.Stamp) {
	if c.Kind == connectors.Tombstone || c.SourceTsNs != 0 || st.Part>>fold.PartitionBits < 2 || g.Table.WarnedOrder {
		return
	}
	g.Table.WarnedOrder = true
	g.Table.Log.Warn("the topic has events in several partitions, and they carry neither a source log position nor a source time. If a key "+
		"changes its partition, as when partitions are added, its changes are ordered by record timestamp. To avoid that, configure the "+
		"source to send them (with ExtractNewRecordState: add.fields), or replace COLUMN with an ordering column and run: "+
		g.Table.Rebuild("silver.sequence.by", "COLUMN"),
		"topic", c.Record.Topic)
}

// Image converts a row to the table's source columns and their types. Values that do not fit are rescued.
func (g *Gatherer) Image(c *connectors.Change, row, key connectors.Row) *fold.Image {
	cols := g.Table.Columns
	plan := g.Table.Columns.Plan(row)
	img := &fold.Image{Vals: make([]connectors.Value, len(cols.Source)), Meta: g.metaOf(c), Table: g.SourceOf(c)}
	img.Surplus = cols.Surplus(row)
	img.Floors = g.floorsOf(c, row)
	null := connectors.NullValue()
	if g.ignoresNulls(c) {
		null = connectors.UnavailableValue()
	}

	var wallClocks []int
	for i := range cols.Source {
		col := &cols.Source[i]
		s := plan.Src[i]
		if s == evolve.LeftOut {
			img.Vals[i] = connectors.NullValue()
			continue
		}

		if s < 0 {
			if v := key.Get(col.Source); g.Table.IsKeyCol(i) && v.State != connectors.Absent {
				img.Vals[i], _ = keyValue(key, key.Shape.Index(col.Source), col.Type)
				continue
			}
			if c.Omitted == connectors.OmittedNull {
				img.Vals[i] = null
			} else if c.Omitted == connectors.OmittedGone && plan.Whole {
				img.Vals[i] = *g.Table.RowWriter().Default(i)
			}

			continue
		}

		v, original, lost := row.Values[s], row.Values[s], false
		if from := plan.From[i]; from.Kind >= schema.Array && v.State == connectors.Present {
			v, lost = evolve.Reshape(v, from, col.Type)
		}

		if v.State != connectors.Present {
			img.Vals[i] = v
			if v.State == connectors.Null && !g.Table.IsKeyCol(i) {
				img.Vals[i] = null
			}
			continue
		}

		if col.JSON != nil && v.Kind == schema.String {
			var rescued string
			img.Vals[i], rescued = cols.ReadJSON(i, v.Str)
			if rescued != "" {
				img.SetRescue(i, rescued)
			}
			continue
		}

		if col.Type.Kind == schema.String && v.Kind != schema.String {
			v = g.timeOfDay(v, row.Shape, i)
		}

		part := g.Table.PartitionedBy(i)
		if col.Type.Kind == schema.String && v.Kind != schema.String && cdc.IsDocument(row.Shape) && !g.Table.IsKeyCol(i) {
			v, _ = evolve.FieldText(v)
		}

		if conv, ok := col.Convert(v); ok && (!part || known.ValidPartitionValue(&conv, col.Type)) {
			img.Vals[i] = conv
			if lost {
				img.SetRescue(i, string(columnar.AppendTypedJSON(nil, original, plan.From[i])))
			}
			continue
		}

		if g.Table.IsKeyCol(i) || (part && v.Kind != schema.String) {
			if conv, ok := known.KeyConvert(v, col.Type); ok {
				img.Vals[i] = conv
				continue
			}
		}

		if clock, ok := g.wallClock(v, i); ok {
			img.Vals[i] = clock
			wallClocks = append(wallClocks, i)
			continue
		}

		if conv, ok := g.convertExactly(v, row.Shape, i); ok {
			img.Vals[i] = conv
			continue
		}
		img.Vals[i] = connectors.NullValue()
		img.SetRescue(i, string(columnar.AppendTypedJSON(nil, original, plan.From[i])))
	}

	for _, i := range wallClocks {
		g.alignPeriods(img, i)
	}

	for _, r := range row.Rescued() {
		if r.Column < len(row.Shape.Names) {
			if i := cols.BySource(row.Shape.Names[r.Column]); i >= 0 && plan.Src[i] >= 0 {
				if original := &row.Values[r.Column]; cols.Source[i].Type.Kind == schema.String && plan.From[i].Kind != schema.String &&
					original.Kind < schema.String && (original.State == connectors.Present || !g.Table.IsKeyCol(i)) {
					img.Vals[i] = connectors.Text(r.Text) // an infinite date, or a number with all its digits
					continue
				}

				if img.Vals[i].State == connectors.Unavailable {
					img.Vals[i] = connectors.NullValue()
				}
				img.SetRescue(i, columnar.TextJSON(r.Text))
				g.showInfinity(img, i)
			}
		}
	}

	return img
}

// showInfinity gives a column the time that stands for its rescued value, if that is infinite.
func (g *Gatherer) showInfinity(img *fold.Image, col int) {
	m := g.Table
	bound, isInfinite := fold.Infinite(m.Columns.Source[col].Type.Kind, img.Rescue[col])
	if !isInfinite {
		return
	}

	identifies := m.IsKeyless() || m.IsKeyCol(col) // Release 0.12 would not recognize such a row.
	if !identifies || m.MayUseNewForms == nil || m.MayUseNewForms() {
		img.Vals[col] = bound
	}
}

// convertExactly converts a value of another type that its column can hold exactly, such as "6.50" in a decimal column. Values that
// identify a row are not converted, because stored hashes depend on them. Nor are those of documents, in which 5 and "5" differ.
func (g *Gatherer) convertExactly(v connectors.Value, of *connectors.Shape, col int) (connectors.Value, bool) {
	m := g.Table
	if m.IsKeyless() || m.IsKeyCol(col) || cdc.IsDocument(of) {
		return v, false
	}

	t := m.Columns.Source[col].Type
	conv, ok := smt.ConvertExactly(v, t)
	staysText := v.Kind == schema.String && t.Kind == schema.String // Convert would make NULL of an empty partition value
	if !ok && !staysText && m.Columns.IsFixed(col) && max(v.Kind, t.Kind) < schema.Array {
		conv, ok = smt.ColumnType{Type: t}.Convert(v)
	}
	return conv, ok && (!m.PartitionedBy(col) || known.ValidPartitionValue(&conv, t))
}

// ignoresNulls reports whether NULLs in c count as omitted (silver.ignore.null.updates). That applies to updates, and to the before image
// of a delete, which describes the row that updates produced.
func (g *Gatherer) ignoresNulls(c *connectors.Change) bool {
	return g.Table.Config.SilverIgnoreNullUpdates && g.Table.Keyed() && (c.Op == connectors.Update || c.Op == connectors.Delete)
}

func (g *Gatherer) metaOf(c *connectors.Change) fold.Meta {
	m := fold.Meta{Op: OpLetter(g.opOf(c)), TsUs: Micros(c), EventID: c.Record.EventID()}
	if c.Kind == connectors.Tombstone {
		m.Op = 'd'
	}
	return m
}

// opOf returns the effect of c on its key. An update that moves a row to another key is an insert there. Debezium sends it as one, but
// formats with a single event for both halves do not. Histories need this, because an update inherits from the previous version. SCD 1
// finds the old key's row for updates too, and more of it when partitions lag.
func (g *Gatherer) opOf(c *connectors.Change) connectors.Op {
	if c.Op == connectors.Update && c.OldKey().Shape != nil {
		return connectors.Insert
	}
	return c.Op
}

// OpLetter returns the value of column _cdc_operation for an operation.
func OpLetter(o connectors.Op) byte {
	switch o {
	case connectors.Insert:
		return 'c'
	case connectors.Read:
		return 'r'
	case connectors.Delete:
		return 'd'
	}
	return 'u'
}

// LetterOp returns the operation that produces a row with the given _cdc_operation.
func LetterOp(letter byte) connectors.Op {
	switch letter {
	case 'c':
		return connectors.Insert
	case 'r':
		return connectors.Read
	}
	return connectors.Update
}

// Micros returns the _cdc_timestamp of c: the source commit time, or the Kafka time if there is none.
func Micros(c *connectors.Change) int64 {
	ns := c.SourceTsNs
	if ns == 0 {
		return c.Record.TimestampMs * 1000
	}
	us := ns / 1000
	if ns%1000 < 0 {
		us--
	}
	return us
}

// OriginOf identifies the key change that moved the row of e away from the key from.
func OriginOf(e *Event, from fold.Hash) string {
	fe := fold.Event{Stamp: e.Stamp, Tx: fold.TxKey(e.Unpack())}
	return fe.Origin(from)
}

// RowGaps reports whether an event omits values, including those of columns that the table does not have yet.
func (g *Gatherer) RowGaps(e *Event) bool {
	if e.Prototype().Omitted == connectors.OmittedUnchanged {
		return true
	}
	values := g.Peek(e).After.Values
	for i := range values {
		if fold.Gaps(&values[i]) {
			return true
		}
	}

	return false
}

// ToRow converts an image for storage in the state. If omittable is set, it keeps only the columns that the source may omit. Only values
// of variable size can be unavailable.
func (g *Gatherer) ToRow(img *fold.Image, omittable bool) *mergestate.Row {
	if img == nil {
		return nil
	}

	omittable = omittable && !g.Table.Compressed && !g.Table.Columns.CarriesAbsent()
	r := &mergestate.Row{
		Stamp:      img.Stamp,
		Meta:       img.Meta,
		Table:      g.ExplicitTableOf(img),
		Origin:     img.Origin,
		Deleted:    img.Deleted,
		Unresolved: img.Unresolved,
	}

	n := len(img.Vals)
	r.Names, r.Values = make([]string, 0, n), make([]connectors.Value, 0, n)
	r.Rescue, r.From = make([]string, 0, n), make([]*fold.Stamp, 0, n)
	for i := range img.Vals {
		col := &g.Table.Columns.Source[i]
		if omittable {
			switch col.Type.Kind {
			case schema.String, schema.Binary, schema.Decimal, schema.Array, schema.Map, schema.Struct:
			default:
				continue
			}
		}

		r.Names = append(r.Names, col.Source)
		r.Values = append(r.Values, img.Vals[i])
		r.Rescue = append(r.Rescue, img.Rescue[i])
		var from *fold.Stamp
		if s, ok := img.From[i]; ok {
			from = &s
		}
		r.From = append(r.From, from)
	}

	for _, name := range slices.Sorted(maps.Keys(img.Surplus)) { // like a rescued value of a column that does not exist
		r.Names = append(r.Names, lakeformat.UnescapeColumn(name))
		r.Values = append(r.Values, connectors.NullValue())
		r.Rescue = append(r.Rescue, img.Surplus[name])
		r.From = append(r.From, nil)
	}

	return r
}

// putRescued gives an image a value that was rescued when it was stored. The column may have been widened since, and then takes it.
// A JSON string stays rescued, because it may be a string of a document that only looks like a time or a number.
func (g *Gatherer) putRescued(img *fold.Image, col int, raw string) {
	m := g.Table
	t := m.Columns.Source[col].Type
	if layout := m.Columns.Source[col].JSON; layout != nil {
		img.Vals[col], raw = evolve.Reread(img.Vals[col], raw, t, layout)
		if raw != "" {
			img.SetRescue(col, raw)
		}
		return
	}

	if m.Columns.Source[col].Typing == evolve.Retyped {
		img.Vals[col] = evolve.RescuedText(raw)
		return
	}

	identifies := m.IsKeyless() || m.IsKeyCol(col) || m.PartitionedBy(col)
	isText := strings.HasPrefix(raw, `"`) || t.Kind == schema.String
	if v, fits := evolve.Restore(raw, t); fits && !identifies && !isText {
		img.Vals[col] = v
		return
	}
	img.SetRescue(col, raw)
}

// FromRow is the inverse of ToRow. Columns that were not kept are absent.
func (g *Gatherer) FromRow(r *mergestate.Row) *fold.Image {
	if r == nil {
		return nil
	}

	img := &fold.Image{
		Vals:       make([]connectors.Value, len(g.Table.Columns.Source)),
		Stamp:      r.Stamp,
		Meta:       r.Meta,
		Origin:     r.Origin,
		Deleted:    r.Deleted,
		Unresolved: r.Unresolved,
		Table:      record.Topics(g.Table.State.Topics).TableOf(record.EventTopic(r.Meta.EventID), r.Table),
	}

	var surplus evolve.Rescue
	for i, n := range r.Names {
		k := g.Table.Columns.BySource(n)
		if k < 0 {
			if r.Rescue != nil && r.Rescue[i] != "" {
				surplus.PutRaw(evolve.EscapeName(n), r.Rescue[i])
			}
			continue
		}

		v, ok := g.Table.Columns.Source[k].Convert(r.Values[i])
		if !ok {
			v = connectors.NullValue()
			img.SetRescue(k, string(columnar.AppendJSON(nil, r.Values[i])))
		}

		img.Vals[k] = v
		if r.Rescue != nil && r.Rescue[i] != "" {
			g.putRescued(img, k, r.Rescue[i])
		}
		if r.From != nil && r.From[i] != nil {
			img.SetFrom(k, *r.From[i])
		}
	}

	img.Surplus = surplus
	if r.Guess {
		img.MarkGuessed()
	}
	return img
}
