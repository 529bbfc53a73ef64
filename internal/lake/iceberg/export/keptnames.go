package export

import (
	"encoding/json"
	"slices"
)

// Iceberg finds the columns of a file by their field IDs. For files without IDs, a table has a *name mapping*, such as
// [{"field-id":1,"names":["id"]}]. This file keeps that of the old writer when Sluice continues its table.

// keepOldNames puts the old writer's name mapping before Sluice's, since its snapshots may have files without field IDs. Sluice's own files
// have IDs, and it copies one without them only if both mappings agree on it.
func (a *attempt) keepOldNames() {
	previous := a.base.Properties
	if !a.takesOver() {
		previous = nil
		if err := json.Unmarshal([]byte(a.base.Properties[previousPropertiesKey]), &previous); err != nil {
			return // The entry is not a continued one.
		}
	}

	var old, own []mapped
	properties := a.exporter.metadata.Properties
	if json.Unmarshal([]byte(previous[nameMappingKey]), &old) == nil && json.Unmarshal([]byte(properties[nameMappingKey]), &own) == nil {
		properties[nameMappingKey] = jsonText(mergeMappings(old, own))
	}
}

// mergeMappings adds the names of a second mapping to the first, except those that it already has for any field.
//
// If the first maps the name zip to field 3, and the second to field 9, it stays with field 3, which the old files mean by it.
func mergeMappings(first, second []mapped) []mapped {
	isTaken := func(name string) bool {
		return slices.ContainsFunc(first, func(m mapped) bool { return slices.Contains(m.Names, name) })
	}

	for _, m := range second {
		m.Names = slices.DeleteFunc(m.Names, isTaken)
		i := slices.IndexFunc(first, func(other mapped) bool { return other.ID == m.ID })
		if i >= 0 {
			first[i].Names = append(first[i].Names, m.Names...)
			first[i].Fields = mergeMappings(first[i].Fields, m.Fields)
		} else if len(m.Names) > 0 {
			first = append(first, m)
		}
	}

	return first
}
