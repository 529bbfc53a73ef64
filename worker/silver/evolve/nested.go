package evolve

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// This file applies the policy (schema.evolution.*) to the structs, lists and maps whose values arrive as JSON text. Package nestedjson has
// the rules for their types.
//
// Column.JSON is a column's type prepared for reading JSON. Its *notes* add which members have declared types, and which lists have only
// been empty, so that their type is guessed. Checking a text against it gives nestedjson.Findings: for struct<a: long>, {"a": 1.5} has a
// Fraction, {"a": true} a Misfit, and {"b": 1} a NewMember.

// MetaJSON is the field metadata key that marks such a column. Its value is a nestedjson.Notes.
const MetaJSON = lakeformat.ColumnJSON

// LayoutOf returns the layout of a column whose values arrive as JSON text, and nil for any other.
func LayoutOf(f *schema.Field) *nestedjson.Layout {
	if f.Metadata[MetaJSON] == nil || f.Type.Kind < schema.Array {
		return nil
	}
	return nestedjson.New(SourceType(f.Type), getMeta[nestedjson.Notes](f, MetaJSON))
}

// SourceType returns a column's type with the names that its members have in the source, and without their metadata.
func SourceType(t schema.Type) schema.Type {
	if t.Elem != nil {
		t.Elem = new(SourceType(*t.Elem))
	}

	t.Fields = slices.Clone(t.Fields)
	for i := range t.Fields {
		f := &t.Fields[i]
		*f = schema.Field{Name: columnar.SourceName(f), Type: SourceType(f.Type), Nullable: f.Nullable}
	}
	return t
}

// withStoredNames returns a type that has grown from SourceType(stored), with the names and the metadata of the members that stored has.
func withStoredNames(grown, stored schema.Type) schema.Type {
	if grown.Kind != stored.Kind {
		return grown
	}
	if grown.Elem != nil {
		grown.Elem = new(withStoredNames(*grown.Elem, *stored.Elem))
	}

	grown.Fields = slices.Clone(grown.Fields)
	for i, f := range stored.Fields {
		f.Type = withStoredNames(grown.Fields[i].Type, f.Type)
		grown.Fields[i] = f
	}
	return grown
}

// becomesNested reports whether a new column is a struct or a list if its first value is an object or an array. One that identifies,
// orders, partitions or expires the rows stays text, which can be compared.
func (c *Columns) becomesNested(name string, sh *connectors.Shape) bool {
	return c.policy.InfersStructs && sh.Declared[name].Type.Kind == schema.Void && !c.mustBeScalar(name, sh)
}

func (c *Columns) mustBeScalar(name string, sh *connectors.Shape) bool {
	return c.Calls(c.policy.Named, name, sh) || (c.policy.Needed != nil && c.policy.Needed(name))
}

// isTypedInPlace reports whether a column of sh is the copy of a member that takes its declared type within a struct instead. A table that
// has the copy goes on filling it.
//
// For example, a type for user.age in silver.columns.types adds a copy of that member to each row, in case the table stores user as text.
func (c *Columns) isTypedInPlace(name string, sh *connectors.Shape) bool {
	if sh == nil || sh.Declared[name].TypedMemberOf == "" || c.BySource(name) >= 0 {
		return false
	}

	parent := sh.Declared[name].TypedMemberOf
	if k := c.BySource(parent); k >= 0 {
		return c.Source[k].JSON != nil
	}
	return c.becomesNested(parent, sh) && c.wanted(parent, false, sh)
}

// nestedType returns the type of the new column for value i of a row, and its notes if it is nested although the value is text.
// plain is the type that the column has otherwise.
func (c *Columns) nestedType(plain schema.Type, row connectors.Row, i, room int) (schema.Type, *nestedjson.Notes) {
	name, v := row.Shape.Names[i], row.Values[i]
	if t, notes := storedNestedType(row.Shape.Declared[name]); notes != nil && !c.mustBeScalar(name, row.Shape) {
		return t, notes
	}

	// These are the entries of silver.columns.types by the paths of members. The empty path is the column itself.
	declared := row.Shape.Declared[name].JSONTypes
	switch {
	case declared[""] != "" && !c.mustBeScalar(name, row.Shape):
		v.Str = "null" // the value has no say
	case !v.IsJSON() || row.Shape.Types != nil || !c.becomesNested(name, row.Shape):
		return plain, nil
	case room <= 0 && c.isLimited(name, row.Shape):
		return plain, nil // it gets no column
	}

	t, notes := nestedjson.Infer(v.Str, nestedjson.Rules{Room: min(room, c.maxMembers()) - 1, Declared: declared})
	return t, &notes
}

