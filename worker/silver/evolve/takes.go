package evolve

import "sluice.io/sluice/connectors"

// Takes reports whether Observe would accept a row without changing the columns. It changes nothing itself. isKnown means that it has
// taken a row of the same shape before. If jsonFits is set, the texts of the nested columns are known to fit.
func (c *Columns) Takes(row connectors.Row, isKnown bool) (takes, jsonFits bool) {
	c.jsonFits = false
	if c.typesColumn(row) {
		return false, false
	}
	if plan := c.Plan(row); (isKnown || c.valuesDecide(row)) && (!plan.untyped || !c.surprises(plan, row)) {
		return true, c.jsonFits
	}

	needs, reason := c.needs(row, false)
	return len(needs) == 0 && reason == "" && !c.HasSurplus(row), false
}
