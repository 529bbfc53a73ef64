package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// ping sends a small request that needs no permissions.
func ping(b *sarama.Broker) (*sarama.ApiVersionsResponse, error) {
	return b.ApiVersions(&sarama.ApiVersionsRequest{})
}

// Ping returns nil if any broker answers. It usually costs one small request, which needs no permissions. Like Unreachable, it
// never waits behind the Client's other requests.
func (c *Client) Ping(ctx context.Context) error {
	_, err := askFirst(ctx, c, forProbes, c.addresses(), ping)
	return err
}

// Unreachable returns the addresses of the cluster's brokers that do not answer within a time, each with the cause. Brokers that the
// cluster itself considers down are not among them. It sends nothing if the only broker advertises a bootstrap address, since Ping
// then gives the answer.
func (c *Client) Unreachable(ctx context.Context, within time.Duration) (map[string]error, error) {
	addrs := c.listed()
	bootstrap, _ := c.bootstrap() // metadata reports the error
	if len(addrs) == 0 || (len(addrs) == 1 && slices.Contains(bootstrap, addrs[0])) {
		return nil, nil
	}
	limited, cancel := context.WithTimeout(ctx, within)
	defer cancel()

	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { _, errs[i] = askAt(limited, c, endpoint{addr, forProbes}, ping) })
	}

	wg.Wait()
	resp, err := c.requestMetadata(ctx, forProbes, []string{})
	if err != nil {
		return nil, fmt.Errorf("list the brokers: %w", err)
	}

	unreachable := map[string]error{}
	for i, addr := range addrs {
		if errs[i] != nil && lists(resp, addr) {
			unreachable[addr] = errs[i]
		}
	}

	return unreachable, nil
}

// Leaders returns the address of each partition's leader, by topic. It omits unknown topics, and partitions that have no leader.
func (c *Client) Leaders(ctx context.Context, topics ...string) (map[string]map[int32]string, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	resp, err := c.metadata(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("find the leaders of partitions: %w", err)
	}

	leaders := make(map[string]map[int32]string, len(resp.Topics))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			addr := addressOf(resp, p.Leader)
			if addr == "" {
				continue
			}
			if leaders[t.Name] == nil {
				leaders[t.Name] = map[int32]string{}
			}
			leaders[t.Name][p.ID] = addr
		}
	}

	return leaders, nil
}
