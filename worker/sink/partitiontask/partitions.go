package partitiontask

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/lease"
	"sluice.io/sluice/worker/task/watchdog"
)

// Run runs a partition task until it is told to end or fails. The task copies some partitions of one topic from Kafka to bronze.
//
// It is not a member of a consumer group. The cluster has assigned the partitions, and the bronze table has their offsets (D1). The offsets
// are copied to the group only for tools that show the lag.
func Run(env *sinktask.TaskRun, cfg *config.Sink) error {
	for {
		if err := runOnce(env, cfg); !errors.Is(err, deferral.ErrOutdated) {
			return err
		}

		// A node that is cut off starts no task, since its properties may be those of a rebuild that was taken back in the meantime.
		if !lease.Held(env.Ctx) {
			return tableio.Retry(lease.ErrMissing)
		}
	}
}

// runOnce is Run until a rebuild gives one of the topic's tables its new properties.
func runOnce(env *sinktask.TaskRun, cfg *config.Sink) error {
	// The run's writes count towards commit.cost.limit. env.Ctx ends when the run should stop, and env.Hard when it must also drop what it
	// has not committed.
	sinktask.Charge(env.Hard, cfg, env.Task.ID.Topic)
	env.Wait("connecting to the brokers " + env.Runner.Host.Brokers(cfg.ConsumerOverride))
	client, releaseClient, err := env.Runner.Host.Kafka(env.Ctx, cfg.ConsumerOverride)
	if err != nil {
		return class.BrokerError(err)
	}
	defer releaseClient()
	env.Wait("")

	topic, err := env.AwaitTopic(client, env.Task.ID.Topic, env.Task.Partitions)
	if err != nil {
		return class.BrokerError(err)
	}

	// The group's offsets come with the leader epochs of the last records that were read. With those, the readers notice if an unclean
	// election has replaced records since. The topic of a direct source is not in Kafka.
	if pipe.For(client, topic) == nil {
		if err := client.Recall(env.Ctx, cfg.GroupID, topic.Name, env.Task.Partitions...); err != nil {
			env.Log.Debug("cannot determine whether the broker lost records since the last run", "group", cfg.GroupID, "error", err)
		}
	}

	group, err := env.Runner.Groups.Join(env, cfg, client, topic)
	if err != nil {
		return err
	}
	abortIfStalled(env, group)

	releaseOffsets := env.Runner.GroupOffsets.Own(client, cfg.GroupID, topic.Name, env.Task.Partitions)
	defer func() {
		env.Runner.Groups.Leave(group)
		ctx, cancel := context.WithTimeout(env.Hard, time.Second)
		defer cancel()
		releaseOffsets(ctx)
	}()

	err = runReaders(env, cfg, group, client, topic)

	// Lost records fail the task once. Writing the offset again removes its leader epoch, so the task continues when an operator restarts it.
	if loss, ok := errors.AsType[*kafka.PartitionError](err); ok && errors.Is(err, kafka.ErrTruncated) {
		env.Runner.GroupOffsets.Set(client, cfg.GroupID, loss.Topic, map[int32]int64{loss.Partition: loss.Offset})
	}

	if env.Ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}
	return withContinueAdvice(cfg, topic, withSkipAdvice(cfg, retryIfDeferred(err, group.Deferred)))
}

// abortIfStalled ends the Appender if the watchdog kills the run, since the Appender may be what hangs. The other runs that share it then
// start again too.
func abortIfStalled(env *sinktask.TaskRun, group *sinktask.AppenderGroup) {
	context.AfterFunc(env.Hard, func() {
		if errors.Is(context.Cause(env.Hard), watchdog.ErrStalled) {
			env.Runner.Groups.Abort(group)
		}
	})
}

// partitionReader is the goroutine that reads one partition from Kafka, and adds its records to the Appender of the topic.
type partitionReader struct {
	// env is what the node gives to every run: its task, its contexts, its log, and the resources that all tasks share.
	env       *sinktask.TaskRun
	cfg       *config.Sink
	group     *sinktask.AppenderGroup // the Appender, which the node's tasks for this topic share
	client    *kafka.Client
	topic     kafka.Topic
	partition int32

	readerProgress // what the watchdog sees of the reader

	// interrupt ends the current call of read with a cause. It is nil before the first.
	interrupt atomic.Pointer[context.CancelCauseFunc]

	// hasAdded reports whether the reader has added records from Kafka.
	hasAdded bool
	// hadProgress reports whether a table has had records of the partition during this run.
	hadProgress bool
	// unverifiedStart is the offset at which the partition has begun, until its first records show whether that leaves a gap. Otherwise it is
	// 0. gaps.go explains this.
	unverifiedStart int64
}

