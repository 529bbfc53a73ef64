package fold

import (
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// PostgreSQL's infinite dates and timestamps are stored as the greatest or least time that readers accept, so that they compare correctly.
// They are rescued as well, which tells them from those times.

// infinities has the µs that stand for the rescued JSON of each infinity.
var infinities = map[string]int64{
	`"infinity"`:  time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro() - 1,
	`"-infinity"`: time.Time{}.UnixMicro(),
}

// Infinite returns the value that a column of a kind has for some rescued JSON, and reports whether that is an infinite time.
func Infinite(kind schema.Kind, raw string) (connectors.Value, bool) {
	if raw == "" || kind < schema.Date || kind > schema.TimestampNTZ {
		return connectors.Value{}, false
	}

	us, isInfinite := infinities[raw]
	if kind == schema.Date {
		return connectors.Int(kind, schema.FloorDiv(us, (24*time.Hour).Microseconds())), isInfinite
	}
	return connectors.Int(kind, us), isInfinite
}

// Identifying returns the value that identifies a row, beside its rescued JSON. That is NULL for an infinity, which is also what earlier
// releases have stored.
func Identifying(v *connectors.Value, raw string) *connectors.Value {
	if _, isInfinite := Infinite(v.Kind, raw); isInfinite {
		return new(connectors.NullValue())
	}
	return v
}
