package readmit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/source/pipe"
)

const (
	// seekDistance is the number of offsets that are read and discarded rather than start a new reader.
	seekDistance = 1000
	// maxKeptBytes limits the batches that are kept for later records.
	maxKeptBytes = 16 << 20
)

var errGone = errors.New("it is not in Kafka either, so send its rows again and dismiss the dead letter")

// originals reads single records of a topic from Kafka. The records of a partition usually come in order, but alternate with those of
// others. So it keeps the last batch of each partition, and only one reader, since readers take memory from the running partitions.
type originals struct {
	Options
	// err is why no further record can be read.
	err error

	client  *kafka.Client // nil until a record is needed
	release func()
	topicID string
	base    int64 // what the lake adds to Kafka's offsets
	logs    map[int32]kafka.Offsets

	reader  *kafka.Reader // may be nil
	reading int32         // its partition
	windows map[int32]window
}

// window has all records that a partition has from an offset up to Next.
type window struct {
	from int64
	kafka.Batch
}

// fetch returns the record for which the lake has a placeholder.
func (o *originals) fetch(ctx context.Context, stored *connectors.Record) (*connectors.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()

	if o.client == nil && o.err == nil {
		o.err = explain(o.connect(ctx))
	}
	if o.err != nil {
		return nil, o.err
	}

	offset := stored.Offset - o.base
	if log := o.logs[stored.Partition]; offset < log.Start || offset >= log.End {
		return nil, errGone
	}

	records, err := o.recordsAround(ctx, stored.Partition, offset)
	if errors.Is(err, kafka.ErrRetentionLoss) {
		return nil, errGone
	}
	if err != nil {
		o.err = explain(err)
		return nil, o.err
	}

	// Compaction may have removed the record. Another one has its offset if the log was truncated, or recreated on a broker without IDs.
	i, found := slices.BinarySearchFunc(records, offset, func(r connectors.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	if !found || records[i].TimestampMs != stored.TimestampMs {
		return nil, errGone
	}

	original := records[i].Clone()
	original.JoinValue()
	original.Offset = stored.Offset
	return original, nil
}

func explain(err error) error {
	if err == nil || errors.Is(err, errGone) {
		return err
	}
	return fmt.Errorf("it cannot be read from Kafka (%w): retry when the connector can read the topic", err)
}

// connect finds out which offsets Kafka has of the topic that the lake has read.
func (o *originals) connect(ctx context.Context) error {
	client, release, err := o.Run.Runner.Host.Kafka(ctx, o.Config.ConsumerOverride)
	if err != nil {
		return err
	}
	o.client = client
	o.release = release
	o.windows = map[int32]window{}

	topics, err := client.Topics(ctx, o.Topic)
	if err != nil {
		return err
	}
	if len(topics) == 0 || pipe.For(client, topics[0]) != nil {
		return errGone
	}

	o.topicID = topics[0].ID
	if err := o.findBase(ctx); err != nil {
		return err
	}

	var partitions []int32
	for partition := range topics[0].Partitions {
		partitions = append(partitions, partition)
	}
	o.logs, err = client.Offsets(ctx, o.Topic, partitions...)
	return err
}

func (o *originals) findBase(ctx context.Context) error {
	table, err := o.openProgress(ctx)
	if err != nil {
		return err
	}
	s, err := table.Snapshot(ctx)
	if err != nil {
		return err
	}

	progress, err := bronze.ProgressOf(s, o.Config.Name, o.Topic, o.topicID, 0)
	if errors.Is(err, bronze.ErrTopicChanged) {
		return errGone
	}
	o.base = progress.Base
	return err
}

// recordsAround returns some records of a partition, which include the one at an offset if that exists.
func (o *originals) recordsAround(ctx context.Context, partition int32, offset int64) ([]connectors.Record, error) {
	w := o.windows[partition]
	if w.from <= offset && offset < w.Next {
		return w.Records, nil
	}

	if o.reader == nil || o.reading != partition || offset < w.Next || offset > w.Next+seekDistance {
		o.closeReader()
		o.reader = o.client.Read(o.Topic, partition, offset, o.topicID)
		o.reading = partition
		w.Next = offset
	}

	for w.Next <= offset {
		batch, err := o.reader.Next(ctx)
		if err != nil {
			o.closeReader()
			return nil, err
		}
		w = window{w.Next, batch}
	}

	o.keep(partition, w)
	return w.Records, nil
}

func (o *originals) keep(partition int32, w window) {
	var bytes int64
	for _, kept := range o.windows {
		bytes += kept.Bytes
	}
	if bytes > maxKeptBytes {
		clear(o.windows)
	}
	o.windows[partition] = w
}

func (o *originals) closeReader() {
	if o.reader != nil {
		o.reader.Close()
		o.reader = nil
	}
}

func (o *originals) close() {
	o.closeReader()
	if o.client != nil {
		o.release()
	}
}