// run reads until ctx ends, and then commits what it has added.
func (p *partitionReader) run(ctx context.Context) error {
	writer, err := p.group.Appender.Join(ctx, p.partition, p.env.Epoch)
	if err != nil {
		return class.BrokerError(err)
	}
	if writer.Committed() >= 0 {
		p.env.Watchdog.Cover(func(c *watchdog.Coverage) { c.Resumed = true })
	}
	p.writer.Store(writer)
	p.reportGaps(ctx)

	for {
		err := p.read(ctx, writer)
		err = p.extendGap(ctx, writer, err)

		switch {
		case ctx.Err() != nil: // the task was told to end, or another of its readers has failed
			p.leave(writer)
			return nil

		case errors.Is(err, errWasReset): // It finds the reset when it joins again.
			p.leave(writer)
			return p.run(ctx)

		case errors.Is(err, bronze.ErrNoRoom):
			// The batch was dropped while memory was short. There is memory now, so it is fetched again.

		case errors.Is(err, bronze.ErrReseek): // the offset in the table is not the one that this reader has continued
			p.unverifiedStart = 0
			p.hadProgress = p.hadProgress || writer.Committed() > writer.Base()
			if err := writer.Reseek(ctx); err != nil {
				writer.Drop()
				return class.BrokerError(err)
			}

		default:
			writer.Drop()
			return class.BrokerError(err)
		}
	}
}

// leave commits the records that the reader has added. If that takes too long, they are dropped, and the next owner reads them again.
func (p *partitionReader) leave(writer *bronze.Partition) {
	ctx, cancel := context.WithTimeout(p.env.Hard, p.env.Runner.Options.Grace)
	defer cancel()

	err := writer.Leave(ctx)
	if err != nil && !errors.Is(err, bronze.ErrReseek) {
		p.env.Log.Info("a partition was released with uncommitted records", "partition", p.partition, "error", err)
	}
}

// read adds the records from the partition's next offset on, and returns the error that has ended that.
func (p *partitionReader) read(ctx context.Context, writer *bronze.Partition) error {
	// The Appender interrupts the reader through the partition's context, for example when the table has refused a commit.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	interruption := writer.Context()
	stopForwarding := context.AfterFunc(interruption, func() { cancel(context.Cause(interruption)) })
	defer stopForwarding()
	p.interrupt.Store(&cancel)

	err := p.awaitTables(ctx)

	// What blocks the reader from here on, such as memory or a registry, is a wait of the Appender.
	ctx = watchdog.With(ctx, p.group.Requests)
	hub := pipe.For(p.client, p.topic)
	switch {
	case err != nil:
	case hub != nil: // a direct source sends its records without Kafka
		err = p.readPipe(ctx, hub, writer)
	case writer.IsBeingReset(): // an operator has moved the offset back
		err = p.refetch(ctx, writer)
	default:
		err = p.readKafka(ctx, writer)
	}

	// After an interruption err only says "context canceled", while the cause says what to do next.
	return cmp.Or(context.Cause(ctx), err)
}

// readKafka is read for the usual case.
func (p *partitionReader) readKafka(ctx context.Context, writer *bronze.Partition) error {
	from := writer.Next()
	if from < 0 { // the table has no offset for this partition
		var err error
		from, err = p.chooseStart(ctx, writer)
		if err != nil {
			return err
		}
	}

	// Offsets in bronze never repeat. If a topic is deleted and created again, a base that is above all earlier offsets is added to its own.
	base := writer.Base()
	reader := p.client.Read(p.topic.Name, p.partition, from-base, p.topic.ID)
	defer reader.Close()
	p.reader.Store(reader)

	// A sink that shows whole transactions lets its partitions advance only up to limits that it sets.
	limits := p.obeyLimits(reader, from-base)
	defer limits.Leave()

	p.trackLag(writer, reader, base)
	beganMs := time.Now().UnixMilli()
	for {
		p.idle.Store(true)
		batch, err := reader.Next(ctx)
		p.noteRecords()
		if err != nil {
			return err
		}

		p.group.NoteUnread(batch.HighWater - batch.Next)
		isFirst := !p.hasAdded && len(batch.Records) > 0
		hasWaited := isFirst && batch.Records[0].TimestampMs < beganMs
		recordsEnd := sinktask.RecordsEnd(batch) // in Kafka's offsets, which the next line changes
		err = p.add(ctx, writer, toBronzeOffsets(batch, base))
		batch.Release()

		// A record is held if one of its columns may have erased values, until an operator has decided about it.
		if errors.Is(err, bronze.ErrHeld) { // The wait may last for days, and other partitions need the memory of the fetched records.
			reader.Close()
		}
		if errors.Is(err, bronze.ErrNoRoom) {
			return cmp.Or(writer.AwaitRoom(ctx), err)
		}
		if err != nil {
			return err
		}

		p.hasAdded = p.hasAdded || isFirst
		if hasWaited {
			p.group.NoteResumed()
		}

		limits.Added(recordsEnd, batch.Next)
		p.env.Status.Worked(batch.Bytes)
	}
}
