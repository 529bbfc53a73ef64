// Package historytime decides whether a history takes __START_AT and __END_AT from the first column of silver.sequence.by.
//
// It does if that column has a time's type and the table is marked. Every new table is marked. A rebuilt table is marked if the old one is,
// or if a user has requested the rebuild. So no automatic rebuild changes the times.
package historytime

import (
	"context"
	"path"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// These are the values of lakeformat.PropHistoryTimes: the table is marked, or its replacement will be.
const marked, requested = "sequence", "requested"

// Wanted reports whether a configuration asks for a marked table.
func Wanted(c *config.Sink) bool {
	return c.SilverSCDType == 2 && len(c.SilverSequenceBy) > 0 && !c.KeepsCommitTimes()
}

// Mark adds the mark to the properties of a new table.
func Mark(properties map[string]string) { properties[lakeformat.PropHistoryTimes] = marked }

// IsMarked reports whether a table is marked.
func IsMarked(s *delta.Snapshot) bool {
	return s.Metadata.Configuration[lakeformat.PropHistoryTimes] == marked
}

// IsPassedOn reports whether the replacement of a table may be marked.
func IsPassedOn(s *delta.Snapshot) bool {
	return s.Metadata.Configuration[lakeformat.PropHistoryTimes] != ""
}

// Applies reports whether a table has such times, or will as soon as it gets the column.
func Applies(s *delta.Snapshot) bool {
	first, _, _ := strings.Cut(s.Metadata.Configuration[lakeformat.PropSequence], ",")
	return IsMarked(s) && mayBeTime(s, first)
}

// WouldApply reports whether the table would have such times after a requested rebuild with a configuration.
func WouldApply(s *delta.Snapshot, c *config.Sink) bool {
	if !Wanted(c) {
		return false
	}

	first := c.SilverSequenceBy[0]
	for _, declared := range c.ColumnTypes() {
		if strings.EqualFold(path.Base(declared.Column), first) { // An entry may begin with a table and a slash.
			return IsTime(declared.Type.Kind)
		}
	}
	return mayBeTime(s, first)
}

func mayBeTime(s *delta.Snapshot, column string) bool {
	columns := evolve.New(s.Schema(), evolve.Policy{})
	k := columns.Meant(column)
	return k < 0 || IsTime(columns.Source[k].Type.Kind)
}

// IsTime reports whether a kind is that of a time.
func IsTime(k schema.Kind) bool {
	return k == schema.Timestamp || k == schema.TimestampNTZ || k == schema.Date
}

// Micros returns a value as a time in µs, if it is one. A date or a time without a zone counts as UTC.
func Micros(v connectors.Value) (us int64, ok bool) {
	const microsPerDay = 24 * 3600e6
	switch {
	case v.State != connectors.Present || !IsTime(v.Kind):
		return 0, false
	case v.Kind == schema.Date:
		return v.Int * microsPerDay, true
	}
	return v.Int, true
}

// Request makes the next rebuild of a table mark its replacement.
func Request(ctx context.Context, t *delta.Table) error {
	return rebuildlog.Edit(ctx, t, func(p rebuildlog.Properties) {
		if p[lakeformat.PropHistoryTimes] == "" {
			p[lakeformat.PropHistoryTimes] = requested
		}
	})
}

// Withdraw takes Request back.
func Withdraw(ctx context.Context, s *delta.Snapshot) error {
	if s.Metadata.Configuration[lakeformat.PropHistoryTimes] != requested {
		return nil
	}
	return rebuildlog.Edit(ctx, s.Table(), func(p rebuildlog.Properties) {
		if p[lakeformat.PropHistoryTimes] == requested {
			delete(p, lakeformat.PropHistoryTimes)
		}
	})
}
