package rebuild

import (
	"sluice.io/sluice/worker/silver/merge/historytime"
	"sluice.io/sluice/worker/silver/table"
)

// planHistoryTimes reports whether a requested rebuild makes a history take its times from its ordering column, and warns of that.
func (p *plan) planHistoryTimes() bool {
	next := p.nextConfig()
	keys, _ := p.table.Property(table.PropKeys)
	isKeyless := len(next.SilverKeys) == 0 && keys == table.EncodeKeys(nil) // Columns do not order such rows.
	if isKeyless || historytime.Applies(p.table) || !historytime.WouldApply(p.table, next) {
		return false
	}

	p.warnf("The rebuilt history takes __START_AT and __END_AT from %s if that is a date or a timestamp. For the times of the commits or "+
		"records instead, add silver.history.commit.times=true.", next.SilverSequenceBy[0])
	return true
}
