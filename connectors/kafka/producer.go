package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

// These requests do not use Sarama's producer. That has its own metadata, which it takes from any one broker, even one that hangs.
const (
	// produceTries is how often a request is sent if its errors are temporary.
	produceTries = 6
	// produceBatchBytes is the size at which records are divided into batches. It is half of what brokers accept by default.
	produceBatchBytes = 512 << 10
)

// Produce writes records to their topics and waits until all in-sync replicas have them. It ignores Partition and
// Offset of the records: the hash of the key selects the partition. If it fails, some of the records may have been
// written.
func (c *Client) Produce(ctx context.Context, records []connectors.Record) error {
	if len(records) == 0 {
		return nil
	}
	if err := c.produce(ctx, records, c.partitionFor); err != nil {
		return fmt.Errorf("produce %d records to %s: %w", len(records), records[0].Topic, denied(err, "Write", records[0].Topic))
	}
	return nil
}

// ProduceInPartition is like Produce for one record, which it writes to the record's Partition.
func (c *Client) ProduceInPartition(ctx context.Context, record connectors.Record) error {
	if err := c.produce(ctx, []connectors.Record{record}, ownPartition); err != nil {
		return fmt.Errorf("produce a record to %s-%d: %w", record.Topic, record.Partition, denied(err, "Write", record.Topic))
	}
	return nil
}

func ownPartition(_ *sarama.MetadataResponse, r *connectors.Record) (int32, error) {
	return r.Partition, nil
}

// ProduceEverywhere writes the keys and values of records of one topic to each of its partitions.
func (c *Client) ProduceEverywhere(ctx context.Context, records []connectors.Record) error {
	if len(records) == 0 {
		return nil
	}
	topic := records[0].Topic
	partitions, err := c.allPartitions(ctx, topic)
	if err != nil {
		return err
	}

	var copies []connectors.Record
	for _, p := range partitions {
		for i := range records {
			copies = append(copies, connectors.Record{Topic: topic, Partition: p, Key: records[i].Key, Value: records[i].Value})
		}
	}

	err = c.produce(ctx, copies, ownPartition)
	if err != nil {
		return fmt.Errorf("produce %d records to each partition of %s: %w", len(records), topic, denied(err, "Write", topic))
	}
	return nil
}

// partitioner selects the partition of a record.
type partitioner func(*sarama.MetadataResponse, *connectors.Record) (int32, error)

// partitionFor selects a partition by the hash of the key. A record without a key goes to any partition whose leader answers.
func (c *Client) partitionFor(meta *sarama.MetadataResponse, r *connectors.Record) (int32, error) {
	i := slices.IndexFunc(meta.Topics, func(t *sarama.TopicMetadata) bool { return t.Name == r.Topic && len(t.Partitions) > 0 })
	if i < 0 {
		_, err := leaderOf(meta, r.Topic, 0)
		return 0, err
	}
	partitions := meta.Topics[i].Partitions
	if r.Key != nil {
		return sarama.NewHashPartitioner(r.Topic).Partition(&sarama.ProducerMessage{Key: sarama.ByteEncoder(r.Key)}, int32(len(partitions)))
	}

	first := rand.IntN(len(partitions))
	for n := range partitions {
		p := partitions[(first+n)%len(partitions)]
		if addr := addressOf(meta, p.Leader); addr != "" && !c.silent(addr) {
			return p.ID, nil
		}
	}

	return partitions[first].ID, nil
}

// produce writes records, and repeats that for those which have failed for a temporary reason.
func (c *Client) produce(ctx context.Context, records []connectors.Record, choose partitioner) error {
	for try := 1; ; try++ {
		var err error
		records, err = c.produceOnce(ctx, records, choose)
		if err == nil || !temporaryForProduce(err) || try == produceTries || !delay.Sleep(ctx, leastBackoff<<(try-1)) {
			return err
		}
	}
}

// temporaryForProduce reports whether a write may succeed if it is repeated.
func temporaryForProduce(err error) bool {
	code, answered := errors.AsType[sarama.KError](err)
	if !answered {
		return !isAuthorizationError(err) && !errors.Is(err, ErrClosed)
	}
	return slices.Contains([]sarama.KError{
		sarama.ErrInvalidMessage, sarama.ErrUnknownTopicOrPartition, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition,
		sarama.ErrRequestTimedOut, sarama.ErrNotEnoughReplicas, sarama.ErrNotEnoughReplicasAfterAppend, sarama.ErrKafkaStorageError,
	}, code)
}

