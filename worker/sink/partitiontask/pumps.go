package partitiontask

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

// This file starts the pumps of a task, and its *polls*, the periodic checks that run beside them.

// runPumps runs a pump for each partition of the task, and the maintenance of their table. An error of one partition ends all, since the
// task is the unit that fails and is retried.
func runPumps(env *sinktask.TaskRun, cfg *config.Sink, group *sinktask.AppenderGroup, client *kafka.Client, topic kafka.Topic) error {
	return env.WithPolls([]string{topic.Name, group.Path}, func(ctx context.Context) error {
		// Progress is what the pumps commit, not what they request.
		work, ctx := guard.WithContext(watchdog.With(ctx, nil))
		var pumps []*pump
		for _, id := range env.Task.Partitions {
			p := &pump{env: env, cfg: cfg, group: group, client: client, topic: topic, partition: id, committed: unseen}
			pumps = append(pumps, p)
		}

		// Before any pump reads, the offsets move to the right table if bronze.enabled has changed. The starts that auto.offset.reset
		// chooses are stored too, so that a later owner cannot choose others.
		prepare := sync.OnceValue(func() error {
			if err := handOver(ctx, pumps); err != nil {
				return err
			}
			storeLateStarts(ctx, pumps)
			return nil
		})

		for _, p := range pumps {
			work.Go(func() error {
				if err := prepare(); err != nil {
					return err
				}
				return p.runUnlessShortened(ctx)
			})
		}

		watchProgress(env, group, pumps)
		watchNames(env, group)
		watchResets(pumps)
		if pipe.For(client, topic) == nil {
			renewOffsets(env, client, cfg.GroupID)
			watchGroupOffsets(env, pumps)
			watchHeartbeats(env, cfg, group.Lake, client)
			watchSchemaChanges(env, cfg, group.Lake)
		}

		work.Go(func() error { startMaintenance(ctx, env, cfg, group.Lake); return nil })
		work.Go(func() error { return watchDeferred(ctx, env, group) })
		return work.Wait()
	})
}

// noteRecords reports that the pump has stopped waiting for records, and wakes the tasks of its topic.
func (p *pump) noteRecords() {
	p.idle.Store(false)
	p.env.Runner.Polls.Wake(p.topic.Name)
}

// renewOffsets keeps the group offsets of a partition task from expiring.
func renewOffsets(env *sinktask.TaskRun, client *kafka.Client, group string) {
	env.Runner.GroupOffsets.KeepAlive(env.Polls, func(ctx context.Context) error {
		return client.RenewOffsets(ctx, group, env.Task.ID.Topic, env.Task.Partitions...)
	})
}

const (
	// firstOffsetCheck is the time after its start at which a task looks for group offsets that are behind. By then busy partitions have
	// records that will replace theirs anyway.
	firstOffsetCheck = 5 * time.Second
	// maxOffsetCheckPause limits the pauses between later checks, and offsetCheckTimeout each check.
	maxOffsetCheckPause = 24 * time.Hour
	offsetCheckTimeout  = 10 * time.Second
)

// watchGroupOffsets corrects the group offsets after pauses that double. One check is not enough, because a request that a former owner
// sent before it lost Kafka can still arrive minutes later, and Kafka accepts it.
func watchGroupOffsets(env *sinktask.TaskRun, pumps []*pump) {
	pause := firstOffsetCheck
	env.Polls.Repeat(pause, func(ctx context.Context) (time.Duration, error) {
		completeOffsets(ctx, pumps)
		pause = min(2*pause, maxOffsetCheckPause)
		return pause, nil
	})
}

// completeOffsets writes the group offsets that are behind the table. They would show a lag until the partition's next record.
func completeOffsets(ctx context.Context, pumps []*pump) {
	ctx, cancel := context.WithTimeout(ctx, offsetCheckTimeout)
	defer cancel()

	for _, p := range pumps {
		writer := p.writer.Load()
		if writer == nil || writer.Pending() || writer.IsBeingReset() {
			continue
		}

		if writer.Committed() <= writer.Base() { // The table has no record of the partition, so the group cannot be behind.
			continue
		}

		stored, err := p.client.GroupOffset(ctx, p.cfg.GroupID, p.topic.Name, p.partition, "")
		if err != nil {
			p.env.Log.Debug("cannot determine whether the group's offsets are behind the table", "group", p.cfg.GroupID, "error", err)
			return
		}

		// The table adds a base to the offsets of a recreated topic, but the group needs Kafka's own.
		next := writer.Committed() - writer.Base()
		if next > max(stored, 0) && !writer.Pending() {
			p.env.Runner.GroupOffsets.Set(p.client, p.cfg.GroupID, p.topic.Name, map[int32]int64{p.partition: next})
		}
	}
}

// obeyLimits makes the Reader of a pump, which starts at an offset, obey the limits of its sink until leave is called. A sink with
// transactions.source sets such limits so that all its partitions stop between the same two transactions.
func (p *pump) obeyLimits(reader *kafka.Reader, offset int64) *sinktask.LimitedReader {
	if p.cfg.TransactionsSource == "" {
		return nil
	}
	return p.env.Runner.Rounds.AddReader(p.cfg.Name, p.topic.Name, p.partition, reader, offset, p.group.Appender.Flush)
}
