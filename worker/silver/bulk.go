package silver

import (
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/bulk"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/silver/table/record"
)

// A rebuild writes most rows of the old table into files without a merge (package bulk). A merge then commits these files together with the
// remaining rows and the position of the copy (D1).

// NewBulk returns a writer of files for Batch.Bulk.
func (l *Layout) NewBulk(origin bulk.Origin) *bulk.Writer {
	own := l.frozen.Table
	own.Writer = &record.Writer{Now: l.frozen.now, LoadedMs: l.frozen.Writer.LoadedMs}
	return bulk.NewWriter(&own, l.frozen.policy(), origin)
}

// countBulk adds the rows in the attempt's bulk files to its result and to the copied rows.
//
// It returns ErrOutdated if the table has changed the type of a column since the files were written. That happens if one of the remaining
// rows has 1.5 for a column of integers, for example.
func (a *mergeAttempt) countBulk() error {
	for _, files := range a.bulk {
		if !a.merger.takesFilesOf(files.For) {
			return ErrOutdated
		}

		copied := max(a.Progress[rebuildlog.CopiedKey], a.merger.Progress(rebuildlog.CopiedKey), 0)
		for _, file := range files.Parts {
			copied += file.Rows
			a.result.Events += int(file.Rows)
			a.result.Upserted += int(file.Rows)
		}
		a.Progress[rebuildlog.CopiedKey] = copied
	}

	return nil
}

// uploadBulk adds the attempt's bulk files to a draft, and begins to upload them.
func (a *mergeAttempt) uploadBulk(pending *draft.Draft) {
	for _, files := range a.bulk {
		encoded := &Encoded{uploads: files.Uploads}
		pending.Go(encoded.Upload)
		pending.Stored = append(pending.Stored, files.Parts...)
	}
}
