package partitiontask

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/sinktask"
)

// A gap is a range of offsets that bronze should have, but that Kafka had deleted before they were read. It is stored in the table, and a
// notice asks for a new snapshot.
//
// Suppose that a new sink finds that a partition begins at offset 500. Whether the offsets 0 to 499 are a gap depends on the topic:
//
//	the topic is only compacted              no gap: it still has the last record of each key
//	auto.offset.reset asks for a late start  no gap, unless the connector has read the partition before
//	it has events, such as clicks            no gap: each record stands for itself
//	it has the changes of a table            a gap: the rows that have not changed since are missing
//
// If the settings do not say which of the last two applies, the first records decide.

// chooseStart starts a partition for which the table has no offset, and returns its first offset in bronze.
//
// If there is a gap, or if the start is late on purpose, it commits that offset at once, so that a restart cannot choose another one. It
// then returns bronze.ErrReseek, which makes the reader continue from the table.
func (p *partitionReader) chooseStart(ctx context.Context, writer *bronze.Partition) (int64, error) {
	from, err := p.client.Begin(ctx, p.topic.Name, p.partition)
	if err != nil {
		return 0, err
	}

	start, err := p.classifyStart(ctx, from)
	if err != nil {
		return 0, err
	}
	if start == noGap && p.client.BeginsLate() {
		err := p.group.Appender.StoreStarts(ctx, []int32{p.partition}, func(int32) (int64, error) { return from, nil })
		return 0, cmp.Or(err, bronze.ErrReseek)
	}

	// Bronze adds a base to Kafka's offsets, so that they keep rising if the topic is recreated.
	from += writer.Base()
	if start == afterGap {
		return 0, p.beginAfterGap(ctx, writer, from)
	}
	if start == dependsOnRecords {
		p.unverifiedStart = from
	}
	writer.Begin(from)
	return from, nil
}

// beginAfterGap stores that the partition begins after a gap, and returns bronze.ErrReseek.
func (p *partitionReader) beginAfterGap(ctx context.Context, writer *bronze.Partition, from int64) error {
	if err := writer.BeginAfterGap(ctx, from); err != nil {
		return err
	}
	p.reportGaps(ctx)
	return bronze.ErrReseek
}

// add adds a batch to the partition. If its records are the first, and show that the start leaves a gap, it stores the gap instead.
func (p *partitionReader) add(ctx context.Context, writer *bronze.Partition, batch kafka.Batch) error {
	if p.unverifiedStart > 0 && len(batch.Records) > 0 {
		missing, err := p.isChangeLog(ctx, batch.Records)
		if err != nil {
			return err
		}
		if missing {
			return p.beginAfterGap(ctx, writer, p.unverifiedStart)
		}
		p.unverifiedStart = 0
	}

	return writer.AddOrReturn(ctx, batch)
}

// startKind says whether a table lacks the records before the offset at which it begins a partition.
type startKind int

const (
	noGap startKind = iota
	afterGap
	dependsOnRecords // there is a gap if the records turn out to be changes of a table
)

// classifyStart returns the kind of a start at one of Kafka's offsets.
func (p *partitionReader) classifyStart(ctx context.Context, from int64) (startKind, error) {
	// Only sinks track gaps. An event store has its own notice for deleted records.
	if from == 0 || !sinktask.TracksGaps(p.cfg) {
		return noGap, nil
	}
	if p.client.BeginsLate() { // the setting asks for a late start, but not for a second one
		if p.hasReadBefore(ctx) {
			return afterGap, nil
		}
		return noGap, nil
	}

	compacted, err := p.client.OnlyCompacted(ctx, p.topic.Name)
	if err != nil {
		return noGap, err
	}
	if compacted {
		return noGap, nil
	}

	// The topic of one of Sluice's own sources always has changes of a table.
	if sink.HasOwnSource(p.topic.Name, p.env.Runner.AllConnectors()) || p.hasReadBefore(ctx) {
		return afterGap, nil
	}

	kind, err := p.kindOfTopic(ctx)
	if err != nil {
		return noGap, err
	}

	switch kind {
	case changeLog:
		return afterGap, nil
	case eventStream:
		return noGap, nil
	default:
		return dependsOnRecords, nil
	}
}