// takesJSON reports whether v is a text for a nested column.
func (c *Column) takesJSON(v *connectors.Value) bool {
	return c.JSON != nil && v.State == connectors.Present && v.Kind == schema.String
}

// addedMembers returns the number of scalar members that some results of jsonNeeds add.
func (c *Columns) addedMembers(needs []need) (n int) {
	for _, change := range needs {
		if !change.later {
			n += width(change.to) - c.Source[change.col].width
		}
	}
	return n
}

// maxMembers limits the scalar members of one column, so that an object with ever-changing names leaves room for other columns.
func (c *Columns) maxMembers() int {
	if c.policy.MaxColumns == 0 {
		return math.MaxInt
	}
	return c.policy.MaxColumns / 2
}

// IsFull reports whether a nested column gets no more members because of Policy.MaxColumns.
func (c *Columns) IsFull(col int) bool { return c.roomIn(&c.Source[col], c.Room()) <= 0 }

// roomIn returns how many members a column may get if the table has some room.
func (c *Columns) roomIn(col *Column, room int) int { return min(room, c.maxMembers()-col.width) }

// addsMembers reports whether structs may get members. Any policy allows that while a new table's first columns are still open.
func (c *Columns) addsMembers() bool { return c.open() || c.policy.Add == "" || c.policy.Add == Evolve }

// jsonSurprises reports whether a text with some findings may change the type of its nested column, or have its row rejected.
func (c *Columns) jsonSurprises(col *Column, found nestedjson.Findings) bool {
	switch {
	case found.Has(nestedjson.Fraction | nestedjson.FirstElement | nestedjson.FirstLarge):
		return true
	case found.Has(nestedjson.Misfit) && c.policy.Type == Reject:
		return true
	case found.Has(nestedjson.NewMember) && !c.addsMembers():
		return c.policy.Add == Reject
	}

	return found.Has(nestedjson.NewMember) && c.roomIn(col, c.Room()) > 0
}

// jsonNeeds returns the changes that the nested column k needs for value i of a row, which arrives as JSON text or as a scalar. If the
// policy rejects the row, it returns the reason instead. room is the number of columns and members that the table may still get.
func (c *Columns) jsonNeeds(k int, row connectors.Row, i, room int) (out []need, reason string) {
	col, v := &c.Source[k], &row.Values[i]
	if row.Shape.Types != nil || v.State != connectors.Present { // Of the rows with a schema, Observe looks only at the first.
		return nil, ""
	}

	text := v.Str
	if !col.takesJSON(v) {
		text = string(columnar.AppendJSON(nil, *v))
	}

	found := col.JSON.Check(text)
	if !c.jsonSurprises(col, found) {
		return nil, ""
	}

	grown := col.JSON
	if !found.Has(nestedjson.Malformed) {
		if found.Has(nestedjson.NewMember) && !c.addsMembers() && c.policy.Add == Reject {
			return nil, fmt.Sprintf("column %q has a new field and schema.evolution.add is reject", col.Source)
		}
		if found.Has(nestedjson.Fraction) && c.policy.Widen == Reject {
			return nil, fmt.Sprintf("a field of column %q grows from long to double and schema.evolution.widen is reject", col.Source)
		}
		grown, out = c.growJSON(k, text, c.roomIn(col, room), row.Shape.Declared[row.Shape.Names[i]].JSONTypes)
	}

	if c.policy.Type == Reject && grown.Check(text).Has(nestedjson.Misfit) {
		return nil, fmt.Sprintf("column %q is %s, the event's value does not fit, and schema.evolution.type is reject", col.Source, col.Type.Kind)
	}
	return out, ""
}

