package evolve

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// This file finds the changes of the schema that a row needs, and applies them. A shape is *untyped* if it has only names, as that of plain
// JSON. A *plan* maps a shape to the table's columns, and is cached until they change. So a typed shape is examined only once, while each
// untyped row is checked for values that its plan does not expect, such as 1.5 in a column of integers.
//
// A column's *form* says how the source encodes its values when it sends no schema, such as the scale of a decimal. A *document* is a row
// from MongoDB, in which a field may have another type each time.

// need is one schema change that a row requires.
type need struct {
	col  int // -1: a new column
	name string
	to   schema.Type
	form string
	// later means that the column only records the type, and gets it when the table's files have been rewritten.
	later bool
	// notes is set for a nested column whose values arrive as JSON text.
	notes *nestedjson.Notes
}

// Observe evolves the schema to fit row, which is a record key if key is set, and returns the plan for its shape. A non-empty
// string is the reason to reject the row; the schema is then unchanged.
func (c *Columns) Observe(row connectors.Row, key bool) (*Plan, string) {
	plans := c.plans
	if key {
		plans = c.keys
	}

	c.jsonFits = false
	p := plans[row.Shape]
	// A blind plan was made by Plan, which does not look for changes. Any plan is outdated once Gen, which counts the
	// changes, has moved on.
	if p != nil && p.blind {
		p = nil
	}
	if (p == nil || p.gen != c.Gen) && !key && c.valuesDecide(row) {
		p = c.plan(row.Shape, key)
		c.keep(plans, row.Shape, p)
	}

	if p != nil && p.gen == c.Gen && !p.untyped {
		return p, p.reasons
	}
	if p != nil && p.gen == c.Gen && !c.surprises(p, row) {
		return p, p.reasons
	}

	needs, reason := c.needs(row, key)
	if reason == "" {
		c.apply(needs)
		c.describe(row.Shape)
		c.begun = c.begun || (!key && row.Shape.Types != nil)
	}

	if p == nil || p.gen != c.Gen || reason != "" {
		p = c.plan(row.Shape, key)
		p.reasons = reason
		if reason != "" && p.untyped {
			// Do not cache the rejection: the next row of this shape may be valid.
			q := *p
			q.gen--
			c.keep(plans, row.Shape, &q)
			return p, reason
		}

		c.keep(plans, row.Shape, p)
	}

	return p, reason
}

// Plan returns the plan for row without evolving the schema, on which decisions about other rows already depend.
func (c *Columns) Plan(row connectors.Row) *Plan {
	p := c.plans[row.Shape]
	if p == nil || p.gen != c.Gen {
		p = c.plan(row.Shape, false)
		p.blind = true
		c.keep(c.plans, row.Shape, p)
	}
	return p
}

// valuesDecide reports whether the shape of a row needs no change by itself, so that surprises finds all that needs would. Rows with
// optional fields have a new shape most of the time, and examining that takes far longer.
func (c *Columns) valuesDecide(row connectors.Row) bool {
	if row.Shape.Types != nil || c.policy.Drop == Reject {
		return false
	}

	for name, d := range row.Shape.Declared {
		k, hasColumn := c.by[name]
		hasType := d.Type.Kind == schema.Void || (hasColumn && d.Type.Equal(c.Source[k].Type))
		if !hasType || d.Postgres != "" || (d.JSONTypes != nil && !hasColumn) {
			return false
		}
	}

	// Such a value fits a wider column, but needsText would make that text.
	isNarrow := func(v connectors.Value) bool {
		return v.Kind == schema.Float || (integral(v.Kind) && v.Kind != schema.Long)
	}
	return !cdc.IsDocument(row.Shape) || !slices.ContainsFunc(row.Values, isNarrow)
}

// surprises reports whether an untyped row has a value that lacks a column or does not fit its column directly.
func (c *Columns) surprises(p *Plan, row connectors.Row) bool {
	fits := true
	// For each column, Src has the index of its value in the row, and Mask the kinds that need no conversion.
	for i, s := range p.Src {
		if s < 0 || row.Values[s].State != connectors.Present {
			continue
		}

		col, v := &c.Source[i], &row.Values[s]
		if col.takesJSON(v) {
			found := col.JSON.Check(v.Str)
			if c.jsonSurprises(col, found) {
				return true
			}
			fits = fits && !found.Has(c.rescues())
			continue
		}

		if p.Mask[i]&(1<<v.Kind) == 0 && !connectors.IsWholeDouble(v, col.Type.Kind) {
			return true
		}
		if cdc.IsDocument(row.Shape) && col.fieldForm(row, int(s)) != "" {
			return true
		}
	}

	// These values have no column yet.
	for _, s := range p.open {
		if v := &row.Values[s]; v.State == connectors.Present || unavailableText(v) {
			return true
		}
	}

	c.jsonFits = fits
	return false
}

