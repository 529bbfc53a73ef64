package storedrows

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/silver/table/record"
)

// This file checks that a rebuild loses no row unnoticed. The copy has stored a count for each fate of a row in the new table's progress,
// under the progress keys of package rebuildlog. The rows that it has left to bronze are found by their event IDs.

// Audit compares a table with its complete replacement.
type Audit struct {
	Old, New *delta.Snapshot
	// DeadLetters has the records that have ever been dead letters. Their rows do not make up for those of a missing file.
	DeadLetters deadletter.Set
	// Moved is called whenever a file has been read.
	Moved func()
}

// Account returns what has become of the old rows. The totals are from the logs, and the other numbers from the copy, so they add up only
// if nothing was overlooked. It reads the event IDs of both tables if the replacement has more than the copied rows.
func (a Audit) Account(ctx context.Context) (apitypes.RebuildAccount, error) {
	merged := progress.Of(a.New, "")
	count := func(progressKey string) int64 { return max(merged.At(progressKey), 0) }
	account := apitypes.RebuildAccount{
		Copied:       count(rebuildlog.CopiedKey),
		Filtered:     count(rebuildlog.FilteredKey),
		RepeatedKey:  count(rebuildlog.RepeatsKey),
		Expired:      count(rebuildlog.ExpiredKey),
		OnlyInBronze: count(rebuildlog.InBronzeKey),
		NewRetention: count(rebuildlog.NewRetentionKey),
		MissingFiles: count(rebuildlog.MissingKey),
	}

	var err error
	account.Before, err = CountRows(ctx, a.Old, slices.Collect(a.Old.Files())...)
	if err != nil {
		return account, err
	}

	account.After, err = CountRows(ctx, a.New, slices.Collect(a.New.Files())...)
	if err != nil {
		return account, err
	}
	if account.After <= account.Copied {
		return account, nil
	}

	found, err := a.findOldRows(ctx)
	return found.settle(account), err
}

// oldRows counts the rows of a replacement that the old table has had.
type oldRows struct {
	// readable are in files that can still be read, and presumed fit into one that is lost.
	readable, presumed int64
}

// settle moves the rows that bronze has brought back to FromBronze, and counts the remaining new ones as Added.
//
// Suppose that 60 rows were copied and 40 left to bronze, and that 98 of the new table's 105 rows are old ones. Then 38 have come from
// bronze, 2 remain only there, and 7 were added.
func (found oldRows) settle(a apitypes.RebuildAccount) apitypes.RebuildAccount {
	returned := max(found.readable+found.presumed-a.Copied, 0)
	replaced := min(returned, a.OnlyInBronze)
	restored := min(returned-replaced, found.presumed, a.MissingFiles)

	a.OnlyInBronze -= replaced
	a.MissingFiles -= restored
	a.FromBronze = replaced + restored
	a.Added = a.After - a.Copied - a.FromBronze
	return a
}

// findOldRows counts the old rows in the new table. A Place is a record's topic, partition and offset, and a deadletter.Set can hold those
// of any records. A row without an offset was imported from another writer's table, so it is always old.
func (a Audit) findOldRows(ctx context.Context) (found oldRows, err error) {
	had, lost, err := Records(ctx, a.Old, a.Moved)
	if err != nil {
		return found, err
	}
	fitsLostFile, err := a.fitting(lost)
	if err != nil {
		return found, err
	}

	for f := range a.New.Files() {
		err := eachRecord(ctx, a.New, f, func(place apitypes.RecordPlace, us int64) {
			switch {
			case place.Offset < 0 || had.Has(place):
				found.readable++
			case fitsLostFile(place, us):
				found.presumed++
			}
		})
		if err != nil {
			return found, err
		}
		a.Moved()
	}

	return found, nil
}

