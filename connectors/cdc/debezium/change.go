package debezium

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

// Headers that link the two halves of a key change.
const (
	headerOldKey = "__debezium.oldkey"
	headerNewKey = "__debezium.newkey"
)

// buildChange turns the decoded envelope into a change.
func (d *Decoder) buildChange(c *connectors.Change, rec *connectors.Record, embedded *compiledSchema) error {
	e := &d.envelopeFields
	op := e.text[envOp]
	if op == "" || e.text[envSource] == "" || d.sourceFields.text[srcConnector] == "" {
		if !d.bare() {
			return d.control(c, rec, embedded)
		}
		op = d.bareOp()
		d.bareSource(rec)
	}

	if e.text[envSource] != "" && e.text[envSource][0] != '{' {
		return connectors.Poison(connectors.ClassIncomplete, "source is not an object")
	}
	src, err := d.source()
	if err != nil {
		return err
	}
	c.Source = &src.Source

	switch op {
	case `"c"`, `"i"`: // Cassandra's documentation uses i
		c.Op, c.OpText = connectors.Insert, "c"
	case `"u"`:
		c.Op, c.OpText = connectors.Update, "u"
	case `"d"`:
		c.Op, c.OpText = connectors.Delete, "d"
	case `"r"`:
		c.Op, c.OpText = connectors.Read, "r"
	case `"t"`:
		c.Op = connectors.Truncate
		c.OpText = "t"
		c.Kind = connectors.TruncateTable
	case `"m"`:
		c.Op = connectors.Message
		c.OpText = "m"
		c.Kind = connectors.Control
		c.ControlKind = connectors.LogicalMessage
	default:
		return connectors.Poison(connectors.ClassUnknown, "op is %s, not one of c u d r t m", op)
	}

	if e.text[envTx] != "" {
		tx, err := d.transaction(e.text[envTx], src.engine)
		if err != nil {
			return err
		}
		c.SetTx(tx)
	}

	var plain, ok bool
	c.CaptureTsNs, plain, ok = e.captureTime()
	if !ok {
		return connectors.Poison(connectors.ClassBadValue, "ts_ms, ts_us or ts_ns is not an integer")
	}
	c.SourceTsNs, c.SourceTsDigits, ok = d.sourceTime(src.engine)
	if !ok {
		return connectors.Poison(connectors.ClassBadValue, "source.ts_ms, ts_us or ts_ns is not an integer")
	}

	c.Snapshot = d.snapshotKind()
	if err = d.recordKey(c, rec, src.engine); err != nil {
		return err
	}

	if c.Kind == connectors.RowChange {
		if err = d.images(c, src, embedded); err != nil {
			return err
		}
		rescueShapes(c, e.text[envAfter])
	}

	if c.Op == connectors.Message {
		if err = d.description(c, embedded); err != nil {
			return err
		}
	}
	if err = d.position(c, src.engine); err != nil {
		return err
	}
	if src.signal && c.Kind == connectors.RowChange && isSignal(c) {
		c.Kind, c.ControlKind = connectors.Control, connectors.Signal
	}

	c.Raw.Before, c.Raw.After = e.text[envBefore], e.text[envAfter]
	c.Raw.Source, c.Raw.Transaction = e.text[envSource], e.text[envTx]
	if embedded != nil {
		c.Raw.Schema = embedded.text
	}
	c.Raw.Complete = plain && e.others == 0 && e.set&^complete == 0
	return nil
}

// complete is the set of members that Rebuild can write.
const complete = 1<<envBefore | 1<<envAfter | 1<<envSource | 1<<envTx | 1<<envOp | 1<<envTsMs | 1<<envTsUs | 1<<envTsNs

// isSignal reports whether a row belongs to a signal table, judged by its columns.
func isSignal(c *connectors.Change) bool {
	row := c.After
	if row.IsZero() {
		row = c.Before
	}
	if row.IsZero() { // a delete that carries only the key
		return true
	}
	return len(row.Shape.Names) == 3 && row.Shape.Index("id") >= 0 && row.Shape.Index("type") >= 0 && row.Shape.Index("data") >= 0
}

// images fills After and Before.
func (d *Decoder) images(c *connectors.Change, src *source, embedded *compiledSchema) error {
	e := &d.envelopeFields
	if src.engine == engineMongo {
		return d.documents(c)
	}
	if t := e.text[envAfter]; t != "" && t[0] != '{' {
		return connectors.Poison(connectors.ClassMalformed, "after is not an object: %q", js.Excerpt(t, 0))
	}
	if t := e.text[envBefore]; t != "" && t[0] != '{' {
		return connectors.Poison(connectors.ClassMalformed, "before is not an object: %q", js.Excerpt(t, 0))
	}

	c.After = e.after
	detect := src.engine.placeholders() && !d.wholeImage(c, src.engine)
	if d.reader.Found > 0 && !detect && !c.After.IsZero() {
		d.reader.Detect = false
		row, err := d.row(e.text[envAfter], embedded, true)
		if err != nil {
			return err
		}
		c.After = row
	}

	if mayBeCells(c.After) || src.engine == engineScylla {
		d.cells(c, src.engine)
	}
	if c.Op != connectors.Delete && d.configuredKey != nil {
		d.ownKey(c, c.After)
	}
	if d.reader.Found > 0 {
		trueKey(c.Key, c.After)
	}
	d.reader.Detect = src.engine.placeholders()

	if c.Op == connectors.Delete {
		if c.Key.IsZero() && e.text[envBefore] == "" {
			return connectors.Poison(connectors.ClassIncomplete, "a delete with neither key nor before")
		}
		c.After = connectors.Row{}
	} else if c.After.IsZero() {
		return connectors.Poison(connectors.ClassIncomplete, "op is %s and after is null", c.OpText)
	}

	if e.text[envBefore] != "" {
		c.BeforeQuality = connectors.BeforePartial
		if d.options.Before == cdc.BeforeAlways || c.Op == connectors.Delete || c.Key.IsZero() || !c.OldKey().IsZero() {
			row, err := d.row(e.text[envBefore], embedded, false)
			if err != nil {
				return err
			}
			if mayBeCells(row) {
				row, _ = d.reader.Cells(row, src.engine == engineScylla)
			}
			if c.Op == connectors.Delete {
				d.ownKey(c, row)
			}

			trueKey(c.Key, row)
			c.Before = row
			c.BeforeQuality = quality(c, src.engine)
		} else if src.engine != enginePostgres && src.engine != engineSpanner {
			c.BeforeQuality = connectors.BeforeFull
		}
	}

	if src.engine == engineSpanner && c.Op == connectors.Update {
		if err := d.unchanged(c, embedded); err != nil {
			return err
		}
	}
	if d.reader.VarDecimals > 0 {
		canonicalKeyColumns(c.Key, c.After)
		canonicalKeyColumns(c.Key, c.Before)
	}
	return nil
}

