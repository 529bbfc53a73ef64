package kafka

import (
	"context"
	"fmt"
	"sync"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/sys/guard"
)

// Readable returns the offsets that a Reader could read now, by topic and partition. Unlike in Offsets, End excludes open transactions
// if isolation.level is read_committed. It sends two requests to each leader, however many topics there are.
//
// The result omits the partitions for which there is no answer. It is valid even if there is an error, so one broker cannot hide the
// partitions of the others.
func (c *Client) Readable(ctx context.Context, topics ...string) (map[string]map[int32]Offsets, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	if c.direct != nil { // a broker that runs on demand is not started for this
		if address, err := c.direct.Broker(false); address == "" {
			return nil, err
		}
	}

	resp, err := c.metadata(ctx, topics)
	if err != nil {
		return nil, fmt.Errorf("find the leaders of partitions: %w", err)
	}

	var mu sync.Mutex
	out := make(map[string]map[int32]Offsets, len(topics))
	g := guard.New()
	for addr, partitions := range partitionsByLeader(resp) {
		g.Go(func() error {
			starts, err := c.listAllOffsets(ctx, addr, partitions, sarama.OffsetOldest)
			if err != nil {
				return err
			}

			ends, err := c.listAllOffsets(ctx, addr, partitions, sarama.OffsetNewest)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()

			for topic, ids := range partitions {
				if out[topic] == nil {
					out[topic] = make(map[int32]Offsets, len(ids))
				}

				for _, id := range ids {
					start, startErr := offsetIn(starts, topic, id)
					end, endErr := offsetIn(ends, topic, id)
					if startErr == nil && endErr == nil {
						out[topic][id] = Offsets{Start: start, End: end}
					}
				}
			}

			return nil
		})
	}

	err = g.Wait()
	return out, err
}

// partitionsByLeader returns the partitions in a metadata answer that have a leader, by its address and by topic.
func partitionsByLeader(resp *sarama.MetadataResponse) map[string]map[string][]int32 {
	out := map[string]map[string][]int32{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			addr := addressOf(resp, p.Leader)
			if addr == "" {
				continue
			}
			if out[addr] == nil {
				out[addr] = map[string][]int32{}
			}
			out[addr][t.Name] = append(out[addr][t.Name], p.ID)
		}
	}

	return out
}

// listAllOffsets asks a leader for the first or the next offset of the partitions of several topics.
func (c *Client) listAllOffsets(ctx context.Context, addr string, partitions map[string][]int32, when int64) (*sarama.OffsetResponse,
	error) {
	return ask(ctx, c, addr, func(b *sarama.Broker) (*sarama.OffsetResponse, error) {
		req := sarama.NewOffsetRequest(c.settings.conf.Version)
		req.IsolationLevel = c.settings.isolation
		for topic, ids := range partitions {
			for _, id := range ids {
				req.AddBlock(topic, id, when, 1)
			}
		}
		return b.GetAvailableOffsets(req)
	})
}
