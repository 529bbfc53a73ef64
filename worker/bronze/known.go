package bronze

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
)

// Known returns a function that reports whether a reader has a record of s. The reader has merged a version, or -1, and has stored the
// offsets of the cursor. The cursor is moved to that version unless it has expired.
func (c *Cursor) Known(ctx context.Context, s *delta.Snapshot, version int64) (func(*connectors.Record) bool, error) {
	var before *delta.Snapshot
	if version >= 0 {
		var err error
		before, err = s.Table().SnapshotAt(ctx, version)
		switch {
		case err == nil:
			c.Reach(before)
		case !errors.Is(err, delta.ErrVersionNotFound):
			return nil, err
		}
	}

	late := refetchedSince(before, s, version)
	return func(r *connectors.Record) bool {
		p := TopicPartition{r.Topic, r.Partition}
		return r.Offset < c.Merged[p] && !late.has(p, r.Offset)
	}, nil
}
