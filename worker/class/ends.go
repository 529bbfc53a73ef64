package class

import (
	"context"

	"sluice.io/sluice/connectors/kafka"
)

// EndsOf returns the offsets that Kafka has of each partition of a topic, or none if it lacks the topic.
func EndsOf(ctx context.Context, cl *kafka.Client, topic string) (map[int32]kafka.Offsets, error) {
	have, err := cl.Topics(ctx, topic)
	if err != nil {
		return nil, err
	}
	if len(have) == 0 {
		return nil, nil
	}

	var parts []int32
	for p := range have[0].Partitions {
		parts = append(parts, p)
	}
	return cl.Offsets(ctx, topic, parts...)
}