// hasReadBefore reports whether the connector has read the partition into a table that is gone. The offset of its group alone does not
// tell, since a deleted connector of the same name may have left it.
func (p *partitionReader) hasReadBefore(ctx context.Context) bool {
	if p.hadProgress {
		return true
	}
	active := p.env.Runner.Options.ActiveTopics
	if active == nil || !slices.Contains(active(p.cfg.Name), p.topic.Name) {
		return false
	}

	offset, err := p.client.GroupOffset(ctx, p.cfg.GroupID, p.topic.Name, p.partition, "")
	if err != nil { // a sink works without the permission to use its group
		p.env.Log.Debug("cannot determine whether the partition was read before", "group", p.cfg.GroupID, "error", err)
	}
	return offset > 0
}

// reportGaps raises the notices about the gaps that the bronze table had when this node last read it.
func (p *partitionReader) reportGaps(ctx context.Context) {
	if !sinktask.TracksGaps(p.cfg) {
		return
	}
	lake, err := p.env.Runner.Host.Lake(ctx, p.cfg.LakeURL)
	if err != nil { // the Appender has opened the lake, so this only happens when the run ends
		return
	}

	if table := p.env.Runner.Tables.Opened(lake, p.cfg.ProgressTable(p.topic.Name)); table != nil {
		sink.ReportGaps(p.env.Notices, p.cfg, table.Cached(), p.topic.Name, p.env.Runner.AllConnectors)
	}
}

// extendGap handles the error of a reader. If Kafka has deleted the records that directly follow an open gap, there is nothing new for an
// operator to decide: the gap grows, and the result is bronze.ErrReseek. Any other error is returned as it is.
func (p *partitionReader) extendGap(ctx context.Context, writer *bronze.Partition, readErr error) error {
	loss, ok := errors.AsType[*kafka.PartitionError](readErr)
	if !ok || !errors.Is(readErr, kafka.ErrRetentionLoss) {
		return readErr
	}

	extended, err := writer.ExtendGap(ctx, writer.Base()+loss.Offset, writer.Base()+loss.Start)
	if err != nil {
		return err
	}
	if !extended {
		return readErr
	}
	p.reportGaps(ctx)
	return bronze.ErrReseek
}

// withSkipAdvice adds the command that skips ahead to the error of a partition whose unread records Kafka has deleted.
func withSkipAdvice(cfg *config.Sink, err error) error {
	loss, ok := errors.AsType[*kafka.PartitionError](err)
	if !ok || !errors.Is(err, kafka.ErrRetentionLoss) || !sinktask.TracksGaps(cfg) {
		return err
	}

	effect := "the tables need a new snapshot, and a notice stays open until it arrives"
	if cfg.For(loss.Topic).Appends() {
		effect = "these events stay missing from the tables, and a notice reports that"
	}
	skip := sink.SkipAdvice(cfg.Name, loss.Topic, loss.Partition, loss.Start)
	return fmt.Errorf("%w. If you skip ahead, %s. To skip ahead, run: %s", err, effect, skip)
}

// minGapInterval is the shortest time between two inspections of a table's open gaps.
const minGapInterval = 250 * time.Millisecond

// watchGaps starts the polls that close the gaps of the run's topic once a new snapshot covers them.
func watchGaps(env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket) {
	if !sinktask.TracksGaps(cfg) {
		return
	}
	interval := min(max(cfg.CommitInterval, minGapInterval), sinktask.RestingPoll)
	// Object storage charges for each request, so it is polled rarely.
	if class.Costs(lake.URL()) {
		interval = sinktask.RestingPoll
	}

	gaps := sink.GapWatch{
		Config:     cfg,
		Topic:      env.Task.ID.Topic,
		Lake:       lake,
		Tables:     env.Runner.Tables,
		Notices:    env.Notices,
		Interval:   interval,
		Log:        env.Log,
		NewDecoder: func() (connectors.Decoder, error) { return env.Decoder(cfg) },
		Connectors: env.Runner.AllConnectors,
		AskSource:  env.Runner.Options.AskSource,
	}

	gaps.Start(env.Polls)
	gaps.WatchLetters(env.Polls, env.Runner.Letters.Indexes.Of(lake))
}
