package known

import (
	"sluice.io/sluice/internal/lakeformat"
)

// Stored hashes and stamps cannot change, so a table keeps the rules with which it was created. The *second rules* differ from the first
// in these points:
//
//   - Without a key, equal JSON is equal, and a removal can match a row that has other columns.
//   - Under silver.sequence.by, digits are ordered by length, infinity is the greatest time, and a delete beats a snapshot's row with
//     equal values.
const secondRules = "2"

// HasSecondRules reports whether the table follows the second rules, or will when it is created.
func (m *Table) HasSecondRules() bool {
	if m.Current() != nil {
		return m.recordsSecondRules()
	}

	needsThem := !m.Config.Appends() && (!m.Keyed() || m.Sequenced())
	return needsThem && (m.MayUseNewForms == nil || m.MayUseNewForms())
}

func (v *Version) recordsSecondRules() bool {
	snap := v.Current()
	return snap != nil && snap.Metadata.Configuration[lakeformat.PropRules] == secondRules
}

// RecordRules adds the rules of a new table to its properties.
func (m *Table) RecordRules(properties map[string]string) {
	if m.HasSecondRules() {
		properties[lakeformat.PropRules] = secondRules
	}
}

// DeletesWinTies reports whether a delete beats a snapshot's row with equal values in silver.sequence.by.
func (m *Table) DeletesWinTies() bool { return m.Sequenced() && m.HasSecondRules() }
