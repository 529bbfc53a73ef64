package bronze

import (
	"context"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/tableio"
)

// While bronze.columns.exclude lists a column, the records lose its values. If the operator later removes it from that list, the old rows
// still lack them. This file then records a *gap*, a stretch of a partition whose data is incomplete, so that a notice reports it. All of
// that is stored in txn actions of the bronze table, whose numbers a tableio.Step can only raise. So a counter stands for yes and no.

// gapExcluded is a field of the gap of an emptied column. It becomes odd when a partition stores a record from which Options.Excluded has
// removed a value, and even when the column is stored again, which opens the gap.
const gapExcluded = "gap1-excluded"

// emptiedGap returns the gap of a column in the records of a partition before an offset.
func (a *Appender) emptiedGap(partition int32, column string, end int64) Gap {
	return Gap{Topic: a.opts.Topic, Partition: partition, Table: emptiedPrefix + column, End: end}
}

// exclusionSteps returns the steps that record which columns a buffer's records have lost. Usually the table has that already.
func (a *Appender) exclusionSteps(buf *buffer, s *delta.Snapshot) []tableio.Step {
	return exclusionSteps(s, TopicPartition{a.opts.Topic, buf.partition.id}, buf.excluded)
}

// RecordExclusions records which columns some retried records of a partition have lost.
func RecordExclusions(ctx context.Context, t *delta.Table, of TopicPartition, columns []string) error {
	return commitGaps(ctx, t, opRetry, func(s *delta.Snapshot) []tableio.Step { return exclusionSteps(s, of, columns) })
}

func exclusionSteps(s *delta.Snapshot, of TopicPartition, columns []string) (steps []tableio.Step) {
	for _, column := range columns {
		gap := Gap{Topic: of.Topic, Partition: of.Partition, Table: emptiedPrefix + column}
		if count := max(gap.stored(s, gapExcluded), 0); count%2 == 0 {
			steps = append(steps, gap.raise(s, gapExcluded, count+1)...)
		}
	}
	return steps
}

// recordEndedExclusions opens a gap for each column that a joining partition has excluded before, and stores from now on. It sends no
// request if there is none.
func (p *Partition) recordEndedExclusions(ctx context.Context) error {
	a := p.appender
	table := a.opts.Tables.Opened(a.opts.Bucket, a.opts.Path)
	if table == nil {
		return nil
	}

	if s := table.Cached(); s == nil || len(p.endedExclusionSteps(s)) == 0 {
		return nil
	}
	return commitGaps(ctx, table, opRecordGap, p.endedExclusionSteps)
}

func (p *Partition) endedExclusionSteps(s *delta.Snapshot) (steps []tableio.Step) {
	a := p.appender
	prefix := a.emptiedGap(p.id, "", 0).appID(gapExcluded)

	for x := range s.Txns() {
		column, ok := strings.CutPrefix(x.AppID, prefix)
		if !ok || x.Version%2 == 0 || p.guard.KeepsOut(column) {
			continue
		}

		gap := a.emptiedGap(p.id, column, p.progress.Next)
		steps = append(steps, gap.Steps(s, a.opts.Now())...)
		steps = append(steps, gap.raise(s, gapExcluded, x.Version+1)...)
	}

	return steps
}
