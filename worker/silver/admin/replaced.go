package admin

import (
	"context"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

// Rebuilds returns how often a rebuild has replaced the rows of a table.
func Rebuilds(s *delta.Snapshot) (n int) {
	for txn := range s.Txns() {
		if strings.HasPrefix(txn.AppID, rebuildAppID) {
			n++
		}
	}
	return n
}

// DiscardRebuild deletes the partial result of a table's rebuild, and then its request. No task of the table may be running.
func DiscardRebuild(ctx context.Context, b objstore.Bucket, path string) error {
	path = strings.Trim(path, "/")
	folder, err := fenceRebuild(ctx, b, path)
	if err != nil || folder == "" {
		return err
	}
	if err := deleteBelow(ctx, b, path+"/"+folder+"/"); err != nil {
		return err
	}
	return deleteOrder(ctx, b, path, folder)
}
