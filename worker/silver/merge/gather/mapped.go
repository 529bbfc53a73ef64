package gather

import (
	"encoding/base64"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// Mapping holds what the mapping of cdc.format=generic leaves to the table. The decoder cannot settle it, since a table that exists
// keeps its key and the types of its columns.
type Mapping struct {
	// Appends reports whether events never change, so that the key of a record does not identify a row.
	Appends bool
	// anyValues reports whether rows have types wherever their records have a schema, without the mapping asking for them.
	anyValues bool
	plain     map[*connectors.Shape]*connectors.Shape
}

func mappingOf(c *config.Sink) Mapping {
	if c == nil || c.Mapping() == nil {
		return Mapping{}
	}
	m := c.Mapping()
	return Mapping{Appends: m.Appends() && !c.TakesKeyFromRow(), anyValues: m.Values == "", plain: map[*connectors.Shape]*connectors.Shape{}}
}

// mapped returns c as the table takes it from a mapping.
func (g *Gatherer) mapped(c *connectors.Change) *connectors.Change {
	if !g.Mapping.Appends && !g.Mapping.anyValues {
		return c
	}

	x := *c
	if g.Mapping.Appends && !(g.Table.Decided && g.Table.Keyed()) {
		x.Key = connectors.Row{}
	}
	if g.Mapping.anyValues {
		x.After, x.Before = g.asPlain(x.After), g.asPlain(x.Before)
	}
	if x.Key.Shape == c.Key.Shape && x.After.Shape == c.After.Shape && x.Before.Shape == c.Before.Shape {
		return c
	}

	if key := x.Key; !key.IsZero() && key.Shape.Types == nil { // a key that was picked from the row follows it
		x.Key.Values = slices.Clone(key.Values)
		for i, name := range key.Shape.Names {
			if key.Values[i].Equal(c.After.Get(name)) {
				x.Key.Values[i] = x.After.Get(name)
			} else if key.Values[i].Equal(c.Before.Get(name)) {
				x.Key.Values[i] = x.Before.Get(name)
			}
		}
	}

	return &x
}

// asPlain returns a typed row with the values that plain JSON has, in the columns that were made from plain JSON and would not hold
// the typed ones.
func (g *Gatherer) asPlain(row connectors.Row) connectors.Row {
	from := row.Shape
	if from == nil || from.Types == nil {
		return row
	}

	to := g.Mapping.plain[from]
	if to == nil {
		to = g.plainShape(from)
		g.Mapping.plain[from] = to
	}
	if to == from {
		return row
	}

	row.Shape, row.Values = to, slices.Clone(row.Values)
	for i, v := range row.Values {
		t, form := from.Types[i], formAt(from, i)
		if v.State != connectors.Present || (to.Types[i].Kind == t.Kind && formAt(to, i) == form) {
			continue
		}

		switch {
		case form == connectors.FormMillis:
			v = connectors.Int(schema.Long, v.Int/1000)
		case form == connectors.FormNanos:
			v = connectors.Int(schema.Long, v.Int*1000)
		case to.Types[i].Kind == schema.Long:
			v = connectors.Int(schema.Long, v.Int)
		case t.Kind == schema.Binary, t.Kind == schema.Decimal && slices.Contains(g.Table.Keys, from.Names[i]): // a key must stay equal
			v = connectors.Text(base64.StdEncoding.EncodeToString([]byte(v.Str)))
		default:
			v = connectors.Text(string(columnar.AppendTypedJSON(nil, v, t)))
		}

		row.Values[i] = v
	}

	return row
}

// plainShape returns the shape that asPlain gives rows, which is from itself if none of its columns changes.
func (g *Gatherer) plainShape(from *connectors.Shape) *connectors.Shape {
	to, cols := from, g.Table.Columns
	for i, name := range from.Names {
		k := cols.BySource(name)
		if k < 0 || cols.Source[k].Form != "" {
			continue
		}

		has, kind := cols.Source[k].Type, from.Types[i].Kind
		counts := slices.Contains([]string{connectors.FormDays, connectors.FormMillis, connectors.FormMicros, connectors.FormNanos},
			formAt(from, i))
		if (has.Kind == schema.Long && counts) ||
			(has.Kind == schema.String && (kind == schema.Binary || kind == schema.Decimal || kind >= schema.Array)) {
			if to == from {
				to = &connectors.Shape{Names: from.Names, Types: slices.Clone(from.Types), Forms: slices.Clone(from.Forms), Declared: from.Declared}
			}
			to.Types[i] = has
			if to.Forms != nil {
				to.Forms[i] = ""
			}
		}
	}

	return to
}

func formAt(s *connectors.Shape, i int) string {
	if s.Forms == nil {
		return ""
	}
	return s.Forms[i]
}
