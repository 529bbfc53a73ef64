package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/sys/delay"
)

// mirrored is the start of the metadata of offsets that are written with their epoch; their purpose may follow. Older
// releases and other programs write the epoch 0 if they do not know it.
const mirrored = "sluice"

// mirrorTimeout limits how long MirrorOffsets waits for a coordinator, since its caller has the offsets of other groups to write.
const mirrorTimeout = 10 * time.Second

// MirrorOffsets writes next offsets, by topic and partition, to a consumer group, so that tools for consumer groups
// show the lag. Recall reads the epochs from it. The progress of tables is never read from a group (D1), but that of an
// outbox is (GroupOffset). It fails for a group that has members.
func (c *Client) MirrorOffsets(ctx context.Context, group string, next map[string]map[int32]int64) error {
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()

	addr, err := c.coordinator(ctx, group)
	if err == nil && c.hangs(addr, mirrorTimeout) {
		c.forgetCoordinator(group)
		addr, err = c.coordinator(ctx, group)
	}
	if err == nil && c.hangs(addr, mirrorTimeout) {
		return fmt.Errorf("mirror offsets to group %s: its coordinator, the broker %s, does not answer", group, addr)
	}
	return c.commitOffsets(ctx, group, next, mirrored)
}

func (c *Client) forgetCoordinator(group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.groups, group)
}

func (c *Client) commitOffsets(ctx context.Context, group string, next map[string]map[int32]int64, metadata string) error {
	// The call may outlive ctx, so it must not read next, which the caller may change by then.
	req := sarama.NewOffsetCommitRequest(c.settings.conf, group)
	for topic, partitions := range next {
		for p, offset := range partitions {
			req.AddBlockWithLeaderEpoch(topic, p, offset, c.epochs.before(topic, p, offset), 0, metadata)
		}
	}

	_, err := askGroup(ctx, c, group, func(b *sarama.Broker) (*sarama.OffsetCommitResponse, error) {
		resp, err := b.CommitOffset(req)
		if err != nil {
			return nil, err
		}

		for topic, partitions := range resp.Errors {
			for p, e := range partitions {
				if !errors.Is(e, sarama.ErrNoError) {
					return nil, fmt.Errorf("%s-%d: %w", topic, p, e)
				}
			}
		}

		return resp, nil
	})
	if err != nil {
		return fmt.Errorf("mirror offsets to group %s: %w", group, err)
	}
	return nil
}

// groupTries is how often the coordinator of a group is asked if it has moved or is not ready yet.
const groupTries = 6

// askGroup sends a request to the coordinator of a group. call must return the errors in the answer as its own.
func askGroup[T any](ctx context.Context, c *Client, group string, call func(*sarama.Broker) (T, error)) (T, error) {
	for try := 1; ; try++ {
		var v T
		addr, err := c.coordinator(ctx, group)
		if err == nil {
			v, err = askCoordinator(ctx, c, addr, sarama.CoordinatorGroup, group, call)
			if err == nil {
				return v, nil
			}
			c.forgetCoordinator(group)
			if _, ok := errors.AsType[sarama.KError](err); !ok { // the coordinator is gone, and another one takes its place
				err = fmt.Errorf("%w: %w", sarama.ErrConsumerCoordinatorNotAvailable, err)
			}
		}

		if errors.Is(err, sarama.ErrGroupAuthorizationFailed) {
			return v, denied(err, "Read", group)
		}
		if !unsettled(err) || try == groupTries || !delay.Sleep(ctx, leastBackoff<<(try-1)) {
			return v, err
		}
	}
}

// unsettled reports whether the same request may succeed in a moment, since the coordinator is moving or loading.
func unsettled(err error) bool {
	return slices.ContainsFunc([]error{
		sarama.ErrConsumerCoordinatorNotAvailable, sarama.ErrNotCoordinatorForConsumer, sarama.ErrOffsetsLoadInProgress,
		sarama.ErrUnstableOffsetCommit, sarama.ErrRequestTimedOut,
	}, func(passing error) bool { return errors.Is(err, passing) })
}

// coordinator returns the address of a group's coordinator.
func (c *Client) coordinator(ctx context.Context, group string) (string, error) {
	c.mu.Lock()
	addr := c.groups[group]
	c.mu.Unlock()
	if addr != "" {
		return addr, nil
	}

	addr, err := c.findCoordinator(ctx, sarama.CoordinatorGroup, group)
	if err != nil {
		return "", fmt.Errorf("find its coordinator: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	c.groups[group] = addr
	return addr, nil
}
