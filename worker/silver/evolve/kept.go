package evolve

import "sluice.io/sluice/connectors/schema"

// kept returns the column of Policy.Kept, and reports whether there is one that has a scalar type.
func (c *Columns) kept(source string) (Column, bool) {
	if c.policy.Kept == nil {
		return Column{}, false
	}

	kept, isKept := c.policy.Kept(source)
	return kept, isKept && kept.Type.Kind < schema.Array && kept.Type.Kind != schema.Void && kept.Typing != Untyped
}

// addNeeded adds a column with the type that its first value needs, unless it keeps that of another table.
func (c *Columns) addNeeded(n need) {
	kept, isKept := c.kept(n.name)
	if isKept && (kept.Typing == Retyped || !kept.Type.Equal(n.to)) {
		n.to, n.form, n.notes = kept.Type, kept.Form, nil
	}

	c.add(n.name, n.to, n.form)
	c.updateLayout(&c.Source[len(c.Source)-1], n.notes)
	if kept.Typing == Retyped {
		c.SetTyping(len(c.Source)-1, Retyped)
	}
	c.extendEmptyPlan()
}

// MarkUntyped records that a placeholder has created a column, unless that keeps the type of another table.
func (c *Columns) MarkUntyped(col int) {
	if _, isKept := c.kept(c.Source[col].Source); !isKept {
		c.SetTyping(col, Untyped)
	}
}
