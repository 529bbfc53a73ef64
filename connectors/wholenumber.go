package connectors

import (
	"sluice.io/sluice/connectors/schema"
)

// This file has the rule for integers in columns of doubles. Many serializers write 12.0 as 12, so these are too common to
// convert their whole rows. Such a row counts as fitting, and the value is converted when it is written.

// IsLargeInteger reports whether a double may not hold an integer exactly.
func IsLargeInteger(n int64) bool { return uint64(n+1<<53) > 1<<54 }

// IsWholeDouble reports whether v is an integer that a column of some kind stores as a double without loss.
func IsWholeDouble(v *Value, column schema.Kind) bool {
	return v.Kind == schema.Long && column == schema.Double && v.State == Present && !IsLargeInteger(v.Int)
}

// FloatOf returns a value of a column of floats or doubles.
func FloatOf(v *Value) float64 {
	if v.Kind == schema.Long {
		return float64(v.Int)
	}
	return v.Float64()
}
