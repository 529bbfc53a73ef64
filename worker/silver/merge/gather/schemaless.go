package gather

import (
	"bytes"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/memo"
)

// typed returns c with its values interpreted by the table's columns, if the event lacks the schema from which those were created.
func (g *Gatherer) typed(c *connectors.Change) *connectors.Change {
	cols := g.Table.Columns
	if cols.AsSent(c.After.Shape) && cols.AsSent(c.Before.Shape) && cols.AsSent(c.Key.Shape) {
		cols.ExpectID()
		return c
	}

	cols.ExpectID(c.Key, c.After, c.Before)
	after, a := cols.Typed(c.After)
	before, b := cols.Typed(c.Before)
	key, k := cols.Typed(c.Key)
	if !a && !b && !k {
		return c
	}

	x := *c
	x.After, x.Before, x.Key = after, before, key
	if c.HasHint() {
		from, _ := cols.Typed(c.OldKey())
		to, _ := cols.Typed(c.NewKey())
		x.SetKeyHints(from, to)
	}

	return &x
}

// followSchemas notes when Debezium begins to send schemas, and which columns these show to be undecoded. It also sees the changes that
// become dead letters, as all do if the key is a date.
func (g *Gatherer) followSchemas(c *connectors.Change) {
	shape, findings := c.After.Shape, &g.State.Findings
	if shape == nil || g.Merged || (g.hasSeenRow && g.hadTypes == (shape.Types != nil)) {
		return
	}
	g.hasSeenRow = true
	g.hadTypes = shape.Types != nil

	if shape.Types == nil {
		isDecoded := g.Table.Replaces && memo.Has(*findings, memo.DeclaredTypes, "")
		if !isDecoded && ByDebezium(c) {
			g.StateChanged = memo.Schemaless.Set(findings, "") || g.StateChanged
		}
		return
	}

	wasSchemaless := memo.Remove(findings, memo.Schemaless, "")
	_, looksEncoded := findings.Get(KindEncoded, "") // A table of release 0.12 has no other sign.
	if !wasSchemaless && (!looksEncoded || memo.Has(*findings, memo.DeclaredTypes, "")) {
		return
	}
	g.StateChanged = g.StateChanged || wasSchemaless

	names := slices.Clone(memo.Undecoded.Get(*findings, ""))
	for i, name := range shape.Names {
		if g.isUndecoded(c, i) && !slices.Contains(names, name) {
			names = append(names, strings.Clone(name))
		}
	}

	if len(names) > 0 {
		g.StateChanged = memo.Undecoded.Put(findings, "", names) || g.StateChanged
		g.NoteTypes(c)
	}
}

// isUndecoded reports whether the schema of a change proves that the table has encoded values in column i. Decimals and bytes may also
// have arrived as readable text, so only their values can tell, unless they are masked.
func (g *Gatherer) isUndecoded(c *connectors.Change, i int) bool {
	columns := g.Table.Columns
	k := columns.BySource(c.After.Shape.Names[i])
	if k < 0 {
		return false
	}

	t, form, isMasked := declaredIn(c, i)
	switch {
	case isMasked:
		return true
	case columns.Source[k].Form != "":
		return false
	case t.Kind == schema.Array:
		return !t.Equal(columns.Source[k].Type)
	case form == connectors.FormMicros:
		return t.Kind != schema.Long && columns.Source[k].Type.Kind == schema.Long
	}

	isCount := form == connectors.FormDays || form == connectors.FormMillis || form == connectors.FormNanos
	return isCount && columns.Source[k].Type.Kind == schema.Long
}

// declaredIn returns the type and the form of column i of a change. isMasked reports whether they are those before a mask. A key that
// still has no schema keeps the masks of its encoded values.
func declaredIn(c *connectors.Change, i int) (t schema.Type, form string, isMasked bool) {
	shape, key := c.After.Shape, c.Key.Shape
	isInPlainKey := key != nil && key.Types == nil && key.Index(shape.Names[i]) >= 0
	if d := shape.Declared[shape.Names[i]]; d.MaskedType.Kind != schema.Void && !isInPlainKey {
		return d.MaskedType, d.MaskedForm, true
	}
	return shape.Types[i], formAt(shape, i), false
}

// NoteTypes remembers the types of a change for a rebuild.
func (g *Gatherer) NoteTypes(c *connectors.Change) {
	var s schema.Schema
	var forms []string
	for i, name := range c.After.Shape.Names {
		t, form, _ := declaredIn(c, i)
		s.Fields = append(s.Fields, schema.Field{Name: name, Type: t, Nullable: true})
		forms = append(forms, form)
	}
	g.StateChanged = memo.DeclaredTypes.Put(&g.State.Findings, s, forms) || g.StateChanged
}

// ByDebezium reports whether a change is from one of Debezium's connectors that encode decimals and times,
// in an envelope or flattened. Maxwell and Canal also name mysql.
func ByDebezium(c *connectors.Change) bool {
	if c.Source == nil {
		return false
	}
	known := cdc.Relational(routed.InDatabase(c.Source))
	if c.Raw.Source != "" || c.Source.Origin != nil || c.Source.Version != "" {
		return known
	}

	marked := slices.ContainsFunc(c.Record.Headers, func(h connectors.Header) bool {
		return h.Key == "__op" || strings.HasPrefix(h.Key, "__debezium.")
	})
	return (known || c.Source.Connector == "unknown") &&
		(marked || bytes.Contains(c.Record.Value, []byte(`"__deleted"`)) || bytes.Contains(c.Record.Value, []byte(`"__op"`)))
}