// fitting returns a function that reports whether the row of a record can have been in one of some lost files of the old table: the table
// has passed its offset, and the statistics of the file allow for its time.
func (a Audit) fitting(lost []*delta.Add) (func(apitypes.RecordPlace, int64) bool, error) {
	boundsOf, err := rows.FileBounds(a.Old)
	if err != nil {
		return nil, err
	}

	var spans []rows.ColumnBounds
	if column := a.Old.Schema().Index(lakeformat.ColTimestamp); column >= 0 {
		for _, f := range lost {
			spans = append(spans, boundsOf(f)[column])
		}
	}

	appended := progress.Of(a.Old, "").Appended()
	return func(place apitypes.RecordPlace, us int64) bool {
		hasTime := func(span rows.ColumnBounds) bool {
			isEarlier := span.Min.State == connectors.Present && us < span.Min.Int
			isLater := span.Max.State == connectors.Present && us > span.Max.Int
			return !isEarlier && !isLater
		}
		return slices.ContainsFunc(spans, hasTime) && place.Offset < appended[place.Topic][place.Partition] && !a.DeadLetters.Has(place)
	}, nil
}

// Records returns the records that have a row in a table, and the files that are missing or damaged. It calls moved after each file.
func Records(ctx context.Context, s *delta.Snapshot, moved func()) (records deadletter.Set, lost []*delta.Add, err error) {
	records = deadletter.Set{}
	add := func(place apitypes.RecordPlace, _ int64) {
		if place.Offset >= 0 {
			records.Add(place)
		}
	}

	for f := range s.Files() {
		err := eachRecord(ctx, s, f, add)
		if err != nil { // Only a second failure shows that the file is at fault.
			err = eachRecord(ctx, s, f, add)
		}
		if err != nil && !admin.IsDamage(ctx, s, f, err) {
			return nil, nil, err
		}
		if err != nil {
			lost = append(lost, f)
		}
		moved()
	}

	return records, lost, nil
}

// eachRecord calls visit with the record and the time of each row in a file. The offset is -1 if no record has brought the row.
func eachRecord(ctx context.Context, s *delta.Snapshot, f *delta.Add, visit func(place apitypes.RecordPlace, us int64)) error {
	o := rows.Options{Columns: []string{lakeformat.ColEventID, lakeformat.ColTimestamp}, Files: []*delta.Add{f}, Parallel: 1, Reuse: true}
	lastTopic := ""
	for batch, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return fmt.Errorf("read the event IDs in %s: %w", s.Table().URL(), err)
		}

		for i := range int(batch.Record.NumRows()) {
			topic, partition, offset, ok := record.ParseEventID(columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.String), i).Str)
			if !ok {
				offset = -1
			}
			if topic != lastTopic {
				lastTopic = strings.Clone(topic) // The memory of the batch is reused.
			}

			us := columnar.ValueAt(batch.Record.Column(1), schema.Of(schema.Timestamp), i).Int
			visit(apitypes.RecordPlace{Topic: lastTopic, Partition: partition, Offset: offset}, us)
		}
	}

	return nil
}

// CountRows returns the number of rows in some files of a table. It reads only those that another writer has added without statistics. If
// such a file is missing, it counts as one row, so that its loss is not taken for none.
func CountRows(ctx context.Context, s *delta.Snapshot, files ...*delta.Add) (total int64, err error) {
	for _, f := range files {
		n, isKnown := f.LiveRecords()
		switch {
		case isKnown:
			total += n
		case admin.IsMissing(ctx, s, f):
			total++
		default:
			if err := eachRecord(ctx, s, f, func(apitypes.RecordPlace, int64) { total++ }); err != nil {
				return 0, err
			}
		}
	}

	return total, nil
}

// CountWithoutRecord counts the rows without an event ID in the readable files that a version has, and that another one lacks. That may be
// nil. Statistics rule out most files.
func CountWithoutRecord(ctx context.Context, s, other *delta.Snapshot) (n int64, err error) {
	for f := range s.Files() {
		if other != nil && hasFile(other, f) {
			continue
		}

		o := rows.Options{Columns: []string{lakeformat.ColEventID}, Files: []*delta.Add{f}, Reuse: true}
		o.Where = rows.Term{Column: lakeformat.ColEventID, Op: rows.IsNull}

		for batch, err := range rows.Scan(ctx, s, o) {
			if err != nil && admin.IsDamage(ctx, s, f, err) {
				break
			}
			if err != nil {
				return 0, fmt.Errorf("read the event IDs in %s: %w", s.Table().URL(), err)
			}
			n += int64(batch.Record.Column(0).NullN())
		}
	}

	return n, nil
}
