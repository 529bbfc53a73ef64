package smt

import (
	"regexp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/timetext"
)

// plainNumeral matches a number as databases print it. A text with leading zeros or a plus sign is a code, such as a postal code.
var plainNumeral = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]\d+|\.\d+[eE]\d+)?$`)

// ConvertExactly converts a present value to a type, and reports whether the result means exactly the same. Unlike silver.columns.types,
// it neither rounds, nor guesses the unit of a time or the encoding of bytes.
func ConvertExactly(v connectors.Value, t schema.Type) (connectors.Value, bool) {
	text := v.Kind == schema.String
	switch {
	case timeLike(t.Kind) && text:
		return exactTime(v.Str, t.Kind)
	case t.Kind < schema.Boolean || t.Kind > schema.Decimal:
		return v, false
	case text && !plainNumeral.MatchString(v.Str):
		yes := strings.EqualFold(v.Str, "true")
		return connectors.Bool(yes), t.Kind == schema.Boolean && (yes || strings.EqualFold(v.Str, "false"))
	}

	number, ok := asNumber(v)
	if !ok {
		return v, false
	}

	out, ok := fromNumber(number, t)
	if ok && (t.Kind == schema.Float || t.Kind == schema.Double) {
		printed, finite := asNumber(out)
		return out, finite && printed.Cmp(number) == 0
	}
	return out, ok
}

// exactTime reads a date or a time in ISO 8601. Only a column with a time zone accepts an offset from UTC.
func exactTime(text string, k schema.Kind) (connectors.Value, bool) {
	if !timetext.HasISODate(text) {
		return connectors.Value{}, false
	}

	t, ok := timetext.Parse(text)
	_, offset := t.Zone()
	us := t.UnixMicro()
	ok = ok && inYears(us) && t.Nanosecond()%1000 == 0 && (offset == 0 || k == schema.Timestamp)
	if k == schema.Date {
		return connectors.Int(k, schema.FloorDiv(us, dayUs)), ok && us%dayUs == 0
	}
	return connectors.Int(k, us), ok
}
