package bronze

import (
	"context"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
)

// appendPrefix begins the names of the files that an Appender writes.
const appendPrefix = "bronze-"

// Obsolete reports whether a file that is not in s may have the content of an erased record, and can never be committed.
func (e *Eraser) Obsolete(ctx context.Context, s *delta.Snapshot, f *delta.Add) (bool, error) {
	n, err := e.Count(ctx, s, f)
	if err != nil || n > 0 {
		return n > 0, err
	}
	// A direct source gives its records other offsets when it sends them again, so the offsets in a failed append identify nothing.
	return overtaken(ctx, s, f)
}

// overtaken reports whether a file is that of an append whose first record the table has passed (D2).
func overtaken(ctx context.Context, s *delta.Snapshot, f *delta.Add) (bool, error) {
	if !strings.HasPrefix(f.Path, appendPrefix) {
		return false, nil
	}
	o := deltarows.Options{Columns: []string{"topic", "partition", "offset"}, Files: []*delta.Add{f}, Parallel: 1}
	columns, err := o.Schema(s)
	if err != nil {
		return false, err
	}

	for b, err := range deltarows.Scan(ctx, s, o) {
		if err != nil {
			return false, err
		}
		if b.Record.NumRows() > 0 {
			first := func(col int) connectors.Value {
				return columnar.ValueAt(b.Record.Column(col), columns.Fields[col].Type, 0)
			}
			return passed(s, first(0).Str, first(1).Int, first(2).Int), nil
		}
	}

	return false, nil
}

// passed reports whether all connectors that have appended a partition are beyond an offset, and so is its pending reset.
func passed(s *delta.Snapshot, topic string, partition, offset int64) (beyond bool) {
	if r := pendingResets(s, topic)[int32(partition)]; r != nil && r.cursor <= offset {
		return false
	}

	for x := range s.Txns() {
		if _, what, ok := writerOf(x.AppID, topic); ok && what == strconv.FormatInt(partition, 10) {
			if x.Version <= offset {
				return false
			}
			beyond = true
		}
	}

	return beyond
}
