package eventstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
	"sluice.io/sluice/worker/tableio"
)

// aggregatesFolder is a folder in that of the event table. It has what the owners of partitions know of aggregates.
const aggregatesFolder = lakeformat.Aggregates

// watchInterval is how often the progress of a partition is examined.
const watchInterval = 500 * time.Millisecond

// decide owns a partition, and decides what is written there.
func (c *connector) decide(ctx context.Context, t *class.Task) error {
	client, release, err := t.Host.Kafka(ctx, c.Kafka)
	if err != nil {
		return class.BrokerError(err)
	}
	defer release()

	partition := t.Partitions[0]
	topic, err := t.Host.AwaitTopic(client, c.Topic, t.Partitions)
	if err != nil {
		return class.BrokerError(err)
	}
	lake, err := t.Host.Lake(ctx, c.LakeURL)
	if err != nil {
		return err
	}

	readLake := func(ctx context.Context) (*lakeCopy, error) {
		return c.readLake(ctx, func(ctx context.Context, path string) (*delta.Table, error) {
			return t.Host.Tables().Open(ctx, lake, path)
		})
	}

	h, err := readLake(ctx)
	if err != nil {
		return err
	}
	if err := h.check(topic); err != nil {
		return tableio.Permanent(err)
	}

	model, err := recordModel(ctx, lake, c.EventStore)
	if err != nil {
		return err
	}

	p := aggregate.New(aggregate.Options{
		Store:     c.Name,
		Client:    client,
		Topic:     c.Topic,
		Partition: partition,
		Place:     c.PartitionOf,
		TopicID:   topic.ID,
		Reached:   h.next(partition),
		Producer:  c.producer(partition),
		Model:     model,
		Keys:      t.Host.Keys(c.Keys),
		Snapshots: c.snapshots(lake, topic.ID, partition, t.Log),
		Memory:    partitionsOf(t).Memory(memshare.Aggregates.Of(t.MemoryLimit)),
		Logger:    t.Log,
		Trouble:   t.Status.Waiting,
		Wrote:     t.Status.Worked,
	})

	t.Status.Measure(func(f *cluster.TaskFigures) { f.Records, f.Lag = p.Figures() })
	start := &logStart{store: c, partition: partition, client: client, notices: t.Notices, owner: p, readLake: readLake}
	start.poll(ctx) // before the owner can fail for this reason
	search := &keySearch{store: c, partition: partition, client: client, notices: t.Notices, shared: t.Host.Keys(c.Keys)}
	search.own = newRing(client, c.Keys.Topic, c.Keys.Masters)
	defer search.own.Close()

	err = class.Beside(ctx, func(ctx context.Context) error { return partitionsOf(t).Run(ctx, p) }, func(ctx context.Context) error {
		return class.Beside(ctx, func(ctx context.Context) error {
			watchCommands(ctx, t, p)
			return nil
		}, func(ctx context.Context) error {
			for search.poll(ctx); delay.Sleep(ctx, startInterval); search.poll(ctx) {
				start.poll(ctx)
			}
			return nil
		})
	})
	if errors.Is(err, aggregate.ErrLog) {
		return tableio.Permanent(err)
	}
	return err
}

// producer returns the transactional id that all writers of a partition share.
func (c *connector) producer(partition int32) string {
	return fmt.Sprintf("sluice/%s/%d", c.Topic, partition)
}

// snapshots returns the saved aggregates of a partition. They are valid only if each aggregate is still in the same partition. Otherwise
// the whole log is read, which also finds misplaced ones. Brokers before 2.8 do not have topic ids.
func (c *connector) snapshots(lake objstore.Bucket, topicID string, partition int32, log *slog.Logger) *snapshotstore.Store {
	origin := fmt.Sprintf("%s %d %s", cmp.Or(topicID, c.Topic), c.Partitions, c.agreed.Config["events.route"])
	return snapshotstore.New(lake, fmt.Sprintf("%s/%s/%d", c.Path, aggregatesFolder, partition), origin, log)
}

// watchCommands reports the progress of the owner of a partition, until ctx ends.
func watchCommands(ctx context.Context, t *class.Task, p *aggregate.Partition) {
	t.Status.Doing("deciding commands")
	var served, left int64
	for delay.Sleep(ctx, watchInterval) {
		nowServed, nowLeft, idle := p.Progress()
		switch {
		case idle || nowServed > served:
			t.Status.Alive(watchInterval)
		case nowLeft > 0 && nowLeft < left:
			t.Status.Moved()
		}
		served, left = nowServed, nowLeft
	}
}
