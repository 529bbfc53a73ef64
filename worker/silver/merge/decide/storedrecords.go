package decide

import (
	"context"
	"math"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
)

// keepFileOffsets is how long known.FileOffsets outlasts the last lookup.
const keepFileOffsets = 10 * time.Minute

// markStored maps those of some records to true that have a row. It reads only the files that may have both their times and their offsets.
//
// Statistics have the times, but one wrong clock makes them useless. The offsets of a file are therefore remembered when it is first
// read. Otherwise each merge of a rewind would read the whole table.
func (w *Work) markStored(ctx context.Context, records map[recordID]bool) error {
	snap := w.Table.Snap
	if snap == nil {
		return nil
	}

	from, to := int64(math.MaxInt64), int64(math.MinInt64)
	wanted := known.OffsetRanges{}
	for id := range records {
		from = min(from, id.us)
		to = max(to, id.us)
		wanted.Add(id.PartKey, id.offset)
	}

	inRange := rows.And{
		rows.Term{Column: lakeformat.ColTimestamp, Op: rows.Ge, Value: connectors.Int(schema.Timestamp, from)},
		rows.Term{Column: lakeformat.ColTimestamp, Op: rows.Le, Value: connectors.Int(schema.Timestamp, to)},
	}
	boundsOf, err := rows.FileBounds(snap)
	if err != nil {
		return err
	}

	timeColumn := snap.Schema().Index(lakeformat.ColTimestamp)
	byPath := map[string]known.OffsetRanges{} // without the files that have left the table
	for file := range snap.Files() {
		offsets, wasRead := w.Table.FileOffsets.ByPath[file.Path]
		switch {
		case !wasRead && !mayHaveTimes(boundsOf(file)[timeColumn], from, to):
			continue
		case !wasRead:
			offsets, err = w.markInFile(ctx, file, nil, records)
		case offsets.Overlap(wanted):
			_, err = w.markInFile(ctx, file, inRange, records)
		}

		if err != nil {
			return err
		}
		byPath[file.Path] = offsets
	}

	w.Table.FileOffsets = known.FileOffsets{ByPath: byPath, UsedMs: w.NowMs}
	return nil
}

// mayHaveTimes reports whether the statistics of a column allow for a time in a range.
func mayHaveTimes(b rows.ColumnBounds, from, to int64) bool {
	isEarlier := b.Max.State == connectors.Present && b.Max.Int < from
	isLater := b.Min.State == connectors.Present && b.Min.Int > to
	return !isEarlier && !isLater
}

// markInFile is markStored for the rows of one file that meet a condition, which may be nil. It returns the offsets of those rows.
func (w *Work) markInFile(ctx context.Context, file *delta.Add, where rows.Predicate,
	records map[recordID]bool) (known.OffsetRanges, error) {
	offsets := known.OffsetRanges{}
	o := rows.Options{
		Columns:        []string{lakeformat.ColEventID, lakeformat.ColTimestamp},
		Files:          []*delta.Add{file},
		Where:          where,
		IncludeDeleted: true,
		Parallel:       1,
		Reuse:          true,
	}

	var id recordID
	for batch, err := range rows.Scan(ctx, w.Table.Snap, o) {
		if err != nil {
			return nil, err
		}

		for i := range int(batch.Record.NumRows()) {
			topic, partition, offset, ok := record.ParseEventID(columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.String), i).Str)
			if !ok { // another writer has added the row
				continue
			}
			if topic != id.Topic {
				id.Topic = strings.Clone(topic) // the batch's memory is reused
			}

			us := columnar.ValueAt(batch.Record.Column(1), schema.Of(schema.Timestamp), i).Int
			id = recordID{fold.PartKey{Topic: id.Topic, Partition: partition}, offset, us}
			offsets.Add(id.PartKey, offset)
			if _, isWanted := records[id]; isWanted {
				records[id] = true
			}
		}
	}

	return offsets, nil
}

// forgetFileOffsets frees the offsets of files once no record has been looked up for a while.
func (w *Work) forgetFileOffsets() {
	if w.NowMs-w.Table.FileOffsets.UsedMs > keepFileOffsets.Milliseconds() {
		w.Table.FileOffsets = known.FileOffsets{}
	}
}
