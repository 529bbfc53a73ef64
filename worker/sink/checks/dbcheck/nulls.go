package dbcheck

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/source/rowdiff"
)

// A new column that is NULL in every row is not worth a snapshot, which pauses all of Debezium's tables. The table's next event adds it.

// noteFilled notes the values that a row of the database has in the columns that silver is missing.
func (p *pass) noteFilled(row rowdiff.Row) {
	for i := len(p.names); i < len(row.Values); i++ {
		if hasValue(row, i) {
			p.filled[i] = true
		}
	}
}

// lacksOnlyNulls reports whether a pass that has read all rows has found no other difference than such columns.
func (p *pass) lacksOnlyNulls(v capture.Verdict) bool {
	for i := range p.filled {
		if name, _ := p.view.Column(i); slices.Contains(v.MissingColumns, name) {
			return false
		}
	}

	rest := v
	rest.MissingColumns = nil
	return len(v.MissingColumns) > 0 && isFlawless(rest) && v.Undecided == 0 && !v.Partial
}

// withNullColumns returns a verdict in which the missing columns are no difference.
func withNullColumns(v capture.Verdict) capture.Verdict {
	v.Outdated = append(slices.Clip(v.Outdated), "the new columns ("+strings.Join(v.MissingColumns, ", ")+") are NULL in every row, so "+
		"silver gets them with the table's next insert or update")
	v.MissingColumns = nil
	return v
}
