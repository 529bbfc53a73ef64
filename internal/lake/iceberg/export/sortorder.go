package export

import (
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sortorder"
)

// This file publishes silver.sort.by as the sort order of an entry, whose present metadata is a.base.

// sortOrder is a sort order of Iceberg.
type sortOrder struct {
	Fields []sortField `json:"fields"`
	ID     int         `json:"order-id"`
}

type sortField struct {
	SourceID  int    `json:"source-id"`
	Transform string `json:"transform"`
	Direction string `json:"direction"`
	NullOrder string `json:"null-order"`
}

// unsorted is the ID that Iceberg reserves for the sort order without fields.
const unsorted = 0

// ownOrderKey is the property of an entry whose sort order Sluice has set, and so also removes. An order that a user has set stays.
const ownOrderKey = lakeformat.EntrySorted

// describeSortOrder adds the order of a sorted table to the metadata.
func (ex *exporter) describeSortOrder() {
	m := ex.metadata
	m.SortOrders = []sortOrder{{ID: unsorted, Fields: []sortField{}}}
	if fields := ex.sortFields(); len(fields) > 0 {
		m.SortOrderID = unsorted + 1
		m.SortOrders = append(m.SortOrders, sortOrder{ID: m.SortOrderID, Fields: fields})
	}
}

// sortFields returns the table's order with the IDs of the described schema. It leaves out the column of a hidden partition, which has only
// one value in each file.
func (ex *exporter) sortFields() (fields []sortField) {
	for _, column := range sortorder.Of(ex.snapshot.Metadata.Configuration) {
		f := sortField{SourceID: ex.fieldID(column.Path), Transform: identity, Direction: "asc", NullOrder: "nulls-first"}
		if column.Descending {
			f.Direction = "desc"
		}
		if column.NullsLast {
			f.NullOrder = "nulls-last"
		}
		if f.SourceID != 0 {
			fields = append(fields, f)
		}
	}

	return fields
}

// fieldID returns the ID of the scalar column or member at a path of physical names, or 0.
//
// Physical names are those in the Parquet files, which stay the same when a column is renamed.
func (ex *exporter) fieldID(physical []string) int {
	parts, _ := partsOf(ex.metadata.Schemas[0])
	typ := schema.Type{Kind: schema.Struct, Fields: ex.snapshot.Schema().Fields}
	path := ""
	for depth, name := range physical {
		i := slices.IndexFunc(typ.Fields, func(f schema.Field) bool { return columnar.PhysicalName(&f, columnar.MapName) == name })
		if i < 0 {
			return 0
		}

		if depth == 0 { // A column may have another name in Iceberg.
			path = byID(parts)[ex.ids[i]].path
		} else {
			path += ex.shownName(typ.Fields[i].Name) + "\x00"
		}
		typ = typ.Fields[i].Type
	}

	i := slices.IndexFunc(parts, func(p part) bool { return p.path == path })
	if i < 0 || typ.Kind >= schema.Array {
		return 0
	}
	return parts[i].id
}

// chooseSortOrder gives the entry the order of a sorted table. Any other entry keeps a user's order for as long as that fits.
//
// old has the parts of the entry's schema by their IDs, and parts has those of the schema to publish.
func (a *attempt) chooseSortOrder(old map[int]part, parts []part) {
	switch fields := a.exporter.sortFields(); {
	case len(fields) > 0:
		a.useSortOrder(fields)
		a.exporter.metadata.Properties[ownOrderKey] = "true"
	case a.base.Properties[ownOrderKey] != "":
		a.useSortOrder([]sortField{})
		a.update("remove-properties", object{"removals": []string{ownOrderKey}})
	case a.hasStaleSortOrder(old, parts):
		a.useSortOrder([]sortField{})
	}
}

// useSortOrder makes the order with some fields the default one. An entry that was created with an order lacks the one without fields.
func (a *attempt) useSortOrder(fields []sortField) {
	added := sortOrder{ID: unsorted + 1, Fields: fields}
	for _, order := range a.base.SortOrders {
		if slices.Equal(order.Fields, fields) {
			if order.ID != a.base.SortOrderID {
				a.update("set-default-sort-order", object{"sort-order-id": order.ID})
			}
			return
		}
		added.ID = max(added.ID, order.ID+1)
	}

	if len(fields) == 0 {
		added.ID = unsorted
	}
	a.update("add-sort-order", object{"sort-order": added})
	a.update("set-default-sort-order", object{"sort-order-id": lastAdded})
}

// hasStaleSortOrder reports whether a column of the entry's default sort order is gone, or has an unrelated type or another ID now.
// Iceberg would then refuse the new schema. It does not check the other sort orders, which cannot be removed.
func (a *attempt) hasStaleSortOrder(old map[int]part, parts []part) bool {
	now := byID(parts)
	isStale := func(f sortField) bool {
		before := old[f.SourceID]
		after, exists := now[f.SourceID]
		hasOtherID := slices.ContainsFunc(parts, func(p part) bool { return p.path == before.path && p.id != before.id })
		return !exists || hasOtherID || !promotes(before.typ, after.typ)
	}

	return slices.ContainsFunc(a.base.SortOrders, func(order sortOrder) bool {
		return order.ID == a.base.SortOrderID && slices.ContainsFunc(order.Fields, isStale)
	})
}
