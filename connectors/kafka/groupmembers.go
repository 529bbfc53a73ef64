package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/IBM/sarama"
)

// Sluice does not join consumer groups. It inspects that of another writer before it continues that writer's table, to learn whether the
// writer still runs, and where it has stopped.

// GroupMembers returns the number of consumers in a group.
func (c *Client) GroupMembers(ctx context.Context, group string) (int, error) {
	members, err := askGroup(ctx, c, group, func(b *sarama.Broker) (int, error) {
		resp, err := b.DescribeGroups(&sarama.DescribeGroupsRequest{Groups: []string{group}})
		if err != nil {
			return 0, err
		}

		members := 0
		for _, g := range resp.Groups {
			if !errors.Is(g.Err, sarama.ErrNoError) && !errors.Is(g.Err, sarama.ErrGroupIDNotFound) {
				return 0, g.Err
			}
			members += len(g.Members)
		}
		return members, nil
	})
	if err != nil {
		return 0, fmt.Errorf("describe the group %s: %w", group, err)
	}
	return members, nil
}

// ErrMirrored means that Sluice has written the offsets of a group, so that they say nothing about its consumers.
var ErrMirrored = errors.New("its offsets were written by Sluice")

// CommittedOffsets returns the next offsets that the consumers of a group have stored for the partitions of a topic.
func (c *Client) CommittedOffsets(ctx context.Context, group, topic string) (map[int32]int64, error) {
	partitions, err := c.allPartitions(ctx, topic)
	if err != nil {
		return nil, err
	}
	resp, err := c.groupOffsets(ctx, group, topic, partitions...)
	if err != nil {
		return nil, fmt.Errorf("fetch the offsets of group %s: %w", group, err)
	}

	offsets := map[int32]int64{}
	for p, at := range resp.Blocks[topic] {
		switch {
		case !errors.Is(at.Err, sarama.ErrNoError):
			return nil, fmt.Errorf("fetch the offset of group %s in %s-%d: %w", group, topic, p, at.Err)
		case at.Offset < 0:
		case at.Metadata == mirrored:
			// Sluice copies its progress to a group for monitoring tools, and marks those offsets with this metadata.
			return nil, fmt.Errorf("the group %s: %w", group, ErrMirrored)
		default:
			offsets[p] = at.Offset
		}
	}

	return offsets, nil
}
