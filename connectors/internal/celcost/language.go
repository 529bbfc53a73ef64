package celcost

import (
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
)

// Rebuilds and event stores evaluate expressions again on old events, and so do nodes of two releases during an upgrade. They must all get
// the same results, so this file keeps the language as it is when cel-go changes.

// Strings returns CEL's functions for strings.
func Strings() cel.EnvOption { return ext.Strings(ext.StringsVersion(4)) }

// Math returns CEL's functions for numbers.
func Math() cel.EnvOption { return ext.Math(ext.MathVersion(2)) }

// Optionals returns CEL's syntax and functions for optional values.
func Optionals() cel.EnvOption { return cel.OptionalTypes(cel.OptionalTypesVersion(2)) }

// toTimestamp implements timestamp(). Unlike cel-go, it also accepts a comma before the fraction of a second, and an hour of one digit.
func toTimestamp(v ref.Val) ref.Val {
	switch v := v.(type) {
	case types.String:
		parsed, err := time.Parse(time.RFC3339, string(v))
		if err != nil {
			return types.NewErr("type conversion error from '%s' to '%s'", types.StringType, types.TimestampType)
		}

		if inRange := types.Int(parsed.Unix()).ConvertToType(types.TimestampType); types.IsError(inRange) {
			return inRange
		}
		return types.Timestamp{Time: parsed}
	case types.Int, types.Timestamp:
		return v.ConvertToType(types.TimestampType)
	}

	return types.NewErr("no such overload: timestamp(%s)", v.Type().TypeName())
}
