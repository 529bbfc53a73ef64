package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/IBM/sarama"
)

// GroupOffset returns the next offset that a consumer group has stored for a partition, or -1. It ignores offsets that
// SetGroupOffset has stored for another purpose. It is a hint for readers that find out by themselves what they have
// already done.
func (c *Client) GroupOffset(ctx context.Context, group, topic string, partition int32, purpose string) (int64, error) {
	resp, err := c.groupOffsets(ctx, group, topic, partition)
	if err != nil {
		return -1, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}

	at := resp.GetBlock(topic, partition)
	if at == nil {
		return -1, nil
	}
	if !errors.Is(at.Err, sarama.ErrNoError) {
		return -1, fmt.Errorf("fetch the offset of group %s in %s-%d: %w", group, topic, partition, at.Err)
	}
	if noted, ok := strings.CutPrefix(at.Metadata, mirrored+" "); ok && noted != purpose {
		return -1, nil
	}
	return at.Offset, nil
}

// SetGroupOffset stores the next offset of a partition like MirrorOffsets, together with its purpose: one word, or ""
// for any.
func (c *Client) SetGroupOffset(ctx context.Context, group, topic string, partition int32, next int64, purpose string) error {
	return c.commitOffsets(ctx, group, map[string]map[int32]int64{topic: {partition: next}}, strings.TrimSpace(mirrored+" "+purpose))
}

// groupOffsets returns the offsets that a group has stored. Partitions may have errors of their own. The answer may include the
// partitions of other callers.
func (c *Client) groupOffsets(ctx context.Context, group, topic string, partitions ...int32) (*sarama.OffsetFetchResponse, error) {
	return c.groupRequests.ask(ctx, group, partitionKeys(topic, partitions), func(all []partitionKey) (*sarama.OffsetFetchResponse, error) {
		return c.requestGroupOffsets(ctx, group, all)
	})
}

func (c *Client) requestGroupOffsets(ctx context.Context, group string, partitions []partitionKey) (*sarama.OffsetFetchResponse, error) {
	byTopic := map[string][]int32{}
	for _, p := range partitions {
		byTopic[p.topic] = append(byTopic[p.topic], p.partition)
	}

	return askGroup(ctx, c, group, func(b *sarama.Broker) (*sarama.OffsetFetchResponse, error) {
		resp, err := b.FetchOffset(sarama.NewOffsetFetchRequest(c.settings.conf.Version, group, byTopic))
		if err != nil {
			return nil, err
		}
		if !errors.Is(resp.Err, sarama.ErrNoError) && !errors.Is(resp.Err, sarama.ErrGroupIDNotFound) { // nothing was noted
			return nil, resp.Err
		}

		for _, p := range partitions { // before 0.10.2 brokers report errors of the group here
			if at := resp.GetBlock(p.topic, p.partition); at != nil && unsettled(at.Err) {
				return nil, at.Err
			}
		}

		return resp, nil
	})
}
