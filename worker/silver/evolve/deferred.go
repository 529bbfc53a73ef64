package evolve

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// MetaWiden is the field metadata key of a column whose widening is deferred until the table's files have been rewritten. Earlier releases
// keep it and ignore it.
const MetaWiden = lakeformat.ColumnWiden

// deferral is the value under MetaWiden.
type deferral struct {
	// Type holds all values that the source has sent or declared since. It is written as a schema of one field, and has the source's names.
	Type string `json:"type"`
	// Form is the encoding that the column gets with its new type.
	Form string `json:"form,omitempty"`
}

// deferralOf returns the type and the form that a field waits for. The type is void if there is none.
func deferralOf(f *schema.Field) (t schema.Type, form string) {
	if _, ok := f.Metadata[MetaWiden]; !ok {
		return schema.Of(schema.Void), ""
	}
	d := getMeta[deferral](f, MetaWiden)
	s, err := schema.Parse(d.Type)
	if err != nil || len(s.Fields) != 1 {
		return schema.Of(schema.Void), ""
	}
	return s.Fields[0].Type, d.Form
}

// HasDeferred reports whether a column of s waits for a wider type.
func HasDeferred(s schema.Schema) bool {
	return slices.ContainsFunc(s.Fields, func(f schema.Field) bool { return f.Metadata[MetaWiden] != nil })
}

// Deferred returns the wider type that a source column waits for, if there is one and the policy allows it.
func (c *Columns) Deferred(col int) (schema.Type, bool) {
	want, _ := deferralOf(&c.Schema.Fields[c.Source[col].At])
	if IsRetyping(c.Source[col].Type, want) {
		return want, c.Retypes(col)
	}

	to, change := c.unify(&c.Source[col], want)
	return to, change == Wider && c.widens()
}

func (c *Columns) widens() bool { return c.policy.Widen == "" || c.policy.Widen == Evolve }

// mayWidenNow reports whether a column can get a wider type before the next commit. One that waits already cannot, because only the
// rewrite restores the values that were rescued meanwhile.
func (c *Columns) mayWidenNow(col int, to schema.Type) bool {
	from := c.Source[col].Type
	if c.fresh || Adds(from, to) {
		return true
	}
	if c.policy.MustDefer != nil && c.policy.MustDefer(c.Source[col].Source, from) {
		return false
	}

	_, waits := c.Deferred(col)
	return !waits && (c.policy.MayWiden == nil || c.policy.MayWiden(from, to))
}

// toDefer returns the type that a column must wait for in order to hold values of type t. ok is false if it waits for that already, or for
// a type that rules it out.
func (c *Columns) toDefer(col int, t schema.Type) (want schema.Type, ok bool) {
	want, _ = deferralOf(&c.Schema.Fields[c.Source[col].At])
	want, change := Unify(want, t)
	return want, change == Wider
}

// Defer records that a source column must be widened to hold values of type t, unless it holds them or the policy forbids that. It reports
// whether the schema has changed.
func (c *Columns) Defer(col int, t schema.Type) bool {
	_, change := c.unify(&c.Source[col], t)
	want, isNew := c.toDefer(col, t)
	if change != Wider || !isNew || !c.widens() {
		return false
	}
	c.apply([]need{{col: col, to: want, later: true}})
	return true
}

func (c *Columns) setDeferral(n need) {
	col := &c.Source[n.col]
	if hasLong(col.Type) { // the rewrite rescues a long that no double equals
		c.Ensure(lakeformat.ColRescued, schema.Of(schema.String))
	}
	wrapped := schema.Schema{Fields: []schema.Field{{Name: "to", Type: n.to, Nullable: true}}}
	setMeta(&c.Schema.Fields[col.At], MetaWiden, deferral{Type: wrapped.String(), Form: n.form})
}

func hasLong(t schema.Type) bool {
	return t.Kind == schema.Long || (t.Elem != nil && hasLong(*t.Elem)) ||
		slices.ContainsFunc(t.Fields, func(f schema.Field) bool { return hasLong(f.Type) })
}

// WidenDeferred gives the columns the types that they wait for, and lists their old types in Widened. It also forgets the deferrals that
// another writer has carried out.
func (c *Columns) WidenDeferred() {
	if !c.widens() {
		return
	}

	var needs []need
	for k := range c.Source {
		f := &c.Schema.Fields[c.Source[k].At]
		if to, waits := c.Deferred(k); waits {
			_, form := deferralOf(f)
			needs = append(needs, need{col: k, to: to, form: form})
		}
		if f.Metadata[MetaWiden] != nil {
			setMeta(f, MetaWiden, nil)
		}
	}

	c.apply(needs)
	for _, n := range needs {
		if n.to.Kind == schema.String {
			c.becomeText(n.col, n.form)
		}
	}
}
