package foreign

import (
	"slices"

	"sluice.io/sluice/internal/lakeformat/sortorder"
)

type sortOrder struct {
	ID     int `json:"order-id"`
	Fields []struct {
		SourceID             int32 `json:"source-id"`
		Transform, Direction string
		NullOrder            string `json:"null-order"`
	}
}

// SortBy returns the default sort order as entries of silver.sort.by. It returns nil unless the order consists of plain columns.
func (t *Table) SortBy() (entries []string) {
	current := slices.IndexFunc(t.SortOrders, func(order sortOrder) bool { return order.ID == t.SortOrderID })
	if current < 0 {
		return nil
	}

	leaves := Leaves(t.Stored.Fields)
	for _, f := range t.SortOrders[current].Fields {
		i := slices.Index(t.leafIDs, f.SourceID)
		if i < 0 || f.Transform != identity {
			return nil
		}

		direction := sortorder.Direction{Descending: f.Direction == "desc", NullsLast: f.NullOrder == "nulls-last"}
		entries = append(entries, sortorder.Entry{Name: leaves[i].Name, Direction: direction}.String())
	}

	return entries
}
