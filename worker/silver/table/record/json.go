package record

import (
	"encoding/json/jsontext"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// canonicalForm is that of RFC 8785, except that integers keep all their digits. Stored hashes depend on it.
var canonicalForm = []jsontext.Options{jsontext.ReorderRawObjects(true), jsontext.CanonicalizeRawFloats(true)}

// CanonicalJSON returns a text that is a JSON object or array in a form that does not depend on spaces, escapes, the order of members or
// the notation of fractions. It returns any other value as it is. MySQL's snapshots and its log print the same JSON differently, and
// events without a schema do not say which columns have JSON.
func CanonicalJSON(v connectors.Value) connectors.Value {
	mayBeJSON := v.Kind == schema.String && (strings.HasPrefix(v.Str, "{") || strings.HasPrefix(v.Str, "["))
	if !mayBeJSON {
		return v
	}

	text := jsontext.Value(v.Str)
	if err := text.Format(canonicalForm...); err != nil {
		return v
	}
	return connectors.Text(string(text))
}
