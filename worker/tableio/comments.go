package tableio

import (
	"encoding/json"
	"maps"

	"sluice.io/sluice/connectors/schema"
)

// This file keeps the comments that users have given to columns, when a table gets another schema.

const key = "comment"

// KeepComments returns a copy of fields in which each has the comment of the old one with its name. That includes the members of structs.
func KeepComments(fields, old []schema.Field) []schema.Field {
	byName := make(map[string]schema.Field, len(old))
	for _, f := range old {
		byName[f.Name] = f
	}

	var kept []schema.Field
	for _, f := range fields {
		was := byName[f.Name]
		if comment, ok := was.Metadata[key]; ok {
			metadata := map[string]json.RawMessage{}
			maps.Copy(metadata, f.Metadata)
			metadata[key] = comment
			f.Metadata = metadata
		}
		f.Type = keepWithin(f.Type, was.Type)
		kept = append(kept, f)
	}

	return kept
}

func keepWithin(t, old schema.Type) schema.Type {
	t.Fields = KeepComments(t.Fields, old.Fields)
	if t.Elem != nil && old.Elem != nil {
		t.Elem = new(keepWithin(*t.Elem, *old.Elem))
	}
	return t
}
