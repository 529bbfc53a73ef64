package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// nextAfter is how long a request that any broker can answer waits, before it is also sent to the next broker.
const nextAfter = 250 * time.Millisecond

// reply is the outcome of a request to one broker.
type reply[T any] struct {
	addr  string
	value T
	err   error
}

// askSeveral sends a request to the first width addresses at once. Until one of them answers, it adds the next address after each failure
// and after each nextAfter. It then waits up to silentAfter for the rest of the first ones, unless they were silent already. It returns
// at least one answer, or else the errors.
func askSeveral[T any](
	ctx context.Context, c *Client, use purpose, addrs []string, width int, call func(*sarama.Broker) (T, error),
) ([]reply[T], error) {
	if len(addrs) == 0 {
		return nil, ErrUnreachable
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	replies := make(chan reply[T], len(addrs))
	sent := 0
	sendNext := func() {
		if sent == len(addrs) || (ctx.Err() != nil && sent > 0) {
			return
		}
		addr := addrs[sent]
		sent++
		wg.Go(func() {
			value, err := askAt(ctx, c, endpoint{addr, use}, call)
			replies <- reply[T]{addr, value, err}
		})
	}

	awaited := map[string]bool{}
	for _, addr := range addrs[:min(width, len(addrs))] {
		if width > 1 && !c.silent(addr) {
			awaited[addr] = true
		}
		sendNext()
	}

	var answers []reply[T]
	var errs []error
	var enough <-chan time.Time // set by the first answer, or by a refusal of the credentials, which the other brokers would repeat
	next := time.NewTicker(nextAfter)
	defer next.Stop()

	for len(answers)+len(errs) < sent && (enough == nil || len(awaited) > 0) {
		select {
		case r := <-replies:
			delete(awaited, r.addr)
			if r.err == nil {
				answers = append(answers, r)
			} else {
				errs = append(errs, r.err)
			}

			switch {
			case enough != nil:
			case r.err == nil || isAuthorizationError(r.err):
				enough = time.After(silentAfter)
			default:
				sendNext()
			}
		case <-next.C:
			if enough == nil {
				sendNext()
			}
		case <-enough:
			clear(awaited)
		}
	}

	if len(answers) == 0 {
		return nil, errors.Join(errs...)
	}
	return answers, nil
}

// askAny returns the first answer of any broker. It begins with the preferred address, unless that is empty or silent.
func askAny[T any](ctx context.Context, c *Client, preferred string, call func(*sarama.Broker) (T, error)) (T, error) {
	first, err := askFirst(ctx, c, forLookups, append([]string{preferred}, c.addresses()...), call)
	return first.value, err
}

// askFirst returns the first answer from one of the addresses.
func askFirst[T any](ctx context.Context, c *Client, use purpose, addrs []string, call func(*sarama.Broker) (T, error)) (reply[T], error) {
	answers, err := askSeveral(ctx, c, use, c.silentLast(addrs), 1, call)
	if err != nil {
		return reply[T]{}, err
	}
	return answers[0], nil
}

// askController sends a request that changes the cluster. Only the controller accepts it, or with KRaft any broker, and call must return
// ErrNotController for the others. The request must not run twice at the same time, so it goes to a broker that has just answered a ping.
func askController[T any](ctx context.Context, c *Client, meta *sarama.MetadataResponse, call func(*sarama.Broker) (T, error)) (T, error) {
	addrs := c.silentLast(append([]string{addressOf(meta, meta.ControllerID)}, c.addresses()...))
	var last error
	for {
		alive, err := askFirst(ctx, c, forLookups, addrs, ping)
		if err != nil {
			var zero T
			return zero, cmp.Or(last, err)
		}

		v, err := ask(ctx, c, alive.addr, call)
		if err == nil {
			return v, nil
		}
		last = err
		addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == alive.addr })
	}
}

// findCoordinator returns the address of the broker that manages a group or a transactional id.
func (c *Client) findCoordinator(ctx context.Context, kind sarama.CoordinatorType, key string) (string, error) {
	first, err := askFirst(ctx, c, forGroup(key), c.addresses(), func(b *sarama.Broker) (string, error) {
		resp, err := b.FindCoordinator(&sarama.FindCoordinatorRequest{Version: 2, CoordinatorKey: key, CoordinatorType: kind})
		switch {
		case err != nil:
			return "", err
		case !errors.Is(resp.Err, sarama.ErrNoError):
			return "", resp.Err
		case resp.Coordinator == nil || resp.Coordinator.Addr() == "":
			return "", sarama.ErrConsumerCoordinatorNotAvailable
		}

		return resp.Coordinator.Addr(), nil
	})
	return first.value, err
}
