package rebuildlog

import (
	"cmp"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
)

// The configuration does not show which retention the rows of a table have had, since it changes before the table is rebuilt.
const (
	// retentionProperty has the Retention that the table's task has last applied.
	retentionProperty = lakeformat.PropRetention
	// refusedProperty has the Retention of a rebuild that has not replaced the table.
	refusedProperty = lakeformat.PropRefusedRetention
)

// Retention is the rule by which the rows of a table expire. The zero value keeps all of them.
type Retention struct {
	Ms int64 `json:"ms"`
	// Column is empty if the timestamp of the record counts.
	Column string `json:"column,omitempty"`
}

// RetentionOf returns the Retention in the configuration of a table.
func RetentionOf(cfg *config.Sink) Retention {
	return Retention{Ms: max(cfg.SilverRetention.Milliseconds(), 0), Column: cfg.SilverRetentionColumn}
}

// MayDeleteMore reports whether a row can expire under r, but not under another Retention.
func (r Retention) MayDeleteMore(than Retention) bool {
	return r.Ms > 0 && (than.Ms == 0 || r.Ms < than.Ms || !strings.EqualFold(r.Column, than.Column))
}

// String returns a text such as "30 days after signup".
func (r Retention) String() string {
	const dayMs = 24 * 60 * 60 * 1000
	by := cmp.Or(r.Column, "the record's timestamp")
	switch {
	case r.Ms == 0:
		return "unlimited"
	case r.Ms > dayMs && r.Ms%dayMs == 0:
		return fmt.Sprintf("%d days after %s", r.Ms/dayMs, by)
	}
	return fmt.Sprintf("%d ms after %s", r.Ms, by)
}

// Retention returns the Retention that the table has had, if it is recorded.
func (p Properties) Retention() (r Retention, isRecorded bool) {
	isRecorded = p.get(retentionProperty, &r)
	return r, isRecorded
}

// SetRetention records the Retention that the table has from now on.
func (p Properties) SetRetention(r Retention) {
	p.set(retentionProperty, r)
	delete(p, refusedProperty)
}

// HasRetention reports whether SetRetention is unnecessary.
func (p Properties) HasRetention(r Retention) bool {
	recorded, _ := p.Retention()
	return recorded == r && p[refusedProperty] == ""
}

// RefuseRetention keeps the Retention of a failed rebuild from the old table. It stays in the configuration, and would otherwise delete the
// very rows for which the rebuild was given up.
func (p Properties) RefuseRetention(r Retention) {
	if had, isRecorded := p.Retention(); isRecorded && r.MayDeleteMore(had) {
		p.set(refusedProperty, r)
	}
}

// RefusesRetention reports whether RefuseRetention has refused a Retention.
func (p Properties) RefusesRetention(r Retention) bool {
	var refused Retention
	return p.get(refusedProperty, &refused) && refused == r
}
