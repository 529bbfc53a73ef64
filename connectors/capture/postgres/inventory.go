package postgres

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

var _ capture.InventoryLister = (*database)(nil)

// Inventory implements capture.InventoryLister.
func (d *database) Inventory() capture.Inventory { return d.inventory }

func (d *database) inventoryOf(ctx context.Context, c *catalogue) (capture.Inventory, error) {
	inventory := capture.Inventory{Tables: c.selectable, Children: map[capture.TableID][]capture.TableID{}}
	for _, child := range slices.SortedFunc(maps.Keys(c.ancestors), capture.TableID.Compare) {
		for _, parent := range c.ancestors[child] {
			inventory.Children[parent] = append(inventory.Children[parent], child)
		}
	}

	schemas, err := query[struct{ Name string }](ctx, d.conn, "SELECT nspname AS name FROM pg_namespace")
	for _, schema := range schemas {
		inventory.Schemas = append(inventory.Schemas, schema.Name)
	}
	return inventory, err
}
