package export

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// part is a field, element, key or value of an Iceberg schema.
type part struct {
	id       int
	path     string // the names from the column down to the part, each followed by a zero byte
	typ      string // without spaces; struct, list or map for nested types
	required bool
	doc      string
}

// walkFields calls visit for all parts of some fields, parents first, and returns their name mapping. field is nil unless the part is one.
func walkFields(fields any, path string, visit func(p part, field object)) (names []mapped) {
	list, _ := fields.([]any)
	for _, f := range list {
		field, _ := f.(object)
		name, _ := field["name"].(string)
		names = append(names, walkPart(field["id"], name, field["type"], path, field, visit))
	}
	return names
}

func walkPart(id any, name string, typ any, parent string, field object, visit func(part, object)) mapped {
	nested, _ := typ.(object)
	if nested != nil {
		typ = nested["type"]
	}

	number, _ := id.(float64)
	p := part{id: int(number), path: parent + name + "\x00", typ: strings.ReplaceAll(fmt.Sprint(typ), " ", "")}
	p.required, _ = field["required"].(bool)
	p.doc, _ = field["doc"].(string)
	visit(p, field)
	m := mapped{ID: p.id, Names: []string{name}, Fields: walkFields(nested["fields"], p.path, visit)}
	for _, child := range []string{"element", "key", "value"} {
		if nested[child] != nil {
			m.Fields = append(m.Fields, walkPart(nested[child+"-id"], child, nested[child], p.path, nil, visit))
		}
	}

	return m
}

// partsOf returns the parts of a schema, and a name mapping with their names.
func partsOf(s tableSchema) (parts []part, names []mapped) {
	var fields any
	_ = json.Unmarshal(s.Fields, &fields) // They have been parsed as part of the metadata.
	names = walkFields(fields, "", func(p part, _ object) { parts = append(parts, p) })
	return parts, names
}

func byID(parts []part) map[int]part {
	found := make(map[int]part, len(parts))
	for _, p := range parts {
		found[p.id] = p
	}
	return found
}

// promotes reports whether Iceberg reads the values of one type as those of another.
func promotes(from, to string) bool {
	var fromPrecision, fromScale, toPrecision, toScale int
	_, fromErr := fmt.Sscanf(from, "decimal(%d,%d)", &fromPrecision, &fromScale)
	_, toErr := fmt.Sscanf(to, "decimal(%d,%d)", &toPrecision, &toScale)
	if fromErr == nil && toErr == nil {
		return fromScale == toScale && fromPrecision <= toPrecision
	}
	return from == to || (from == "int" && to == "long") || (from == "float" && to == "double")
}

// evolve adds the updates for the schema, the partitions, the sort order and the properties. It reports whether the earlier snapshots can
// still be read afterwards, which is not the case if a column is gone or has an unrelated type, or if the partitions have changed.
func (a *attempt) evolve() (compatible bool, err error) {
	base := &a.base
	oldParts, oldNames := partsOf(base.schema())
	a.exporter.derived = a.derivedColumns(oldParts)
	if err := a.describeAfter(oldParts, oldNames); err != nil {
		return false, err
	}
	if err := a.yieldToKeptSpecs(); err != nil {
		return false, err
	}

	a.keepOldNames()
	m := a.exporter.metadata
	keepComments(&m.Schemas[0], oldParts)
	parts, _ := partsOf(m.Schemas[0])
	old, now := byID(oldParts), byID(parts)

	a.parts = parts
	specs := a.removeStaleSpecs(parts)
	a.chooseSchema(parts)
	a.chooseSpec(specs)
	a.chooseSortOrder(old, parts)
	if !a.hasCopies() && a.hasMoved() {
		a.update("set-location", object{"location": a.location()})
	}

	changed := a.properties()
	maps.DeleteFunc(changed, func(key, value string) bool { return base.Properties[key] == value })
	if len(changed) > 0 {
		a.update("set-properties", object{"updates": changed})
	}

	// The name mapping applies to all snapshots, so it must still find every column of the earlier files.
	compatible = len(specs) == len(base.Specs) && m.SpecID == base.SpecID &&
		jsonContains([]byte(m.Properties[nameMappingKey]), []byte(base.Properties[nameMappingKey]))
	for id, p := range old {
		compatible = compatible && promotes(p.typ, now[id].typ)
	}
	for _, f := range a.exporter.partition {
		compatible = compatible && old[f.SourceID].typ == now[f.SourceID].typ
	}
	return compatible, nil
}

// describeAfter describes the snapshot so that fields keep the IDs that they have in the entry, unless the data files dictate others. A
// field whose type changes in a way that Iceberg forbids gets a new ID, as if it had been dropped and added.
func (a *attempt) describeAfter(oldParts []part, oldNames []mapped) error {
	describe := func(names []mapped) error { return a.exporter.describeWith(names, a.base.LastColumnID) }
	if err := describe(oldNames); err != nil {
		return err
	}
	parts, _ := partsOf(a.exporter.metadata.Schemas[0])
	old, now := byID(oldParts), byID(parts)
	return describe(without(oldNames, func(id int) bool { return !promotes(old[id].typ, now[id].typ) }))
}