// unavailableText reports whether v is an unavailable value that an untyped format would carry as a string.
func unavailableText(v *connectors.Value) bool {
	return v.State == connectors.Unavailable && v.Kind == schema.String
}

// needs returns the changes that a row requires, or the reason why the policy rejects it. It applies none, so a rejected row leaves no
// trace in the schema.
func (c *Columns) needs(row connectors.Row, key bool) (out []need, reason string) {
	room := c.Room()
	for i, name := range row.Shape.Names {
		if c.leftOut(name, key, row.Shape) {
			continue
		}
		t, form := schema.Of(schema.Void), ""
		if row.Shape.Forms != nil {
			form = row.Shape.Forms[i]
		}

		if id := c.formed.firstID; id.form != "" && id.name == name {
			form = id.form
		} else if cdc.IsDocument(row.Shape) && isLargeLong(&row.Values[i]) {
			form = largeLongs
		}

		if row.Shape.Types != nil {
			t = withoutEmptyStructs(row.Shape.Types[i])
		} else {
			t = row.Shape.Declared[name].Type
			if t.Kind == schema.Void {
				t = TypeOf(row.Values[i])
				if _, known := c.by[name]; !known && unavailableText(&row.Values[i]) {
					t = schema.Of(schema.String) // a late value must find the column, or it looks like an unknown one
				}
			}
		}

		k, ok := c.by[name]
		if ok && c.Source[k].JSON != nil && t.Kind < schema.Array {
			more, why := c.jsonNeeds(k, row, i, room)
			if why != "" {
				return nil, why
			}
			out = append(out, more...)
			room -= c.addedMembers(more)
			continue
		}

		var notes *nestedjson.Notes
		if !ok && !key {
			t, notes = c.nestedType(t, row, i, room)
		}
		if !ok && c.isWholeID(row, i) {
			t = schema.Of(schema.Long)
		}
		if t.Kind == schema.Void {
			continue
		}

		if !ok {
			// The column is new. The policy does not apply to keys, or while the first columns of a new table are still open.
			switch {
			case room <= 0 && !key && c.isLimited(name, row.Shape):
			case c.open() || key || c.policy.Add == "" || c.policy.Add == Evolve:
				out = append(out, need{col: -1, name: name, to: t, form: form, notes: notes})
				room -= width(t)
			case c.policy.Add == Reject:
				return nil, fmt.Sprintf("column %q is new and schema.evolution.add is reject", name)
			}
			continue
		}

		if key && row.Shape.Types == nil {
			continue // an untyped key has less type information than the row
		}
		// A column that was taken over from another writer's table keeps its type, and untyped values are converted to it.
		if row.Shape.Types == nil && c.IsFixed(k) {
			continue
		}

		to, change := c.unify(&c.Source[k], t)
		if textForm, needs := c.needsText(&c.Source[k], row, i); needs {
			out = append(out, need{col: k, name: name, to: schema.Of(schema.String), form: textForm})
			continue
		}

		if cdc.IsDocument(row.Shape) && (change == None || (c.Source[k].Type.Kind == schema.String && c.policy.Type != Reject)) {
			if f := c.Source[k].fieldForm(row, i); f != "" {
				out = append(out, need{col: k, name: name, to: c.Source[k].Type, form: f})
			}
			continue
		}

		if change == Wider && row.Shape.Types == nil && !cdc.IsDocument(row.Shape) && isWholeFloat(row.Values[i], c.Source[k].Type) {
			continue
		}

		switch change {
		case None:
			if f := c.Source[k].reform(form, !key && row.Shape.Types != nil && t.Kind == schema.String); f != "" {
				out = append(out, need{col: k, name: name, to: c.Source[k].Type, form: f})
			}
		case Wider:
			switch {
			case c.policy.Widen == Reject:
				return nil, fmt.Sprintf("column %q grows from %s to %s and schema.evolution.widen is reject", name, c.Source[k].Type, to)
			case c.policy.Widen == Ignore:
			case cdc.IsDocument(row.Shape): // A table of any size is rewritten, since a field's type is no fault of the source.
				out = append(out, need{col: k, name: name, to: to})
			case c.losesDigits(k, to):
			case c.mayWidenNow(k, to):
				out = append(out, need{col: k, name: name, to: to, form: form})
			default:
				if want, isNew := c.toDefer(k, t); isNew {
					out = append(out, need{col: k, to: want, form: form, later: true})
				}
			}
		case Other:
			if c.policy.Type == Reject {
				return nil, fmt.Sprintf("column %q is %s, the event has %s, and schema.evolution.type is reject", name, c.Source[k].Type, t)
			}
		}
	}

	if c.policy.Drop == Reject && !key && !c.partial && !c.open() {
		for i := range c.Source {
			if row.Shape.Index(c.Source[i].Source) < 0 {
				return nil, fmt.Sprintf("column %q is missing and schema.evolution.drop is reject", c.Source[i].Source)
			}
		}
	}
	return out, ""
}

