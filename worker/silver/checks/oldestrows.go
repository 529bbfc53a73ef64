package checks

import (
	"context"
	"maps"
	"strings"
	"time"

	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/record"
)

// oldestRows finds out whether a table still has old rows. It remembers the oldest current row of each file that it has read. A file only
// loses rows, so it is read again only if that row was old and is gone.
type oldestRows struct {
	byPath map[string]oldestRow
	// spent is the time until which the reads have used up their share.
	spent time.Time
	// isUnfinished is set when a search runs out of time.
	isUnfinished bool
}

// oldestRow is the oldest current row of a file, if one exists.
type oldestRow struct {
	exists bool
	number int64
	stamp  fold.Stamp
}

// mayHave reports whether a table has a current row with an old stamp, or there was no time to rule that out. The next call goes on.
func (o *oldestRows) mayHave(ctx context.Context, m *known.Table, isOld func(fold.Stamp) bool, now func() time.Time) (bool, error) {
	if o.byPath == nil {
		o.byPath = map[string]oldestRow{}
	}
	maps.DeleteFunc(o.byPath, func(path string, _ oldestRow) bool {
		_, exists := m.Snap.File(path)
		return !exists
	})

	var unknown []uint32
	for stored := range m.Snap.Files() {
		ordinal, isIndexed := m.Index.Ordinal(stored.Path)
		if !isIndexed {
			return true, nil
		}

		file := m.Index.File(ordinal)
		row, wasRead := o.byPath[file.Path]
		wasOld := row.exists && isOld(row.stamp)
		if wasOld && !file.Gone(row.number) {
			return true, nil
		}
		if wasOld || !wasRead {
			unknown = append(unknown, ordinal)
		}
	}

	for _, ordinal := range unknown {
		start := now()
		debt := max(o.spent.Sub(start), 0)
		if debt >= burst*share {
			o.isUnfinished = true
			return true, nil
		}

		row, err := readOldestRow(ctx, m, ordinal)
		o.spent = start.Add(debt + now().Sub(start)*share)
		if err != nil {
			return true, err
		}

		o.byPath[m.Index.File(ordinal).Path] = row
		if row.exists && isOld(row.stamp) {
			return true, nil
		}
	}

	return false, nil
}

func readOldestRow(ctx context.Context, m *known.Table, ordinal uint32) (oldest oldestRow, err error) {
	file := m.Index.File(ordinal)
	reader := record.NewKeyReader(m.Snap.Schema(), m.Identity()).WithOrigin()
	isLive := func(row int64) bool { return !file.Gone(row) }

	err = m.Files().Keys(ctx, reader, file.Path, isLive, func(k *record.Key) error {
		if !k.Ended && !k.Deleted && (!oldest.exists || fold.Compare(k.Stamp, oldest.stamp) < 0) {
			oldest = oldestRow{exists: true, number: k.Row, stamp: k.Stamp}
			oldest.stamp.Pos = strings.Clone(k.Stamp.Pos)
		}
		return nil
	})
	return oldest, err
}
