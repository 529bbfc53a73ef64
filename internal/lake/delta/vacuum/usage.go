package vacuum

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	// ownFolder contains Sluice's files in a table's directory that are not part of any version.
	ownFolder = lakeformat.Own
	// usageObject stores the Usage of a table in the format lakejson.Usage.Version.
	usageObject = lakeformat.Usage
)

// Usage is the storage that a table used when it was last measured. It is stored with the table, since measuring lists all its files.
type Usage struct {
	Format  int    `json:"format"`
	TableID string `json:"table_id"`
	// Version is the version that was the newest one, and Commits the number of commits in the log.
	Version int64 `json:"version"`
	Commits int64 `json:"commits"`
	// Files and Bytes count everything in the table's directory, except other tables.
	Files int64 `json:"files"`
	Bytes int64 `json:"bytes"`
	// LiveBytes is the size of the newest version's data files. OldBytes is the size of the log and of all other data files.
	LiveBytes int64 `json:"live_bytes"`
	OldBytes  int64 `json:"old_bytes"`
	// MeasuredMs is the time of the measurement, and VacuumedMs that of the last scheduled vacuum or 0, in Unix milliseconds.
	MeasuredMs int64 `json:"measured_ms"`
	VacuumedMs int64 `json:"vacuumed_ms"`
}

// Survey lists the files of a table and returns its Usage. It also reports whether the table has objects of a key index.
func Survey(ctx context.Context, s *delta.Snapshot, now time.Time) (_ Usage, indexed bool, _ error) {
	t := s.Table()
	u := Usage{Format: lakejson.Usage.Version, TableID: s.Metadata.ID, Version: s.Version, LiveBytes: s.SizeBytes()}
	u.MeasuredMs = now.UnixMilli()
	type size struct{ files, bytes int64 }
	folders := map[string]size{}

	var foreign []string
	for info, err := range t.Bucket().List(ctx, folderOf(t), "") {
		if err != nil {
			return Usage{}, false, fmt.Errorf("measure the size of %s: %w", t.URL(), err)
		}
		rel := strings.TrimPrefix(info.Key, folderOf(t))
		if root, _, nested := strings.Cut(rel, "/_delta_log/"); nested && !below(foreign, rel) {
			foreign = append(foreign, root+"/")
		}

		folder := rel[:strings.LastIndexByte(rel, '/')+1]
		if folder == "_delta_log/" && strings.HasSuffix(rel, ".json") && strings.Count(rel, ".") == 1 {
			u.Commits++
		}
		folders[folder] = size{folders[folder].files + 1, folders[folder].bytes + info.Size}
	}

	for folder, sum := range folders {
		if below(foreign, folder) {
			continue
		}
		u.Files += sum.files
		u.Bytes += sum.bytes
		if !strings.HasPrefix(folder, ownFolder) {
			u.OldBytes += sum.bytes
		}
	}

	u.OldBytes = max(u.OldBytes-u.LiveBytes, 0)
	return u, folders[lakeformat.Index].files > 0, nil
}

// WriteUsage stores the Usage of a table.
func WriteUsage(ctx context.Context, t *delta.Table, u Usage) error {
	return lakejson.Usage.Write(ctx, t.Bucket(), folderOf(t)+usageObject, u)
}

// ReadUsage returns the stored Usage of a table. It is zero if the table has not been measured, or if the record is of no use.
func ReadUsage(ctx context.Context, s *delta.Snapshot) (Usage, error) {
	u, err := lakejson.Value[Usage](ctx, lakejson.Usage, s.Table().Bucket(), folderOf(s.Table())+usageObject)
	if u.TableID != s.Metadata.ID {
		return Usage{}, err
	}
	return u, err
}
