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

// leaderCheck is the interval in which the other brokers are asked whether a broker that is in use has been replaced. A broker that hangs,
// or that is cut off from its controller, does not report that itself.
const leaderCheck = 2 * time.Second

// errReplaced means that a request was given up, since another broker has taken over the partition or the group. Its outcome is unknown.
var errReplaced = errors.New("another broker has taken its place")

// unlessReplaced runs a call to the broker at addr. While that lasts, it calls replaced after each leaderCheck, and ends the call with
// errReplaced if the answer is true.
func unlessReplaced[T any](
	ctx context.Context, addr string, replaced func(context.Context) bool, call func(context.Context) (T, error),
) (T, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	watch := time.AfterFunc(leaderCheck, func() {
		defer close(watched)
		for !replaced(ctx) {
			if !delay.Sleep(ctx, leaderCheck) {
				return
			}
		}
		cancel(errReplaced)
	})
	defer func() {
		cancel(nil)
		if !watch.Stop() {
			<-watched
		}
	}()

	v, err := call(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errReplaced) {
		err = fmt.Errorf("broker %s does not answer, and %w", addr, errReplaced)
	}
	return v, err
}

// whileLeader runs a call to the leader of some partitions, and gives it up if one of them gets another leader.
func whileLeader[T any](
	ctx context.Context, c *Client, addr string, partitions []partitionKey, call func(context.Context) (T, error),
) (T, error) {
	return unlessReplaced(ctx, addr, func(ctx context.Context) bool {
		topics := map[string]bool{}
		for _, p := range partitions {
			topics[p.topic] = true
		}
		resp, err := c.metadata(ctx, keys(topics))
		return err == nil && slices.ContainsFunc(partitions, func(p partitionKey) bool {
			to, err := leaderOf(resp, p.topic, p.partition)
			return err == nil && to.addr != addr
		})
	}, call)
}

// askCoordinator sends a request to the coordinator of a group or a transactional id, and gives it up if another one takes over.
func askCoordinator[T any](
	ctx context.Context, c *Client, addr string, kind sarama.CoordinatorType, key string, call func(*sarama.Broker) (T, error),
) (T, error) {
	replaced := func(ctx context.Context) bool {
		current, err := c.findCoordinator(ctx, kind, key)
		return err == nil && current != addr
	}
	return unlessReplaced(ctx, addr, replaced, func(ctx context.Context) (T, error) {
		return askAt(ctx, c, endpoint{addr, forGroup(key)}, call)
	})
}

// followLeader runs a call that looks up leaders and asks them. It repeats the call if a leader is replaced meanwhile.
func followLeader[T any](call func() (T, error)) (T, error) {
	const tries = 3
	for try := 1; ; try++ {
		v, err := call()
		if !errors.Is(err, errReplaced) || try == tries {
			return v, err
		}
	}
}
