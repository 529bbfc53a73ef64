package evolve

import "sluice.io/sluice/connectors/schema"

// withKeptType gives a new column the type of Policy.Kept, unless that is nested.
func (c *Columns) withKeptType(n need) need {
	if c.policy.Kept == nil {
		return n
	}

	kept, isKept := c.policy.Kept(n.name)
	if isKept && kept.Type.Kind < schema.Array && kept.Type.Kind != schema.Void && !kept.Type.Equal(n.to) {
		n.to, n.form, n.notes = kept.Type, kept.Form, nil
	}
	return n
}
