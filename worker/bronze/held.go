package bronze

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/tableio"
)

// A ban keeps an erased column out of new records. If email was erased and a column mail appears in its place, Sluice cannot know whether
// it has the same values. The partition then holds the column: it waits before that record, which stays in Kafka, until an operator
// decides. If a ban is *lifted* instead, the records that were stored meanwhile lack the column, which this file records as a gap.

// ErrHeld means that a record must wait for a decision about one of its columns. The caller proceeds as after ErrNoRoom, so that a waiting
// partition keeps no batch in memory.
var ErrHeld = fmt.Errorf("a column is awaiting review: %w", ErrNoRoom)

// holdRecheck is the time after which a waiting record is judged again, because the bans in the lake may have changed. A decision does not
// depend on that: it changes the configuration, which restarts the task.
const holdRecheck = time.Minute

// hold is the state of a partition that waits for an operator.
type hold struct {
	*bans.Undecided
	offset  int64
	recheck time.Time
}

// beginHold reports that the partition waits at an offset, and returns ErrHeld.
func (p *Partition) beginHold(cause *bans.Undecided, offset int64) error {
	if p.hold != nil && p.hold.offset != offset {
		p.endHold()
	}

	for _, n := range cause.Notices {
		notice.Or(p.appender.opts.Notices).Raise(n)
	}
	p.setWaitReason(cause.Error())
	p.hold = &hold{cause, offset, p.appender.opts.Now().Add(holdRecheck)}
	return ErrHeld
}

// endHold withdraws the reports of beginHold, if there are any.
func (p *Partition) endHold() {
	if p.hold == nil {
		return
	}

	for _, n := range p.hold.Notices {
		notice.Or(p.appender.opts.Notices).Clear(n.Key)
	}
	p.setWaitReason("")
	p.hold = nil
}

// awaitRecheck waits until the record at which the partition is held may be judged again.
func (p *Partition) awaitRecheck(ctx context.Context) error {
	if p.hold == nil {
		return nil
	}

	select {
	case <-time.After(p.hold.recheck.Sub(p.appender.opts.Now())):
		return nil
	case <-p.Context().Done():
		return context.Cause(p.Context())
	case <-ctx.Done():
		return ctx.Err()
	}
}

// emptiedPrefix begins the Table of a Gap whose records are in bronze, but without a column. No silver table has such a path.
const emptiedPrefix = "_sluice/column/"

// EmptiedColumn returns the column that the records of a gap are missing, or "" if the records themselves are missing.
func (g Gap) EmptiedColumn() string {
	if column, ok := strings.CutPrefix(g.Table, emptiedPrefix); ok {
		return column
	}
	return ""
}

// recordEmptied records gaps for the values that a lifted ban has kept out, unless that was done before. Like other gaps, they
// have a notice until a snapshot arrives.
func (a *Appender) recordEmptied(ctx context.Context, column bans.Lifted) error {
	t, err := a.opts.Tables.Open(ctx, a.opts.Bucket, a.opts.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if err != nil {
		return err
	}

	if len(a.unrecordedGaps(t.Cached(), column)) == 0 {
		return nil
	}
	hadColumn, err := a.mayHaveHad(ctx, t.Cached(), column)
	if err != nil {
		return err
	}

	// A gap stores the times at which it was found and closed, and is open while the first is the later one.
	foundAt := time.UnixMilli(max(a.opts.Now().UnixMilli(), column.AtMs))
	return commitGaps(ctx, t, opRecordGap, func(s *delta.Snapshot) (steps []tableio.Step) {
		for _, gap := range a.unrecordedGaps(s, column) {
			if hadColumn {
				steps = append(steps, gap.Steps(s, foundAt)...)
			} else if gap.stored(s, gapFound) <= gap.stored(s, gapClosed) { // Otherwise a column that is added later would open the gap.
				steps = append(steps, gap.raise(s, gapClosed, column.AtMs)...)
			}
		}
		return steps
	})
}

// unrecordedGaps returns the gaps that a lifted ban may have left in a table, or none if recordEmptied has dealt with them.
func (a *Appender) unrecordedGaps(s *delta.Snapshot, column bans.Lifted) (gaps []Gap) {
	if s.Metadata.CreatedTime > column.AtMs {
		return nil
	}

	for partition, next := range Offsets(s, a.opts.Connector, a.opts.Topic) {
		gap := a.emptiedGap(partition, column.Name, next)
		if max(gap.stored(s, gapFound), gap.stored(s, gapClosed)) >= column.AtMs {
			return nil
		}
		gaps = append(gaps, gap)
	}
	return gaps
}

// mayHaveHad reports whether the topic may have had a column. Bronze shows that, because an erasure leaves the names in the records.
func (a *Appender) mayHaveHad(ctx context.Context, s *delta.Snapshot, column bans.Lifted) (bool, error) {
	if len(column.Needs) == 0 || s.NumFiles() == 0 {
		return true, nil
	}

	found, err := SampleColumns(ctx, s, a.opts.Topic, column.Needs)
	return len(found) > 0, err
}
