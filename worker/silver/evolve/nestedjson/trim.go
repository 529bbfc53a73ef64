package nestedjson

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// Trim returns a value whose structs lack the NULL members at their ends. The result stays the same when these structs gain members.
func Trim(v connectors.Value) connectors.Value {
	if v.State != connectors.Present || v.Kind < schema.Array {
		return v
	}

	kids := v.Kids()
	for v.Kind == schema.Struct && len(kids) > 0 && kids[len(kids)-1].State != connectors.Present {
		kids = kids[:len(kids)-1]
	}

	kids = slices.Clone(kids)
	for i := range kids {
		kids[i] = Trim(kids[i])
	}
	return connectors.Nested(v.Kind, kids)
}
