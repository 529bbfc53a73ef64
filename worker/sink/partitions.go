package sink

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/source/pipe"
)

// Partitions implements class.PartitionLister.
func (s *connector) Partitions(ctx context.Context, n class.Node) ([]class.Partition, error) {
	tables, err := s.bronzeOf(ctx, n)
	if err != nil {
		return nil, err
	}
	topics, err := s.topicsOf(ctx, n)
	if err != nil {
		return nil, err
	}

	cl, down := n.Kafka(ctx, s.ConsumerOverride)
	var out []class.Partition
	for _, topic := range slices.Sorted(slices.Values(topics)) {
		next := map[int32]int64{}
		if snap := tables[topic]; snap != nil {
			next, err = layout.Of(s.Sink, topic).NextOffsets(s.opener(ctx, n), snap)
			if err != nil {
				return nil, err
			}
		}

		ends, err := map[int32]kafka.Offsets(nil), down
		if err == nil {
			ends, err = class.EndsOf(ctx, cl, topic)
		}
		if errors.Is(err, kafka.ErrDirect) { // a pipe has only what bronze has not committed yet
			end := max(next[0], pipe.Of(cl).End(pipe.Target{Sink: s.Name, Topic: topic}))
			ends, err = map[int32]kafka.Offsets{0: {Start: next[0], End: end}}, nil
		}
		out = append(out, partitionsOf(topic, next, ends, err)...)
	}

	return out, nil
}

// partitionsOf combines the progress in bronze with the offsets in Kafka.
func partitionsOf(topic string, next map[int32]int64, ends map[int32]kafka.Offsets, problem error) []class.Partition {
	var out []class.Partition
	count := int32(0)
	for p := range next {
		count = max(count, p+1)
	}
	for p := range ends {
		count = max(count, p+1)
	}

	for p := range count {
		o := class.Partition{Topic: topic, Partition: p}
		if n, read := next[p]; read {
			o.Next = &n
		}

		if end, known := ends[p]; known {
			o.Start, o.End = end.Start, end.End
			from := end.Start
			if o.Next != nil {
				from = max(from, *o.Next)
			}
			o.Lag = max(0, end.End-from)
		} else {
			o.Problem = "the broker does not have this partition"
			if problem != nil {
				o.Problem = problem.Error()
			}
		}

		out = append(out, o)
	}

	return out
}
