package verify

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/kafka"
)

// AskBroker counts the missing offsets for which the broker has records. If needsValue is set, records without a value do not count.
func AskBroker(ctx context.Context, props kafka.Properties, report []*Partition, needsValue bool) error {
	cl, err := kafka.Dial(ctx, props, kafka.Options{})
	if err != nil {
		return fmt.Errorf("--kafka: %w", err)
	}
	defer cl.Close()

	for _, p := range report {
		p.Lost = 0
		if len(p.Missing) == 0 || p.Missing[len(p.Missing)-1].To <= p.Base { // the broker no longer has the topics of earlier generations
			continue
		}
		ends, err := cl.Offsets(ctx, p.Topic, p.Partition)
		if err != nil {
			return err
		}

		var missing []Range // in Kafka's offsets
		for _, m := range p.Missing {
			from := max(m.From-p.Base, ends[p.Partition].Start) // what retention has deleted cannot be checked any more
			if to := m.To - p.Base; from < min(to, ends[p.Partition].End) {
				missing = append(missing, Range{from, to})
			}
		}

		for len(missing) > 0 {
			var n int64
			n, missing, err = countRecords(ctx, cl, p, missing, needsValue)
			if err != nil {
				return err
			}
			p.Lost += n
		}
	}

	return nil
}

// readThrough is the distance between two ranges up to which reading on is cheaper than starting another reader. A table that shares its
// topic with others lacks a range after every few records.
const readThrough = 10_000

// countRecords counts the broker's records in the first of some ascending ranges, and in those that follow closely. It returns the others.
func countRecords(ctx context.Context, cl *kafka.Client, p *Partition, ranges []Range, needsValue bool) (n int64, rest []Range, err error) {
	r := cl.Read(p.Topic, p.Partition, ranges[0].From, "")
	defer r.Close()

	for {
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		b, err := r.Next(limited)
		cancel()
		if err != nil {
			return n, nil, fmt.Errorf("read %s-%d from %d: %w", p.Topic, p.Partition, ranges[0].From, err)
		}

		for _, rec := range b.Records {
			ranges = endingAfter(ranges, rec.Offset)
			if len(ranges) > 0 && rec.Offset >= ranges[0].From && (rec.Value != nil || !needsValue) {
				n++
			}
		}

		ranges = endingAfter(ranges, b.Next)
		if len(ranges) == 0 || b.Next >= b.HighWater {
			return n, nil, nil
		}
		if ranges[0].From > b.Next+readThrough {
			return n, ranges, nil
		}
	}
}

// endingAfter drops the ranges that lie below an offset.
func endingAfter(ranges []Range, offset int64) []Range {
	for len(ranges) > 0 && ranges[0].To <= offset {
		ranges = ranges[1:]
	}
	return ranges
}