func without(names []mapped, drop func(id int) bool) (kept []mapped) {
	for _, m := range names {
		if !drop(m.ID) {
			m.Fields = without(m.Fields, drop)
			kept = append(kept, m)
		}
	}
	return kept
}

// keepComments copies the comments that users have given to columns.
func keepComments(s *tableSchema, old []part) {
	comments := map[string]string{}
	for _, p := range old {
		comments[p.path] = p.doc
	}

	var fields any
	_ = json.Unmarshal(s.Fields, &fields) // This package has encoded them.
	walkFields(fields, "", func(p part, field object) {
		if field != nil && comments[p.path] != "" {
			field["doc"] = comments[p.path]
		}
	})
	s.Fields = []byte(jsonText(fields))
}

// chooseSchema makes a schema with these parts the current one. The manifests need its ID, so that is predicted as catalogs assign it.
func (a *attempt) chooseSchema(parts []part) {
	m := a.exporter.metadata
	nextID := 0
	found := false
	for _, s := range a.base.Schemas {
		nextID = max(nextID, s.ID+1)
		if theirs, _ := partsOf(s); slices.Equal(theirs, parts) && (!found || s.ID == a.base.SchemaID) {
			m.SchemaID = s.ID
			found = true
		}
	}

	if !found {
		m.SchemaID = nextID
	}
	m.Schemas[0].ID = m.SchemaID

	switch {
	case !found:
		a.update("add-schema", object{"schema": m.Schemas[0], "last-column-id": m.LastColumnID})
		a.update("set-current-schema", object{"schema-id": lastAdded})
	case m.SchemaID != a.base.SchemaID:
		a.update("set-current-schema", object{"schema-id": m.SchemaID})
	}
}

// lastAdded stands for the ID of the schema, partition spec or sort order that the same commit has added.
const lastAdded = -1

func (s partitionSpec) fields() (fields []partitionField) {
	_ = json.Unmarshal(s.Fields, &fields) // They have been parsed as part of the metadata.
	return fields
}

// removeStaleSpecs removes the partition specs whose columns have other IDs now, as after a rebuild, and returns the others. Iceberg binds
// all specs to the current schema, and would refuse the new one.
func (a *attempt) removeStaleSpecs(parts []part) (kept []partitionSpec) {
	now := byID(parts)
	isStale := func(f partitionField) bool {
		if slices.Contains(timeTransforms, f.Transform) && !now[f.SourceID].hasPeriods(f.Transform) {
			return true
		}
		return slices.ContainsFunc(parts, func(p part) bool {
			nested := p.typ == "struct" || p.typ == "list" || p.typ == "map"
			return (p.path == f.Name+"\x00" && p.id != f.SourceID) || (p.id == f.SourceID && nested)
		})
	}

	var stale []int
	for _, s := range a.base.Specs {
		if slices.ContainsFunc(s.fields(), isStale) && !a.keepsSpec(s.ID) {
			stale = append(stale, s.ID)
		} else {
			kept = append(kept, s)
		}
	}

	if len(stale) > 0 {
		// The default spec cannot be removed, so the one without partitions takes its place first.
		a.useSpec(&kept, []partitionField{}, true)
		a.update("remove-partition-specs", object{"spec-ids": stale})
	}
	return kept
}

// chooseSpec makes the table's partitions the default spec. A partition field keeps the ID that it has in any of the specs.
func (a *attempt) chooseSpec(specs []partitionSpec) {
	lastID := max(a.base.LastPartitionID, firstPartitionID-1)
	var known []partitionField
	for _, s := range specs {
		known = append(known, s.fields()...)
	}

	for i := range a.exporter.partition {
		f := &a.exporter.partition[i]
		k := slices.IndexFunc(known, func(g partitionField) bool { return g.SourceID == f.SourceID && g.Transform == f.Transform })
		if k < 0 {
			lastID++
			f.ID = lastID
			continue
		}

		f.ID = known[k].ID
		if f.Transform != identity { // Another writer may have named it differently.
			f.Name = known[k].Name
		}
	}

	m := a.exporter.metadata
	m.Specs[0] = a.useSpec(&specs, a.exporter.partition, len(specs) != len(a.base.Specs))
	m.SpecID = m.Specs[0].ID
}

// useSpec makes the spec with some fields the default one, and returns it. force means that the default differs from that of
// the entry.
func (a *attempt) useSpec(specs *[]partitionSpec, fields []partitionField, force bool) partitionSpec {
	sameField := func(f, g partitionField) bool {
		return f.Name == g.Name && f.Transform == g.Transform && f.SourceID == g.SourceID
	}
	spec := partitionSpec{Fields: []byte(jsonText(fields))}
	for _, s := range *specs {
		if slices.EqualFunc(s.fields(), fields, sameField) {
			if force || s.ID != a.base.SpecID {
				a.update("set-default-spec", object{"spec-id": s.ID})
			}
			return s
		}
		spec.ID = max(spec.ID, s.ID+1)
	}

	a.update("add-spec", object{"spec": spec})
	a.update("set-default-spec", object{"spec-id": lastAdded})
	*specs = append(*specs, spec)
	return spec
}
