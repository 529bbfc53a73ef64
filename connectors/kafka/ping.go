package kafka

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

// pingNextAfter is how long Ping waits for a broker before it also asks the next one.
const pingNextAfter = 500 * time.Millisecond

// Ping returns nil if any broker answers. It usually costs one small request, which needs no permissions.
func (c *Client) Ping(ctx context.Context) error {
	pending, stop := context.WithCancel(ctx)
	defer stop()
	addresses := c.addresses()
	errs := make([]error, len(addresses))
	var answered atomic.Bool
	var wg sync.WaitGroup
	for i, addr := range addresses {
		wg.Go(func() {
			_, errs[i] = ask(pending, c, addr, func(b *sarama.Broker) (*sarama.ApiVersionsResponse, error) {
				return b.ApiVersions(&sarama.ApiVersionsRequest{})
			})
			if errs[i] == nil {
				answered.Store(true)
				stop()
			}
		})
		if !sleep(pending, pingNextAfter) {
			break
		}
	}
	wg.Wait()
	if answered.Load() {
		return nil
	}
	return cmp.Or(errs...)
}