// growJSON returns the layout that a nested column will have for a further value, and the changes that lead there.
func (c *Columns) growJSON(k int, text string, room int, declared map[string]string) (grown *nestedjson.Layout, out []need) {
	col := &c.Source[k]
	rules := nestedjson.Rules{Room: room, Adds: c.addsMembers(), Widens: c.widens(), Retypes: c.widens(), Declared: declared}
	to, notes := col.JSON.Grow(text, rules)

	if !c.mayWidenNow(k, withStoredNames(to, col.Type)) {
		// A large table gets its new members now, and its doubles when it has been rewritten in the background.
		rules.Retypes = false
		wider, _ := col.JSON.Grow(text, rules)
		rules.Widens = false
		to, notes = col.JSON.Grow(text, rules)

		grown = nestedjson.New(wider, notes)
		if want, isNew := c.toDefer(k, wider); isNew && !wider.Equal(to) {
			out = append(out, need{col: k, to: want, later: true})
		}
	} else {
		grown = nestedjson.New(to, notes)
	}

	old := col.JSON.Notes()
	if !to.Equal(col.JSON.Type()) || !slices.Equal(notes.Guessed, old.Guessed) || !slices.Equal(notes.Large, old.Large) {
		out = append(out, need{col: k, name: col.Source, to: withStoredNames(to, col.Type), notes: &notes})
	}
	return grown, out
}

// updateLayout makes the layout of a column follow its type. notes may be nil.
func (c *Columns) updateLayout(col *Column, notes *nestedjson.Notes) {
	f := &c.Schema.Fields[col.At]
	if notes != nil {
		setMeta(f, MetaJSON, notes)
	}
	col.JSON = LayoutOf(f)
	if col.JSON != nil {
		col.width = width(f.Type)
	}
}

// ObservedJSONFits reports whether the last call of Observe has found that FitsJSON holds for all texts of nested columns in its row.
func (c *Columns) ObservedJSONFits() bool { return c.jsonFits }

// FitsJSON reports whether v is a text that a nested column holds without a rescue. If checked is set, any text counts as fitting.
func (c *Columns) FitsJSON(col int, v *connectors.Value, checked bool) bool {
	return c.Source[col].takesJSON(v) && (checked || !c.Source[col].JSON.Check(v.Str).Has(c.rescues()))
}

// rescues returns the findings for which a value is rescued, which means that its JSON is also kept in ColRescued.
func (c *Columns) rescues() nestedjson.Findings {
	if c.policy.Add == Ignore {
		return nestedjson.Misfit
	}
	return nestedjson.Misfit | nestedjson.NewMember
}

// ReadJSON converts a text to the type of a nested column. If any part of it does not fit, rescued is the whole value as raw JSON.
func (c *Columns) ReadJSON(col int, text string) (v connectors.Value, rescued string) {
	v, found := new(nestedjson.Reader).Read(c.Source[col].JSON, text)
	if !found.Has(c.rescues()) {
		return v, ""
	}

	raw, err := json.Marshal(json.RawMessage(text)) // as Rescue.JSON will spell it
	if err != nil {
		return v, columnar.TextJSON(text)
	}
	if found.Has(nestedjson.Malformed) {
		return v, columnar.TextJSON(text)
	}
	return v, string(raw)
}

// PrepareRewrite adds ColRescued if rewriting the widened columns may rescue a value, such as a long that no double equals.
func (c *Columns) PrepareRewrite() {
	for _, col := range c.Source {
		if from, isWidened := c.Widened[col.Name]; isWidened && hasLong(from) {
			c.Ensure(lakeformat.ColRescued, schema.Of(schema.String))
		}
	}
}

// Reread returns a stored value of a nested column as it would be if it had arrived after the column got a wider layout. rescued is the
// value's raw JSON in ColRescued or "", before and after. from is the former type.
//
// For example, {"a": 1.5} in a struct<a: long> was stored as {a: NULL} and rescued. Once a is a double, it becomes {a: 1.5}, and needs no
// rescue any more.
func Reread(v connectors.Value, rescued string, from schema.Type, to *nestedjson.Layout) (_ connectors.Value, stillRescued string) {
	if rescued == "" {
		if wider, fits := Convert(v, to.Type()); fits {
			return wider, ""
		}
		rescued = string(columnar.AppendTypedJSON(nil, v, from))
	}

	reread, found := new(nestedjson.Reader).Read(to, rescued)
	switch {
	case found.Has(nestedjson.Malformed):
		if wider, fits := Convert(v, to.Type()); fits {
			return wider, rescued
		}
	case !found.Has(nestedjson.Misfit | nestedjson.NewMember):
		return reread, ""
	}

	return reread, rescued
}
