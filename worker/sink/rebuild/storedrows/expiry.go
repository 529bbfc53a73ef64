package storedrows

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/known"
)

// A rebuild applies two retentions to each row that it copies. A row that has expired under both would have been deleted anyway. One that
// expires only under the new one, perhaps because that uses another column, is a loss that needs --drop-rows.

// PastRetention returns the retention that the rows of a table have had. If the table has not recorded one, that of its present
// configuration counts, unless the table contradicts that configuration and so has never been given it.
func PastRetention(s *delta.Snapshot, present *config.Sink) rebuildlog.Retention {
	if recorded, ok := rebuildlog.Of(s).Retention(); ok {
		return recorded
	}
	if present.SilverRetention <= 0 || silver.Fits(s, s.Table().Path(), present) != nil {
		return rebuildlog.Retention{}
	}
	return rebuildlog.RetentionOf(present)
}

// expiry decides which rows of a table have expired under one retention, at one moment.
type expiry struct {
	rule      known.Retention
	isEnabled bool
	// column is the index of the time column in the table's schema, or -1.
	column int
	// sent is the index of the record's timestamp.
	sent int
	// imported is the time of the imported rows, which have no record. It is NULL unless the record's timestamp counts.
	imported connectors.Value
}

func newExpiry(s *delta.Snapshot, r rebuildlog.Retention, now time.Time) *expiry {
	e := &expiry{
		rule:      known.Retention{Column: r.Column, BeforeUs: (now.UnixMilli() - r.Ms) * 1000},
		isEnabled: r.Ms > 0,
		column:    -1,
		sent:      s.Schema().Index(lakeformat.ColTimestamp),
		imported:  connectors.NullValue(),
	}

	if r.Column != "" {
		columns := evolve.New(s.Schema(), evolve.Policy{})
		if i := columns.Meant(r.Column); i >= 0 {
			e.column = columns.Source[i].At
		}
		return e
	}

	e.column = e.sent
	// Rows that were imported from another writer's table (silver.continue) count as being as old as its last write.
	if origin, err := lakeformat.TakeoverOf(s.Metadata.Configuration); err == nil && origin != nil {
		e.imported = connectors.Int(schema.Timestamp, origin.LastWriteMs*1000)
	}
	return e
}

// rowValues returns the value of a stored row at an index of the table's schema, or NULL for -1.
type rowValues func(column int) connectors.Value

// expiresRow reports whether a row has expired, as it is stored.
func (e *expiry) expiresRow(row rowValues) bool {
	if !e.isEnabled {
		return false
	}

	v := row(e.column)
	if v.State != connectors.Present {
		v = e.imported
	}
	us, hasTime := e.rule.TimeOfRow(v, row(e.sent))
	return hasTime && us < e.rule.BeforeUs
}

// expiresCopy reports whether a row has expired with the values of its change, in which the time column may be new or converted.
func (e *expiry) expiresCopy(row rowValues, c *connectors.Change) bool {
	if e.rule.Column == "" {
		return e.expiresRow(row)
	}
	return e.rule.ExpiresChange(c)
}

// CountExpiring returns the number of rows that have expired under a new retention, but not under the old one. After an error, it returns
// those that it has found.
func CountExpiring(ctx context.Context, s *delta.Snapshot, old, next rebuildlog.Retention) (n int64, err error) {
	now := time.Now()
	before, after := newExpiry(s, old, now), newExpiry(s, next, now)
	if after.column < 0 {
		return 0, nil
	}

	fields := s.Schema().Fields
	var read []int
	o := rows.Options{Reuse: true}
	for _, column := range []int{after.column, before.column, after.sent} {
		if column >= 0 && !slices.Contains(read, column) {
			read = append(read, column)
			o.Columns = append(o.Columns, fields[column].Name)
		}
	}

	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return n, err
		}

		for i := range int(batch.Record.NumRows()) {
			row := func(column int) connectors.Value {
				if column < 0 {
					return connectors.NullValue()
				}
				return columnar.ValueAt(batch.Record.Column(slices.Index(read, column)), fields[column].Type, i)
			}
			if after.expiresRow(row) && !before.expiresRow(row) {
				n++
			}
		}
	}

	return n, nil
}
