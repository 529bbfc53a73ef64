package drift

import (
	"encoding/json"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// noteEventTypes records whether the topic carries events of several types. Each has fields of its own, so a field that takes the place
// of another was not renamed.
func (s *source) noteEventTypes(sightings []gather.Sighting) {
	for _, x := range sightings {
		if s.SeveralTypes {
			return
		}
		if name := eventType(x.Change); name != "" {
			s.SeveralTypes = s.EventType != "" && name != s.EventType
			s.EventType = name
		}
	}
}

// eventType returns the name of a record's type in its schema registry, or "" if it has none or is the row of a database. The name has no
// namespace, since that changes when a type is moved.
func eventType(c *connectors.Change) string {
	if c.Record.Schemas == nil || cdc.Relational(c.Source) {
		return ""
	}
	var document serde.Document
	if json.Unmarshal([]byte(c.Record.Schemas.Value), &document) != nil {
		return ""
	}

	name := document.Message
	if name == "" {
		var schema struct{ Name, Title string }              // of Avro, and of JSON Schema
		_ = json.Unmarshal([]byte(document.Schema), &schema) // other schemas have no name
		name = schema.Name + schema.Title
	}

	return name[strings.LastIndexByte(name, '.')+1:]
}
