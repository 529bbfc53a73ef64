package export

import (
	"encoding/json"
	"slices"
)

// An entry is *continued* if Sluice has taken it over from another writer. A *spec* is one of the ways in which it has been partitioned,
// such as day(at).

// The old writer's snapshots in a continued entry can be read only with their partition specs, so no rebuild may cost the entry those.
// Schemas are never removed.

// layout has the IDs of an entry's current schema, default spec and default sort order, and those of all its specs.
type layout struct {
	Schema int   `json:"schema"`
	Spec   int   `json:"spec"`
	Order  int   `json:"order"`
	Specs  []int `json:"specs"`
}

func (r *remote) layout() layout {
	l := layout{Schema: r.SchemaID, Spec: r.SpecID, Order: r.SortOrderID}
	for _, s := range r.Specs {
		l.Specs = append(l.Specs, s.ID)
	}
	return l
}

// keepsSpec reports whether a spec is one of the old writer's, whose snapshots the entry still keeps.
func (a *attempt) keepsSpec(id int) bool {
	// This publication is the takeover itself, so all specs in a.base, the entry's present metadata, are the old writer's.
	if a.takesOver() {
		return true
	}

	// The takeover has saved the old layout in a property. The old snapshots stay for as long as the entry has the property keptKey.
	var previous layout
	if err := json.Unmarshal([]byte(a.base.Properties[previousLayoutKey]), &previous); err != nil {
		return false
	}
	return a.base.Properties[keptKey] != "" && slices.Contains(previous.Specs, id)
}

// yieldToKeptSpecs appends underscores to each column that has the name of a kept partition field, but is not its source. Iceberg refuses
// such a schema. For example, a rebuild that makes text of the partition column shard gives it a new ID, and so the name shard_.
func (a *attempt) yieldToKeptSpecs() error {
	var kept []partitionField
	for _, s := range a.base.Specs {
		if a.keepsSpec(s.ID) {
			kept = append(kept, s.fields()...)
		}
	}
	if len(kept) == 0 {
		return nil
	}

	described := &a.exporter.metadata.Schemas[0]
	var columns []field
	if err := json.Unmarshal(described.Fields, &columns); err != nil {
		return err
	}

	isTaken := func(c field) bool {
		return slices.ContainsFunc(kept, func(f partitionField) bool { return f.Name == c.Name && f.SourceID != c.ID }) ||
			slices.ContainsFunc(columns, func(other field) bool { return other.Name == c.Name && other.ID != c.ID })
	}

	for i := range columns {
		column := &columns[i]
		for isTaken(*column) {
			column.Name += "_"
		}

		// A partition by the column's own value is named after the column, so it is renamed too.
		for k, f := range a.exporter.partition {
			if f.Transform == identity && f.SourceID == column.ID {
				a.exporter.partition[k].Name = column.Name
			}
		}
	}

	described.Fields = []byte(jsonText(columns))
	return nil
}
