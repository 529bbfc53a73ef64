package erase

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// withdrawPublished moves a table's entry in the user's Iceberg catalog past an erasure, and returns the objects that only earlier
// snapshots of the entry need: the manifests of the versions before first, and all files that other engines have written.
func (j *job) withdrawPublished(ctx context.Context, t *delta.Table, first int64) ([]objstore.Info, error) {
	if j.Publish != nil {
		j.Publish(ctx, j.lake, t.Path())
	}

	var old []objstore.Info
	for _, prefix := range []string{t.Path() + "/" + lakeformat.PublishedFolder, lakeformat.CatalogFolder} {
		for info, err := range j.lake.List(ctx, prefix, "") {
			if err != nil {
				return nil, fmt.Errorf("list the published files of %s: %w", t.URL(), err)
			}
			version, isManifest := lakeformat.ExportedVersion(strings.TrimPrefix(info.Key, t.Path()+"/"))
			if (isManifest && version < first) || lakeformat.IsForeignCopy(info.Key, t.Path()) {
				old = append(old, info)
			}
		}
	}

	return old, nil
}
