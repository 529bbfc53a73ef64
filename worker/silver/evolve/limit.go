package evolve

import (
	"math"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// A producer that puts IDs into the names of its fields would add a column with almost every event. So a table stops growing at
// Policy.MaxColumns, and keeps the further fields in ColRescued. Columns that a schema or a database declares are not limited.

// limit is the state of Room.
type limit struct {
	// used caches the width of the source columns. Columns.Gen rises with each change of the schema, and the cache is valid while gen is
	// Columns.Gen+1, so the zero value is never valid.
	used, gen int
	// lifted is set by Declared.
	lifted bool
}

// Declared sets whether subsequent rows are from a source that declares its columns, even if the rows have no schema.
func (c *Columns) Declared(yes bool) { c.limit.lifted = yes }

// SetLimit changes Policy.MaxColumns.
func (c *Columns) SetLimit(columns int) { c.policy.MaxColumns = columns }

// Room returns how many more columns and struct members the table may get from fields without a declared type.
func (c *Columns) Room() int {
	evolves := c.policy.Add == "" || c.policy.Add == Evolve
	if c.policy.MaxColumns == 0 || !evolves {
		return math.MaxInt
	}

	if c.limit.gen != c.Gen+1 {
		c.limit.used, c.limit.gen = 0, c.Gen+1
		for i := range c.Source {
			c.limit.used += width(c.Source[i].Type)
		}
	}

	return c.policy.MaxColumns - c.limit.used
}

// width returns the number of columns that a type counts as. A scalar counts as one, and both struct<a, b> and a list of such structs as
// two.
func width(t schema.Type) int {
	if t.Elem != nil {
		return width(*t.Elem)
	}

	n := 0
	for i := range t.Fields {
		n += width(t.Fields[i].Type)
	}
	return max(n, 1)
}

// isLimited reports whether a field of a row with the shape sh gets a column only if there is room. It always gets one if its type is
// declared, or if it is needed to identify, order, partition or expire the rows.
func (c *Columns) isLimited(name string, sh *connectors.Shape) bool {
	isDeclared := c.limit.lifted || sh.Types != nil || sh.Declared[name].Type.Kind != schema.Void
	return !isDeclared && (c.policy.Needed == nil || !c.policy.Needed(name))
}

// HasSurplus reports whether Surplus returns any field for a row.
func (c *Columns) HasSurplus(row connectors.Row) bool {
	if row.IsZero() || c.Room() > 0 {
		return false
	}

	// The plan maps the row's values to columns, and open has the indexes of those without one.
	for _, i := range c.Plan(row).open {
		if row.Values[i].State == connectors.Present {
			return true
		}
	}

	return false
}

// Surplus returns the fields of a row that have no column because the table has no room, by the names that their columns would have.
func (c *Columns) Surplus(row connectors.Row) (surplus Rescue) {
	if !c.HasSurplus(row) {
		return nil
	}

	for _, i := range c.Plan(row).open {
		if v := row.Values[i]; v.State == connectors.Present {
			surplus.Put(EscapeName(row.Shape.Names[i]), v, schema.Type{})
		}
	}

	for _, r := range row.Rescued() { // a number with more digits than its value has
		if r.Column < len(row.Shape.Names) && surplus[EscapeName(row.Shape.Names[r.Column])] != "" {
			surplus.PutText(EscapeName(row.Shape.Names[r.Column]), r.Text)
		}
	}

	return surplus
}