// wholeImage reports whether the event carries every value, so that nothing in it can be a placeholder. That holds for
// rows of snapshots, and for creates that are not half of a key change. Oracle's creates leave out large objects, which
// follow in an update. A create without headers may have lost the header that marks a key change.
func (d *Decoder) wholeImage(c *connectors.Change, e engine) bool {
	if c.Op == connectors.Read {
		return true
	}
	if e == engineOracle || c.Op != connectors.Insert || !c.OldKey().IsZero() {
		return false
	}

	for i := range c.Record.Headers {
		if name := c.Record.Headers[i].Key; strings.HasPrefix(name, "__debezium.") || name == logpos.HeaderPosition {
			return true
		}
	}

	return false
}

// trueKey restores the key columns of an image that look like the placeholder. A key is always sent, so there the text
// is the value.
func trueKey(key, row connectors.Row) {
	if key.IsZero() || row.IsZero() {
		return
	}

	for i, name := range key.Shape.Names {
		if k := &key.Values[i]; k.State == connectors.Present {
			if j := row.Shape.Index(name); j >= 0 && row.Values[j].State == connectors.Unavailable {
				row.Values[j] = *k
			}
		}
	}
}

// canonicalKeyColumns gives the key columns of an image the form that they have in the key, if both are the same
// number.
func canonicalKeyColumns(key, row connectors.Row) {
	if key.IsZero() || row.IsZero() {
		return
	}

	for i, name := range key.Shape.Names {
		k := &key.Values[i]
		if k.State != connectors.Present || k.Kind != schema.String {
			continue
		}

		if j := row.Shape.Index(name); j >= 0 {
			v := &row.Values[j]
			if v.State == connectors.Present && v.Kind == schema.String && v.Str != k.Str && js.CanonicalDecimal(v.Str) == k.Str {
				v.Str = k.Str
			}
		}
	}
}

// quality reports how much of a before image is real. Without REPLICA IDENTITY FULL PostgreSQL sends the key columns
// and makes up the others: null, or "", 0, false or the epoch for NOT NULL columns.
func quality(c *connectors.Change, e engine) connectors.BeforeQuality {
	invented, real, gaps := 0, 0, false
	for i := range c.Before.Values {
		v := &c.Before.Values[i]
		if v.State == connectors.Unavailable || v.State == connectors.Absent {
			gaps = true
		}
		if !c.Key.IsZero() && c.Key.Shape.Index(c.Before.Shape.Names[i]) >= 0 {
			continue
		}

		if isFallback(v) {
			invented++
		} else {
			real++
		}
	}

	switch {
	case e != enginePostgres:
		if gaps || e == engineSpanner {
			return connectors.BeforePartial
		}
		return connectors.BeforeFull
	case c.Key.IsZero(): // PostgreSQL refuses deletes of a keyless table without REPLICA IDENTITY FULL
		return connectors.BeforeFull
	case real == 0 && invented > 0:
		return connectors.BeforeKeyOnly
	case invented > 0 || gaps:
		return connectors.BeforePartial
	}

	return connectors.BeforeFull
}

func isFallback(v *connectors.Value) bool {
	if v.State != connectors.Present {
		return true
	}

	switch v.Kind {
	case schema.String:
		return v.Str == "" || v.Str == "0" || v.Str == "AA==" || strings.HasPrefix(v.Str, "1970-01-01T00:00:00")
	case schema.Binary, schema.Decimal:
		return strings.Trim(v.Str, "\x00") == ""
	case schema.Array, schema.Map, schema.Struct:
		return len(v.Kids()) == 0
	}

	return v.Int == 0
}

// unchanged marks the columns that an update of Cloud Spanner does not carry. Unless the change stream was created with
// NEW_ROW, the connector sends NULL for columns that did not change. A column that became NULL has its old value in
// before; with NEW_VALUES the two cases look the same.
func (d *Decoder) unchanged(c *connectors.Change, embedded *compiledSchema) error {
	if strings.HasPrefix(d.sourceFields.text[srcCaptureType], "NEW_ROW") {
		return nil
	}
	var before connectors.Row

	if t := d.envelopeFields.text[envBefore]; t != "" {
		var err error
		before, err = d.row(t, embedded, false)
		if err != nil {
			return err
		}
	}

	c.Omitted = connectors.OmittedUnchanged
	for i, name := range c.After.Shape.Names {
		if v := &c.After.Values[i]; v.State == connectors.Null && before.Get(name).State != connectors.Present {
			*v = connectors.Value{}
		}
	}
	return nil
}
