package publisher

import (
	"context"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/export"
)

// Shows reports whether a table's entry has a version or a later one. It asks the catalog, so it works on any node.
func (p *Peers) Shows(ctx context.Context, t Target, version consistent.Table) (bool, error) {
	lake, root, err := p.o.Lake(ctx, t.Destination.Lake)
	if err != nil {
		return false, err
	}
	client, err := catalog.OpenIceberg(t.Destination.Catalog, catalogFiles{lake, root})
	if err != nil {
		return false, err
	}

	entry, err := client.Load(ctx, t.Name)
	if err != nil {
		return false, err
	}
	if entry == nil {
		return t.Bronze && t.Entries.Copies(), nil // such a table may never get an entry
	}
	return export.Shows(entry, version)
}
