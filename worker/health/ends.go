package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/pipe"
)

// topicEnds has the ends of topics by their names.
type topicEnds = map[string]kafka.TopicEnds

// partition is a partition of a topic.
type partition struct {
	topic string
	id    int32
}

// partitionsOf returns the partitions whose records the table of a stage shows.
func partitionsOf(s *class.Stage) (out []partition) {
	for _, t := range s.Topics {
		if s.Kind == lineage.BronzeClaim {
			for _, id := range s.Partitions {
				out = append(out, partition{t.Name, id})
			}
			continue
		}
		for id := range t.Partitions {
			out = append(out, partition{t.Name, id})
		}
	}

	return out
}

// endsRequest has what is asked of one Kafka client.
type endsRequest struct {
	overrides map[string]string
	topics    map[string]bool
	piped     []pipe.Target // the topics of direct sources
	ends      topicEnds     // the answer for topics
}

// askBrokers adds the ends of the topics of each connector to a survey, as far as they can be found. Connectors with the same client
// properties share their requests.
func (ob *Observer) askBrokers(ctx context.Context, s *survey) error {
	byClient := map[string]*endsRequest{}
	byConnector := map[string]*endsRequest{}
	for id, w := range ob.watches {
		if w.stage == nil || w.stage.Kind != lineage.BronzeClaim {
			continue
		}

		if byConnector[id.Connector] == nil {
			overrides := w.stage.Sink.ConsumerOverride
			client := fmt.Sprintf("%q", overrides) // it prints them in the order of their keys
			if byClient[client] == nil {
				byClient[client] = &endsRequest{overrides: overrides, topics: map[string]bool{}}
			}
			byConnector[id.Connector] = byClient[client]
		}

		q, topic := byConnector[id.Connector], w.stage.Topics[0]
		if topic.ID == pipe.TopicID {
			q.piped = append(q.piped, pipe.Target{Sink: id.Connector, Topic: topic.Name})
		} else {
			q.topics[topic.Name] = true
		}
	}

	var mu sync.Mutex
	piped := map[pipe.Target]int64{}
	g := guard.New()
	for _, q := range byClient {
		g.Go(func() error {
			client, err := ob.o.Kafka(ctx, q.overrides)
			if err == nil {
				q.ends, err = client.Ends(ctx, slices.Sorted(maps.Keys(q.topics))...)
			}
			if err != nil {
				ob.o.Logger.Debug("cannot find the ends of all partitions", "error", err)
			}

			if hub := pipe.Of(client); hub != nil {
				mu.Lock()
				defer mu.Unlock()
				s.hub = hub
				for _, target := range q.piped {
					piped[target] = hub.End(target)
				}
			}

			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return err
	}
	s.ends = endsByConnector(byConnector, piped)
	return nil
}

// endsByConnector combines the answers of brokers with the ends of pipes, which differ from sink to sink.
func endsByConnector(requests map[string]*endsRequest, piped map[pipe.Target]int64) map[string]topicEnds {
	out := make(map[string]topicEnds, len(requests))
	for target, end := range piped {
		if out[target.Sink] == nil {
			out[target.Sink] = topicEnds{}
			maps.Copy(out[target.Sink], requests[target.Sink].ends)
		}
		if end >= 0 {
			out[target.Sink][target.Topic] = kafka.TopicEnds{Readable: map[int32]kafka.Offsets{0: {End: end}}}
		}
	}

	for connector, q := range requests {
		if out[connector] == nil {
			out[connector] = q.ends
		}
	}
	return out
}
