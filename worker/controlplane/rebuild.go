package controlplane

import (
	"context"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// Asked reports whether a rebuild of a table was requested, and no task has started it.
func Asked(ctx context.Context, b objstore.Bucket, path string) (bool, error) {
	stored, err := lifecycle.Read(ctx, b, path)
	return stored.Pending == lifecycle.Rebuild, err
}

// MadeSoFar returns the number of rows in the new table while a table is being rebuilt, and otherwise nil.
func MadeSoFar(ctx context.Context, b objstore.Bucket, path string) (*int64, error) {
	stored, err := lifecycle.Read(ctx, b, path)
	if err != nil || !stored.Rebuilds() {
		return nil, err
	}

	rows := int64(0)
	if stored.Pending == lifecycle.Rebuild { // what exists is from an earlier rebuild, and will be deleted
		return &rows, nil
	}
	if t, err := delta.Open(ctx, b, strings.Trim(path, "/")+"/"+stored.Dir); err == nil { // otherwise its log is being created or deleted
		rows, _ = t.Cached().NumRecords()
	}
	return &rows, nil
}