// isWholeFloat reports whether a value is a number such as 42.0 that a column of integers holds.
func isWholeFloat(v connectors.Value, column schema.Type) bool {
	_, fits := Convert(v, column)
	return fits && v.Kind == schema.Double && integral(column.Kind)
}

// isWholeID reports whether value i of a row is a number such as 42.0 in the key. A column of doubles could not hold later 64-bit IDs.
func (c *Columns) isWholeID(row connectors.Row, i int) bool {
	name := row.Shape.Names[i]
	isInferred := row.Shape.Types == nil && row.Shape.Declared[name].Type.Kind == schema.Void && !cdc.IsDocument(row.Shape)
	return isInferred && isWholeFloat(row.Values[i], schema.Of(schema.Long)) && c.policy.IsKey != nil && c.policy.IsKey(name)
}

// unify is Unify for a column. A date that identifies rows or partitions the table stays a date, because a timestamp would not
// compare equal to it.
func (c *Columns) unify(col *Column, want schema.Type) (schema.Type, Change) {
	if col.Type.Kind == schema.Date && timeLike(want.Kind) && (c.Lists(c.policy.Partition, col.Source, nil) ||
		(c.policy.Identity != nil && c.policy.Identity(col.Source))) {
		return col.Type, None
	}
	return Unify(col.Type, want)
}

// apply makes some changes. It notes in Widened the old types of the columns whose stored files are affected.
func (c *Columns) apply(needs []need) {
	for _, n := range needs {
		c.Gen++
		if n.col < 0 {
			c.addNeeded(n)
			continue
		}

		if n.later {
			c.setDeferral(n)
			continue
		}

		col := &c.Source[n.col]
		if !c.fresh && !Adds(col.Type, n.to) { // a table yet to be created has no files
			if c.Widened == nil {
				c.Widened = map[string]schema.Type{}
			}
			if _, ok := c.Widened[col.Name]; !ok {
				c.Widened[col.Name] = col.Type
			}
		}

		c.retype(&c.Schema.Fields[col.At], col.Type, n.to)
		col.Type = c.Schema.Fields[col.At].Type
		c.updateLayout(col, n.notes)
		if n.form != "" && n.form != col.Form {
			col.Form = n.form
			setForm(&c.Schema.Fields[col.At], n.form)
		}
	}

	c.mapColumns()
}

func (c *Columns) add(source string, t schema.Type, form string) {
	f := schema.Field{Name: c.name(c.Schema.Fields, source), Type: c.settle(nil, t), Nullable: true}
	if f.Name != source || c.policy.Mapped {
		remember(&f, source)
	}
	if form != "" {
		setForm(&f, form)
	}
	c.noteDocuments(&f, source)

	c.by[source] = len(c.Source)
	c.Source = append(c.Source, Column{Source: source, Name: f.Name, Type: f.Type, At: len(c.Schema.Fields), Form: form})
	c.Schema.Fields = append(c.Schema.Fields, f)
}

// name returns the name for a new column or struct member whose siblings are others.
func (c *Columns) name(others []schema.Field, source string) string {
	name := EscapeName(source)
	if c.policy.Mapped && source != "" && !Reserved(source) {
		name = source
	}
	if c.keepsStrictName(source) {
		name = strictName(source)
	}
	if c.policy.LoadTime && strings.EqualFold(source, lakeformat.ColLoadedAt) {
		name = lakeformat.EscapeColumn(source, true)
	}

	if (schema.Schema{Fields: others}).IndexFold(name) >= 0 { // Delta forbids names that differ only by case, even with mapping
		name = lakeformat.CaseVariant(name)
	}
	return name
}

// settle converts a source type to a column type: struct members get valid names, and void inside arrays and maps becomes
// string. have is the column's current type, whose members come first, or nil for a new column.
func (c *Columns) settle(have *schema.Type, t schema.Type) schema.Type {
	if have != nil && have.Kind != t.Kind {
		have = nil
	}

	inner := func(have *schema.Type, t schema.Type) *schema.Type {
		t = c.settle(have, t)
		if t.Kind == schema.Void {
			t = schema.Of(schema.String)
		}
		return &t
	}

	var elem *schema.Type
	if have != nil {
		elem = have.Elem
	}
	if t.Elem != nil {
		t.Elem = inner(elem, *t.Elem)
	}
	if t.Key != nil && have == nil {
		t.Key = inner(nil, *t.Key)
	}

	if len(t.Fields) > 0 {
		fields := make([]schema.Field, 0, len(t.Fields))
		for i, f := range t.Fields {
			f.Nullable = true
			if have != nil && i < len(have.Fields) {
				c.retype(&f, have.Fields[i].Type, f.Type)
			} else {
				source := f.Name
				f.Name, f.Type = c.name(fields, source), c.settle(nil, f.Type)
				if f.Name != source || c.policy.Mapped {
					remember(&f, source)
				}
			}

			fields = append(fields, f)
		}

		t.Fields = fields
	}

	return t
}
