package kafka

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/sys/guard"
)

// TopicEnds is what the brokers report about the partitions of a topic.
type TopicEnds struct {
	// ID is as in Topic.
	ID string
	// Readable has the offsets that a Reader could read now. Unlike in Offsets, End excludes open transactions if isolation.level is
	// read_committed.
	Readable map[int32]Offsets
	// HighWater has the ends of the same partitions including open transactions, behind which others may have committed records.
	HighWater map[int32]int64
}

// Readable returns TopicEnds.Readable by topic. It is like Ends, but saves a request.
func (c *Client) Readable(ctx context.Context, topics ...string) (map[string]map[int32]Offsets, error) {
	ends, err := c.findEnds(ctx, topics, false)
	out := make(map[string]map[int32]Offsets, len(ends))
	for topic, of := range ends {
		out[topic] = of.Readable
	}
	return out, err
}

// Ends returns the ends of topics. It sends at most three requests to each leader, however many topics there are.
//
// The result omits the partitions for which there is no answer. It is valid even if there is an error, so one broker cannot hide the
// partitions of the others.
func (c *Client) Ends(ctx context.Context, topics ...string) (map[string]TopicEnds, error) {
	return c.findEnds(ctx, topics, c.settings.isolation == sarama.ReadCommitted)
}

// findEnds implements Ends. Without askHighWater, the readable ends take the place of the high watermarks.
func (c *Client) findEnds(ctx context.Context, topics []string, askHighWater bool) (map[string]TopicEnds, error) {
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
	topicIDs := make(map[string]string, len(topics))
	for _, t := range resp.Topics {
		topicIDs[t.Name] = topicID(t)
	}

	var mu sync.Mutex
	out := make(map[string]TopicEnds, len(topics))
	g := guard.New()
	for addr, partitions := range partitionsByLeader(resp) {
		g.Go(func() error {
			answers, err := c.askForEnds(ctx, addr, partitions, askHighWater)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()

			for topic, ids := range partitions {
				if _, known := out[topic]; !known {
					out[topic] = TopicEnds{ID: topicIDs[topic], Readable: map[int32]Offsets{}, HighWater: map[int32]int64{}}
				}
				for _, id := range ids {
					answers.addTo(out[topic], topic, id)
				}
			}

			return nil
		})
	}

	err = g.Wait()
	return out, err
}

// endsAnswers are the answers of one leader.
type endsAnswers struct{ starts, ends, highWater *sarama.OffsetResponse }

// askForEnds asks for the high watermarks first, so that they are only above the readable ends if a transaction is open.
func (c *Client) askForEnds(ctx context.Context, addr string, partitions map[string][]int32, askHighWater bool) (a endsAnswers, err error) {
	if askHighWater {
		a.highWater, err = c.listAllOffsets(ctx, offsetQuery{addr, sarama.OffsetNewest, sarama.ReadUncommitted}, partitions)
		if err != nil {
			return a, err
		}
	}

	a.starts, err = c.listAllOffsets(ctx, offsetQuery{addr, sarama.OffsetOldest, c.settings.isolation}, partitions)
	if err != nil {
		return a, err
	}
	a.ends, err = c.listAllOffsets(ctx, offsetQuery{addr, sarama.OffsetNewest, c.settings.isolation}, partitions)
	return a, err
}

// addTo adds a partition to the ends of its topic, if all answers have it.
func (a endsAnswers) addTo(out TopicEnds, topic string, id int32) {
	start, startErr := offsetIn(a.starts, topic, id)
	end, endErr := offsetIn(a.ends, topic, id)
	highWater, highWaterErr := offsetIn(cmp.Or(a.highWater, a.ends), topic, id)
	if startErr == nil && endErr == nil && highWaterErr == nil {
		out.Readable[id] = Offsets{Start: start, End: end}
		out.HighWater[id] = max(highWater, end)
	}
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
func (c *Client) listAllOffsets(ctx context.Context, query offsetQuery, partitions map[string][]int32) (*sarama.OffsetResponse, error) {
	return ask(ctx, c, query.leader, func(b *sarama.Broker) (*sarama.OffsetResponse, error) {
		req := sarama.NewOffsetRequest(c.settings.conf.Version)
		req.IsolationLevel = query.isolation
		for topic, ids := range partitions {
			for _, id := range ids {
				req.AddBlock(topic, id, query.when, 1)
			}
		}
		return b.GetAvailableOffsets(req)
	})
}
