package dashboards

import (
	"context"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sql"
)

// qualify replaces the short table names of a tile by whole ones, so that a table that appears later cannot change what it shows.
func (t *Tile) qualify(ctx context.Context, names sql.Names) error {
	const placeholder = `"$from of the range"` // $from itself is not SQL
	before := t.query(placeholder)
	after, err := names.Qualify(ctx, before)
	if err != nil || after == before {
		return err
	}
	t.SQL = strings.ReplaceAll(after, placeholder, "$from")
	return nil
}

// readBy returns the paths of the tables that a dashboard reads.
func readBy(d cluster.Dashboard) (paths []string) {
	spec, err := stored(d)
	if err != nil {
		return nil
	}
	for _, t := range spec.Tiles {
		tables, _ := sql.Reads(t.query(anyStart)) // the tile shows the error
		paths = append(paths, tables...)
	}
	return paths
}
