// Package period defines the partition columns that are derived from a time, such as at_day for day(at) in silver.partition.by.
package period

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

const secondsPerDay = 86_400

// call matches an entry of silver.partition.by that is a function of a column.
var call = regexp.MustCompile(`^(\w+)\s*\(\s*(.+?)\s*\)$`)

// periods holds the type of each function's column, and the layout if that is text.
var periods = map[string]struct {
	kind   schema.Kind
	layout string
}{"year": {schema.Integer, ""}, "month": {schema.String, "2006-01"}, "day": {schema.Date, ""}, "hour": {schema.String, "2006-01-02-15"}}

// Parse splits an entry such as day(ts). The function is empty for any other entry, which is the name of a column.
func Parse(entry string) (function, of string) {
	if m := call.FindStringSubmatch(entry); m != nil {
		function = strings.TrimSuffix(strings.ToLower(m[1]), "s")
		if periods[function].kind != schema.Void {
			return function, m[2]
		}
	}
	return "", entry
}

// Columns returns the columns that the entries of silver.partition.by stand for. That of day(ts) is ts_day.
func Columns(entries []string) []string {
	out := slices.Clone(entries)
	for i, entry := range entries {
		if function, of := Parse(entry); function != "" {
			out[i] = of + "_" + function
		}
	}
	return out
}

// Source returns the column that an entry of silver.partition.by needs, and the type of the partition column. That is void
// unless the entry is a period.
func Source(entry string) (column string, t schema.Type) {
	function, of := Parse(entry)
	return of, schema.Of(periods[function].kind)
}

// Of returns the period in UTC that a date or a timestamp is in. function is a result of Parse.
func Of(function string, v connectors.Value) connectors.Value {
	if v.State != connectors.Present {
		return connectors.Value{State: v.State}
	}

	t := time.UnixMicro(v.Int).UTC()
	if v.Kind == schema.Date {
		t = time.Unix(v.Int*secondsPerDay, 0).UTC()
	}

	switch p := periods[function]; p.kind {
	case schema.Integer:
		return connectors.Int(p.kind, int64(t.Year()))
	case schema.Date:
		return connectors.Int(p.kind, t.Truncate(24*time.Hour).Unix()/secondsPerDay)
	default:
		return connectors.Text(t.Format(p.layout))
	}
}
