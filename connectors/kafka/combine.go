package kafka

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// combiner joins the requests of concurrent callers. While one request is under way, the callers with the same key collect their items,
// such as topics, for the next. So a thousand tasks that start together wait for a few round trips, and each still gets an answer that was
// requested after its call. The zero value is ready for use.
type combiner[Key, Item comparable, Answer any] struct {
	mu     sync.Mutex
	newest map[Key]*combined[Item, Answer]
}

// combined is one request, which the first of its callers sends.
type combined[Item comparable, Answer any] struct {
	items map[Item]struct{} // nil once it takes no more; guarded by combiner.mu
	done  chan struct{}

	// These are valid once done is closed.
	answer Answer
	err    error
	// complete is false if the sender has given up, which says nothing about the broker.
	complete bool
}

// ask returns the answer to a request that includes some items. Other callers may get the same answer, so it must not be changed.
func (c *combiner[Key, Item, Answer]) ask(ctx context.Context, key Key, items []Item, send func([]Item) (Answer, error)) (Answer, error) {
	for {
		request, previous := c.join(key, items)
		if request != previous {
			defer c.finish(key, request)
			previous.await(ctx)
			request.answer, request.err = send(c.seal(request))
			request.complete = request.err == nil || ctx.Err() == nil
			return request.answer, request.err
		}

		select {
		case <-request.done:
			if request.complete {
				return request.answer, request.err
			}
		case <-ctx.Done():
			var none Answer
			return none, fmt.Errorf("the broker does not answer: %w", ctx.Err())
		}
	}
}

// join adds items to the next request. It also returns the one that was the newest before, which differs if the caller is the first.
func (c *combiner[Key, Item, Answer]) join(key Key, items []Item) (request, previous *combined[Item, Answer]) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.newest == nil {
		c.newest = map[Key]*combined[Item, Answer]{}
	}
	previous = c.newest[key]
	if previous == nil || previous.items == nil {
		c.newest[key] = &combined[Item, Answer]{items: map[Item]struct{}{}, done: make(chan struct{})}
	}

	request = c.newest[key]
	for _, item := range items {
		request.items[item] = struct{}{}
	}
	return request, previous
}

// seal returns the items of a request, and leaves further ones to the next.
func (c *combiner[Key, Item, Answer]) seal(request *combined[Item, Answer]) []Item {
	c.mu.Lock()
	defer c.mu.Unlock()

	items := keys(request.items)
	request.items = nil
	return items
}

func (c *combiner[Key, Item, Answer]) finish(key Key, request *combined[Item, Answer]) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.newest[key] == request {
		delete(c.newest, key)
	}
	close(request.done)
}

// await waits for the end of a request, which may be nil. It gives up on one that hangs, since another broker may answer the next.
func (r *combined[Item, Answer]) await(ctx context.Context) {
	if r == nil {
		return
	}

	select {
	case <-r.done:
	case <-time.After(silentAfter):
	case <-ctx.Done():
	}
}
