package sinktask

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/tableio"
)

// IsAhead reports whether a silver table has merged a version that a bronze table does not have. A silver table that cannot be opened is
// not, since its own task reports that.
//
// That happens if bronze is restored from an older backup. Silver may then have merged version 90 of a table that ends at 70.
func IsAhead(ctx context.Context, lake objstore.Bucket, connector, path string, bronzeTable *delta.Table) (bool, error) {
	table, err := delta.Open(ctx, lake, path)
	if err != nil {
		if IsUnusable(err) {
			return false, ctx.Err()
		}
		return false, err
	}

	merged := silver.Merged(table.Cached(), connector, bronzeTable.Path())
	if merged <= bronzeTable.Cached().Version || !silver.Follows(table.Cached(), bronzeTable.Path(), bronzeTable.Cached().Metadata.ID) {
		return false, nil
	}
	s, err := bronzeTable.Snapshot(ctx) // another writer may have committed since
	return err == nil && merged > s.Version, err
}

// IsUnusable reports whether an error means that a table is missing or damaged, and not that the store has failed.
func IsUnusable(err error) bool {
	return errors.Is(err, delta.ErrNotTable) || errors.Is(err, delta.ErrGap) || !tableio.Transient(err)
}
