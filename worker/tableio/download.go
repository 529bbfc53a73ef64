package tableio

import (
	"context"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// This file reads whole data files into memory. One request to object storage transfers only about 80 MB a second, so a large file
// is read in several ranges at once.

// A file has up to maxRanges ranges of at least minRangeBytes. A smaller range would take less time than its request.
const maxRanges, minRangeBytes = 8, 2 << 20

// DownloadFile returns the content of a file of a table.
func DownloadFile(ctx context.Context, t *delta.Table, file *delta.Add) ([]byte, error) {
	key, err := t.ObjectKey(file.Path)
	if err != nil {
		return nil, err
	}

	ranges := min(file.Size/minRangeBytes, maxRanges)
	if ranges < 2 || !objstore.Remote(t.Bucket()) {
		return t.Bucket().Get(ctx, key)
	}

	data := make([]byte, file.Size)
	requests, ctx := guard.WithContext(ctx)
	for i := range ranges {
		from, to := file.Size*i/ranges, file.Size*(i+1)/ranges
		requests.Go(func() error {
			part, err := t.Bucket().ReadRange(ctx, key, from, to-from)
			copy(data[from:to], part)
			return err
		})
	}

	if err := requests.Wait(); err != nil {
		return nil, err
	}
	return data, nil
}

// VersionFiles is the files that a commit has added. It must not be used concurrently.
type VersionFiles struct {
	Files    []*delta.Add
	contents map[*delta.Add][]byte
}

// Size returns the size of all files.
func (v *VersionFiles) Size() (bytes int64) {
	for _, file := range v.Files {
		bytes += file.Size
	}
	return bytes
}

// Load keeps all files in memory.
func (v *VersionFiles) Load(ctx context.Context, t *delta.Table) error {
	v.contents = map[*delta.Add][]byte{}
	for _, file := range v.Files {
		data, err := DownloadFile(ctx, t, file)
		if err != nil {
			return err
		}
		v.contents[file] = data
	}
	return nil
}

// Content returns the content of one of the files, which it downloads unless Load has done so.
func (v *VersionFiles) Content(ctx context.Context, t *delta.Table, file *delta.Add) ([]byte, error) {
	if data, ok := v.contents[file]; ok {
		return data, nil
	}
	return DownloadFile(ctx, t, file)
}
