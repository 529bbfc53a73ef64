package vacuum

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// unusedForIceberg returns those of the files for readers of Iceberg that nothing needs. Needed are the newest metadata file, the
// manifests of its snapshots, and the delete files of vectors that are live or have a tombstone. prefix is the table's folder.
//
// Pinned exports never count as needed. The catalog serves one only while it is far younger than the files that the callers delete.
func unusedForIceberg(ctx context.Context, s *delta.Snapshot, prefix string, files []objstore.Info) ([]objstore.Info, error) {
	if len(files) == 0 {
		return nil, nil
	}
	var newest int64
	for _, f := range files {
		newest = max(newest, lakeformat.MetadataNumber(strings.TrimPrefix(f.Key, prefix)))
	}

	text, err := s.Table().Bucket().Get(ctx, prefix+lakeformat.MetadataFile(newest))
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	var metadata struct {
		Snapshots []struct {
			ID int64 `json:"snapshot-id"`
		}
	}

	_ = json.Unmarshal(text, &metadata) // a file that cannot be read is not served, and needs no others
	used := map[string]bool{}
	for _, snapshot := range metadata.Snapshots {
		used[lakeformat.SnapshotPrefix(snapshot.ID)] = true
	}
	for a := range s.Files() {
		used[lakeformat.DeletesPrefix(a.Path, a.DVID())] = true
	}

	for r := range s.Tombstones() {
		used[lakeformat.DeletesPrefix(r.Path, r.DVID())] = true
	}
	return slices.DeleteFunc(files, func(f objstore.Info) bool {
		name := strings.TrimPrefix(f.Key, prefix)
		return name == lakeformat.MetadataFile(newest) || used[lakeformat.IcebergPrefix(name)] || lakeformat.IsForeignIceberg(name)
	}), nil
}

// expiredForIceberg returns the keys of the files for readers of Iceberg that nothing has needed since a time.
func expiredForIceberg(ctx context.Context, kept *retained, since time.Time) ([]string, error) {
	s := kept.newest
	prefix := folderOf(s.Table())
	var all, old []objstore.Info
	for info, err := range s.Table().Bucket().List(ctx, prefix+lakeformat.IcebergFolder, "") {
		if err != nil {
			return nil, err
		}
		all = append(all, info)
		if info.ModTime.Before(since) {
			old = append(old, info)
		}
	}

	unusedNow, err := unusedForIceberg(ctx, s, prefix, all)
	if err != nil {
		return nil, err
	}

	// The export that was the newest one at that time may have been replaced a moment ago, and a query may still read it.
	unusedThen, err := unusedForIceberg(ctx, s, prefix, old)
	if err != nil {
		return nil, err
	}
	unused := map[string]bool{}
	for _, f := range unusedNow {
		unused[f.Key] = true
	}

	var keys []string
	for _, f := range unusedThen {
		if unused[f.Key] && !kept.deletes[lakeformat.IcebergPrefix(strings.TrimPrefix(f.Key, prefix))] {
			keys = append(keys, f.Key)
		}
	}

	return keys, nil
}