// produceOnce writes to all partitions at the same time. It returns the records that are not known to be written.
func (c *Client) produceOnce(ctx context.Context, records []connectors.Record, choose partitioner) ([]connectors.Record, error) {
	topics := map[string]bool{}
	for i := range records {
		topics[records[i].Topic] = true
	}
	meta, err := c.metadata(ctx, keys(topics))
	if err != nil {
		return records, err
	}

	byPartition := map[partitionKey][]connectors.Record{}
	for i := range records {
		partition, err := choose(meta, &records[i])
		if err != nil {
			return records, err
		}
		key := partitionKey{records[i].Topic, partition}
		byPartition[key] = append(byPartition[key], records[i])
	}

	partitions := keys(byPartition)
	unwritten := make([][]connectors.Record, len(partitions))
	g := guard.New()
	for i, key := range partitions {
		unwritten[i] = byPartition[key]
		g.Go(func() error {
			written, err := c.producePartition(ctx, meta, key, unwritten[i])
			unwritten[i] = unwritten[i][written:]
			return err
		})
	}

	err = g.Wait()
	return slices.Concat(unwritten...), err
}

// producePartition writes records in their order, and returns how many of them the leader has accepted.
func (c *Client) producePartition(
	ctx context.Context, meta *sarama.MetadataResponse, to partitionKey, records []connectors.Record,
) (written int, err error) {
	at, err := leaderOf(meta, to.topic, to.partition)
	if err != nil {
		return 0, err
	}

	maxRequest := c.settings.conf.Producer.MaxMessageBytes
	for limit := min(produceBatchBytes, maxRequest); written < len(records); {
		batch, size := c.produceBatch(records[written:], limit)
		if size > maxRequest {
			return written, fmt.Errorf("a record of %d bytes is larger than max.request.size: %w", size, sarama.ErrMessageSizeTooLarge)
		}

		err := c.sendBatch(ctx, at.addr, to, batch)
		tooLarge := errors.Is(err, sarama.ErrMessageSizeTooLarge) || errors.Is(err, sarama.ErrMessageSetSizeTooLarge)
		switch {
		case err == nil:
			written += len(batch.Records)
		case tooLarge && len(batch.Records) > 1:
			limit = size / 2
		default:
			return written, err
		}
	}

	return written, nil
}

// produceBatch returns a batch of the first record, and of as many more as fit into limit bytes. It has its own copy of their bytes,
// because a request may outlast its call.
func (c *Client) produceBatch(records []connectors.Record, limit int) (batch *sarama.RecordBatch, size int) {
	const recordOverhead = 32
	now := time.Now().UnixMilli()
	batch = &sarama.RecordBatch{
		Version:          2,
		Codec:            c.settings.conf.Producer.Compression,
		CompressionLevel: c.settings.conf.Producer.CompressionLevel,
		ProducerID:       -1,
		ProducerEpoch:    -1,
		FirstSequence:    -1,
	}

	for i := range records {
		r := &records[i]
		record := &sarama.Record{OffsetDelta: int64(i), Key: slices.Clone(r.Key), Value: slices.Clone(r.Value)}
		grown := size + recordOverhead + len(r.Key) + len(r.Value)
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, &sarama.RecordHeader{Key: []byte(h.Key), Value: slices.Clone(h.Value)})
			grown += len(h.Key) + len(h.Value)
		}

		if i > 0 && grown > limit {
			break
		}

		size = grown
		at := time.UnixMilli(cmp.Or(max(r.TimestampMs, 0), now))
		if i == 0 {
			batch.FirstTimestamp = at
		}
		if at.After(batch.MaxTimestamp) {
			batch.MaxTimestamp = at
		}

		record.TimestampDelta = at.Sub(batch.FirstTimestamp)
		batch.LastOffsetDelta = int32(i)
		batch.Records = append(batch.Records, record)
	}

	return batch, size
}

// sendBatch sends one batch to the leader at addr, and waits as long as the property acks requires.
func (c *Client) sendBatch(ctx context.Context, addr string, to partitionKey, batch *sarama.RecordBatch) error {
	conf := &c.settings.conf.Producer
	req := &sarama.ProduceRequest{Version: mostProduceVersion, RequiredAcks: conf.RequiredAcks, Timeout: int32(conf.Timeout.Milliseconds())}
	req.AddBatch(to.topic, to.partition, batch)
	resp, err := whileLeader(ctx, c, addr, []partitionKey{to}, func(ctx context.Context) (*sarama.ProduceResponse, error) {
		return askAt(ctx, c, endpoint{addr: addr, use: forRecords}, func(b *sarama.Broker) (*sarama.ProduceResponse, error) {
			return b.Produce(req)
		})
	})
	if err != nil || conf.RequiredAcks == sarama.NoResponse {
		return err
	}

	block := resp.GetBlock(to.topic, to.partition)
	if block == nil {
		return sarama.ErrIncompleteResponse
	}
	if !errors.Is(block.Err, sarama.ErrNoError) {
		return block.Err
	}
	return nil
}
