package storedrows

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/evolve"
)

// restoreNested gives the rescued values of nested columns, which are still JSON, the types that a chain has given those columns. For
// example, {"status":"none"} becomes a struct once status is a string. A value that still does not fit is rescued again by the merge.
func restoreNested(row connectors.Row) {
	for i, t := range row.Shape.Types {
		if t.Kind < schema.Array || !row.Values[i].IsJSON() {
			continue
		}
		if v, fits := evolve.Restore(row.Values[i].Str, t); fits {
			row.Values[i] = v
		}
	}
}
