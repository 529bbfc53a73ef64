package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
)

// offsetQuery is what the partitions of one ListOffsets request have in common.
type offsetQuery struct {
	leader    string // its address
	when      int64  // a time in milliseconds, sarama.OffsetOldest or sarama.OffsetNewest
	isolation sarama.IsolationLevel
}

// requestOffsets asks the leader of some partitions for their offsets. The answer may include the partitions of other callers.
func (c *Client) requestOffsets(ctx context.Context, query offsetQuery, partitions []partitionKey) (*sarama.OffsetResponse, error) {
	return whileLeader(ctx, c, query.leader, partitions, func(ctx context.Context) (*sarama.OffsetResponse, error) {
		return c.offsetRequests.ask(ctx, query, partitions, func(all []partitionKey) (*sarama.OffsetResponse, error) {
			req := sarama.NewOffsetRequest(c.settings.conf.Version)
			req.IsolationLevel = query.isolation
			for _, p := range all {
				req.AddBlock(p.topic, p.partition, query.when, 1)
			}
			return ask(ctx, c, query.leader, func(b *sarama.Broker) (*sarama.OffsetResponse, error) { return b.GetAvailableOffsets(req) })
		})
	})
}

// offsetIn returns the offset of a partition in an answer, or the error of that partition.
func offsetIn(resp *sarama.OffsetResponse, topic string, partition int32) (int64, error) {
	block := resp.GetBlock(topic, partition)
	switch {
	case block == nil:
		return 0, fmt.Errorf("offsets of %s-%d: %w", topic, partition, sarama.ErrIncompleteResponse)
	case !errors.Is(block.Err, sarama.ErrNoError):
		return 0, fmt.Errorf("offsets of %s-%d: %w", topic, partition, unknownTopic(block.Err))
	case len(block.Offsets) > 0:
		return block.Offsets[0], nil
	}

	return block.Offset, nil
}

func partitionKeys(topic string, partitions []int32) []partitionKey {
	out := make([]partitionKey, len(partitions))
	for i, p := range partitions {
		out[i] = partitionKey{topic, p}
	}
	return out
}
