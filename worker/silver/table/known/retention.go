package known

import (
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/spelling"
)

// Retention decides which rows have expired at one moment (silver.retention.ms). The zero value expires none.
type Retention struct {
	// Column is the name of the time column in the settings. If it is empty, the timestamp of the record counts.
	Column string
	// BeforeUs is the time before which rows have expired.
	BeforeUs int64

	enabled bool
	shape   *connectors.Shape // of the last change
	at      int               // the index of Column in shape
}

// Retention returns the Retention at a time.
func (m *Rows) Retention(nowMs int64) Retention {
	keep := m.Config.SilverRetention
	return Retention{Column: m.Config.SilverRetentionColumn, BeforeUs: (nowMs - keep.Milliseconds()) * 1000, enabled: keep > 0}
}

// Enabled reports whether rows expire at all.
func (r *Retention) Enabled() bool { return r.enabled }

// ExpiresChange reports whether the row of a change has expired.
func (r *Retention) ExpiresChange(c *connectors.Change) bool {
	us, known := r.timeOfChange(c)
	return known && us < r.BeforeUs
}

// unsetBefore is later than the times that producers write for a time that is not set: the year 1, 1601, 1900, 1970 and 1980.
var unsetBefore = time.Date(1981, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()

func (r *Retention) timeOfChange(c *connectors.Change) (us int64, known bool) {
	sent := connectors.Int(schema.Timestamp, c.Record.TimestampMs*1000)
	v := sent

	if r.Column != "" {
		if c.After.Shape != r.shape {
			r.shape = c.After.Shape
			r.at = spelling.Index(r.shape.Names, r.Column)
		}
		if r.at < 0 {
			return 0, false
		}
		v = c.After.Values[r.at]
	}

	return r.TimeOfRow(v, sent)
}

// TimeOfRow is TimeOf, except that a time that is not set gives way to that of the row's record.
func (r *Retention) TimeOfRow(v, sent connectors.Value) (us int64, known bool) {
	us, known = r.TimeOf(v)
	if known && r.Column != "" && us < unsetBefore {
		return sent.Int, sent.State == connectors.Present && sent.Int >= 0
	}
	return us, known
}

// TimeOf returns the time from which the age of a row counts, given its value in the time column. A row without a time never expires.
func (r *Retention) TimeOf(v connectors.Value) (us int64, known bool) {
	us, known = smt.TimeOf(v)
	if v.Kind == schema.Date { // the event may be from the end of that day
		us += (24 * time.Hour).Microseconds()
	}
	lacksTimestamp := r.Column == "" && us < 0
	return us, known && !lacksTimestamp
}

// KeepsChange reports whether rows do not expire, or the row of a change has a time and has not expired.
func (r *Retention) KeepsChange(c *connectors.Change) bool {
	if !r.enabled {
		return true
	}
	us, known := r.timeOfChange(c)
	return known && us >= r.BeforeUs
}
