package sink

import (
	"context"
	"strings"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

// After a move to another Kafka cluster, a topic may begin with MirrorMaker's copies of records that the tables have. They have other
// offsets, so nothing would recognize them. The rule is that the records which an operator skips at the start of a topic that replaces
// another one are such copies. No suggested fix fetches them, and neither does a reset to the beginning.

// skipsCopies reports whether moving a partition forward from its progress skips copies.
func (s *connector) skipsCopies(ctx context.Context, n class.Node, table *delta.Snapshot, from bronze.Progress, to class.Offset) (
	bool, error) {
	if from.Next > from.Base+bronze.CopiesEnd(table, to.Topic, to.Partition) {
		return false, nil // The partition has been read.
	}
	if from.Base > 0 {
		return true, nil
	}

	// By default, MirrorMaker calls its copy of the topic orders in the cluster east "east.orders".
	_, original, hasPrefix := strings.Cut(to.Topic, ".")
	if !hasPrefix || s.SilverTable(original) != s.SilverTable(to.Topic) {
		return false, nil
	}
	progress, err := layout.Of(s.Sink, original).Progress(s.opener(ctx, n))
	return progress != nil && len(bronze.Writers(progress, original)) > 0, err
}

// keepAfterCopies makes the offsets that ask for the beginning of their partitions stop behind the copies. An offset that is given as a
// number or as a time among the copies is obeyed, since the operator may have skipped too many records.
func keepAfterCopies(table *delta.Snapshot, offsets []class.Offset, logs map[int32]kafka.Offsets) {
	for i := range offsets {
		o := &offsets[i]
		wantsBeginning := o.Next < 0 || (!o.Time.IsZero() && o.Next <= logs[o.Partition].Start)
		if end := bronze.CopiesEnd(table, o.Topic, o.Partition); wantsBeginning && end > 0 {
			o.Next = max(o.Next, end)
		}
	}
}
