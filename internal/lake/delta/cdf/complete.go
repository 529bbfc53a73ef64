package cdf

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
)

// Complete adds change files to a commit from whose actions other engines would derive wrong changes. Call it when the commit has all its
// files and its metadata. It does nothing if the table has no change data feed, or if the commit has change files.
//
// Two kinds of commits need them:
//
//   - One that adds or removes a whole file that has a deletion vector. delta-rs 1.6 reports the rows in the vector of a removed file as
//     deleted, instead of the others.
//   - One that removes files and changes the columns, because readers would look for the new columns in the old files. In the change
//     files the deleted rows have the new columns, with NULL where the old row has no value that fits.
//
// If a file is missing or damaged, the commit gets no change files, since it may be the one that repairs the table. Readers of that
// version then fail on the same file, and do not silently miss its rows.
func Complete(ctx context.Context, c *delta.Commit) error {
	if !strings.EqualFold(c.Metadata().Configuration[delta.PropEnableCDF], "true") {
		return nil
	}

	files, err := changeFiles(ctx, c)
	if _, damaged := errors.AsType[*delta.CorruptError](err); damaged || errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("write the change data feed of table %s: %w", c.Base().Table().URL(), err)
	}

	for _, f := range files {
		c.AppendCDC(f)
	}
	return nil
}

// changeFiles writes the change files that a commit needs.
func changeFiles(ctx context.Context, c *delta.Commit) ([]delta.AddCDC, error) {
	before := c.Base()
	acts, after, err := c.Preview()
	if err != nil || len(acts.CDC) > 0 {
		return nil, err
	}
	touched, err := touchedFiles(ctx, before, after.Version, acts.Adds, acts.Removes)
	if err != nil {
		return nil, err
	}

	sameColumns := before.Metadata.SchemaString == after.Metadata.SchemaString &&
		slices.Equal(before.Metadata.PartitionColumns, after.Metadata.PartitionColumns)
	misread := func(f touchedFile) bool {
		if f.after == nil {
			return f.before.DeletionVector != nil || !sameColumns
		}
		return f.before == nil && f.after.DeletionVector != nil
	}
	if !slices.ContainsFunc(touched, misread) {
		return nil, nil
	}

	w, err := newChangeWriter(after)
	if err != nil {
		return nil, err
	}

	for _, file := range touched {
		changes, err := file.changes(ctx, before.Table())
		if err != nil {
			return nil, err
		}
		version := after
		if file.after == nil {
			version = before
		}

		for _, changed := range changes {
			if err := copyRows(ctx, w, version, changed); err != nil {
				return nil, err
			}
		}
	}

	err = w.flush(ctx)
	return w.files, err
}

// copyRows reads changed rows with the columns of a version that has their file, and passes them to w.
func copyRows(ctx context.Context, w *changeWriter, s *delta.Snapshot, changed changedRows) error {
	for b, err := range rows.ReadSingle(ctx, s, changed.Single, rows.Options{}) {
		if err != nil {
			return err
		}
		if err := w.write(ctx, b.Record, s.Schema(), changed.changeType); err != nil {
			return err
		}
	}
	return nil
}
