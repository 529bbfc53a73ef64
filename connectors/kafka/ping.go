package kafka

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

// pingAllWithin is the time after which Ping has asked all brokers, one after the other, if none has answered.
const pingAllWithin = 1500 * time.Millisecond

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
		if !sleep(pending, pingAllWithin/time.Duration(max(3, len(addresses)))) {
			break
		}
	}
	wg.Wait()
	if answered.Load() {
		return nil
	}
	return cmp.Or(errs...)
}
