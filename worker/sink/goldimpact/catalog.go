package goldimpact

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/class"
)

// catalog opens each table of a lake once for all gold tables, since reading a log from object storage can take seconds.
type catalog struct {
	node    class.Node
	lakeURL string
	byPath  map[string]opened
}

type opened struct {
	snapshot *delta.Snapshot
	err      error
}

func (c *catalog) snapshot(ctx context.Context, path string) (*delta.Snapshot, error) {
	table, isKnown := c.byPath[path]
	if !isKnown {
		table.snapshot, table.err = c.node.Snapshot(ctx, c.lakeURL, path)
		c.byPath[path] = table
	}
	return table.snapshot, table.err
}

// Table implements sql.Catalog.
func (c *catalog) Table(ctx context.Context, name []string) (*delta.Table, error) {
	s, err := c.snapshot(ctx, sql.Path(name))
	if err != nil {
		return nil, err
	}
	return s.Table(), nil
}
